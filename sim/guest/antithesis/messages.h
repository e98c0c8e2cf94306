// Parses the JSON objects that the SDKs of Antithesis send, and that programs without one write to sdk.jsonl.
//
//   {"antithesis_assert": {"assert_type": "always", "message": "m", "hit": true, "condition": false, "must_hit": true}}
//   {"antithesis_setup": {"status": "complete"}}
//
// All other objects are events, or guidance for a search that Mneme does not make.
#pragma once

#include <string>

#include "core/base/error.h"
#include "sim/run/run.h"

namespace mneme::sim::guest {

inline constexpr size_t kMaxSdkMessageBytes = 16 << 20;

struct SdkMessage {
  enum class Kind : uint8_t { kOther, kSetupComplete, kAssertion };

  bool is_violation() const { return assertion.times_false > 0 && assertion.kind != "sometimes"; }

  Kind kind = Kind::kOther;
  AssertionCount assertion = {};  // If both counts are 0, the message only declares the assertion.
  std::string place = {};         // "FILE:LINE in FUNCTION"; may be empty
  std::string details = {};       // JSON; may be empty
};

// The texts of the result are short, and have no line breaks. Errors are kInvalid, and their messages lack a subject,
// as in "is no JSON".
Result<SdkMessage> parse_sdk_message(std::string_view json);

}  // namespace mneme::sim::guest
