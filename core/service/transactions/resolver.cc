#include "core/service/transactions/resolver.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/replica/long_requests.h"
#include "core/store/probes.h"
#include "core/store/sites.h"

namespace mneme::node {

std::set<CommitResolver::Task> CommitResolver::find_tasks() const {
  std::set<Task> tasks;
  for (const auto& [group, replica] : replicas_.all()) {
    if (!replica->leads()) continue;
    const kv::CommitState& commits = replica->machine().store().commits;
    for (const auto& [key, lock] : commits.locks.all()) tasks.insert({group, lock.transaction, false});
    if (const kv::Lock* lock = commits.locks.of_shard()) tasks.insert({group, lock->transaction, false});
    for (const auto& [transaction, record] : commits.records()) tasks.insert({group, transaction, true});
    if (const auto& pending = commits.order.pending(); !pending.empty())
      tasks.insert({.group = group, .command = pending.begin()->first});
  }
  return tasks;
}

// The tasks take turns, because one may end only after another, as a lock does after its commit record.
void CommitResolver::start_tasks(fiber::Scope& scope, std::vector<Task> due) {
  std::ranges::rotate(due, std::ranges::lower_bound(due, std::exchange(first_without_room_, {})));
  for (const Task& task : due) {
    if (running_.contains(task)) continue;
    if (running_.size() >= env_.tuning.forwards) {
      first_without_room_ = task;
      return;
    }
    running_.insert(task);
    scope.spawn("resolution", [this, task] {
      if (task.command != 0)
        finish_command(task);
      else if (task.is_record)
        finish_commit(task);
      else
        resolve_locks(task);
      running_.erase(task);
    });
  }
}

Result<void> CommitResolver::run() {
  const Duration interval = config_.election_timeout / 4;
  bool is_reporting = false;
  return fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
    for (std::set<Task> seen;; env_.clock.sleep_for(env_.scheduler, interval)) {
      if (coordinator_.has_finished() && !is_reporting) {
        is_reporting = true;
        scope.spawn("finished commits", [this, &is_reporting] {
          coordinator_.report_finished();
          is_reporting = false;
        });
      }
      const std::set<Task> earlier = std::exchange(seen, find_tasks());
      std::vector<Task> due;
      std::ranges::set_intersection(earlier, seen, std::back_inserter(due));
      start_tasks(scope, std::move(due));
    }
  });
}

std::string CommitResolver::answer(std::string_view request) const {
  const auto transaction = kv::decode_word<kv::TransactionId>(request.substr(1));
  return std::string(transaction && coordinator_.is_open(*transaction) ? kOpen : "");
}

Duration CommitResolver::timeout(size_t bytes) const {
  return replica::timeouts_to_stage(bytes, env_.tuning) * config_.request_timeout;
}

bool CommitResolver::is_open(const kv::TransactionId& transaction) {
  if (transaction.coordinator == identity_.node) return coordinator_.is_open(transaction);
  const std::set<NodeId> asked{transaction.coordinator};
  return std::ranges::count(broadcast_.ask(kRequestTag + kv::encode_word(transaction), &asked), kOpen) != 0;
}

// Returns null if the replica has gone meanwhile.
const kv::CommitState* CommitResolver::state_of(GroupId group) const {
  const replica::Replica* replica = replicas_.find(group);
  return replica != nullptr ? &replica->machine().store().commits : nullptr;
}

void CommitResolver::resolve_locks(const Task& task) {
  const bool is_doubted = env_.random.rarely(Site::kSlowCommit, ~task.transaction.number);
  if (!is_doubted && is_open(task.transaction)) return;
  const kv::CommitState* participant = state_of(task.group);
  if (participant == nullptr || !participant->locks.has_locks_of(task.transaction)) return;
  replica::Request resolved = calls_.send(task.transaction.primary, resolve_request(task.transaction), deadline());
  const replica::Replica* replica = replicas_.find(task.group);
  if (replica == nullptr) return;
  const kv::Store& store = replica->machine().store();
  Unlocking unlocking = Unlocking::of_locks(store.commits.locks, task.transaction, resolved, store.shard->slots);
  CHECK(!unlocking.has_changes());
  if (!unlocking.is_done()) env_.trace.reached(Probe::locks_resolved);
  calls_.unlock(unlocking, timeout());
}

void CommitResolver::finish_commit(const Task& task) {
  const kv::CommitState* primary = state_of(task.group);
  if (primary == nullptr) return;
  Unlocking unlocking = Unlocking::of_record(*primary, task.transaction);
  if (!unlocking.has_changes()) return;
  const size_t bytes = primary->records().at(task.transaction)->size();
  // The coordinator's own UNLOCK may take a while, and a second one would only slow it down.
  if (bytes > coordinator_.large_bytes() && is_open(task.transaction)) return;
  primary = state_of(task.group);  // The record may have gone while is_open() was suspended.
  if (primary == nullptr || !primary->records().contains(task.transaction)) return;
  if (!calls_.unlock(unlocking, timeout(bytes))) return;
  env_.trace.reached(Probe::commit_completed_by_primary);
  calls_.send(task.group, forget_request({task.transaction}), deadline());
}

void CommitResolver::finish_command(const Task& task) {
  const kv::CommitState* meta = state_of(task.group);
  if (meta == nullptr || !meta->order.pending().contains(task.command)) return;
  const std::shared_ptr<const std::string> command = meta->order.pending().at(task.command);
  ordered_.adopt(task.command, *command);
}

}  // namespace mneme::node
