// The leader's side of blocking commands: one queue of waiters for each key, from all nodes, in order of arrival.
//
// The leader never executes a waiter's command. It counts a key's elements in its applied state, and gives a *grant*,
// the permission for one attempt, to as many waiters as will find an element. The waiter's own node, which knows
// whether the client is still there, then sends the command like any other (waiter.h). So a waiter costs no log entry
// until there is an element for it.
//
//   client's node                  leader
//   WaitRequest              ->    queues the waiter, and assigns its arrival number
//                            <-    kQueued
//                                  applies RPUSH; counts 1 element
//                            <-    kGrant: this element is not promised to anybody else
//   BLPOP, as a batch        ->    log entry
//   WaitRequest without keys ->    forgets the waiter
//
// The queues are soft state. Waiters renew their places, and bring their arrival numbers to the next leader. A place or
// a grant that is not renewed expires, so a dead node delays the others for about an election timeout at most.
//
// No function suspends.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "core/cluster/config.h"
#include "core/replica/key_listener.h"
#include "core/replica/replica_table.h"
#include "core/service/notify/blocking/messages.h"

namespace mneme::node {

class WaitQueues final : public replica::KeyListener {
 public:
  // Sends a notice to a waiter's node. Returns false if the node cannot be reached. Must not call the WaitQueues.
  using Notify = std::function<bool(NodeId to, const WaitNotice& notice)>;

  WaitQueues(Env& env, const Config& config, const replica::ReplicaTable& replicas, Notify notify)
      : env_(env), config_(config), replicas_(replicas), notify_(std::move(notify)) {}

  void take(NodeId from, const WaitRequest& request);
  // Forgets the waiters that have expired, and those of shards that this node no longer leads. `is_ready` is true for a
  // waiter that will act as soon as its fiber runs; such a waiter does not expire.
  void review(const std::function<bool(NodeId node, uint64_t waiter)>& is_ready);
  size_t size() const { return tickets_.size(); }
  // True if a client is blocked on the key in any database. A hash collision may give a false positive.
  bool has_blocked(std::string_view key) const;

  bool has_waiters() const override { return !queues_.empty(); }
  void changed(uint64_t key_hash) override;
  void changed_all() override;
  void entry_applied() override { serve_due_queues(); }

 private:
  using TicketId = std::pair<NodeId, uint64_t>;  // the waiter's node, and its number there
  struct Ticket;

  // Waiters with equal names compete for the same elements.
  struct QueueName {
    uint64_t key_hash = 0;
    GroupId group;
    uint8_t database = 0;
    WaitSource source = WaitSource::kList;
    AwaitedKey awaited;

    auto operator<=>(const QueueName&) const = default;
  };
  struct Queue {
    std::map<std::pair<uint64_t, TicketId>, Ticket*> by_arrival;
    uint64_t changed_at = 1;  // A stamp() of the key's last change; above the `grant` of a new ticket.
    uint64_t promised = 0;    // The number of elements that waiters with a grant will take.
    bool is_due = false;      // in due_
  };
  using Queues = std::map<QueueName, Queue>;

  // A waiter's place in the queues of all its keys.
  struct Ticket {
    TicketId id;
    GroupId group;
    Epoch epoch;
    Term term;  // The term in which this node accepted the waiter.
    uint64_t arrival = 0;
    uint32_t count = 0;
    bool is_blocked = false;  // has been told kQueued
    Instant expires_at;
    std::vector<Queues::iterator> queues;
    uint64_t grant = 0;                          // A stamp() of the waiter's last grant.
    std::optional<Queues::iterator> granted_in;  // While that grant lasts, the queue that has promised elements.
  };

  uint64_t stamp();
  // Returns 0 if this node does not lead the shard at that epoch.
  Term term_as_leader(GroupId group, Epoch epoch) const;
  void refuse(const TicketId& id, GroupId group);
  Ticket& find_or_add(const TicketId& id, const WaitRequest& request, Term term);
  void remove(TicketId id);
  void end_grant(Ticket& ticket);
  bool tell(const Ticket& ticket);
  void make_due(Queues::iterator queue);
  void note_change(Queues::iterator queue);
  void serve_due_queues();
  static bool prefers_other_key(const Ticket& ticket, Queues::iterator queue, replica::Replica& replica);
  bool serve(Queues::iterator queue, replica::Replica& replica);

  Env& env_;
  const Config& config_;
  const replica::ReplicaTable& replicas_;
  Notify notify_;
  std::map<TicketId, Ticket> tickets_;
  Queues queues_;
  std::vector<Queues::iterator> due_;  // Queues that may have elements for a waiter, or may be empty.
  uint64_t last_stamp_ = 1;
};

}  // namespace mneme::node
