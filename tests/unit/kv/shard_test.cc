// Tests of a shard's epoch and slots: which commands they forbid, and how internal commands change them.
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;
using shard::SlotSet;

namespace {

// "foo" is in slot 12182, "bar" in 5061.
constexpr uint16_t kHalf = 8192;
const std::string kNotServedReply = error("CLUSTERDOWN Hash slot not served");

std::unique_ptr<StateMachine> machine_of(ShardState shard) {
  return std::make_unique<StateMachine>(new_resources(), std::move(shard));
}

Driver lower_half() { return Driver(machine_of({Epoch(3), Epoch(3), SlotSet({0, kHalf})})); }

SplitRequest split_at(uint16_t at, const StateMachine& machine) {
  return {machine.shard().epoch, at, GroupId(9), shard::OperationId(5), "the child's configuration"};
}

// Splits the shard and returns the split child.
std::unique_ptr<StateMachine> split(Driver& d, uint16_t at) {
  Collected collected = d.apply(d.batch().add(split_command(split_at(at, d.machine()))).finish());
  REQUIRE(collected.replies == std::vector{kOk});
  REQUIRE(collected.splits.size() == 1);
  return std::move(collected.splits[0].second);
}

}  // namespace

TEST_CASE("a shard that has not begun executes only commands that need no shard") {
  Driver d(machine_of({}));
  for (const Words& words : std::vector<Words>{{"SET", "a", "1"}, {"GET", "a"}, {"DBSIZE"}, {"FLUSHALL"}, {"NOPE"}})
    CHECK(d.run(words) == kNotServedReply);
  auto refused = d.apply(d.batch().transaction({{"DBSIZE"}, {"INCR", "n"}}).finish());
  CHECK(refused.replies == std::vector(2, kNotServedReply));
  CHECK(refused.outcomes == std::vector(2, Execution::kRefused));
  CHECK(d.read({"GET", "a"}) == kNotServedReply);
  CHECK(d.read({"DBSIZE"}) == kNotServedReply);
  CHECK(!d.machine().shard().accepts(Epoch(0)));
  CHECK(d.open_session() > 0);
  CHECK(d.machine().table().totals().keys == 0);
}

TEST_CASE("the meta group begins without slots, even with open sessions, and refuses commands on keys") {
  Driver d(machine_of({}));
  CHECK(d.open_session() > 0);
  CHECK(d.run(begin_command(Epoch(1), SlotSet())) == kOk);
  CHECK(d.machine().shard() == ShardState{Epoch(1), Epoch(1), SlotSet()});
  CHECK(d.run({"GET", "a"}) == kNotServedReply);
  CHECK(d.open_session() > 0);
  CHECK(d.run(raise_command(Epoch(1))) == kOk);
}

TEST_CASE("a shard begins only once, with an epoch above 0, and in a group without data") {
  Driver d(machine_of({}));
  CHECK(d.run(raise_command(Epoch(0))) == error("REFUSED the shard is at epoch 0, so epoch 0 cannot be raised"));
  CHECK(d.run(begin_command(Epoch(0), SlotSet::all())).starts_with("-INVALID "));
  CHECK(d.run({"mneme.begin", "4", "x"}).starts_with("-ERR "));
  CHECK(!d.machine().shard().begun());
  CHECK(d.run(begin_command(Epoch(4), SlotSet({0, kHalf}))) == kOk);
  CHECK(d.machine().shard() == ShardState{Epoch(4), Epoch(4), SlotSet({0, kHalf})});
  CHECK(d.run(begin_command(Epoch(9), SlotSet::all())) == error("EXISTS the group is a shard already, at epoch 4"));
  CHECK(d.machine().shard().epoch == Epoch(4));
  CHECK(d.run({"SET", "bar", "1"}) == kOk);

  Driver used(machine_of({}));
  used.open_session();
  CHECK(used.run(begin_command(Epoch(1), SlotSet::all())).starts_with("-REFUSED "));
  CHECK(!used.machine().shard().begun());
}

