// What the parts of a Replica (replica.h) share. Each part owns its state, and reaches the replica only through
// ReplicaOwner.
#pragma once

#include <functional>
#include <memory>

#include "core/env/env.h"
#include "core/raft/raft.h"
#include "core/replica/applier.h"
#include "core/replica/group_time.h"
#include "core/replica/observer.h"
#include "core/replica/storage.h"

namespace mneme::replica {

struct ReplicaConfig {
  GroupId group;
  raft::Config raft;
  kv::ShardState shard;             // initial state, equal on all replicas; empty: set by mneme.begin in the log
  std::string directory;            // for the group's checkpoints
  size_t checkpoint_log_bytes = 0;  // bytes of applied entries after which a checkpoint is taken
  uint64_t keep_entries = 0;        // kept in memory although a checkpoint covers them, for slow followers
};

inline constexpr std::string_view kReplicaGone = "this node no longer has a replica of the shard";

// No function suspends.
class ReplicaOwner {
 public:
  virtual void wake() = 0;                     // Asks for a time slice.
  virtual void take_another_time_slice() = 0;  // Asks for one after other fibers have run.
  virtual void raft_changed() = 0;             // Call after each call that may have changed Raft, for observers.
  virtual void entry_applied(const raft::Entry& entry) = 0;
  virtual std::shared_ptr<ReplicaOwner> hold() = 0;  // keeps all parts in existence

  bool is_retired() const { return retired_; }
  // For the loader and the queue of flushes, which may outlive the replica.
  const std::function<void()>& wake_if_alive() const { return wake_if_alive_; }

 protected:
  ~ReplicaOwner() = default;

  bool retired_ = false;
  std::function<void()> wake_if_alive_;
};

class ReplicaPart {
 public:
  ReplicaPart(ReplicaOwner& owner, Env& env, const ReplicaConfig& config, Storage& storage, raft::Raft& raft,
              Applier& applier)
      : owner_(owner), env_(env), config_(config), storage_(storage), raft_(raft), applier_(applier) {}

  // True if this replica leads and has applied all entries of earlier leaders. Its machine then has the current state
  // of the shard, except for changes that Proposer::has_change_pending() reports.
  bool leads() const {
    return raft_.status().role == raft::Role::kLeader && raft_.status().committed_in_term &&
           applier_.term() == raft_.status().term && !owner_.is_retired();
  }

 protected:
  const kv::StateMachine& machine() const { return applier_.machine(); }

  ReplicaOwner& owner_;
  Env& env_;
  const ReplicaConfig& config_;
  Storage& storage_;
  raft::Raft& raft_;
  Applier& applier_;
};

// Settles the call with kNotDone, and names the leader that Raft knows.
inline void refuse_call(Call& call, const raft::Raft& raft, std::string_view why) {
  call.leader = raft.status().leader.node();
  call.settle(Outcome::kNotDone, why);
}

}  // namespace mneme::replica
