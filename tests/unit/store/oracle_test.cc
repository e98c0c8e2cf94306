// Tests for the judgement of KvOracle on given logs and client records, without a run.
#include "sim/store/oracles/oracle.h"

#include "core/kv/entries/batch.h"
#include "core/kv/entries/internal.h"
#include "sim/store/model/log_model.h"
#include "sim/store/oracles/log_judge.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

constexpr uint64_t kStream = 9;

// A log in which each SET is an entry of its own, and the records of one client that sent them all on one connection.
struct Story {
  KvOracle oracle{[](Finding) {}, 1};
  std::vector<OpRecord> records;
  LogIndex last;
  int64_t log_time_ms = 1;  // of the next entries
  GroupId group{2};

  // Adds the record of the nth command on the connection.
  void sent(uint64_t nth, ClientOutcome outcome) {
    OpRecord record{.client = 1, .nth = static_cast<uint32_t>(nth), .kind = OpKind::kSet};
    record.args = {"SET", "k", std::to_string(nth)};
    record.called = 10;
    record.returned = 20;
    record.outcome = outcome;
    record.reply = "+OK\r\n";
    record.attempts = {{kStream, nth}};
    records.push_back(record);
    oracle.sending(kStream, nth, origin_of(nth), 0);
  }
  void executed(uint64_t nth) {
    if (!last) append(kv::begin_command(Epoch(1), shard::SlotSet::all()), {});
    append({"SET", "k", std::to_string(nth)}, origin_of(nth));
  }
  void append(const std::vector<std::string>& words, const kv::Origin& origin) {
    last = last.next();
    kv::BatchBuilder batch(kv::BatchHeader{.epoch = Epoch(1), .log_time_ms = log_time_ms, .origin = origin});
    batch.add({}, std::vector<std::string_view>(words.begin(), words.end()));
    const raft::Entry entry{Term(1), last, raft::EntryKind::kData,
                            std::make_shared<const std::string>(std::move(batch).finish())};
    oracle.applied(NodeId(1), group, entry, last.value);
  }
  std::string property() {
    auto found = judge_by_logs(records, oracle.logs(), oracle.lifetimes(), oracle.max_sessions).finding;
    return found ? found->property : "";
  }
  static kv::Origin origin_of(uint64_t nth) { return {NodeId(1), Incarnation(1), 100 + nth}; }
};

}  // namespace

TEST_CASE("commands of one connection that are executed in another order are found", "[scenarios]") {
  Story story;
  story.sent(1, ClientOutcome::kOk);
  story.sent(2, ClientOutcome::kOk);
  SECTION("as sent") {
    story.executed(1);
    story.executed(2);
    CHECK(story.property() == "");
  }
  SECTION("the other way round") {
    story.executed(2);
    story.executed(1);
    CHECK(story.property() == "pipeline order");
  }
}

TEST_CASE("what was answered as unknown may be executed after what was sent later", "[scenarios]") {
  Story story;
  story.sent(1, ClientOutcome::kUnknown);
  story.sent(2, ClientOutcome::kOk);
  story.executed(2);
  story.executed(1);
  CHECK(story.property() == "");
}

TEST_CASE("a reply about a collection that differs from the model's is found", "[scenarios]") {
  Story story;
  story.executed(1);
  story.append({"RPUSH", "model:list", "a", "b"}, {});
  story.sent(2, ClientOutcome::kOk);
  story.records[0].args = {"LPOP", "model:list"};
  story.append(story.records[0].args, Story::origin_of(2));
  story.records[0].reply = "$1\r\na\r\n";
  CHECK(story.property() == "");
  story.records[0].reply = "$1\r\nb\r\n";
  CHECK(story.property() == "commit order");
}

TEST_CASE("a command that the model does not know fails the run, if the model follows its key", "[scenarios]") {
  for (const char* key : {"k7", "model:list"}) {
    Story story;
    story.executed(1);
    story.append({"DUMP", "another key"}, {});
    CHECK(story.property() == "");
    story.append({"DUMP", key}, {});
    CHECK(story.property() == "model");
  }
}

