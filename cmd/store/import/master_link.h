// One connection on which the import is a replica of a master (PSYNC).
//
//   MasterLink link(scheduler, pipeline);
//   link.start(scope, position);   // then read in(): an RDB file if the position had no history, and then commands
//
// A fiber writes all that arrives to a temporary file. Otherwise the writes during the first copy would gather in the
// master's memory, until the master drops the replica. All functions that return a Result suspend.
#pragma once

#include "cmd/store/import/replayer.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"

namespace mneme::cmd::importing {

class MasterLink {
 public:
  MasterLink(fiber::Scheduler& scheduler, Pipeline master) : master_(std::move(master)), arrived_(scheduler) {}
  ~MasterLink();
  MasterLink(const MasterLink&) = delete;
  MasterLink& operator=(const MasterLink&) = delete;

  // Returns the position of the first command. The link outlives `scope`. kRefused: the master allows no replica, or
  // cannot continue at `from`.
  Result<Position> start(fiber::Scope& scope, const Position& from);
  // Calls `read` for the RDB file.
  Result<void> read_snapshot(const std::function<Result<void>()>& read);
  backup::rdb::ByteStream& in() { return in_; }  // kUnavailable: the connection has ended
  bool has_queued() const { return read_at_ < write_at_; }
  // At least once a second. WAIT on the master counts it.
  void acknowledge(int64_t offset);

 private:
  Result<void> receive();
  Result<size_t> pull(std::span<char> into);
  Result<std::string> next_line();

  Pipeline master_;
  backup::rdb::ByteStream in_{[this](std::span<char> into) { return pull(into); }};
  int file_ = -1;
  uint64_t read_at_ = 0;
  uint64_t write_at_ = 0;
  Result<void> receiving_;  // an error: nothing more will arrive
  fiber::Condition arrived_;
};

}  // namespace mneme::cmd::importing
