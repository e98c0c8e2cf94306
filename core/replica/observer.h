// Receives events from the replicas of a node, so that a simulation or a test can check them.
//
// A node behaves the same with and without an observer. An observer must not call back into the store.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "core/kv/entries/batch.h"
#include "core/kv/locks/two_phase_commit.h"
#include "core/kv/state/shard_state.h"
#include "core/kv/table/recent_changes.h"
#include "core/raft/raft.h"
#include "core/replica/raft_observer.h"
#include "core/store/ids.h"

namespace mneme::replica {

class Replica;

class Observer {
 public:
  virtual ~Observer() = default;
  // The router is about to send a client's command in the batch `origin`, at `position` among the batch's commands.
  // `stream`: env::Stream::id() of the client's connection; `nth` counts its commands from 1. Called again for each
  // further attempt.
  virtual void sending(uint64_t /*stream*/, uint64_t /*nth*/, const kv::Origin& /*origin*/, size_t /*position*/) {}
  // A replica was opened. `applied` and `digest` are those of its state machine.
  virtual void started(NodeId /*node*/, GroupId /*group*/, const raft::Raft& /*raft*/, LogIndex /*applied*/,
                       uint64_t /*digest*/) {}
  // The same replica again, for observers that look at it later.
  virtual void opened(const std::weak_ptr<const Replica>& /*replica*/) {}
  // Follows started(). Returns an observer for each step of the replica's Raft, or null. The replica owns it.
  virtual std::unique_ptr<RaftObserver> observe_raft(const Replica& /*replica*/, const raft::Config& /*config*/) {
    return nullptr;
  }
  // The replica's Raft may have changed, by any number of steps.
  virtual void raft_changed(NodeId /*node*/, GroupId /*group*/, const raft::Raft& /*raft*/) {}
  // The replica applied an entry. `digest`: of the state afterwards.
  virtual void applied(NodeId /*node*/, GroupId /*group*/, const raft::Entry& /*entry*/, uint64_t /*digest*/) {}
  // A snapshot replaced the replica's state.
  virtual void installed(NodeId /*node*/, GroupId /*group*/, LogIndex /*index*/, uint64_t /*digest*/) {}
  // The shard's state at index `applied`. Follows started(), installed(), and each applied() that has changed the
  // epoch.
  virtual void shard_changed(NodeId /*node*/, GroupId /*group*/, LogIndex /*applied*/,
                             const kv::ShardState& /*shard*/) {}
  // The replica was removed or replaced while the node goes on.
  virtual void replica_removed(NodeId /*node*/, GroupId /*group*/) {}
  // The node cannot use a frame that is known to come from `peer` unchanged.
  virtual void frame_refused(NodeId /*node*/, NodeId /*peer*/, const Error& /*why*/) {}
  // The node reports to its operators that the replicas of the group differ at `index`.
  virtual void digests_differ(NodeId /*node*/, GroupId /*group*/, LogIndex /*index*/) {}
  // The node is about to stop its replica of the group, which differs from the majority, and to have it restored.
  virtual void setting_aside(NodeId /*node*/, GroupId /*group*/) {}
  // The participant has told the transaction to wait, so the transaction keeps its locks meanwhile.
  virtual void transaction_waits(const kv::TransactionId& /*transaction*/, GroupId /*participant*/) {}
  // The feeds of CLIENT TRACKING have reported a change to the node's tracker. Null: any key may have changed.
  virtual void change_reported(NodeId /*node*/, const kv::ChangeList::Change* /*change*/) {}
  // The state at index `applied` answered the reads of a batch from position `begin` up to `end`.
  virtual void read_served(NodeId /*node*/, GroupId /*group*/, const kv::Origin& /*origin*/, const Rules& /*rules*/,
                           LogIndex /*applied*/, size_t /*begin*/, size_t /*end*/) {}
};

}  // namespace mneme::replica
