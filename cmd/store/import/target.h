// Writes to the cluster through any of its nodes, exactly once.
//
// Each unit, a command or a transaction, has a number in a session (core/kv/session.h). So after a change of leader or
// the loss of a node all unanswered units are sent again, and a delayed copy cannot overwrite a later write.
// All functions suspend.
#pragma once

#include <optional>

#include "cmd/store/import/pipeline.h"
#include "core/base/limits.h"

namespace mneme::cmd::importing {

class Target {
 public:
  static constexpr size_t kMaxUnits = limits::kMaxSessionReplies - 1;

  // A step that fails with kUnavailable is repeated for `retry_timeout`.
  Target(Dialer dialer, const env::Address& node, Duration retry_timeout)
      : dialer_(std::move(dialer)), nodes_{node}, retry_timeout_(retry_timeout) {}

  // Call first. Fails at once if the node takes no connection.
  Result<void> open();
  Result<bool> has_keys(uint32_t database);

  // Appends a unit. Called again for each attempt, so a time to live can be up to date.
  using PutUnit = std::function<void(size_t unit, Commands& out)>;
  // Executes up to kMaxUnits units, in any order. Returns for each one why its value exceeds a limit, or "".
  Result<std::vector<std::string>> execute(uint32_t database, size_t units, const PutUnit& put);

 private:
  Result<void> retry(uint32_t database, const std::function<Result<void>()>& step);
  Result<void> prepare(uint32_t database);
  Result<std::string> exceeded_limit(std::span<const protocol::Reply> replies) const;

  Dialer dialer_;
  std::vector<env::Address> nodes_;  // the first is the one in use
  Duration retry_timeout_;
  std::optional<Pipeline> pipeline_;
  uint32_t database_ = 0;  // that pipeline_ has selected
  std::string session_;    // empty: not opened yet
  uint64_t answered_ = 0;  // the number of the last unit of execute()
};

}  // namespace mneme::cmd::importing
