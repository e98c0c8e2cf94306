// Breaks each rule of the specification of Raft once. The tests play the replica: they set its state by hand.
#include "sim/store/oracles/raft_spec.h"

#include "tests/test.h"

namespace mneme::sim {
namespace {

using raft::Message;
using raft::Role;
using enum raft::MessageType;

constexpr ReplicaId kSelf(1), kPeer(2), kThird(3);
const raft::Configuration kThree{.voters = {kSelf, kPeer, kThird}};

raft::LogPosition at(uint64_t index, uint64_t term) { return {LogIndex(index), Term(term)}; }
raft::Entry entry(uint64_t index, uint64_t term) { return {Term(term), LogIndex(index)}; }
raft::Entry entry(uint64_t index, uint64_t term, const raft::Configuration& configuration) {
  return {Term(term), LogIndex(index), raft::EntryKind::kConfig,
          std::make_shared<const std::string>(raft::encode(configuration))};
}

// Replica 1, at first a follower in term 2 with the durable entries 1/1 and 2/1. Messages are from and to replica 2,
// and of the present term unless they name another.
struct PlayedReplica {
  explicit PlayedReplica(const raft::Configuration& configuration = kThree, bool suspect = false)
      : status{.id = kSelf, .term = Term(2), .hard_durable = {Term(2)}, .suspect = suspect},
        members({}, configuration) {}

  std::unique_ptr<replica::RaftObserver> start() {
    return raft_specification({.id = kSelf, .lease = 500ms}, {status, log, members, [this] { return lease_end; }},
                              obligations, {}, [this](std::string text) { finding = std::move(text); });
  }
  void restart(std::vector<raft::Entry> found = {entry(1, 1), entry(2, 1)}) {
    REQUIRE(finding == "");
    log = raft::EntryLog({}, std::move(found));
    spec = start();
    spec->stepped();
  }
  void receive(Message m) {
    if (!m.from) m.from = kPeer;
    if (!m.term) m.term = status.term;
    m.to = kSelf;
    spec->receiving(m, {});
    spec->stepped();
  }
  void send(Message m) {
    if (!m.term) m.term = status.term;
    m.from = kSelf;
    m.to = kPeer;
    spec->sending(m);
    spec->stepped();
  }
  void write(raft::Ready ready = {}) {
    ready.number = ++writes;
    ready.hard_state = {status.term, status.vote};
    ready.entries = log.hand_out(writes);
    ready.messages_after_persist = std::exchange(replies, {});
    spec->ready(ready, {});
  }
  void persist() {
    write();
    spec->persisted(writes);
    status.hard_durable = {status.term, status.vote};
    spec->stepped();
  }
  void vote_for(ReplicaId candidate, raft::LogPosition last = at(2, 1)) {
    status.vote = candidate;
    replies.push_back({.type = kVoteReply, .to = candidate});
    receive({.type = kVote, .from = candidate, .log = last});
  }
  void accept(const raft::Entry& third) {
    log.append(third);
    replies.push_back({.type = kAppendReply, .to = kPeer, .log = {third.index, third.term}});
    receive({.type = kAppend, .log = at(2, 1), .entries = {third}});
  }
  void campaign(ReplicaId supporter = kPeer) {
    status.role = Role::kCandidate;
    status.term = Term(3);
    status.vote = kSelf;
    receive({.type = kPreVoteReply, .from = supporter});
  }
  // Leads term 3, has appended the entry 3/3 but not written it, and has sent round 1.
  void lead() {
    campaign();
    persist();
    status.role = Role::kLeader;
    log.append(entry(3, 3));
    receive({.type = kVoteReply});
    send({.type = kHeartbeat, .round = 1});
    REQUIRE(finding == "");
  }
  void commit(bool by_suspect = false) {
    status.commit = LogIndex(3);
    receive({.type = kAppendReply, .suspect = by_suspect, .log = at(3, 3)});
  }
  void read(uint64_t echoed_round, uint64_t index) {
    spec->read_begun(7, {});
    send({.type = kHeartbeat, .round = 2});
    receive({.type = kHeartbeatReply, .round = echoed_round});
    write({.reads = {{7, LogIndex(index)}}});
  }
  void breaks(const char* rule) {
    spec->stepped();
    CHECK_THAT(finding, Catch::Contains(rule));
  }

