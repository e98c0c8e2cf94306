// Tests of the commands of a reshard and of eviction, and of how maps with them are encoded.
#include "tests/unit/shard/support.h"

using namespace mneme;
using namespace mneme::shard;

namespace {

Map resharding_map() {
  Map map = founded({.nodes = 3, .shards = 2});
  accept(map, RaiseClusterVersion{first_version_with(&Rules::resharding)});
  return map;
}

BeginReshard reshard_to(const Map& map, uint32_t shards, std::string_view rules = {}) {
  ReshardPlan plan{shards, SlotRules::parse(rules).value(), 2000, NodeId(1), {NodeId(1), NodeId(2), NodeId(3)}};
  for (const auto& [group, shard] : map.shards())
    if (group != kMetaGroup) plan.sources.push_back({group, NodeId(2)});
  return {map.layout().attempts, plan};
}

// Also requires that the command, the new map and the change between the maps survive their encodings.
void apply_encoded(Map& map, const Command& command) {
  const Map before = map;
  std::string bytes;
  encode(command, bytes);
  REQUIRE(decode_command(bytes).value() == command);
  REQUIRE(map.apply(command));
  REQUIRE(map.check() == std::nullopt);
  std::string whole;
  map.encode(whole);
  REQUIRE(Map::decode(whole).value() == map);
  std::string change;
  map.encode_change_since(before, change);
  REQUIRE(before.with_change(change).value() == map);
}

}  // namespace

TEST_CASE("a reshard replaces all shards and rules with one command, and retires the old shards", "[shard]") {
  Map map = resharding_map();
  const BeginReshard command = reshard_to(map, 3, "bull:*:");
  apply_encoded(map, command);
  CHECK(map.shards().size() == 3);
  CHECK(map.staged_shards().size() == 3);
  CHECK(map.slot_rules().text().empty());
  CHECK_FALSE(map.is_retired(GroupId(4)));
  refuse(map, command, "a reshard is under way");
  refuse(map, begin(map, GroupId(2), {ActionKind::kSplit, {}, {}, 100}), "a reshard is under way");

  apply_encoded(map, EndReshard{1, {.outcome = ReshardOutcome::kCommitted}});
  CHECK(map.shards().size() == 4);
  CHECK(map.slot_rules().text() == "bull:*:");
  CHECK(map.owner_of_key("bull:a:1") >= GroupId(4));
  CHECK(layout_of(map.shard(GroupId(4))->epoch()) == 1);
  CHECK(map.is_retired(GroupId(2)));
  refuse(map, command, "another reshard has ended");
  refuse(map, EndReshard{1, {.outcome = ReshardOutcome::kGivenUp}}, "is not under way");
}

TEST_CASE("an aborted reshard retires its own shards, and cannot commit later", "[shard]") {
  Map map = resharding_map();
  apply_encoded(map, reshard_to(map, 1));
  apply_encoded(map, EndReshard{1, {.reason = "a node has failed"}});
  CHECK(map.is_retired(GroupId(4)));
  CHECK_FALSE(map.is_retired(GroupId(2)));
  apply_encoded(map, reshard_to(map, 1));
  CHECK(map.staged_shards().contains(GroupId(5)));
  refuse(map, EndReshard{1, {.outcome = ReshardOutcome::kCommitted}}, "is not under way");
}

TEST_CASE("a reshard needs the cluster version, a valid plan, and shards without operations", "[shard]") {
  Map old = founded({.nodes = 3, .shards = 2});
  refuse(old, reshard_to(old, 1), "upgrade all nodes");
  Map map = resharding_map();
  refuse(map, reshard_to(map, 0), "not 0");
  BeginReshard outdated = reshard_to(map, 1);
  outdated.plan.sources.pop_back();
  refuse(map, outdated, "have changed");
  accept(map, begin(map, GroupId(2), {ActionKind::kSplit, {}, {}, 100}));
  refuse(map, reshard_to(map, 1), "has not ended");
}

TEST_CASE("a late command cannot bring back an earlier policy of eviction", "[shard]") {
  Map map = resharding_map();
  const SetEviction late{0, EvictionPolicy::kAllLru, 1000};
  apply_encoded(map, late);
  apply_encoded(map, SetEviction{1, EvictionPolicy::kNone, 0});
  CHECK_FALSE(map.apply(late));
  CHECK_FALSE(map.eviction().is_on());
}
