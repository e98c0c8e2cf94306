// Tests of the commands that change the cluster and its nodes: what they refuse, and that they may be repeated.
#include <map>
#include <set>

#include "tests/unit/shard/support.h"

using namespace mneme;
using namespace mneme::shard;

namespace {

NodeId add_node(Map& map, uint64_t number, std::string rack = "") {
  Answer answer = accept(
      map, AddNode{Incarnation(1000 + number), fmt::format("n{}:1", number), fmt::format("n{}:2", number), rack});
  accept(map, NodeUp{answer.node, Incarnation(1000 + number)});
  return answer.node;
}

}  // namespace

TEST_CASE("the map refuses commands before the cluster is founded", "[shard]") {
  Map map;
  refuse(map, NodeUp{NodeId(1), Incarnation(1)}, "still being founded");
  refuse(map, RaiseClusterVersion{2}, "still being founded");
  CHECK(map.check() == std::nullopt);
  CHECK(map.owner_of(0) == GroupId());
}

TEST_CASE("founding creates shards of equal size, balanced over nodes and racks", "[shard]") {
  for (Shape shape : {Shape{1, 1, 1}, Shape{3, 1, 3}, Shape{5, 7, 3}, Shape{9, 100, 3, 3}, Shape{12, 16384, 5, 6}}) {
    Map map;
    CHECK(accept(map, founding(shape)) == Answer{.group = kFirstDataGroup});
    REQUIRE(map.shards().size() == shape.shards + 1);
    CHECK(map.owner_of(0) == kFirstDataGroup);
    std::map<NodeId, size_t> held;
    for (const auto& [group, shard] : map.shards()) {
      if (group != kMetaGroup) {
        CHECK(shard.slots.size() >= kSlots / shape.shards);
        CHECK(shard.slots.size() <= kSlots / shape.shards + 1);
        CHECK(map.owner_of(shard.slots.nth(0)) == group);
      }
      REQUIRE(shard.configuration().size() == shape.replication_factor);
      std::set<std::string> racks;
      for (const Member& member : shard.configuration()) {
        ++held[member.replica.node];
        racks.insert(map.node(member.replica.node)->rack);
      }
      CHECK(racks.size() == (shape.racks == 0 ? 1 : shape.replication_factor));
    }
    size_t least = SIZE_MAX;
    size_t most = 0;
    for (const auto& [id, node] : map.nodes()) {
      least = std::min(least, held[id]);
      most = std::max(most, held[id]);
    }
    CHECK(most - least <= 1);
  }
}

TEST_CASE("a cluster is founded once", "[shard]") {
  Map map = founded();
  accept(map, SetReplicationFactor{3, 2});
  accept(map, founding({}));  // the same command again, after the map has changed
  refuse(map, founding({.shards = 4}), "exists already");
}

TEST_CASE("an invalid founding is refused", "[shard]") {
  Map map;
  auto with = [](auto change) {
    FoundCluster found = founding({});
    change(found);
    return found;
  };
  refuse(map, with([](auto& f) { f.cluster = {}; }), "an id other than 0");
  refuse(map, with([](auto& f) { f.nodes.clear(); }), "at least one node");
  refuse(map, with([](auto& f) { f.replication_factor = 0; }), "0 replicas");
  refuse(map, with([](auto& f) { f.replication_factor = 6; }), "5 nodes cannot hold 6 replicas");
  refuse(map, with([](auto& f) { f.shards = 0; }), "1 to 16384 shards");
  refuse(map, with([](auto& f) { f.shards = 16385; }), "1 to 16384 shards");
  refuse(map, with([](auto& f) { f.nodes[1].id = NodeId(1); }), "not sorted");
  refuse(map, with([](auto& f) { f.nodes[0].id = NodeId(0); }), "id from 1 on");
  refuse(map, with([](auto& f) { f.nodes[4].id = NodeId(UINT64_MAX); }), "id from 1 on");
  refuse(map, with([](auto& f) { f.nodes[0].incarnation = {}; }), "incarnation");
  refuse(map, with([](auto& f) { f.nodes[0].incarnation = f.nodes[3].incarnation; }), "the same incarnation");
  refuse(map, with([](auto& f) { f.nodes[0].peer_address = f.nodes[3].peer_address; }), "the address n4:1");
  refuse(map, with([](auto& f) { f.nodes[0].client_address = ""; }), "an address");
  refuse(map, with([](auto& f) { f.nodes[0].rack = std::string(65, 'x'); }), "64 bytes");
  FoundCluster crowd = founding({.nodes = 4097});
  refuse(map, crowd, "4096 nodes");
}

