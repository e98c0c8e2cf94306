#include "tests/unit/shard/support.h"

namespace mneme::shard {
namespace {

Map growing_to(uint32_t replicas) {
  FoundCluster command = founding({.nodes = 1, .shards = 1, .replication_factor = 1});
  command.settings = {.revision = 1, .appearance = Appearance::kStandalone, .replicas = replicas};
  Map map;
  REQUIRE(map.apply(command));
  CHECK(map.founding() == command);
  return map;
}

// Also requires that another node can follow the change.
uint32_t factor_after_join(Map& map) {
  const Map before = map;
  const Incarnation incarnation(2000 + map.nodes().size());
  const std::string address = fmt::format("joiner{}:1", incarnation.value);
  const NodeId node = map.apply(AddNode{incarnation, address, address}).value().node;
  REQUIRE(map.apply(NodeUp{node, incarnation}));
  std::string change;
  map.encode_change_since(before, change);
  CHECK(before.with_change(change).value() == map);
  return map.replication_factor();
}

TEST_CASE("a founding keeps its rules and its settings, with either or both missing", "[shard]") {
  FoundCluster command = founding({});
  if (GENERATE(false, true)) command.rules = SlotRules::parse("a*:").value();
  if (GENERATE(false, true)) command.settings = {1, Appearance::kStandalone, 3, true};
  std::string bytes;
  encode(command, bytes);
  CHECK(decode_command(bytes).value() == Command(command));
  CHECK_FALSE(decode_command(bytes + '\0'));
}

TEST_CASE("the replication factor grows with the nodes, and skips even numbers on the way", "[shard]") {
  Map map = growing_to(4);
  for (const uint32_t expected : {1, 3, 4, 4}) CHECK(factor_after_join(map) == expected);
}

TEST_CASE("a replication factor that the operator has set stays", "[shard]") {
  Map map = growing_to(3);
  REQUIRE(map.apply(SetReplicationFactor{1, 1}));
  for (int joined = 0; joined < 3; ++joined) CHECK(factor_after_join(map) == 1);
}

TEST_CASE("a recovered cluster gets its replicas back by itself only from cluster version 6 on", "[shard]") {
  Map old = founded();
  REQUIRE(old.apply(RaiseClusterVersion{5}));
  std::vector<Shard> shards;
  for (const auto& [group, shard] : old.shards())
    shards.emplace_back(shard).last_report.configuration = {{{NodeId(1), 1}, Role::kVoter}};
  Map map = old.successor(ClusterId(99), {*old.node(NodeId(1))}, shards).value();
  for (int joined = 0; joined < 2; ++joined) CHECK(factor_after_join(map) == 1);
  REQUIRE(map.apply(RaiseClusterVersion{6}));
  CHECK(map.replication_factor() == 3);
  CHECK_FALSE(map.check());
}

TEST_CASE("taking over the passwords gives the users a new revision even if none changes", "[shard]") {
  Map map = founded();
  REQUIRE(map.apply(RaiseClusterVersion{5}));
  refuse(map, TakePasswords{}, "needs cluster version 6");
  REQUIRE(map.apply(RaiseClusterVersion{6}));
  REQUIRE(map.apply(TakePasswords{}));
  CHECK(map.settings().has_passwords);
  CHECK(map.users().revision == 1);
  std::string bytes;
  map.encode(bytes);
  CHECK(Map::decode(bytes).value() == map);
}

}  // namespace
}  // namespace mneme::shard
