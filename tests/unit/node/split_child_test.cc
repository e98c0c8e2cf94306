// Tests split children on nodes that crash, lose data, or lose their replica of the child.
//
// Node 4 holds no replica of the parent, so the tests ask it for the shard map and send it the operators' commands.
#include <map>

#include "core/cluster/identity.h"
#include "core/replica/observer.h"
#include "core/store/probes.h"
#include "core/wal/log.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr uint64_t kMeta = 1;    // the meta group
constexpr uint64_t kParent = 2;  // the only shard before the split
constexpr uint64_t kChild = 3;
constexpr uint16_t kSplitSlot = 1000;  // in the first test: the first slot of the child

// Observes on one node whether the child's replica was removed, and whether the parent's replica has applied the split.
class SplitObserver final : public replica::Observer {
 public:
  // Forgets everything, and observes `node` from now on.
  void reset(uint64_t node) {
    node_ = NodeId(node);
    child_removed_ = split_applied_ = false;
  }
  void replica_removed(NodeId node, GroupId group) override {
    child_removed_ |= node == node_ && group == GroupId(kChild);
  }
  void shard_changed(NodeId node, GroupId group, LogIndex, const kv::ShardState& shard) override {
    split_applied_ |= node == node_ && group == GroupId(kParent) && shard.begun() && !shard.slots.contains(kSplitSlot);
  }
  bool child_removed() const { return child_removed_; }
  bool split_applied() const { return split_applied_; }

 private:
  NodeId node_;
  bool child_removed_ = false;
  bool split_applied_ = false;
};

// Reads from the log on the node's disk which groups' replicas were removed, with the generation of each replica. To be
// run while the node is down.
Result<std::map<GroupId, uint32_t>> removed_groups(Env& env) {
  const Identity identity = TRY(load_identity(env.disk));
  const auto log = TRY(wal::Log::open(env, {identity.cluster, identity.node, identity.incarnation},
                                      {.directory = "wal", .has_peers = true, .must_exist = true}));
  return log->removed_generations();
}

}  // namespace

// The test produces this order of events on `node`:
//
//   1. The node restarts with the split in its log. It cannot reach the parent's leader, so it does not learn that the
//      split is committed, and does not apply it.
//   2. An operator moves the child's replica from the node to node 4. The node removes its replica, but its disk hangs,
//      so the record of the removal does not reach the log.
//   3. The node reaches the leader again, learns that the split is committed, and applies it a second time.
TEST_CASE("a node does not recreate a child's removed replica when it applies the split again", "[node]") {
  SplitObserver observer;
  Cluster cluster([&](Config& config) {
    config.shards = 1;
    config.observer = &observer;
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const uint64_t leader = cluster.shard(4, kParent)["leader"];
    // Parent and meta group need different leaders: the node is cut off from the first, but must hear from the second.
    const uint64_t meta_leader = leader % 3 + 1;
    const uint64_t node = meta_leader % 3 + 1;
    const std::string to_meta_leader = std::to_string(meta_leader);
    const std::string from_node = std::to_string(node);
    if (cluster.shard(4, kMeta)["leader"] != meta_leader)
      REQUIRE(cluster.outcome(4, cluster.begin(4, {"MNEME.TRANSFER", "1", to_meta_leader})) == "done");
    observer.reset(node);
    REQUIRE(cluster.outcome(4, cluster.begin(4, {"MNEME.SPLIT", "2", "AT", "1000"})) == "done");
    REQUIRE(cluster.within(10, [&] { return observer.split_applied() && !cluster.replica(node, kChild).is_null(); }));

    cluster.in_world([&] {
      cluster.machine(node).crash(sim::CrashKind::kKill);
      cluster.cut(node, leader);
    });
    observer.reset(node);
    cluster.in_world([&] { cluster.boot(node); });
    REQUIRE(cluster.within(30, [&] {
      const Json meta = cluster.replica(node, kMeta);
      return !meta.is_null() && meta["leader"] == meta_leader;
    }));
    REQUIRE(!cluster.replica(node, kChild).is_null());
    // The disk hangs before the node hears of the move from the meta group.
    cluster.in_world([&] { cluster.machine(node).disk().failures.hung = true; });
    const int64_t move = cluster.begin(meta_leader, {"MNEME.MOVE", "3", "FROM", from_node, "TO", "4"});
    REQUIRE(cluster.outcome(meta_leader, move) == "done");
    REQUIRE(cluster.within(30, [&] { return observer.child_removed(); }));
    REQUIRE_FALSE(observer.split_applied());
    cluster.in_world([&] { cluster.world().network().heal(); });
    REQUIRE(cluster.within(30, [&] { return observer.split_applied(); }));
    cluster.in_world([&] { cluster.machine(node).disk().failures.hung = false; });

    cluster.sleep(10s);
    CHECK(cluster.replica(node, kChild).is_null());
    CHECK(cluster.replica(node, kParent)["slots"] == "0-999");
    CHECK(cluster.holders(node, kChild) ==
          std::vector<uint64_t>{std::min(leader, meta_leader), std::max(leader, meta_leader), 4});
    cluster.in_world([&] { cluster.machine(node).crash(sim::CrashKind::kKill); });
    std::map<GroupId, uint32_t> removed;
    cluster.in_world([&] {
      cluster.run_on(node, [&](Env& env) -> Result<void> {
        removed = TRY(removed_groups(env));
        return {};
      });
    });
    CHECK(cluster.within(10, [&] { return removed == std::map<GroupId, uint32_t>{{GroupId(kChild), 1}}; }));
  });
}