TEST_CASE("mneme.raise requires the shard's current epoch, and a Raft configuration raises the epoch, too") {
  Driver d = lower_half();
  CHECK(d.run(raise_command(Epoch(2))) == error("REFUSED the shard is at epoch 3, so epoch 2 cannot be raised"));
  CHECK(d.run(raise_command(Epoch(3))) == kOk);
  CHECK(d.run(raise_command(Epoch(3))) == error("REFUSED the shard is at epoch 4, so epoch 3 cannot be raised"));
  uint64_t digest = d.machine().digest();
  d.machine().configure(d.machine().applied().next(), "voters");
  CHECK(d.machine().shard() == ShardState{Epoch(5), Epoch(3), SlotSet({0, kHalf})});
  CHECK(d.machine().digest() != digest);
  CHECK(d.machine().shard().accepts(Epoch(3)));
  CHECK(!d.machine().shard().accepts(Epoch(2)));

  StateMachine meta(new_resources());
  meta.configure(LogIndex(1), "voters");
  CHECK(!meta.shard().begun());
}

TEST_CASE("the digest covers epoch, slots_epoch and slots") {
  std::vector<ShardState> states = {{},
                                    {Epoch(3), Epoch(3), SlotSet({0, kHalf})},
                                    {Epoch(4), Epoch(3), SlotSet({0, kHalf})},
                                    {Epoch(4), Epoch(4), SlotSet({0, kHalf})},
                                    {Epoch(4), Epoch(4), SlotSet({1, kHalf})}};
  std::map<uint64_t, size_t> digests;
  for (const ShardState& state : states) ++digests[machine_of(state)->digest()];
  CHECK(digests.size() == states.size());
}

TEST_CASE("a batch routed before the slots last changed is refused as a whole, but advances log time") {
  Driver d = lower_half();
  d.now = 100;
  uint64_t digest = d.machine().digest();
  for (const Words& words : std::vector<Words>{{"SET", "bar", "1"}, {"DBSIZE"}, {"SESSION", "OPEN"}, {"NOPE"}}) {
    Batch batch(d.now, Epoch(2));
    batch.add(raise_command(Epoch(3))).add(words);
    Collected collected = d.apply(batch.finish());
    CHECK(collected.replies.empty());
    CHECK(collected.stale_commands == 2);
  }
  CHECK(d.machine().table().log_time_ms() == d.now);
  CHECK(d.machine().table().totals().keys == 0);
  CHECK(d.machine().shard().epoch == Epoch(3));
  CHECK(d.machine().digest() != digest);  // log time has advanced

  Collected nothing = d.apply(Batch(d.now, Epoch(0)).finish());  // a time entry
  CHECK(nothing.stale_commands == 0);
  CHECK(d.apply(Batch(d.now, Epoch(0)).add(raise_command(Epoch(3))).finish()).replies == std::vector{kOk});
  CHECK(d.apply(Batch(d.now, Epoch(3)).add({"SET", "bar", "1"}).finish()).replies == std::vector{kOk});
}

TEST_CASE(
    "a command with a key of another shard is refused with its whole transaction, and the session keeps no reply") {
  Driver d = lower_half();
  CHECK(d.run({"SET", "bar", "1"}) == kOk);
  CHECK(d.run({"SET", "foo", "1"}) == kNotServedReply);
  CHECK(d.run({"RENAME", "bar", "foo"}) == kNotServedReply);
  CHECK(d.run({"DEL", "bar", "foo"}) == kNotServedReply);
  CHECK(d.run({"COPY", "foo", "bar"}) == kNotServedReply);
  CHECK(d.run({"DBSIZE"}) == integer(1));
  CHECK(d.run({"GET"}) == error("ERR wrong number of arguments for 'get' command"));
  CHECK(d.read({"GET", "foo"}) == kNotServedReply);
  CHECK(d.read({"MGET", "bar", "foo"}) == kNotServedReply);
  CHECK(d.read({"GET", "bar"}) == bulk("1"));
  CHECK(d.read({"RANGE", "", ""}) == "*2\r\n" + bulk("bar") + bulk("1"));

  auto refused = d.apply(d.batch().transaction({{"INCR", "foo"}, {"GET", "{foo}"}, {"NOPE"}}).finish());
  CHECK(refused.replies == std::vector(3, kNotServedReply));
  CHECK(refused.outcomes == std::vector(3, Execution::kRefused));
  CHECK(d.read({"GET", "bar"}) == bulk("1"));

  uint64_t s = d.open_session();
  CHECK(d.in_session(s, 1, {"INCR", "foo"}) == kNotServedReply);
  CHECK(d.machine().sessions().all().at(s).kept.empty());
  CHECK(d.in_session(s, 1, {"INCR", "bar"}) == integer(2));
}

