// Takes wrong steps of two-phase commit, which the specification must name.
#include "sim/store/oracles/commit_spec.h"

#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

// The primary, group 1, has the key b. The participant, group 2, has a, which the transaction has locked.
struct Prepared {
  Prepared() { REQUIRE(prepare().empty()); }

  // Change the shard's state first.
  std::string entry(uint64_t group, const Words& command) {
    kv::BatchBuilder batch({});
    batch.add({}, std::vector<std::string_view>(command.begin(), command.end()));
    raft::Entry entry;
    entry.index = LogIndex(++applied[group]);
    entry.kind = raft::EntryKind::kData;
    entry.payload = std::make_shared<const std::string>(std::move(batch).finish());
    const shard::SlotSet slots(group == 1 ? shard::SlotRange{0, 4096} : shard::SlotRange{4096, kSlots});
    return spec.applied(GroupId(group), entry, {group == 1 ? primary : participant, {Epoch(1), Epoch(1), slots}, 0})
        .value_or("");
  }
  std::string prepare() {
    participant.locks.prepare(transaction, 1, std::array<std::string_view, 1>{"a"}, 0);
    return entry(2, {"mneme.lend", kv::encode_word(kv::Claim{transaction, 1}), "a"});
  }
  std::string run() {
    primary.add_record(transaction, kv::encode_word(kv::CommitRecord{.releases = changed}));
    return entry(1, {"mneme.run", kv::encode_word(kv::Commit{transaction, changed})});
  }
  std::string unlock(const kv::KeyReleases& keys) {
    participant.locks.unlock("a", 0);
    return entry(2, {"mneme.return", kv::encode_word(kv::Unlock{transaction, 0, keys}), "a"});
  }
  std::string finished() {
    primary.forget(transaction);
    return entry(1, {"mneme.paid", kv::encode_word(transaction)});
  }

  const kv::TransactionId transaction{GroupId(1), 0, NodeId(1), 7};
  const kv::KeyReleases changed{{"a", 1, "changes"}}, unchanged{{"a"}};
  kv::CommitState primary, participant;
  std::map<uint64_t, uint64_t> applied;
  CommitSpec spec;
};

}  // namespace

TEST_CASE("the specification accepts a commit, but not its RETURN for a later lock", "[commit]") {
  Prepared t;
  CHECK(t.run().empty());
  CHECK(t.unlock(t.changed).empty());
  CHECK(t.finished().empty());
  CHECK(t.prepare().empty());
  CHECK(t.unlock(t.changed).contains("has lost lock 2"));
}

TEST_CASE("the specification refuses each half of a transaction", "[commit]") {
  Prepared t;
  SECTION("abort after the commit") {
    t.run();
    CHECK(t.unlock(t.unchanged).contains("without the change"));
  }
  SECTION("commit after the abort") {
    t.unlock(t.unchanged);
    CHECK(t.run().contains("has lost its lock"));
  }
  SECTION("a change without a commit") {
    t.unlock(t.changed);
    CHECK(t.entry(1, {"SET", "b", "1"}).contains("has no commit record"));
  }
  SECTION("a commit record that is dropped early") {
    t.run();
    CHECK(t.finished().contains("before"));
  }
}

TEST_CASE("the specification demands that RESOLVE ends the round, and that barriers stand", "[commit]") {
  Prepared t;
  const Words resolve{"mneme.resolve", kv::encode_word(t.transaction)};
  CHECK(t.entry(1, resolve).contains("can still commit"));
  t.primary.resolve(t.transaction);
  CHECK(t.entry(1, resolve).empty());
  CHECK(t.run().contains("of round 0 in round 1"));
  CHECK(t.entry(2, {"mneme.barrier", kv::encode_word(kv::BarrierChange{1, 100})}).contains("has lost a barrier"));
}