// A new child has no checkpoint. Until it has one, a restart recreates the child from its parent's log. Each step cuts
// the power 15 ms later after the split begins.
TEST_CASE("a power loss of all nodes at any time around a split loses no key of either half", "[node]") {
  uint64_t recreated = 0;  // replicas of the child, in all steps
  for (int step = 0; step < 10; ++step) {
    INFO("step " << step);
    // A checkpoint needs several syncs, so slow syncs delay the child's first one.
    Cluster cluster([&](Config& config) { config.shards = 1; }, {.disk = {.sync_ns = 4'000'000}});
    cluster.run([&] {
      REQUIRE(cluster.serves());
      constexpr int kKeys = 24;
      for (int i = 0; i < kKeys; ++i)
        REQUIRE(cluster.ask(1, {"SET", fmt::format("k{}", i), fmt::format("v{}", i)}).text == "OK");
      cluster.begin(4, {"MNEME.SPLIT", "2", "AT", "8192"});
      cluster.sleep(step * 15ms);
      cluster.in_world([&] {
        for (uint64_t n = 1; n <= Cluster::kNodes; ++n) cluster.machine(n).crash(sim::CrashKind::kPowerLoss);
      });
      cluster.in_world([&] {
        for (uint64_t n = 1; n <= Cluster::kNodes; ++n) cluster.boot(n);
      });
      CHECK(cluster.within(60, [&] { return cluster.replica(1, kChild).is_object(); }));
      for (int i = 0; i < kKeys; ++i) {
        const std::string key = fmt::format("k{}", i);
        CHECK(cluster.within(30, [&] {
          const auto reply = cluster.try_to_ask(1, {"GET", key});
          return reply && reply->text == fmt::format("v{}", i);
        }));
      }
    });
    recreated += cluster.world().trace().times_reached(Probe::split_repeated);
  }
  CHECK(recreated > 0);
}

// The disks are full, so no child gets a checkpoint; the log still has room in its segment. After the power loss each
// child is recreated from its parent's log. The second split divides the first child, so its parent is itself
// recreated.
TEST_CASE("after a power loss a child without a checkpoint is complete, and so is its own child", "[node]") {
  Cluster cluster([&](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    constexpr int kKeys = 24;
    auto set = [&](const std::string& value) {
      for (int i = 0; i < kKeys; ++i) {
        const std::string key = fmt::format("k{}", i);
        REQUIRE(cluster.within(30, [&] {
          const auto reply = cluster.try_to_ask(1, {"SET", key, value});
          return reply && reply->text == "OK";
        }));
      }
    };
    auto on_all = [&](auto&& action) {
      cluster.in_world([&] {
        for (uint64_t n = 1; n <= Cluster::kNodes; ++n) action(n);
      });
    };
    set("first");
    on_all([&](uint64_t n) { cluster.machine(n).disk().failures.full = true; });
    REQUIRE(cluster.outcome(4, cluster.begin(4, {"MNEME.SPLIT", "2", "AT", "8192"})) == "done");
    set("second");
    REQUIRE(cluster.within(10, [&] { return cluster.shard(4, kChild)["leader"] != 0; }));
    REQUIRE(cluster.outcome(4, cluster.begin(4, {"MNEME.SPLIT", "3", "AT", "12288"})) == "done");
    set("third");
    for (const uint64_t child : {kChild, kChild + 1}) CHECK(cluster.replica(1, child)["checkpoint"] == 0);
    on_all([&](uint64_t n) { cluster.machine(n).crash(sim::CrashKind::kPowerLoss); });
    on_all([&](uint64_t n) {
      cluster.machine(n).disk().failures.full = false;
      cluster.boot(n);
    });
    for (int i = 0; i < kKeys; ++i) {
      const std::string key = fmt::format("k{}", i);
      CHECK(cluster.within(30, [&] {
        const auto reply = cluster.try_to_ask(1, {"GET", key});
        return reply && reply->text == "third";
      }));
    }
    CHECK(cluster.within(10, [&] { return cluster.replica(1, kChild + 1)["checkpoint"] != 0; }));
  });
  // Two children on each of three nodes.
  CHECK(cluster.world().trace().times_reached(Probe::split_repeated) == 6);
}