TEST_CASE("a split moves the keys of the upper slots to the child, and each shard refuses the other's keys") {
  Driver d;
  std::map<std::string, std::string> values;
  for (int i = 0; i < 3000; ++i) {
    std::string key = "k" + std::to_string(i);
    d.run({"SET", key, values[key] = std::string(static_cast<size_t>(i % 40), 'v')});
    if (i % 3 == 0) d.run({"PEXPIRE", key, std::to_string(1 + i % 50)});
  }
  d.now += 25;
  d.apply(d.batch().finish());
  Driver unsplit(*load(checkpoint_of(d.machine())));
  Driver child(split(d, kHalf));
  unsplit.run({"DBSIZE"});  // removes as many expired keys as the split's entry did

  CHECK(d.machine().shard() == ShardState{Epoch(2), Epoch(2), SlotSet({0, kHalf})});
  CHECK(child.machine().shard() == ShardState{Epoch(2), Epoch(2), SlotSet({kHalf, kSlots})});
  CHECK(child.machine().applied() == LogIndex(1));
  CHECK(child.machine().table().log_time_ms() == d.now);
  CHECK(child.machine().configuration() == "the child's configuration");
  CHECK(child.machine().bytes_used() + d.machine().bytes_used() == unsplit.machine().bytes_used());
  CHECK(child.machine().table().totals().digest + d.machine().table().totals().digest ==
        unsplit.machine().table().totals().digest);
  CHECK(child.machine().table().totals().keys > 1000);
  for (const auto& [key, value] : values) {
    Driver& owner = slot_of(key) < kHalf ? d : child;
    Driver& other = slot_of(key) < kHalf ? child : d;
    for (const Words& words : std::vector<Words>{{"GET", key}, {"PTTL", key}}) {
      CHECK(owner.read(words) == unsplit.read(words));
      CHECK(other.read(words) == kNotServedReply);
    }
  }
  // Both shards stay equal to the unsplit one while keys are added and removed.
  for (int i = 0; i < 6000; ++i) {
    std::string key = "k" + std::to_string(i);
    Driver& owner = slot_of(key) < kHalf ? d : child;
    CHECK(owner.run({"APPEND", key, "x"}) == unsplit.run({"APPEND", key, "x"}));
  }
  for (Driver* machine : {&d, &child, &unsplit}) {
    machine->now += 50;
    machine->run({"DBSIZE"});
    while (machine->sweep_pending()) machine->run({"DBSIZE"});
  }
  CHECK(child.machine().table().totals().digest + d.machine().table().totals().digest ==
        unsplit.machine().table().totals().digest);
  for (Driver* machine : {&d, &child}) {
    auto loaded = load(checkpoint_of(machine->machine()));
    REQUIRE(loaded);
    CHECK((*loaded)->digest() == machine->machine().digest());
    CHECK((*loaded)->shard() == machine->machine().shard());
    CHECK((*loaded)->bytes_used() == machine->machine().bytes_used());
    CHECK(machine->run({"FLUSHALL"}) == kOk);
    CHECK(machine->machine().table().totals().bytes == 0);
  }
}

TEST_CASE("after a split, retries are answered by the shard that has the slot, and nothing is executed twice") {
  Driver d;
  uint64_t s = d.open_session();
  CHECK(d.in_session(s, 1, {"INCR", "foo"}) == integer(1));
  CHECK(d.in_session(s, 1, {"INCR", "bar"}) == integer(1));
  CHECK(d.in_session(s, 2, {"DBSIZE"}) == integer(2));
  CHECK(d.in_session(s, 3, {"INCR", "foo"}) == integer(2));
  Driver child(split(d, kHalf));
  CHECK(d.machine().sessions().all().at(s).kept.size() == 2);
  CHECK(child.machine().sessions().all().at(s).kept.size() == 3);
  CHECK(d.in_session(s, 1, {"INCR", "bar"}) == integer(1));
  CHECK(d.in_session(s, 1, {"INCR", "foo"}) == kNotServedReply);
  CHECK(child.in_session(s, 1, {"INCR", "foo"}) == integer(1));
  CHECK(child.in_session(s, 3, {"INCR", "foo"}) == integer(2));
  CHECK(child.in_session(s, 1, {"INCR", "bar"}) == kNotServedReply);
  for (Driver* machine : {&d, &child}) CHECK(machine->in_session(s, 2, {"DBSIZE"}) == integer(2));
  CHECK(child.read({"GET", "foo"}) == bulk("2"));
  child.in_session(s, 4, {"INCR", "foo"}, 3);
  CHECK(child.machine().sessions().all().at(s).kept.size() == 1);
  CHECK(child.machine().sessions().bytes_used() == kSessionBytes + child.machine().sessions().all().at(s).kept_bytes);
  for (Driver* machine : {&d, &child}) {
    auto loaded = load(checkpoint_of(machine->machine()));
    REQUIRE(loaded);
    CHECK((*loaded)->digest() == machine->machine().digest());
  }
}