  raft::Status status;
  raft::EntryLog log{{}, {entry(1, 1), entry(2, 1)}};
  raft::Memberships members;
  Instant lease_end;
  uint64_t writes = 0;
  std::vector<Message> replies;  // for the next Ready
  std::string finding;
  RaftObligations obligations;
  std::unique_ptr<replica::RaftObserver> spec = start();
};

TEST_CASE("the specification accepts an election, a commit and a read", "[raft_spec]") {
  PlayedReplica r;
  r.lead();
  r.persist();
  r.commit();
  r.read(2, 3);
  r.spec->stepped();
  CHECK(r.finding == "");
}

TEST_CASE("a finding names node, term, index and rule, and waits for the end of the step", "[raft_spec]") {
  PlayedReplica r;
  r.spec->sending({.type = kVoteReply, .from = kSelf, .to = kPeer, .term = Term(2)});
  CHECK(r.finding == "");
  r.breaks("node 1 in term 2, last index 2: breaks the rule \"a vote is durable\" when sending 1->2 vote-reply");
}

TEST_CASE("the specification rejects a replica that drops a reply", "[raft_spec]") {
  PlayedReplica r;
  SECTION("to a vote request") { r.vote_for(kPeer); }
  SECTION("to an append") { r.accept(entry(3, 2)); }
  SECTION("to an append that does not fit") { r.receive({.type = kAppend, .log = at(9, 2)}); }
  SECTION("to a heartbeat") { r.receive({.type = kHeartbeat, .round = 1}); }
  REQUIRE(r.finding == "");
  r.replies.clear();
  r.write();
  r.breaks("gets its reply");
}

TEST_CASE("a restart may find a write that was under way, or not", "[raft_spec]") {
  PlayedReplica r;
  r.accept(entry(3, 2));
  r.write();
  SECTION("lost") { r.restart(); }
  SECTION("kept") { r.restart({entry(1, 1), entry(2, 1), entry(3, 2)}); }
  CHECK(r.finding == "");
}

TEST_CASE("the specification keeps a replica's obligations across its restart", "[raft_spec]") {
  PlayedReplica r;
  SECTION("its vote") {
    r.vote_for(kPeer);
    r.persist();
    r.status.vote = r.status.hard_durable.vote = {};
    r.restart();
    r.breaks("keeps the durable term and vote");
  }
  SECTION("its entries") {
    r.restart({entry(1, 1)});
    r.breaks("finds the durable log");
  }
  SECTION("no other entries") {
    r.restart({entry(1, 1), entry(2, 1), entry(3, 2)});
    r.breaks("finds the durable log");
  }
  SECTION("its commit index") {
    r.status.commit = LogIndex(2);
    r.restart();
    r.breaks("commits nothing new");
  }
  SECTION("that it is suspect") {
    r.status.suspect = true;
    r.restart({});
    r.status.suspect = false;
    r.restart({});
    r.breaks("is suspect after a restart");
  }
  SECTION("the numbers of its requests") {
    r.send({.type = kReadIndex, .round = 5});
    r.restart();
    r.send({.type = kReadIndex, .round = 5});
    r.breaks("another number than those before a restart");
  }
  SECTION("its promise to a leader with a lease") {
    r.receive({.type = kHeartbeat, .round = 1});
    r.send({.type = kHeartbeatReply, .round = 1});
    r.restart();
    SECTION("a vote") { r.vote_for(kThird); }
    SECTION("a campaign") {
      r.status.role = Role::kPreCandidate;
      r.spec->stepped();
      r.write();
    }
    r.breaks("while the leader may have a lease");
  }
}

TEST_CASE("the specification rejects a wrong voter", "[raft_spec]") {
  PlayedReplica r;
  SECTION("ignores a higher term") {
    r.receive({.type = kHeartbeat, .term = Term(3)});
    r.breaks("the term is the highest");
  }
  SECTION("keeps its vote in a new term") {
    r.vote_for(kPeer);
    r.status.term = Term(3);
    r.receive({.type = kHeartbeat});
    r.breaks("lasts for exactly one term");
  }
  SECTION("votes twice") {
    r.vote_for(kPeer);
    r.vote_for(kThird);
    r.breaks("votes once");
  }
  SECTION("votes for a shorter log") {
    r.vote_for(kPeer, at(1, 1));
    r.breaks("at least as up to date");
  }
  SECTION("votes just after a heartbeat") {
    r.receive({.type = kHeartbeat});
    r.status.term = Term(3);
    r.vote_for(kThird);
    r.breaks("may have a lease");
  }
  SECTION("grants a pre-vote to a shorter log") {
    r.receive({.type = kPreVote, .term = Term(3), .log = at(1, 1)});
    r.send({.type = kPreVoteReply, .term = Term(3)});
    r.breaks("a pre-vote is granted only");
  }
}

TEST_CASE("the specification rejects a wrong candidate", "[raft_spec]") {
  PlayedReplica r;
  SECTION("counts the pre-vote of a stranger") {
    r.campaign(ReplicaId(9));
    r.breaks("a quorum of pre-votes");
  }
  SECTION("asks before its term is durable") {
    r.campaign();
    r.send({.type = kVote, .log = at(2, 1)});
    r.breaks("the term of a message is durable");
  }
  SECTION("claims a longer log") {
    r.campaign();
    r.persist();
    r.send({.type = kVote, .log = at(3, 1)});
    r.breaks("names the last entry");
  }
  SECTION("claims a transfer") {
    r.campaign();
    r.persist();
    r.send({.type = kVote, .transfer = true, .log = at(2, 1)});
    r.breaks("only the transferee");
  }
  SECTION("counts a refusal") {
    r.campaign();
    r.persist();
    r.status.role = Role::kLeader;
    r.receive({.type = kVoteReply, .reject = true});
    r.breaks("a quorum of votes");
  }
}

TEST_CASE("the specification rejects a campaign with only half of a joint configuration", "[raft_spec]") {
  PlayedReplica r({.voters = {kSelf, kPeer}, .outgoing = {kSelf, kThird}});
  r.campaign();
  r.breaks("a quorum of pre-votes");
}

TEST_CASE("the specification rejects a campaign of a learner", "[raft_spec]") {
  PlayedReplica r({.voters = {kPeer}, .learners = {kSelf}});
  r.campaign();
  r.breaks("only a voter");
}

TEST_CASE("the specification rejects a wrong follower", "[raft_spec]") {
  PlayedReplica r;
  SECTION("appends after another entry") {
    r.log.append(entry(3, 2));
    r.receive({.type = kAppend, .log = at(2, 2), .entries = {entry(3, 2)}});
    r.breaks("the log changes as the leader says");
  }
  SECTION("keeps entries after a conflicting snapshot") {
    r.receive({.type = kSnapshot, .log = at(1, 2), .entries = {entry(1, 2, kThree)}});
    r.breaks("the log changes as the leader says");
  }
  SECTION("drops an entry") {
    r.receive({.type = kAppend, .log = at(2, 1), .entries = {entry(3, 2)}});
    r.breaks("stores the entries");
  }
  SECTION("commits beyond the append") {
    r.status.commit = LogIndex(2);
    r.receive({.type = kAppend, .log = at(1, 1), .commit = LogIndex(2)});
    r.breaks("a follower commits");
  }
  SECTION("ignores a configuration") {
    r.accept(entry(3, 2, {.voters = {kSelf, kPeer}}));
    r.breaks("the newest configuration");
  }
  SECTION("acknowledges beyond the append") {
    r.receive({.type = kAppend, .log = at(1, 1)});
    r.send({.type = kAppendReply, .log = at(2, 1)});
    r.breaks("known to be the leader's");
  }
  SECTION("acknowledges during the write") {
    r.accept(entry(3, 2));
    r.write();
    r.send({.type = kAppendReply, .log = at(3, 2)});
    r.breaks("an acknowledgement is durable");
  }
  SECTION("invents a round") {
    r.send({.type = kHeartbeatReply, .round = 1});
    r.breaks("echoes a round");
  }
  SECTION("sends an append") {
    r.send({.type = kAppend});
    r.breaks("only the leader");
  }
  SECTION("reads with the reply to an earlier request") {
    r.send({.type = kReadIndex, .round = 5});
    r.spec->read_begun(7, {});
    r.receive({.type = kReadIndexReply, .round = 5});
    r.write({.reads = {{7}}});
    r.breaks("a quorum confirms");
  }
}

TEST_CASE("the specification rejects a wrong use of the disk", "[raft_spec]") {
  PlayedReplica r;
  SECTION("does not write its vote") {
    r.vote_for(kPeer);
    r.spec->ready({}, {});
    r.breaks("is written");
  }
  SECTION("skips an entry") {
    r.spec->ready({.entries = {entry(4, 2)}}, {});
    r.breaks("no gap");
  }
  SECTION("completes the later write first") {
    r.write();
    r.persist();
    r.breaks("durable in order");
  }
  SECTION("trusts an unfinished write") {
    r.accept(entry(3, 2));
    r.write();
    r.log.stored(1);
    r.breaks("only completed writes");
  }
}

TEST_CASE("the specification rejects a wrong suspect replica", "[raft_spec]") {
  PlayedReplica r(kThree, true);
  SECTION("votes") {
    r.vote_for(kPeer);
    r.breaks("does not vote");
  }
  SECTION("replies like any other") {
    r.send({.type = kHeartbeatReply});
    r.breaks("marks its replies");
  }
  SECTION("restores itself") {
    r.write({.clear_suspect = true});
    r.breaks("is suspect until");
  }
}

TEST_CASE("the specification rejects a wrong leader", "[raft_spec]") {
  PlayedReplica r;
  r.lead();
  SECTION("appends in another term") {
    r.log.append(entry(4, 4));
    r.breaks("of its own term");
  }
  SECTION("counts its unwritten entry") {
    r.commit();
    r.breaks("a quorum has acknowledged");
  }
  SECTION("counts a suspect replica") {
    r.persist();
    r.commit(true);
    r.breaks("a quorum has acknowledged");
  }
  SECTION("announces a commit early") {
    r.send({.type = kAppend, .commit = LogIndex(3)});
    r.breaks("only what is committed");
  }
  SECTION("tells a lagging follower to commit") {
    r.persist();
    r.status.commit = LogIndex(3);
    r.receive({.type = kAppendReply, .from = kThird, .log = at(3, 3)});
    r.send({.type = kHeartbeat, .commit = LogIndex(3)});
    r.breaks("a heartbeat commits only");
  }
  SECTION("leaves an entry out") {
    r.send({.type = kAppend, .log = at(1, 1), .entries = {entry(3, 3)}});
    r.breaks("a part of the leader's log");
  }
  SECTION("sends an uncommitted snapshot") {
    r.send({.type = kSnapshot, .log = at(3, 3), .entries = {entry(3, 3, kThree)}});
    r.breaks("a snapshot has a committed position");
  }
  SECTION("reads with the echo of an earlier round") {
    r.read(1, 0);
    r.breaks("a quorum confirms");
  }
  SECTION("reads before its commit index") {
    r.persist();
    r.commit();
    r.read(2, 2);
    r.breaks("covers what the leader had");
  }
  SECTION("reads before it has committed an entry of its term") {
    r.read(2, 2);
    r.breaks("an entry of the leader's term");
  }
  SECTION("keeps a read waiting after its term") {
    r.spec->read_begun(7, {});
    r.status.role = Role::kFollower;
    r.status.term = Term(4);
    r.status.vote = {};
    r.receive({.type = kHeartbeat});
    r.write();
    r.breaks("or fails, in its term");
  }
  SECTION("extends its lease") {
    r.receive({.type = kHeartbeatReply, .round = 1});
    r.lease_end = Instant() + 501ms;
    r.spec->read_begun(7, {});
    r.breaks("a lease counts from");
  }
}

}  // namespace
}  // namespace mneme::sim