TEST_CASE("the model keeps a collection by index and database, through MOVE and FLUSHDB", "[scenarios]") {
  KvModel model;
  auto apply = [&](uint8_t database, const std::vector<std::string>& words) {
    kv::BatchBuilder batch(kv::BatchHeader{.epoch = Epoch(1)});
    batch.add({.database = database}, std::vector<std::string_view>(words.begin(), words.end()));
    model.apply(model.last().next(), std::move(batch).finish(), {});
  };
  auto has = [&](uint64_t index, uint8_t database, int64_t members) {
    return model.read(LogIndex(index), database, {"SCARD", "model:s"})
        .difference({protocol::Reply::Kind::kInteger, members})
        .empty();
  };
  apply(0, kv::begin_command(Epoch(1), shard::SlotSet::all()));
  apply(0, {"SADD", "model:s", "a", "b", "a"});
  apply(0, {"MOVE", "model:s", "3"});
  apply(0, {"SADD", "model:s", "c"});
  apply(3, {"FLUSHDB"});
  CHECK((has(2, 0, 2) && has(3, 0, 0) && has(4, 3, 2) && has(5, 3, 0) && has(5, 0, 1)));
}

TEST_CASE("in the model, the barrier of a backup stops sub-commands that write, and no others", "[scenarios]") {
  KvModel model;
  auto is_executed = [&](const std::vector<std::string>& words) {
    kv::BatchBuilder batch(kv::BatchHeader{.cluster_version = 4, .epoch = Epoch(1)});
    batch.add({}, std::vector<std::string_view>(words.begin(), words.end()));
    return model.apply(model.last().next(), std::move(batch).finish(), {}).at(0).executed;
  };
  REQUIRE(is_executed(kv::begin_command(Epoch(1), shard::SlotSet::all())));
  CHECK(is_executed({"XGROUP", "CREATE", "model:x", "before", "0", "MKSTREAM"}));
  REQUIRE(is_executed({"mneme.barrier", kv::encode_word(kv::BarrierChange{1, 1000, true})}));
  CHECK_FALSE(is_executed({"XGROUP", "CREATE", "model:x", "during", "0"}));
  CHECK_FALSE(is_executed({"XGROUP", "DESTROY", "model:x", "before"}));
  CHECK(is_executed({"XINFO", "GROUPS", "model:x"}));
}

TEST_CASE("log time that goes back is found", "[scenarios]") {
  Story story;
  story.log_time_ms = 5000;
  story.executed(1);
  story.executed(2);
  CHECK(story.property() == "");
  story.log_time_ms = 4999;
  story.executed(3);
  CHECK(story.property() == "time to live");
}

TEST_CASE("log time of the meta group that jumps ahead is found, unless wall clocks explain it", "[scenarios]") {
  constexpr int64_t kHourMs = 3'600'000;
  Story story;
  story.group = shard::kMetaGroup;
  story.append({"SESSION", "OPEN"}, {});
  story.log_time_ms += 1000;
  story.append({"SESSION", "OPEN"}, {});
  CHECK(story.property() == "");
  story.log_time_ms += kHourMs;
  story.append({"SESSION", "OPEN"}, {});
  CHECK(story.property() == "time to live");

  KvLifetimes& lifetimes = story.oracle.lifetimes();
  lifetimes.set_clock_errors({.wall_ms = kHourMs});
  lifetimes.majority_runs(story.group, false, 0);
  lifetimes.majority_runs(story.group, true, 1);
  CHECK(story.property() == "time to live");  // while a majority runs, no replica uses its wall clock
  lifetimes.majority_runs(story.group, false, 2);
  CHECK(story.property() == "");
}

TEST_CASE("an expired session is found where the replicas' order has an answer", "[scenarios]") {
  Story story;
  story.sent(1, ClientOutcome::kUnknown);
  story.executed(1);
  SECTION("not told") { CHECK(story.property() == ""); }
  SECTION("told") {
    story.records[0].reply = "-EXPIRED session 9 is unknown\r\n";
    CHECK(story.property() == "exactly once");
  }
}