TEST_CASE("only a shard with all slots executes transactions over several slots, and a split preserves their replies") {
  Driver d;
  const std::vector<Words> both = {{"INCR", "foo"}, {"INCR", "bar"}};
  const std::vector<Words> all = {{"SET", "foo", "1"}, {"FLUSHALL"}, {"SET", "foo", "2"}};
  uint64_t s = d.open_session();
  auto numbered = [&](Driver& at, uint64_t sequence, const std::vector<Words>& commands) {
    return at.apply(at.batch().transaction(commands, {.session = SessionId(s), .sequence = sequence}).finish());
  };
  CHECK(numbered(d, 1, both).replies == std::vector{integer(1), integer(1)});
  CHECK(numbered(d, 2, all).replies == std::vector(3, kOk));
  CHECK(numbered(d, 3, {{"DBSIZE"}, {"FLUSHDB"}}).replies == std::vector{integer(1), kOk});
  CHECK(d.in_session(s, 4, {"SET", "foo", "1"}) == kOk);
  CHECK(d.in_session(s, 5, {"RENAME", "foo", "bar"}) == kOk);
  Driver child(split(d, kHalf));  // the child has foo, the parent bar

  const std::string crossed = error("CROSSSLOT Keys in request don't hash to the same slot");
  for (auto& [sequence, commands, replies] :
       std::vector<std::tuple<uint64_t, std::vector<Words>, std::vector<std::string>>>{
           {1, both, {integer(1), integer(1)}}, {2, all, {kOk, kOk, kOk}}}) {
    Collected again = numbered(child, sequence, commands);
    CHECK(again.replies == replies);
    CHECK(again.outcomes == std::vector(commands.size(), Execution::kRepeated));
  }
  CHECK(child.in_session(s, 5, {"RENAME", "foo", "bar"}) == kOk);
  for (Driver* half : {&d, &child})
    CHECK(numbered(*half, 3, {{"DBSIZE"}, {"FLUSHDB"}}).replies == std::vector{integer(1), kOk});
  // New transactions over several slots are refused as a whole, with and without a session.
  const uint64_t before = child.machine().table().totals().digest;
  CHECK(numbered(child, 6, both).replies == std::vector(2, crossed));
  CHECK(child.in_session(s, 7, {"RENAME", "foo", "bar"}) == crossed);
  CHECK(numbered(child, 8, all).replies == std::vector(3, crossed));
  CHECK(child.apply(child.batch().transaction(both).finish()).replies == std::vector(2, crossed));
  CHECK(child.apply(child.batch().transaction({{"SET", "foo", "1"}, {"DBSIZE"}}).finish()).replies ==
        std::vector(2, crossed));
  CHECK(child.machine().table().totals().digest == before);
  CHECK(numbered(child, 6, {{"SET", "foo", "1"}, {"GET", "{foo}"}}).replies == std::vector{kOk, kNull});
}

TEST_CASE("a split request that is stale, does not divide the slots, or is malformed changes nothing") {
  Driver d = lower_half();
  d.run({"SET", "bar", "1"});
  uint64_t digest = d.machine().digest();
  SplitRequest request = split_at(100, d.machine());
  auto refused = [&](const SplitRequest& r) {
    Collected collected = d.apply(d.batch().add(split_command(r)).finish());
    CHECK(collected.splits.empty());
    return collected.replies.at(0);
  };
  SplitRequest late = request;
  late.epoch = Epoch(2);
  CHECK(refused(late) == error("REFUSED the shard is at epoch 3, so it cannot be split at epoch 2"));
  for (uint16_t at : {uint16_t(0), kHalf, uint16_t(16383)}) {
    SplitRequest bad = request;
    bad.at = at;
    CHECK(refused(bad) ==
          error("INVALID slot " + std::to_string(at) + " does not divide the slots 0-8191 of the shard"));
  }
  SplitRequest beyond = request;
  beyond.at = 40000;
  CHECK(refused(beyond) == error("INVALID there is no slot 40000"));
  SplitRequest nobody = request;
  nobody.child = GroupId();
  CHECK(refused(nobody).starts_with("-INVALID "));
  std::string bytes = request.encode();
  CHECK(SplitRequest::decode(bytes).value() == request);
  for (size_t size = 0; size < bytes.size(); ++size) CHECK(!SplitRequest::decode(bytes.substr(0, size)));
  CHECK(!SplitRequest::decode(bytes + "x"));
  CHECK(SplitRequest::decode("\2" + bytes.substr(1)).error().code == ErrorCode::kUnsupported);
  CHECK(d.machine().digest() == digest);

  StateMachine unbegun(new_resources());
  Collected collected;
  SplitRequest none = request;
  none.epoch = Epoch(0);
  REQUIRE(unbegun.apply(LogIndex(1), Batch(0).add(split_command(none)).finish(), collected));
  CHECK(collected.replies.at(0).starts_with("-REFUSED "));
}

