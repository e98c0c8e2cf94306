// Failed disk calls, and the oracles of recoveries and drills.
#include "core/node/node.h"
#include "sim/store/clients/recovery/oracle.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/cluster/disks/tool_machine.h"
#include "sim/store/drills/log_model.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

// Runs a single node for a second. Returns kTimeout if the node has not ended by itself.
Error end_of_node(ToolMachine& machine, const GuardedDisk::Guard& guard) {
  const Result<void> ended = machine.run([&](Env& own) {
    GuardedDisk disk(own, guard);
    Env env = disk.env(own.tuning);
    node::Config config;
    config.listen = {"n1", 7000};
    config.secrets = {"the secret of the cluster"};
    config.segment_bytes = 64 * limits::kKiB;
    return fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + 1s,
                                [&] { return node::run_node(env, config); });
  });
  return ended ? Error() : ended.error();
}

// Node 1 has survived with 7 entries, and other nodes had applied 9.
struct OneShard {
  OneShard() {
    raft::View& view = old.replicas[0].view;
    view.id = ReplicaId(NodeId(1));
    view.last = view.commit = LogIndex(7);
  }
  bool passes() const { return judge_recovery(old, {.shards = {reported}}, {{group, now}}).has_value(); }

  GroupId group{2};
  OldCluster old{{{group, {}, {LogIndex(7), shard::SlotSet::all(), 3, 99}, true}}, {{group, LogIndex(9)}}};
  ShardContents now{LogIndex(8), shard::SlotSet::all(), 3, 99};
  node::recover::ShardReport reported{group, {0, kSlots}, node::recover::Verdict::kMayLackWrites, NodeId(1), 3};
};

}  // namespace

TEST_CASE("a node that lacks the memory to read its map does not start with the founding one", "[disks]") {
  World world(1, {}, nullptr);
  world.run([&] {
    (void)fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
      ToolMachine machine(world, scope, "n1", kRealTuning);
      auto fail_map = [](const DiskCall& call) {
        return call.path == "map" ? call.failure(ErrorCode::kUnavailable) : Result<void>();
      };
      CHECK(end_of_node(machine, nullptr).code == ErrorCode::kTimeout);
      CHECK(end_of_node(machine, fail_map).message == "opening map: cannot allocate memory");
      CHECK(end_of_node(machine, nullptr).code == ErrorCode::kTimeout);
    });
  });
}

TEST_CASE("the only file of its kind is picked as often as all files of another kind", "[disks]") {
  SparseBytes bytes;
  bytes.resize(1);
  DiskImage image{{"map", bytes}};
  for (int nth = 0; nth < 50; ++nth) image["sorted/group-2-" + std::to_string(nth)] = bytes;
  int maps = 0;
  for (uint64_t choice = 0; choice < 400; ++choice) maps += pick_file(image, choice) == "map" ? 1 : 0;
  CHECK(maps > 150);
  CHECK(maps < 250);
}

TEST_CASE("the oracle of recoveries notices wrong data and wrong reports", "[disks]") {
  OneShard one;
  REQUIRE(one.passes());
  SECTION("an entry of the survivor is missing") { one.now.applied = LogIndex(7); }
  SECTION("a value differs") { ++one.now.digest; }
  SECTION("a session is left") { one.now.sessions = 1; }
  SECTION("the number of keys is wrong") { ++one.reported.keys; }
  SECTION("lost writes are not reported") { one.reported.verdict = node::recover::Verdict::kComplete; }
  SECTION("a survivor is overlooked") { one.reported.verdict = node::recover::Verdict::kEmptied; }
  SECTION("a majority is overlooked") { one.old.with_reliable_majority = {one.group}; }
  CHECK_FALSE(one.passes());
}

TEST_CASE("the model of a log accepts a loss only of entries, after damage, and by suspect groups", "[disks]") {
  uint64_t draws = 0;
  LogModel model([&](uint64_t lowest, uint64_t highest) { return lowest + mix(++draws) % (highest - lowest + 1); });
  const auto& groups = model.contents().groups;
  for (wal::Batch batch; groups.empty() || groups.begin()->second.entries.size() < 3; model.acknowledge())
    model.draw_batch(batch);
  LogContents found = model.contents();
  AllowedLoss loss{.entries = true, .makes_suspect = true};
  wal::GroupState& group = found.groups.begin()->second;
  group.entries.pop_back();
  found.unknown_groups_suspect = true;
  for (auto& [id, each] : found.groups) each.suspect = true;
  REQUIRE(LogModel(model).recovered(found, loss).has_value());
  SECTION("nothing was damaged") { loss.entries = false; }
  SECTION("the group is not suspect") { group.suspect = false; }
  SECTION("the vote differs") { ++group.hard_state.vote.value; }
  SECTION("the log has a gap") { group.entries.erase(group.entries.begin()); }
  SECTION("an entry has changed") { group.entries[0].payload = std::make_shared<const std::string>("other"); }
  CHECK_FALSE(model.recovered(found, loss).has_value());
}
