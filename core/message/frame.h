// The frames in which requests and replies travel. This file does no I/O.
//
//   bytes
//   1   0xa7: version 1 of this format. No text in UTF-8 and no TLS record begins with this byte.
//   1   Frame::Kind
//   1   N
//   4   B, little-endian
//   8   the number of the request within its connection; the answer repeats it
//   N   the name of the request's type; empty in an answer
//   B   the request or reply (codec.h); for kNotDone and kUnknown, the reason as text
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/error.h"
#include "core/message/fields.h"

namespace mneme::message {

struct Frame {
  enum Kind : uint8_t { kRequest, kDone, kNotDone, kUnknown };

  Kind kind = kRequest;
  uint64_t id = 0;
  std::string name = {};
  std::string body = {};
  std::string description = {};  // Appears in the trace, and is not sent.
};

// The name by which a server finds the handler.
template <class Request>
constexpr std::string_view request_name() {
  constexpr std::string_view kName = type_name<Request>();
  static_assert(std::is_class_v<Request> && !kName.empty() && kName.size() <= UINT8_MAX,
                "a request is a struct; a template needs a member `static constexpr std::string_view kName`");
  return kName;
}

[[nodiscard]] std::string encode_frame(const Frame& frame);
// Removes the first frame from `bytes`. Returns nullopt if the frame is not complete yet. Fails with kInvalid or
// kTooLarge if the header is wrong.
Result<std::optional<Frame>> take_frame(std::string_view& bytes, size_t max_body_bytes);
// Fails with kTooLarge if `body_bytes` exceeds the limit.
Result<void> check_size(size_t body_bytes, size_t max_body_bytes);

}  // namespace mneme::message
