// Completes the loans whose coordinators have not: the part of the shards' leaders in core/kv/locks/two_phase_commit.h.
//
// Four times in an election timeout, it looks at the shards that this node leads. For what has stayed since the last
// look:
//   a lock   It asks the coordinator. Unless the loan is open there, it sends RESOLVE to the home, and returns the keys
//            unchanged if the home has no debt.
//   a debt   It sends RETURN to the owners of the keys, and then PAID.
//
// The coordinator's answer only protects loans that take long. Safety does not depend on it.
#pragma once

#include <set>

#include "core/service/transactions/coordinator.h"
#include "core/transport/broadcast.h"

namespace mneme::node {

class LoanSettler {
 public:
  static constexpr char kQuestion = 'O';  // for Broadcast; a LoanId follows, and the answer is kOpen or empty

  // All references outlive the LoanSettler.
  LoanSettler(Env& env, const Config& config, const Identity& identity, const replica::ReplicaTable& replicas,
              ShardCalls& calls, Coordinator& coordinator, Broadcast& broadcast)
      : env_(env),
        config_(config),
        identity_(identity),
        replicas_(replicas),
        calls_(calls),
        coordinator_(coordinator),
        broadcast_(broadcast) {}

  Result<void> run();  // until it is cancelled
  std::string answer(std::string_view question) const;
  size_t tasks() const { return running_.size(); }

 private:
  static constexpr std::string_view kOpen = "open";

  struct Task {
    GroupId group;
    kv::LoanId loan;
    bool is_debt = false;

    auto operator<=>(const Task&) const = default;
  };

  std::set<Task> find_tasks() const;
  void start_tasks(fiber::Scope& scope, std::vector<Task> due);
  const kv::LoanState* state_of(GroupId group) const;
  Instant deadline() const { return env_.clock.now() + config_.request_timeout; }
  bool is_open(const kv::LoanId& loan);
  void settle_locks(const Task& task);
  void pay_debt(const Task& task);

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  const replica::ReplicaTable& replicas_;
  ShardCalls& calls_;
  Coordinator& coordinator_;
  Broadcast& broadcast_;
  std::set<Task> running_;
  Task first_without_room_;
};

}  // namespace mneme::node
