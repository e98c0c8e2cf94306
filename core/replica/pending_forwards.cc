#include "core/replica/pending_forwards.h"

#include "core/base/check.h"

namespace mneme::replica {

namespace {

// Reasons for an outcome, which the client may see.
constexpr std::string_view kLost = "contact with the leader was lost";
constexpr std::string_view kReplaced = "the leader to which the command was forwarded has been replaced";

}  // namespace

Call* PendingForwards::find(const kv::Origin& origin) const {
  if (waiting_.empty()) return nullptr;
  auto found = waiting_.find(origin.request);
  return found != waiting_.end() && found->second->origin == origin ? found->second : nullptr;
}

bool PendingForwards::answered(uint64_t request, Outcome outcome, std::span<Reply> replies, std::string_view reason,
                               NodeId leader) {
  CHECK(outcome != Outcome::kPending);
  auto found = waiting_.find(request);
  if (found == waiting_.end()) return true;
  Call& call = *found->second;
  if (outcome == Outcome::kDone) {
    if (replies.size() != call.requests.size()) return false;
    // These replace what the replica here has set, if it has applied a part of the entry.
    for (size_t i = 0; i < replies.size(); ++i) {
      call.requests[i]->text.swap(replies[i].text);
      call.requests[i]->refusal.reason = kv::Refusal::kNone;
      if (replies[i].refusal) call.requests[i]->refuse(replies[i].refusal);
      call.requests[i]->published = std::move(replies[i].published);
      call.requests[i]->receipt = replies[i].receipt;
      call.requests[i]->held = std::move(replies[i].held);
    }
  }
  call.leader = leader;
  call.settle(outcome, reason);
  return true;
}

// Calls fn(call) for all waiting calls. `fn` may settle the call, which removes it from `waiting_`.
template <class Fn>
void PendingForwards::for_each(Fn fn) {
  for (auto next = waiting_.begin(); next != waiting_.end();) {
    Call& call = *next->second;
    ++next;  // before fn(), which may invalidate the iterator of `call`
    CHECK(call.outcome == Outcome::kPending);
    CHECK(!(call.cut_off && call.later_term_applied));  // the second of the two settles the call
    fn(call);
  }
}

// A forwarded write whose leader is lost can still get its outcome from this node's log, until an entry of a later term
// is applied. So lost() and later_term_applied() each set a flag in the call, and the second of them settles it.
void PendingForwards::lost(NodeId node, const std::function<bool(GroupId)>& has_replica) {
  for_each([&](Call& call) {
    if (call.forwarded_to != node) return;
    if (!call.writes)
      call.settle(Outcome::kNotDone, kLost);
    else if (!has_replica(call.group))
      call.settle(Outcome::kUnknown, kLost);
    else if (call.later_term_applied)
      call.settle(Outcome::kUnknown, kReplaced);
    else
      call.cut_off = true;
  });
}

void PendingForwards::later_term_applied(GroupId group, Term term) {
  for_each([&](Call& call) {
    if (call.group != group || call.forwarded_at >= term) return;
    if (call.bound_to_term || !call.writes)  // the former leader may be too sick to refuse a read
      call.settle(Outcome::kNotDone, kReplaced);
    else if (call.cut_off)
      call.settle(Outcome::kUnknown, kReplaced);
    else
      call.later_term_applied = true;
  });
}

void PendingForwards::give_up_lost(GroupId group, Term term) {
  for_each([&](Call& call) {
    if (call.group == group && call.forwarded_at < term && call.cut_off) call.settle(Outcome::kUnknown, kReplaced);
  });
}

void PendingForwards::entries_skipped(GroupId group) {
  for_each([&](Call& call) {
    if (call.group == group) call.bound_to_term = false;
  });
}

}  // namespace mneme::replica