TEST_CASE("a repeated split request splits only once, and later commands of the batch see the split") {
  Driver d;
  uint64_t s = d.open_session();
  CommandMeta meta{.session = SessionId(s), .sequence = 1};
  Words words = split_command(split_at(kHalf, d.machine()));
  Collected first = d.apply(d.batch().add({"SET", "foo", "1"}).add(words, meta).add({"GET", "foo"}).finish());
  CHECK(first.replies == std::vector{kOk, kOk, kNotServedReply});
  REQUIRE(first.splits.size() == 1);
  CHECK(first.splits[0].first.operation == shard::OperationId(5));
  CHECK(Driver(std::move(first.splits[0].second)).read({"GET", "foo"}) == bulk("1"));
  Collected again = d.apply(d.batch().add(words, meta).add(words).finish());
  CHECK(again.outcomes == std::vector{Execution::kRepeated, Execution::kExecuted});
  CHECK(again.replies == std::vector{kOk, error("REFUSED the shard is at epoch 2, so it cannot be split at epoch 1")});
  CHECK(again.splits.empty());
}

TEST_CASE("a checkpoint that is written during a split contains the state before the split") {
  Driver d;
  uint64_t s = d.open_session();
  for (int i = 1000; i < 9000; ++i) d.run({"SET", "k" + std::to_string(i), std::string(50, 'x')});
  for (uint64_t n = 1; n <= 20; ++n) d.in_session(s, n, {"INCR", "k" + std::to_string(n)});
  const uint64_t digest = d.machine().digest();
  const Words keys = stored_keys(d.machine());

  std::optional<Driver> child;
  d.engine().disk.on_io = [&] {
    if (child) return;
    child.emplace(split(d, kHalf));
    CHECK(child->run({"FLUSHALL"}) == kOk);
  };
  const auto loaded = load(checkpoint_of(d.machine())).value();
  CHECK(child.has_value());
  CHECK(loaded->digest() == digest);
  CHECK((stored_keys(*loaded) == keys));
  CHECK(load(checkpoint_of(d.machine())));
}

TEST_CASE("middle_slot divides a shard by bytes, and an empty shard by slots") {
  auto middle = [](Driver& d) { return middle_slot(d.machine().table().contents.keys, d.machine().shard().slots); };
  Driver empty;
  CHECK(middle(empty) == kHalf);
  Driver gaps(machine_of({Epoch(1), Epoch(1), [] {
                            SlotSet slots({100, 102});
                            slots.add({5000, 5002});
                            return slots;
                          }()}));
  CHECK(middle(gaps) == 5000);
  Driver one(machine_of({Epoch(1), Epoch(1), SlotSet({7, 8})}));
  CHECK(!middle(one));
  Driver none(machine_of({}));
  CHECK(!middle(none));

  Driver d;
  SplitMix random(1);
  for (int i = 0; i < 5000; ++i) {
    std::string key = "k" + std::to_string(i);
    // The keys of the upper half have larger values.
    d.run({"SET", key, std::string(random.below(slot_of(key) < kHalf ? 100 : 1000), 'x')});
  }
  uint16_t at = middle(d).value();
  CHECK(at > kHalf);
  Driver child(split(d, at));
  const size_t lower = d.machine().table().totals().bytes;
  const size_t upper = child.machine().table().totals().bytes;
  CHECK(std::max(lower, upper) - std::min(lower, upper) < (lower + upper) / 50);

  Driver heavy;  // one slot has nearly all bytes, so the split is right before or after it
  heavy.run({"SET", "foo", std::string(100'000, 'x')});
  CHECK((middle(heavy) == 12182 || middle(heavy) == 12183));
}
