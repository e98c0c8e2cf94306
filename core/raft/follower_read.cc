// Linearizable reads at followers and learners: the follower asks the leader for the read index (end of section 6.4 of
// the Raft thesis), and may read when it has applied its log up to there.
//
//   follower                                      leader
//   read_index(): adds to reads_waiting
//   ready(): sends one kReadIndex for all   --->  on_read_index(): waits for a read round (read_index.cc), or answers
//   of them; they move to reads_requested         at once if it has a lease
//   on_read_index_reply(): adds to          <---  kReadIndexReply with the read index, or with `reject`
//   Ready::reads or Ready::failed_reads
//
// A request shows that the follower was in the leader's term after its reads began, as a reply to a read round would.
// So if the two are a majority, as they are of three voters, the leader needs no round.
//
// Each request has a new number, in Message::round, and is sent only once. If no reply comes within an election
// timeout, its reads fail and the caller retries them. So a reply always rests on a proof that is later than all
// reads of its request (etcd-io/etcd#20418 shows what happens when numbers are reused). After a restart the numbers
// continue from a random value, so that a reply to the previous process is not taken for a reply to this one.
#include <utility>

#include "core/base/hash.h"
#include "core/raft/state.h"
#include "core/store/probes.h"
#include "core/store/sites.h"

namespace mneme::raft {

namespace {

bool is_majority_with_sender(const Core& c, const Message& m) {
  const auto has_sent = [&](const Progress& p) {
    return std::pair<uint64_t, uint64_t>(p.id == m.from && !m.suspect, p.id == m.from);
  };
  return agreed(c, 1, has_sent) == 1;
}

}  // namespace

bool request_due(const Core& c) { return c.role == Role::kFollower && c.leader && !c.reads_waiting.empty(); }

void send_read_request(Core& c) {
  if (c.read_request == 0) {
    // The first request of this process. The draw depends on the time, too, so that a restarted process gets another
    // number even in the same term.
    const uint64_t cause = fold(c.term.value, static_cast<uint64_t>(c.now.ns));
    c.read_request = c.chance.draw(Site::kReadRequest, c.id.value, cause);
  }
  ++c.read_request;
  c.probes.reached(Probe::follower_read_requested);
  const Instant until = c.now + c.config.election_timeout;
  for (const WaitingRead& read : c.reads_waiting) c.reads_requested.push_back({c.read_request, read.context, until});
  c.reads_waiting.clear();
  Message m = message_to(c, c.leader, MessageType::kReadIndex);
  m.round = c.read_request;
  send_reply(c, std::move(m));
}

Instant read_requests_until(const Core& c) {
  return c.reads_requested.empty() ? kNever : c.reads_requested.front().until;
}

void expire_read_requests(Core& c) {
  size_t expired = 0;
  for (; expired < c.reads_requested.size() && c.reads_requested[expired].until <= c.now; ++expired)
    c.out.failed_reads.push_back(c.reads_requested[expired].context);
  c.reads_requested.erase(c.reads_requested.begin(), c.reads_requested.begin() + static_cast<ptrdiff_t>(expired));
}

// Rejects the request if this replica does not lead, if the sender is no member, or if too many reads wait already.
void on_read_index(Core& c, const Message& m) {
  Progress* follower = c.role == Role::kLeader ? c.peer(m.from) : nullptr;
  if (follower && may_wait(c)) {
    follower->heard = c.now;
    if (c.committed_in_term && is_majority_with_sender(c, m)) return answer_read(c, m.from, {m.round, c.commit});
    return wait_or_answer(c, m.from, m.round);
  }
  Message reply = message_to(c, m.from, MessageType::kReadIndexReply);
  reply.round = m.round;
  reply.reject = true;
  send_reply(c, std::move(reply));
}

void on_read_index_reply(Core& c, const Message& m) {
  if (c.role != Role::kFollower || c.leader != m.from) return;
  for (const RequestedRead& read : c.reads_requested) {
    if (read.request != m.round) continue;
    if (m.reject) {
      c.out.failed_reads.push_back(read.context);
    } else {
      c.probes.reached(Probe::follower_read_answered);
      c.out.reads.push_back({read.context, m.commit});
    }
  }
  std::erase_if(c.reads_requested, [&](const RequestedRead& read) { return read.request == m.round; });
}

}  // namespace mneme::raft