TEST_CASE("only the session that the meta group has removed may be called unknown", "[scenarios]") {
  const SessionId first(uint64_t{1} << 20), second(uint64_t{2} << 20);
  Story story;
  story.oracle.max_sessions = 2;
  LogIndex last;
  auto in_meta_group = [&](const std::vector<std::string>& words) {
    last = last.next();
    kv::BatchBuilder batch(kv::BatchHeader{.log_time_ms = static_cast<int64_t>(last.value)});
    batch.add({}, std::vector<std::string_view>(words.begin(), words.end()));
    const raft::Entry entry{Term(1), last, raft::EntryKind::kData,
                            std::make_shared<const std::string>(std::move(batch).finish())};
    story.oracle.applied(NodeId(1), shard::kMetaGroup, entry, last.value);
  };
  auto if_called_unknown = [&](SessionId session) {
    in_meta_group(kv::touch_command(session));
    story.records[0].reply = "-EXPIRED session " + std::to_string(session.value) + " is unknown\r\n";
    return story.property();
  };
  story.sent(1, ClientOutcome::kFailed);
  in_meta_group({"SESSION", "OPEN"});
  in_meta_group({"SESSION", "OPEN"});
  in_meta_group(kv::touch_command(first));

  SECTION("the table has room") { CHECK(if_called_unknown(second) == "exactly once"); }
  SECTION("a third session replaces the least recently used") {
    in_meta_group({"SESSION", "OPEN"});
    CHECK(if_called_unknown(first) == "exactly once");
    CHECK(if_called_unknown(second) == "");
  }
  SECTION("a client closes its session") {
    in_meta_group({"SESSION", "CLOSE", std::to_string(first.value)});
    CHECK(if_called_unknown(second) == "exactly once");
    CHECK(if_called_unknown(first) == "");
  }
  SECTION("the session ends after the reply") {
    story.oracle.world_time = [&] { return story.records[0].returned + 1; };
    in_meta_group({"SESSION", "OPEN"});
    CHECK(if_called_unknown(second) == "exactly once");
  }
}

TEST_CASE("an answer that a client acknowledged while it waited for it is found", "[scenarios]") {
  Story story;
  story.sent(1, ClientOutcome::kUnknown);
  story.records[0].reply = "-EXPIRED the reply to number 1 of session 9 was acknowledged\r\n";
  CHECK(story.property() == "exactly once");
}

TEST_CASE("what a client calls not done must be in no log", "[scenarios]") {
  Story story;
  story.sent(1, ClientOutcome::kFailed);
  SECTION("it is in none") { CHECK(story.property() == ""); }
  SECTION("it is in one") {
    story.executed(1);
    CHECK(story.property() == "outcome");
  }
}

TEST_CASE("what a node proposes again is one operation, whichever of its batches is executed", "[scenarios]") {
  Story story;
  story.sent(1, ClientOutcome::kOk);
  const kv::Origin again = Story::origin_of(5);
  story.oracle.sending(kStream, 1, again, 0);
  story.executed(1);
  SECTION("the first") { CHECK(story.property() == ""); }
  SECTION("both") {
    story.append({"SET", "k", "1"}, again);
    CHECK(story.property() == "exactly once");
  }
  SECTION("the first, which the client was told was not") {
    story.records[0].outcome = ClientOutcome::kFailed;
    CHECK(story.property() == "outcome");
  }
}

TEST_CASE("a batch is known by its node and its number", "[scenarios]") {
  Story story;
  story.executed(7);
  story.sent(1, ClientOutcome::kOk);
  kv::Origin of_other_node = Story::origin_of(1);
  of_other_node.node = NodeId(2);
  story.append({"SET", "k", "1"}, of_other_node);
  CHECK(story.property() == "durability");
  story.executed(1);
  CHECK(story.property() == "");

  story.sent(2, ClientOutcome::kUnknown);
  story.oracle.sending(kStream, 2, Story::origin_of(1), 0);
  CHECK(story.property() == "batch number");
}