TEST_CASE("a joining node gets a new id", "[shard]") {
  Map map = founded();
  Answer answer = accept(map, AddNode{Incarnation(2000), "n6:1", "n6:2", "r"});
  CHECK(answer.node == NodeId(6));
  CHECK(map.node(NodeId(6))->state == NodeState::kJoining);
  refuse(map, AddNode{Incarnation(2001), "n6:1", "n6:2", "r"}, "n6:1 is the address of node 6");
  refuse(map, AddNode{{}, "n7:1", "n7:2", ""}, "incarnation");
  refuse(map, AddNode{Incarnation(2001), "", "n7:2", ""}, "address");
  refuse(map, AddNode{Incarnation(2001), std::string(256, 'a'), "n7:2", ""}, "255 bytes");
  refuse(map, NodeUp{NodeId(6), Incarnation(1)}, "another data directory");
  refuse(map, NodeUp{NodeId(8), Incarnation(1)}, "node 8 is unknown; `mneme cluster status` lists the nodes");
  accept(map, NodeUp{NodeId(6), Incarnation(2000)});
  accept(map, RemoveNode{NodeId(6)});
  refuse(map, AddNode{Incarnation(2000), "n6:1", "n6:2", "r"}, "belonged to node 6");
  refuse(map, NodeUp{NodeId(6), Incarnation(2000)}, "was removed");
  CHECK(accept(map, AddNode{Incarnation(2001), "n6:1", "n6:2", "r"}).node == NodeId(7));
}

TEST_CASE("a node's address can change, and another node can take it only after the owner has given it up", "[shard]") {
  Map map = founded();
  accept(map, SetAddress{NodeId(2), 0, "m2:1", "m2:2"});
  CHECK(map.node(NodeId(2))->peer_address == "m2:1");
  CHECK(map.node(NodeId(2))->client_address == "m2:2");
  accept(map, SetAddress{NodeId(2), 1, "n2:1", "n2:2"});
  refuse(map, SetAddress{NodeId(2), 0, "m2:1", "m2:2"},
         "has changed in the meantime");  // the first command again, late
  refuse(map, SetAddress{NodeId(2), 2, "n3:1", "n3:2"}, "n3:1 is the address of node 3");
  refuse(map, SetAddress{NodeId(2), 2, "", "x"}, "needs an address");
  refuse(map, SetAddress{NodeId(9), 0, "x", "x"}, "node 9 is unknown");
  const std::string none(kNoAddress);
  accept(map, SetAddress{NodeId(3), 0, none, none});
  accept(map, SetAddress{NodeId(4), 0, none, none});
  CHECK(accept(map, AddNode{Incarnation(2000), "n3:1", "n3:2", ""}).node == NodeId(6));
  accept(map, RemoveNode{NodeId(6)});
  refuse(map, SetAddress{NodeId(6), 1, "x", "x"}, "node 6 was removed");
}

TEST_CASE("a late command does not repeat a drain that was undone", "[shard]") {
  Map map = founded();
  DrainNode drain{NodeId(2), 0, true};
  accept(map, drain);
  CHECK(map.node(NodeId(2))->state == NodeState::kDraining);
  accept(map, DrainNode{NodeId(2), 1, false});
  CHECK(map.node(NodeId(2))->state == NodeState::kUp);
  refuse(map, drain, "has changed in the meantime");
  refuse(map, DrainNode{NodeId(9), 0, true}, "node 9 is unknown");
}

