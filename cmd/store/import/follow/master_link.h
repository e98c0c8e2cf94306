// One connection on which the import is a replica of a master (PSYNC).
//
//   MasterLink link(job, connection, blocker);
//   link.start(scope, position, {});   // then read in(): an RDB file if has_snapshot(), and then commands
//
// A fiber writes all that arrives to a temporary file. Otherwise the writes during the first copy would gather in the
// master's memory, until the master drops the replica.
//
// The link always acknowledges offset 0. That keeps it alive, but WAIT does not count it, and FAILOVER never picks it.
// All functions that return a Result suspend.
#pragma once

#include "cmd/store/import/job.h"
#include "cmd/store/import/replayer.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"

namespace mneme::cmd::importing {

bool has_sentinels(Connection& server);  // suspends

class MasterLink {
 public:
  struct Greeting {
    bool is_under_sentinel = false;
    bool wants_only_snapshot = false;  // so the master need not keep its writes for this link
  };

  // The connection is closed as soon as the string `blocker` is not empty.
  MasterLink(const Job& job, Connection master, const std::string& blocker)
      : job_(job), master_(std::move(master)), blocker_(blocker), arrived_(job.scheduler) {}
  ~MasterLink();
  MasterLink(const MasterLink&) = delete;
  MasterLink& operator=(const MasterLink&) = delete;

  // Returns the position of the first command. The link must outlive `scope`. Fails with kRefused if the master allows
  // no replica.
  Result<Position> start(fiber::Scope& scope, const Position& from, Greeting asked);
  bool has_snapshot() const { return has_snapshot_; }  // the master could not continue at `from`
  // Calls `read` for the RDB file.
  Result<void> read_snapshot(const std::function<Result<void>()>& read);
  backup::rdb::ByteStream& in() { return in_; }  // Reads fail with kUnavailable when the connection has ended.
  bool has_queued() const { return read_at_ < write_at_; }
  bool is_exhausted() const { return is_exhausted_; }  // in() has reported the end of the connection
  bool await_bytes(Duration timeout);                  // Returns true if in() has bytes or an error. Suspends.

 private:
  Result<void> receive();
  Result<void> keep_alive();
  Result<size_t> pull(std::span<char> into);
  Result<std::string> next_line();

  const Job& job_;
  std::optional<Connection> master_;
  const std::string& blocker_;
  bool is_accepted_ = false;  // PSYNC has succeeded
  bool has_snapshot_ = false;
  bool is_exhausted_ = false;
  backup::rdb::ByteStream in_{[this](std::span<char> into) { return pull(into); }};
  int file_ = -1;
  uint64_t read_at_ = 0;
  uint64_t write_at_ = 0;
  Result<void> receiving_;  // Holds an error once nothing more will arrive.
  fiber::Condition arrived_;
};

}  // namespace mneme::cmd::importing
