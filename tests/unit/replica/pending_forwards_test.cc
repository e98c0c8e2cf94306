#include "core/replica/pending_forwards.h"

#include "tests/unit/replica/support.h"

using namespace mneme;
using namespace mneme::replica;

namespace {

// A command that was forwarded to node `to` in term 4.
struct Sent {
  Sent(std::vector<std::string> words, uint64_t number, NodeId to, GroupId group) : request(words) {
    call.emplace(scheduler, group, kv::Origin{NodeId(1), Incarnation(7), number}, std::vector<Request*>{&request});
    call->forwarded_to = to;
    call->forwarded_at = Term(4);
  }
  fiber::Scheduler scheduler;
  Request request;
  std::optional<Call> call;
};

TEST_CASE("a forwarded call is settled when neither the connection nor the log can deliver its outcome any more",
          "[replica]") {
  const GroupId here(2), elsewhere(3);
  PendingForwards forwarded;
  Sent read({"GET", "k"}, 1, NodeId(2), here);
  Sent write({"SET", "k", "v"}, 2, NodeId(2), here);
  Sent blind({"SET", "k", "v"}, 3, NodeId(2), elsewhere);
  Sent other({"SET", "k", "v"}, 4, NodeId(3), elsewhere);
  Sent later({"SET", "k", "v"}, 5, NodeId(2), here);
  later.call->forwarded_at = Term(5);
  for (Sent* sent : {&read, &write, &blind, &other, &later}) forwarded.watch(*sent->call);

  // While the connection exists, an entry of a later term settles nothing, because the reply will arrive.
  forwarded.later_term_applied(elsewhere, Term(5));
  CHECK(write.call->outcome == Outcome::kPending);

  forwarded.lost(NodeId(2), [&](GroupId group) { return group == here; });
  CHECK(read.call->outcome == Outcome::kNotDone);
  CHECK(blind.call->outcome == Outcome::kUnknown);
  CHECK(other.call->outcome == Outcome::kPending);
  CHECK(write.call->outcome == Outcome::kPending);

  forwarded.later_term_applied(here, Term(4));  // the term in which the call was forwarded
  CHECK(write.call->outcome == Outcome::kPending);
  forwarded.later_term_applied(elsewhere, Term(5));
  CHECK(write.call->outcome == Outcome::kPending);
  forwarded.later_term_applied(here, Term(5));
  CHECK(write.call->outcome == Outcome::kUnknown);
  CHECK(later.call->outcome == Outcome::kPending);  // forwarded in this term

  // Here an entry of a later term is applied first, and the connection breaks afterwards.
  Sent early({"SET", "k", "v"}, 6, NodeId(2), here);
  forwarded.watch(*early.call);
  forwarded.later_term_applied(here, Term(5));
  CHECK(early.call->outcome == Outcome::kPending);
  forwarded.lost(NodeId(2), [&](GroupId group) { return group == here; });
  CHECK(early.call->outcome == Outcome::kUnknown);

  // A call that still waits can be found when its entry is applied.
  CHECK(forwarded.find(later.call->origin) == &*later.call);
  CHECK(forwarded.find(write.call->origin) == nullptr);
}

TEST_CASE("the reply of another node settles a forwarded call only if each request has a reply", "[replica]") {
  PendingForwards forwarded;
  Sent read({"GET", "k"}, 1, NodeId(2), GroupId(2));
  forwarded.watch(*read.call);
  PendingForwards::Reply replies[] = {{"$1\r\na\r\n"}, {"_\r\n"}};
  CHECK_FALSE(forwarded.answered(1, Outcome::kDone, replies, {}, {}));
  CHECK(read.request.outcome == Outcome::kPending);
  CHECK(forwarded.answered(1, Outcome::kDone, std::span(replies).first(1), {}, {}));
  CHECK(read.request.outcome == Outcome::kDone);
  CHECK(read.request.text == "$1\r\na\r\n");
  CHECK(forwarded.answered(1, Outcome::kDone, replies, {}, {}));  // settled already, so the reply is ignored
}

}  // namespace

TEST_CASE("a write that is bound to its term was not executed if the replica has seen all of that term", "[replica]") {
  PendingForwards forwarded;
  Sent seen({"SET", "k", "v"}, 1, NodeId(2), GroupId(2));
  Sent skipped({"SET", "k", "v"}, 2, NodeId(2), GroupId(3));
  for (Sent* sent : {&seen, &skipped}) {
    sent->call->bound_to_term = true;
    forwarded.watch(*sent->call);
  }
  forwarded.lost(NodeId(2), [](GroupId) { return true; });
  forwarded.entries_skipped(GroupId(3));
  for (const GroupId group : {GroupId(2), GroupId(3)}) forwarded.later_term_applied(group, Term(5));
  CHECK(seen.call->outcome == Outcome::kNotDone);
  CHECK(skipped.call->outcome == Outcome::kUnknown);
}

TEST_CASE("a replica that lacks the entries of the next leader gives up only the writes whose node is lost",
          "[replica]") {
  PendingForwards forwarded;
  Sent lost({"SET", "k", "v"}, 1, NodeId(2), GroupId(2));
  Sent connected({"SET", "k", "v"}, 2, NodeId(3), GroupId(2));
  for (Sent* sent : {&lost, &connected}) {
    sent->call->bound_to_term = true;
    forwarded.watch(*sent->call);
  }
  forwarded.lost(NodeId(2), [](GroupId) { return true; });
  forwarded.give_up_lost(GroupId(2), Term(4));
  forwarded.give_up_lost(GroupId(3), Term(5));
  CHECK(lost.call->outcome == Outcome::kPending);
  forwarded.give_up_lost(GroupId(2), Term(5));
  CHECK(lost.call->outcome == Outcome::kUnknown);  // the missing entries may have it
  CHECK(connected.call->outcome == Outcome::kPending);
}
