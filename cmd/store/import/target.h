// Writes to the cluster through any of its nodes, exactly once.
//
// Each unit, a command or a transaction, has a number in a session (core/kv/state/session.h). So after a change of
// leader or the loss of a node all unanswered units are sent again, and a delayed copy cannot overwrite a later write.
// All functions suspend.
#pragma once

#include <array>
#include <optional>

#include "cmd/store/import/replies.h"
#include "core/kv/locks/two_phase_commit.h"
#include "core/shard/map.h"
#include "core/store/limits.h"

namespace mneme::cmd::importing {

class Target {
 public:
  static constexpr size_t kMaxUnits = limits::kMaxSessionReplies - 1;

  // A step that fails with kUnavailable is repeated for `retry_timeout`.
  Target(Dialer dialer, const env::Address& node, Duration retry_timeout)
      : dialer_(std::move(dialer)), nodes_{node}, retry_timeout_(retry_timeout) {}

  // Call first. Fails at once if the node takes no connection.
  Result<void> open();
  // Another Target for the same nodes, which is not open yet. Each serves one fiber.
  Target sibling() const;
  const shard::Map& map() const { return map_; }      // The map as of open().
  uint32_t databases() const { return *databases_; }  // Rises when a higher database is used.

  // An open import keeps other writers out of the cluster (core/service/clients/open_import.h). Sibling Targets share
  // one import.
  Result<bool> join_open_import();  // Returns false if no import is open.
  Result<void> begin_import();      // Shuts out the import that this Target has joined.
  Result<void> end_import();        // Ends the import that this Target has begun or joined, if any.

  // These three are for commands that may be repeated. exchange() returns the error replies that are final.
  Result<protocol::Reply> call(uint32_t database, std::initializer_list<std::string_view> words);
  Result<std::vector<protocol::Reply>> exchange(uint32_t database, const Commands& commands, Spools* spools = nullptr);
  Result<void> with_node(uint32_t database, const std::function<Result<void>(Connection&)>& step) {
    return retry(workers_[0], database, step);
  }
  Result<bool> has_keys(uint32_t database);
  // Gives the names of all keys to `take`, some thousands at a time.
  Result<void> scan(uint32_t database, const std::function<Result<void>(std::span<const protocol::Reply>)>& take);

  // Appends a unit. Called again for each attempt, so a time to live can be up to date.
  using PutUnit = std::function<void(size_t unit, Commands& out)>;
  // Executes up to kMaxUnits units, in any order. Returns for each one why its value exceeds a limit, or "".
  Result<std::vector<std::string>> execute(uint32_t database, size_t units, const PutUnit& put);
  Result<void> erase(uint32_t database, std::span<const std::string_view> keys);

 private:
  // A node commits about a hundred short commands of a connection at a time, but those of all connections together.
  static constexpr size_t kWorkers = 16;

  // A connection, which moves on to the next node when it fails.
  struct Worker {
    std::optional<Connection> connection;
    size_t node = 0;        // An index into nodes_.
    uint32_t database = 0;  // The database that the connection has selected.
    int64_t import = 0;     // The number of the import that the connection has joined.
  };

  Result<void> read_map();
  Result<void> open_session();
  Result<void> attempt(Connection& node, size_t first_unit, std::span<std::string> results, const PutUnit& put) const;
  Result<void> retry(Worker& worker, uint32_t database, const std::function<Result<void>(Connection&)>& step) const;
  Result<void> prepare(Worker& worker, uint32_t database) const;

  Dialer dialer_;
  std::vector<env::Address> nodes_;
  Duration retry_timeout_;
  std::array<Worker, kWorkers> workers_;
  shard::Map map_;
  std::shared_ptr<int64_t> import_ = std::make_shared<int64_t>(0);  // The import's number; 0 if none.
  std::shared_ptr<uint32_t> databases_ = std::make_shared<uint32_t>(0);
  std::string cluster_id_;  // empty: only the given node is known
  std::string session_;     // empty: not opened yet
  Instant session_end_;
  uint64_t answered_ = 0;  // the number of the last unit of execute()
};

}  // namespace mneme::cmd::importing
