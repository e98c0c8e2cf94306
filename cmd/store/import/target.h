// Writes to the cluster through any of its nodes, exactly once.
//
// Each unit, a command or a transaction, has a number in a session (core/kv/session.h). So after a change of leader or
// the loss of a node all unanswered units are sent again, and a delayed copy cannot overwrite a later write.
// All functions suspend.
#pragma once

#include <array>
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
  Result<void> restore_libraries(std::string_view payload);  // replaces those of the same names

  // Appends a unit. Called again for each attempt, so a time to live can be up to date.
  using PutUnit = std::function<void(size_t unit, Commands& out)>;
  // Executes up to kMaxUnits units, in any order. Returns for each one why its value exceeds a limit, or "".
  Result<std::vector<std::string>> execute(uint32_t database, size_t units, const PutUnit& put);

 private:
  // A node commits about a hundred short commands of a connection at a time, but those of all connections together.
  static constexpr size_t kUnitsPerLane = 64;

  // A connection, which moves on to the next node when it fails.
  struct Lane {
    std::optional<Pipeline> pipeline;
    size_t node = 0;        // in nodes_
    uint32_t database = 0;  // that the pipeline has selected
  };

  Result<void> open_session();
  Result<protocol::Reply> call(uint32_t database, std::initializer_list<std::string_view> words);
  Result<void> attempt(Pipeline& node, size_t first_unit, std::span<std::string> results, const PutUnit& put) const;
  Result<void> retry(Lane& lane, uint32_t database, const std::function<Result<void>(Pipeline&)>& step) const;
  Result<void> prepare(Lane& lane, uint32_t database) const;

  Dialer dialer_;
  std::vector<env::Address> nodes_;
  Duration retry_timeout_;
  std::array<Lane, kMaxUnits / kUnitsPerLane + 1> lanes_;
  std::string cluster_id_;  // empty: only the given node is known
  std::string session_;     // empty: not opened yet
  Instant session_end_;
  uint64_t answered_ = 0;  // the number of the last unit of execute()
};

}  // namespace mneme::cmd::importing
