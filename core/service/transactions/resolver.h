// Completes the transactions whose coordinators have not: the part of the shards' leaders in
// core/kv/locks/two_phase_commit.h.
//
// Four times in an election timeout, the resolver looks at the shards that this node leads. It acts on each item that
// has stayed since the last look:
//   a lock            It asks the coordinator. Unless the transaction is open there, it sends RESOLVE to the primary,
//                     and unlocks the keys unchanged if the primary has no commit record.
//   a commit record   It sends UNLOCK to the owners of the keys, and then FORGET.
//   a pending command In the meta group, it completes what cluster version 5 has left (ordered_commands.h).
//
// The coordinator's answer only protects transactions that take long. Safety does not depend on it.
#pragma once

#include <set>

#include "core/service/transactions/coordinator.h"
#include "core/service/transactions/ordered_commands.h"
#include "core/transport/broadcast.h"

namespace mneme::node {

class CommitResolver {
 public:
  // The tag of the Broadcast request. A TransactionId follows, and the answer is kOpen or empty.
  static constexpr char kRequestTag = 'O';

  // All references outlive the CommitResolver.
  CommitResolver(Env& env, const Config& config, const Identity& identity, const MapCache& map,
                 const replica::ReplicaTable& replicas, ShardCalls& calls, Coordinator& coordinator,
                 Broadcast& broadcast)
      : env_(env),
        config_(config),
        identity_(identity),
        replicas_(replicas),
        calls_(calls),
        coordinator_(coordinator),
        ordered_(env, config, map, calls),
        broadcast_(broadcast) {}

  Result<void> run();  // Runs until it is cancelled.
  std::string answer(std::string_view request) const;
  size_t tasks() const { return running_.size(); }

 private:
  static constexpr std::string_view kOpen = "open";

  struct Task {
    GroupId group;
    kv::TransactionId transaction;
    bool is_record = false;
    uint64_t command = 0;  // The number of a pending command; 0 for other tasks.

    auto operator<=>(const Task&) const = default;
  };

  std::set<Task> find_tasks() const;
  void start_tasks(fiber::Scope& scope, std::vector<Task> due);
  const kv::CommitState* state_of(GroupId group) const;
  Duration timeout(size_t bytes = 0) const;  // for a command of this size
  Instant deadline() const { return env_.clock.now() + timeout(); }
  bool is_open(const kv::TransactionId& transaction);
  void resolve_locks(const Task& task);
  void finish_commit(const Task& task);
  void finish_command(const Task& task);

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  const replica::ReplicaTable& replicas_;
  ShardCalls& calls_;
  Coordinator& coordinator_;
  OrderedCommands ordered_;
  Broadcast& broadcast_;
  std::set<Task> running_;
  Task first_without_room_;
};

}  // namespace mneme::node
