#include "core/service/notify/blocking/wait_queues.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/kv/stored/totals.h"
#include "core/kv/table/table.h"
#include "core/service/elements.h"

namespace mneme::node {

namespace {

constexpr int kTimeoutsPerPlace = 3;  // election timeouts for which a place is kept; a waiter renews it after one
constexpr uint64_t kStampsPerMs = 4096;

// The number of elements according to the reply to counting_read(). Without a reply, returns 1, so that one waiter's
// attempt finds out.
uint64_t counted_elements(const std::optional<std::string>& reply) {
  if (!reply) return 1;
  std::string_view rest = *reply;
  if (rest.starts_with(':')) return static_cast<uint64_t>(take_number(rest, ':').value_or(0));
  return is_null_reply(rest) ? 0 : 1;
}

}  // namespace

// A rising number. It follows the wall clock, so a client that reaches a new leader before the earlier waiters do
// still comes after them.
uint64_t WaitQueues::stamp() {
  const auto wall_ms = static_cast<uint64_t>(std::clamp<int64_t>(env_.clock.wall().ms, 0, limits::kMaxTimeMs));
  last_stamp_ = std::max(last_stamp_ + 1, wall_ms * kStampsPerMs);
  return last_stamp_;
}

Term WaitQueues::term_as_leader(GroupId group, Epoch epoch) const {
  if (!replicas_.has_leader_of(group)) return {};
  const replica::Replica& replica = *replicas_.find(group);
  return replica.machine().accepts(epoch) ? replica.raft().status().term : Term();
}

void WaitQueues::take(NodeId from, const WaitRequest& request) {
  const TicketId id(from, request.waiter);
  if (request.keys.empty()) {
    remove(id);
  } else if (const Term term = term_as_leader(request.group, request.epoch); !term) {
    refuse(id, request.group);
  } else {
    Ticket& ticket = find_or_add(id, request, term);
    if (ticket.granted_in && ticket.grant != request.used_grant) {
      tell(ticket);  // the notice may have been lost
      return;
    }
    end_grant(ticket);
    ticket.expires_at = env_.clock.now() + kTimeoutsPerPlace * config_.election_timeout;
    for (const auto queue : ticket.queues) make_due(queue);
  }
  serve_due_queues();
  // If the keys could not be counted yet, the waiter gets no answer and asks again.
  const auto found = tickets_.find(id);
  if (found == tickets_.end() || found->second.granted_in || !replicas_.find(request.group)->reads().can_peek()) return;
  found->second.is_blocked = true;
  tell(found->second);
}

void WaitQueues::refuse(const TicketId& id, GroupId group) {
  const replica::Replica* replica = replicas_.find(group);
  notify_(id.first, {.waiter = id.second,
                     .kind = WaitNotice::Kind::kRefused,
                     .leader = replica ? replica->raft().status().leader.node() : NodeId()});
  remove(id);
}

WaitQueues::Ticket& WaitQueues::find_or_add(const TicketId& id, const WaitRequest& request, Term term) {
  if (const auto known = tickets_.find(id); known != tickets_.end()) {
    Ticket& ticket = known->second;
    ticket.epoch = request.epoch;
    if (ticket.group == request.group && ticket.term == term) return ticket;
    remove(id);
  }
  last_stamp_ = std::max({last_stamp_, request.arrival, request.used_grant});
  Ticket& ticket = tickets_[id];
  ticket = {.id = id,
            .group = request.group,
            .epoch = request.epoch,
            .term = term,
            .arrival = request.arrival != 0 ? request.arrival : stamp(),
            .count = request.count,
            .is_blocked = request.is_blocked};
  for (const AwaitedKey& awaited : request.keys) {
    QueueName name{kv::hash_of_key(awaited.key), request.group, request.database, request.source, awaited};
    const auto queue = queues_.try_emplace(std::move(name)).first;
    if (queue->second.by_arrival.emplace(std::pair(ticket.arrival, id), &ticket).second) ticket.queues.push_back(queue);
  }
  return ticket;
}

void WaitQueues::remove(TicketId id) {
  const auto found = tickets_.find(id);
  if (found == tickets_.end()) return;
  Ticket& ticket = found->second;
  end_grant(ticket);
  for (const auto queue : ticket.queues) {
    const size_t places = queue->second.by_arrival.erase({ticket.arrival, id});
    CHECK(places == 1);
    if (ticket.count != 0 || queue->second.by_arrival.empty()) make_due(queue);
  }
  tickets_.erase(found);
}

void WaitQueues::end_grant(Ticket& ticket) {
  CHECK(!ticket.granted_in || (*ticket.granted_in)->second.promised >= ticket.count);
  if (ticket.granted_in) (*ticket.granted_in)->second.promised -= ticket.count;
  ticket.granted_in.reset();
}

bool WaitQueues::tell(const Ticket& ticket) {
  return notify_(ticket.id.first, {.waiter = ticket.id.second,
                                   .kind = ticket.granted_in ? WaitNotice::Kind::kGrant : WaitNotice::Kind::kQueued,
                                   .arrival = ticket.arrival,
                                   .grant = ticket.grant});
}

void WaitQueues::review(const std::function<bool(NodeId node, uint64_t waiter)>& is_ready) {
  const Instant now = env_.clock.now();
  for (auto next = tickets_.begin(); next != tickets_.end();) {
    const Ticket& ticket = (next++)->second;
    if (term_as_leader(ticket.group, ticket.epoch) != ticket.term)
      refuse(ticket.id, ticket.group);
    else if (now >= ticket.expires_at && !is_ready(ticket.id.first, ticket.id.second))
      remove(ticket.id);
  }
  serve_due_queues();
}

void WaitQueues::make_due(Queues::iterator queue) {
  if (queue->second.is_due) return;
  queue->second.is_due = true;
  due_.push_back(queue);
}

void WaitQueues::note_change(Queues::iterator queue) {
  queue->second.changed_at = stamp();
  make_due(queue);
}

void WaitQueues::changed(uint64_t key_hash) {
  auto queue = queues_.lower_bound({.key_hash = key_hash});
  for (; queue != queues_.end() && queue->first.key_hash == key_hash; ++queue) note_change(queue);
}

bool WaitQueues::has_blocked(std::string_view key) const {
  const uint64_t key_hash = kv::hash_of_key(key);
  const auto is_blocked = [](const auto& place) { return place.second->is_blocked; };
  auto queue = queues_.lower_bound({.key_hash = key_hash});
  for (; queue != queues_.end() && queue->first.key_hash == key_hash; ++queue)
    if (std::ranges::any_of(queue->second.by_arrival, is_blocked)) return true;
  return false;
}

void WaitQueues::changed_all() {
  for (auto queue = queues_.begin(); queue != queues_.end(); ++queue) note_change(queue);
}

void WaitQueues::serve_due_queues() {
  std::vector<Queues::iterator> later;
  while (!due_.empty()) {
    for (const auto queue : std::exchange(due_, {})) {
      CHECK(queue->second.is_due);
      replica::Replica* replica = replicas_.find(queue->first.group);
      if (queue->second.by_arrival.empty()) {
        CHECK(queue->second.promised == 0);
        queues_.erase(queue);
      } else if (replica != nullptr && replica->reads().can_peek()) {
        queue->second.is_due = false;
        if (!serve(queue, *replica) && !queue->second.is_due) {
          queue->second.is_due = true;
          later.push_back(queue);
        }
      } else {
        later.push_back(queue);
      }
    }
  }
  due_ = std::move(later);
}

// A command pops from its first key that has elements, whichever queue has given the grant. Returns true if that may be
// a key before the one of `queue`: an attempt could then take an element that belongs to an earlier waiter for that
// key.
bool WaitQueues::prefers_other_key(const Ticket& ticket, Queues::iterator queue, replica::Replica& replica) {
  if (queue->first.source == WaitSource::kConsumerGroup) return false;  // XREADGROUP reads all its keys.
  return std::any_of(ticket.queues.begin(), std::ranges::find(ticket.queues, queue), [&](Queues::iterator earlier) {
    const auto& [name, state] = *earlier;
    if (state.promised != 0) return true;
    if (!state.is_due || ticket.grant > state.changed_at) return false;
    const std::optional<std::string> reply =
        replica.reads().peek(counting_read(name.source, name.awaited), name.database);
    return reply && !reply->starts_with('-') && counted_elements(reply) != 0;
  });
}

// Gives grants to the first waiters, until all elements are promised. Returns false if a waiter depends on another key,
// so the queue must be served again later.
//
// Attempts from different nodes may overtake each other. So while an earlier waiter of another node has a grant, the
// elements of a blocked waiter are only set aside. A new waiter that finds elements beyond those takes them at once.
bool WaitQueues::serve(Queues::iterator queue, replica::Replica& replica) {
  const QueueName& name = queue->first;
  const std::optional<std::string> reply =
      replica.reads().peek(counting_read(name.source, name.awaited), name.database);
  const bool is_error = reply && reply->starts_with('-');
  const bool is_restoring = replica.machine().table().restore_mark.is_loading;
  const uint64_t elements = is_error ? UINT64_MAX : counted_elements(reply);
  uint64_t set_aside = 0;
  bool is_deferred = false;
  NodeId granted_node;  // The node whose blocked waiters have grants.
  std::vector<TicketId> unreachable;
  for (const auto& [place, ticket] : queue->second.by_arrival) {
    if (queue->second.promised + set_aside >= elements) break;
    const bool is_ordered = ticket->is_blocked && ticket->count != 0;
    if (is_ordered && ticket->granted_in == queue) granted_node = ticket->id.first;
    // This waiter has found the key empty. An attempt of a later one could take the next element out of order.
    if (!reply && !ticket->granted_in && ticket->grant > queue->second.changed_at) break;
    if (ticket->granted_in || ticket->grant > queue->second.changed_at) continue;
    // As in Redis, a key of another type ends only the wait of a consumer group. A restore ends all waits.
    if (is_error && ticket->is_blocked && name.source != WaitSource::kConsumerGroup && !is_restoring) continue;
    is_deferred = is_deferred || (is_ordered && prefers_other_key(*ticket, queue, replica));
    if (is_ordered && (is_deferred || set_aside != 0 || (granted_node && granted_node != ticket->id.first))) {
      set_aside += ticket->count;
      continue;
    }
    ticket->grant = stamp();
    ticket->granted_in = queue;
    ticket->expires_at = env_.clock.now() + config_.election_timeout;
    queue->second.promised += ticket->count;
    if (is_ordered) granted_node = ticket->id.first;
    if (!tell(*ticket)) unreachable.push_back(ticket->id);
    for (const auto other : ticket->queues)
      // The other queue may have set elements aside for the ticket.
      if (other != queue && other->second.promised != 0) make_due(other);
  }
  for (const TicketId& id : unreachable) remove(id);
  return !is_deferred;
}

}  // namespace mneme::node