TEST_CASE("draining or removing a node is refused if too few nodes for the replication factor would remain",
          "[shard]") {
  Map map = founded({.nodes = 4, .shards = 1});
  accept(map, DrainNode{NodeId(1), 0, true});
  refuse(map, DrainNode{NodeId(2), 0, true}, "only 2 nodes are up, too few for 3 replicas");
  NodeId empty = add_node(map, 5);
  accept(map, DrainNode{NodeId(2), 0, true});
  refuse(map, RemoveNode{empty}, "only 2 nodes are up, too few for 3 replicas");
  refuse(map, SetReplicationFactor{3, 4}, "3 nodes are up");
  accept(map, SetReplicationFactor{3, 2});
  accept(map, RemoveNode{empty});
}

TEST_CASE("removing a node is refused while it holds a replica or an operation needs it", "[shard]") {
  Map map = founded({.nodes = 5, .shards = 1});
  const GroupId group = kFirstDataGroup;
  const Configuration& members = map.shard(group)->configuration();
  const NodeId source = members[0].replica.node;
  refuse(map, RemoveNode{source}, "replicas; move them with `mneme cluster drain` first");
  const NodeId target = add_node(map, 6);
  accept(map, begin(map, group, {ActionKind::kMove, source, target}));
  refuse(map, RemoveNode{target}, "operation 1 on shard 2");
  accept(map, advance(map, group));
  refuse(map, RemoveNode{target}, "operation 1 on shard 2");
  // The group has removed the source's replica and reported that, but the operation has not ended.
  accept(map, made_report(map, group));
  CHECK_FALSE(member_on(map.shard(group)->configuration(), source));
  refuse(map, RemoveNode{source}, "operation 1 on shard 2");
  accept(map, advance(map, group));
  refuse(map, RemoveNode{target}, "has 1 replicas");
}

TEST_CASE("the replication factor changes only from the value that the command names", "[shard]") {
  Map map = founded();
  accept(map, SetReplicationFactor{3, 5});
  refuse(map, SetReplicationFactor{3, 4}, "the replication factor is 5 by now");
  refuse(map, SetReplicationFactor{5, 0}, "must be from 1 to 15");
  refuse(map, SetReplicationFactor{5, 16}, "must be from 1 to 15");
  refuse(map, SetReplicationFactor{5, 6}, "5 nodes are up");
}

TEST_CASE("from cluster version 4 on, a recovered map wants its former replicas until an operator decides", "[shard]") {
  const uint32_t version = GENERATE(3, 4);
  Map old = founded();
  accept(old, RaiseClusterVersion{version});
  std::vector<Shard> shards;
  for (const auto& [group, shard] : old.shards())
    shards.emplace_back(shard).last_report.configuration = {{{NodeId(1), 1}, Role::kVoter}};
  for (Shard& shard : shards) shard.last_report.leader = NodeId();
  const Map recovered = old.successor(ClusterId(99), {*old.node(NodeId(1))}, shards).value();
  std::string bytes;
  recovered.successor(ClusterId(100), {*old.node(NodeId(1))}, shards).value().encode(bytes);
  Map map = Map::decode(bytes).value();
  CHECK(map.replication_factor() == 1);
  CHECK(map.wanted_replicas() == (version == 4 ? 3 : 1));
  REQUIRE(map.apply(SetReplicationFactor{1, 1}));
  CHECK(map.wanted_replicas() == 1);
}

TEST_CASE("the cluster version never falls", "[shard]") {
  Map map = founded();
  accept(map, RaiseClusterVersion{4});
  accept(map, RaiseClusterVersion{3});
  CHECK(map.cluster_version() == 4);
}
