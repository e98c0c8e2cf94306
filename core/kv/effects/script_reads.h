// Tells a client's node which keys a script has read without declaring them, so that the node can track them for the
// client's cache (core/service/notify/tracking/tracker.h).
//
// A script with the flag kReportsReads that has not failed gives an array in place of its reply, and the client's node
// takes the reply out again:
//
//   *3  +READS  the keys as an array, or a null if they exceed kMaxReportedBytes  the script's reply
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/kv/rows/command.h"

namespace mneme::kv {

class ScriptReads {
 public:
  static constexpr size_t kMaxReportedBytes = 32 * limits::kKiB;

  // `declared` has the script's KEYS, which must outlive this object.
  explicit ScriptReads(Args declared) : declared_(declared.begin(), declared.end()) {}

  void note(const CommandSpec& spec, Args args);  // Call this for each command that the script calls.
  // The script's reply is at `begin` in `out`.
  void wrap_reply(size_t begin, std::string& out) const;

 private:
  const std::set<std::string_view> declared_;
  std::set<std::string, std::less<>> keys_;
  size_t bytes_ = 0;  // The size of all keys that were added, with their framing.
};

// Leaves only the script's reply in `reply`, and returns the keys, or nullopt if they were too many. An error has no
// keys.
[[nodiscard]] std::optional<std::vector<std::string>> take_script_reads(std::string& reply);

}  // namespace mneme::kv