TEST_CASE("what was sent again is one operation: a write may be executed once, a read several times", "[scenarios]") {
  Story story;
  story.sent(1, ClientOutcome::kOk);
  story.sent(2, ClientOutcome::kOk);
  OpRecord& again = story.records[1];
  again.attempts.emplace_back(kStream, 3);
  story.oracle.sending(kStream, 3, Story::origin_of(3), 0);
  story.executed(1);
  SECTION("a write") {
    story.executed(2);
    CHECK(story.property() == "");
  }
  SECTION("a write twice") {
    story.executed(2);
    story.append({"SET", "k", "2"}, Story::origin_of(3));
    CHECK(story.property() == "exactly once");
  }
  SECTION("a read") {
    again.kind = OpKind::kGet;
    again.args = {"GET", "k"};
    again.repeats = true;
    story.append(again.args, Story::origin_of(2));
    // A write that is called after the read has returned, and executed before the read's second execution.
    story.sent(4, ClientOutcome::kOk);
    story.records[2].called = 30;
    story.records[2].returned = 40;
    story.executed(4);
    story.append(story.records[1].args, Story::origin_of(3));
    SECTION("was answered with the first") {
      story.records[1].reply = "$1\r\n1\r\n";
      CHECK(story.property() == "");
    }
    SECTION("was answered with what came only later") {
      story.records[1].reply = "$1\r\n4\r\n";
      CHECK(story.property() == "real-time order");
    }
    SECTION("was answered with what never was") {
      story.records[1].reply = "$1\r\n9\r\n";
      CHECK(story.property() == "commit order");
    }
    SECTION("is said not to have been done") {
      story.records[1].outcome = ClientOutcome::kFailed;
      CHECK(story.property() == "outcome");
    }
  }
}

struct Nothing final : Chance, Probes {
  uint64_t draw(Site, uint64_t, uint64_t) override { return 0; }
  bool rarely(Site, uint64_t) override { return false; }
  void reached(Probe) override {}
};
const raft::Config kOneOfThree{.id = ReplicaId(1), .voters = {ReplicaId(1), ReplicaId(2), ReplicaId(3)}};

TEST_CASE("what a crashed process still shows is no promise", "[scenarios]") {
  Nothing nothing;
  auto with_entries = [&](uint64_t count) {
    raft::Durable durable{.hard_state = {Term(1), ReplicaId()}};
    for (uint64_t i = 1; i <= count; ++i) durable.entries.push_back({Term(1), LogIndex(i), raft::EntryKind::kNoop, {}});
    return std::make_unique<raft::Raft>(kOneOfThree, std::move(durable), Instant{}, nothing, nothing);
  };
  std::string property;
  KvOracle oracle([&](Finding finding) { property = finding.property; }, 1);
  oracle.started(NodeId(1), GroupId(2), *with_entries(1), LogIndex(0), 0);
  SECTION("crashed") {
    oracle.stopped(NodeId(1));
    oracle.raft_changed(NodeId(1), GroupId(2), *with_entries(2));
    oracle.started(NodeId(1), GroupId(2), *with_entries(1), LogIndex(0), 0);
    CHECK(property == "");
  }
  SECTION("running") {
    oracle.raft_changed(NodeId(1), GroupId(2), *with_entries(2));
    oracle.stopped(NodeId(1));
    oracle.started(NodeId(1), GroupId(2), *with_entries(1), LogIndex(0), 0);
    CHECK(property == "raft invariant");
  }
}

TEST_CASE("a suspect whose disk nobody damaged is found", "[scenarios]") {
  Nothing nothing;
  const raft::Raft suspect(kOneOfThree, {.suspect = true}, Instant{}, nothing, nothing);
  std::string property;
  KvOracle oracle([&](Finding finding) { property = finding.property; }, 1);
  SECTION("damaged") {
    oracle.damaged(NodeId(1));
    oracle.started(NodeId(1), GroupId(2), suspect, LogIndex(0), 0);
    CHECK(property == "");
  }
  SECTION("not damaged") {
    oracle.started(NodeId(1), GroupId(2), suspect, LogIndex(0), 0);
    CHECK(property == "raft invariant");
  }
}