// After a power loss the log of one node still says that the node has a replica of the child. But the log entry with
// the split is damaged, so the node cannot recreate the replica.
TEST_CASE("other nodes restore a child without a checkpoint whose split is damaged", "[node]") {
  Cluster cluster([&](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    constexpr int kKeys = 24;
    // Inserts each key after the first word, and sends that command until the node gives this answer.
    auto each_key = [&](uint64_t node, std::vector<std::string_view> words, std::string_view answer) {
      for (int i = 0; i < kKeys; ++i) {
        const std::string key = fmt::format("k{}", i);
        std::vector<std::string_view> asked = words;
        asked.insert(asked.begin() + 1, key);
        INFO(asked[0] << " " << key);
        CHECK(cluster.within(30, [&] {
          const auto reply = cluster.try_to_ask(node, asked);
          return reply && reply->text == answer;
        }));
      }
    };
    const uint64_t leader = cluster.shard(4, kParent)["leader"];
    const uint64_t damaged = leader % 3 + 1;  // the node whose log is damaged
    const uint64_t intact = damaged % 3 + 1;
    auto set_full = [&](bool full) {
      for (uint64_t n = 1; n <= Cluster::kNodes; ++n) cluster.machine(n).disk().failures.full = full;
    };
    each_key(leader, {"SET", "first"}, "OK");
    cluster.in_world([&] { set_full(true); });
    REQUIRE(cluster.outcome(4, cluster.begin(4, {"MNEME.SPLIT", "2", "AT", "8192"})) == "done");
    each_key(leader, {"SET", "second"}, "OK");
    REQUIRE(cluster.replica(damaged, kChild)["checkpoint"] == 0);
    cluster.in_world([&] { cluster.machine(damaged).crash(sim::CrashKind::kPowerLoss); });
    // mneme.divide is the command that splits a shard.
    cluster.in_world([&] { cluster.run_on(damaged, [](Env& env) { return damage_log(env, "mneme.divide"); }); });
    cluster.sleep(1s);
    cluster.in_world([&] {
      set_full(false);
      cluster.boot(damaged);
    });
    // Wait until the damaged node's replica is restored; before, it counts towards no majority. Then crash the intact
    // node, so that the group needs the restored replica.
    CHECK(cluster.within(30, [&] {
      const Json here = cluster.replica(damaged, kChild);
      return here.is_object() && here["applied"] == cluster.replica(leader, kChild)["applied"];
    }));
    cluster.in_world([&] { cluster.machine(intact).crash(sim::CrashKind::kKill); });
    each_key(damaged, {"GET"}, "second");
    each_key(damaged, {"SET", "third"}, "OK");
  });
  CHECK(cluster.world().trace().times_reached(Probe::split_lost) == 1);
}

TEST_CASE("a split child elects a leader although most of its nodes once had a damaged log", "[node]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    REQUIRE(cluster.ask(4, {"SET", "foo", "to be damaged"}).text == "OK");  // the child gets this key
    for (const uint64_t node : {1, 2}) {
      cluster.sleep(1s);
      cluster.in_world([&] { cluster.machine(node).crash(sim::CrashKind::kPowerLoss); });
      cluster.in_world([&] { cluster.run_on(node, [](Env& env) { return damage_log(env, "to be damaged"); }); });
      cluster.sleep(1s);
      cluster.in_world([&] { cluster.boot(node); });
      cluster.sleep(10s);
      REQUIRE(cluster.replica(node, kParent)["suspect"] == false);
    }
    REQUIRE(cluster.outcome(4, cluster.begin(4, {"MNEME.SPLIT", "2", "AT", "1000"})) == "done");
    CHECK(cluster.ask(4, {"GET", "foo"}).text == "to be damaged");

    for (const uint64_t node : {1, 2}) {
      cluster.in_world([&] { cluster.machine(node).crash(sim::CrashKind::kPowerLoss); });
      cluster.in_world([&] { cluster.boot(node); });
    }
    cluster.sleep(5s);
    CHECK(cluster.ask(4, {"GET", "foo"}).text == "to be damaged");
  });
}
