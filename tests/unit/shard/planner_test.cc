// Tests of the planner: which operations it proposes in each situation, with which reason, and within which limits.
#include "core/shard/planner.h"

#include <map>
#include <set>

#include "core/store/limits.h"
#include "tests/unit/shard/support.h"

using namespace mneme;
using namespace mneme::shard;

namespace {

constexpr GroupId kGroup{2};
constexpr uint64_t kLost = 400'000;  // ms of silence, more than PlanOptions::lost_after_ms

std::vector<Liveness> heard(const Map& map, std::initializer_list<std::pair<NodeId, uint64_t>> silent = {}) {
  std::vector<Liveness> liveness;
  for (const auto& [id, node] : map.nodes()) {
    Liveness one{id, 0};
    for (auto [other, ms] : silent)
      if (other == id) one.silent_ms = ms;
    liveness.push_back(one);
  }
  return liveness;
}

const Proposal* of(const Plan& plan, GroupId group) {
  for (const Proposal& proposal : plan.operations)
    if (proposal.command.group == group) return &proposal;
  return nullptr;
}

size_t count(const Plan& plan, ActionKind kind) {
  return static_cast<size_t>(std::count_if(plan.operations.begin(), plan.operations.end(),
                                           [&](const Proposal& p) { return p.command.action.kind == kind; }));
}

void has(const std::string& text, std::string_view words) {
  INFO(text);
  CHECK(text.find(words) != std::string::npos);
}

// A founded map in which every shard has a leader, spread evenly over the nodes.
Map tidy(Shape shape) {
  Map map = founded(shape);
  std::map<NodeId, size_t> leads;
  for (GroupId group{1}; group < map.next_ids().group; group = group.next()) {
    Report report = report_of(map, group);
    report.term = Term(1);
    for (const Member& m : report.configuration)
      if (!report.leader || leads[m.replica.node] < leads[report.leader]) report.leader = m.replica.node;
    ++leads[report.leader];
    REQUIRE(map.apply(report));
  }
  return map;
}

NodeId holder(const Map& map, size_t i, GroupId group = kGroup) {
  return map.shard(group)->configuration().at(i).replica.node;
}

void add_nodes(Map& map, size_t n, std::string rack = "") {
  for (; n > 0; --n) {
    const uint64_t number = map.next_ids().node.value;
    accept(map, AddNode{Incarnation(1000 + number), fmt::format("n{}:1", number), "c", rack});
    accept(map, NodeUp{NodeId(number), Incarnation(1000 + number)});
  }
}

void set_load(Map& map, GroupId group, uint64_t bytes, uint64_t writes) {
  Report report = report_of(map, group);
  ++report.number;
  report.bytes = bytes;
  report.writes_per_second = writes;
  accept(map, report);
}

}  // namespace

TEST_CASE("nothing is planned for a balanced cluster, or before a cluster is founded", "[shard]") {
  CHECK(plan(Map(), {}).operations.empty());
  for (Shape shape : {Shape{1, 1, 1}, Shape{3, 2, 3}, Shape{6, 12, 3, 3}}) {
    Map map = tidy(shape);
    Plan planned = plan(map, heard(map));
    INFO((planned.operations.empty() ? "" : planned.operations[0].reason));
    CHECK(planned.operations.empty());
    CHECK(planned.obstacles.empty());
  }
}

TEST_CASE("a replica is replaced only when its node counts as lost", "[shard]") {
  Map map = tidy({.nodes = 4, .shards = 3});
  const NodeId lost = holder(map, 1);
  CHECK(count(plan(map, heard(map, {{lost, 299'000}})), ActionKind::kMove) == 0);
  Plan planned = plan(map, heard(map, {{lost, 412'345}}));
  const Proposal* proposal = of(planned, kGroup);
  REQUIRE(proposal);
  CHECK(proposal->command.action.kind == ActionKind::kMove);
  CHECK(proposal->command.action.source == lost);
  has(proposal->reason, fmt::format("move shard 2 from n{} to n", lost.value));
  has(proposal->reason, fmt::format(": n{} has been silent for 412 s", lost.value));
  CHECK(map.apply(proposal->command));
}

TEST_CASE("a shard with a silent voter keeps its other replicas where they are", "[shard]") {
  Map map = tidy({.nodes = 3, .shards = 8});
  add_nodes(map, 1);
  CHECK(count(plan(map, heard(map)), ActionKind::kMove) > 0);
  CHECK(count(plan(map, heard(map, {{NodeId(3), 2'000}})), ActionKind::kMove) == 0);
}

TEST_CASE("the shards closest to losing their majority are repaired first", "[shard]") {
  Map map = founded({.nodes = 7, .shards = 7});
  const NodeId lost = holder(map, 0, GroupId(7));
  const NodeId quiet = holder(map, 1, GroupId(7));
  PlanOptions options;
  options.max_pending = 1;
  Plan planned = plan(map, heard(map, {{lost, kLost}}), options);
  REQUIRE(planned.operations.size() == 1);
  CHECK(planned.operations[0].command.group != GroupId(7));
  // With a second voter silent, shard 7 has no majority, so nothing is planned for it.
  planned = plan(map, heard(map, {{lost, kLost}, {quiet, 10'000}}), options);
  REQUIRE(planned.obstacles.size() >= 1);
  has(planned.obstacles[0], "cannot be changed: of its 3 voters, only 1 can be reached");
  accept(map, SetReplicationFactor{3, 5});
  for (uint64_t group = 1; group <= 8; ++group) {  // a fourth and a fifth voter for all others
    if (group == 7) continue;
    while (voter_count(map.shard(GroupId(group))->configuration()) < 5)
      for (NodeId id{1}; id <= NodeId(7); id = id.next())
        if (!member_on(map.shard(GroupId(group))->configuration(), id) && id != lost) {
          carry_out(map, GroupId(group), {ActionKind::kAdd, {}, id});
          break;
        }
  }
  planned = plan(map, heard(map, {{lost, kLost}}), options);
  REQUIRE(planned.operations.size() == 1);
  CHECK(planned.operations[0].command.group == GroupId(7));
}

TEST_CASE("nodes without a liveness entry are neither used nor replaced", "[shard]") {
  Map map = tidy({.nodes = 4, .shards = 3});
  CHECK(plan(map, {}).operations.empty());
  accept(map, DrainNode{holder(map, 0), 0, true});
  CHECK(plan(map, {}).operations.empty());
  CHECK(plan(map, std::vector<Liveness>{{NodeId(99), kLost}}).operations.empty());
}

TEST_CASE("if no node can take a lost replica, the plan is empty and names the obstacle", "[shard]") {
  Map map = tidy({.nodes = 3, .shards = 1});
  Plan planned = plan(map, heard(map, {{NodeId(2), kLost}}));
  CHECK(planned.operations.empty());
  REQUIRE(planned.obstacles.size() == 2);  // one for the meta group
  has(planned.obstacles[1], "shard 2 needs another node to replace its replica on a lost node");
}

TEST_CASE("a draining node gives up its leaderships before its replicas", "[shard]") {
  Map map = tidy({.nodes = 4, .shards = 1});
  const NodeId drained = map.shard(kGroup)->last_report.leader;
  accept(map, DrainNode{drained, 0, true});
  Plan planned = plan(map, heard(map));
  const Proposal* proposal = of(planned, kGroup);
  REQUIRE(proposal);
  CHECK(proposal->command.action.kind == ActionKind::kTransfer);
  has(proposal->reason, fmt::format("the leader of shard 2: n{} is draining", drained.value));
  carry_out(map, kGroup, proposal->command.action);
  planned = plan(map, heard(map));
  proposal = of(planned, kGroup);
  REQUIRE(proposal);
  CHECK(proposal->command.action.kind == ActionKind::kMove);
  CHECK(proposal->command.action.source == drained);
  has(proposal->reason, fmt::format(": n{} is draining", drained.value));
}

TEST_CASE("missing replicas are added, and surplus replicas are removed", "[shard]") {
  Map map = tidy({.nodes = 5, .shards = 1});
  accept(map, SetReplicationFactor{3, 4});
  Plan planned = plan(map, heard(map));
  const Proposal* proposal = of(planned, kGroup);
  REQUIRE(proposal);
  CHECK(proposal->command.action.kind == ActionKind::kAdd);
  has(proposal->reason, "it has 3 of 4 replicas");
  carry_out(map, kGroup, proposal->command.action);
  accept(map, SetReplicationFactor{4, 3});
  planned = plan(map, heard(map));
  proposal = of(planned, kGroup);
  REQUIRE(proposal);
  CHECK(proposal->command.action.kind == ActionKind::kRemove);
  CHECK(proposal->command.action.source != map.shard(kGroup)->last_report.leader);
  has(proposal->reason, "it has 4 replicas");
  // None is removed while a node of the shard is silent. A lost one is removed before others.
  const NodeId silent = holder(map, 0);
  planned = plan(map, heard(map, {{silent, 10'000}}));
  CHECK(of(planned, kGroup) == nullptr);
  planned = plan(map, heard(map, {{silent, kLost}}));
  proposal = of(planned, kGroup);
  REQUIRE(proposal);
  CHECK(proposal->command.action.kind == ActionKind::kRemove);
  CHECK(proposal->command.action.source == silent);
}

TEST_CASE("a learner that no operation needs is removed", "[shard]") {
  Map map = tidy({.nodes = 4, .shards = 1});
  NodeId spare;
  for (const auto& [id, node] : map.nodes())
    if (!member_on(map.shard(kGroup)->configuration(), id)) spare = id;
  accept(map, begin(map, kGroup, {ActionKind::kMove, holder(map, 0), spare}));
  accept(map, advance(map, kGroup));
  CHECK(of(plan(map, heard(map)), kGroup) == nullptr);  // its operation needs it
  accept(map, abandon(map, kGroup));
  Plan planned = plan(map, heard(map));
  const Proposal* proposal = of(planned, kGroup);
  REQUIRE(proposal);
  CHECK(proposal->command.action == Action{ActionKind::kRemove, spare, {}});
  // Also before a repair, which could use no other node.
  planned = plan(map, heard(map, {{holder(map, 0) == spare ? holder(map, 1) : holder(map, 0), kLost}}));
  proposal = of(planned, kGroup);
  REQUIRE(proposal);
  CHECK(proposal->command.action == Action{ActionKind::kRemove, spare, {}});
}

TEST_CASE("an operation with a lost target is given up, and then the shard is repaired", "[shard]") {
  Map map = tidy({.nodes = 5, .shards = 1});
  NodeId spare;
  for (const auto& [id, node] : map.nodes())
    if (!member_on(map.shard(kGroup)->configuration(), id)) spare = id;
  const NodeId first = holder(map, 0);
  const NodeId second = holder(map, 1);
  accept(map, begin(map, kGroup, {ActionKind::kMove, first, spare}));
  accept(map, advance(map, kGroup));
  CHECK(plan(map, heard(map, {{spare, 10'000}})).give_up.empty());
  Plan planned = plan(map, heard(map, {{spare, kLost}}));
  REQUIRE(planned.give_up.size() == 1);
  CHECK(planned.give_up[0].group == kGroup);
  CHECK(planned.give_up[0].operation == OperationId(1));
  CHECK(planned.give_up[0].step == Step::kSwap);
  has(planned.give_up[0].reason, fmt::format("abandon operation 1 on shard 2 (move n{} to n{}): n{} is silent",
                                             first.value, spare.value, spare.value));
  // Without a majority the operation cannot be abandoned.
  planned = plan(map, heard(map, {{spare, kLost}, {first, kLost}, {second, kLost}}));
  CHECK(planned.give_up.empty());
  accept(map, abandon(map, kGroup));
  planned = plan(map, heard(map, {{spare, kLost}}));
  CHECK(planned.give_up.empty());
  REQUIRE(of(planned, kGroup));
  CHECK(of(planned, kGroup)->command.action == Action{ActionKind::kRemove, spare, {}});
  // A move to a draining node is given up.
  carry_out(map, kGroup, of(planned, kGroup)->command.action);
  accept(map, begin(map, kGroup, {ActionKind::kMove, first, spare}));
  accept(map, DrainNode{spare, 0, true});
  planned = plan(map, heard(map));
  REQUIRE(planned.give_up.size() == 1);
  has(planned.give_up[0].reason, "is draining");
  // Also when the new replica is about to become a voter.
  accept(map, advance(map, kGroup));
  CHECK(plan(map, heard(map)).give_up.size() == 1);
}

TEST_CASE("no replica is placed on a node that is silent for longer than suspect_after_ms", "[shard]") {
  Map map = tidy({.nodes = 4, .shards = 9});
  add_nodes(map, 1);
  auto goes_to_5 = [](const Plan& planned) {
    return std::any_of(planned.operations.begin(), planned.operations.end(),
                       [](const Proposal& p) { return p.command.action.target == NodeId(5); });
  };
  const PlanOptions options{.suspect_after_ms = 700};
  CHECK(goes_to_5(plan(map, heard(map, {{NodeId(5), 700}}), options)));
  CHECK_FALSE(goes_to_5(plan(map, heard(map, {{NodeId(5), 701}}), options)));
  CHECK_FALSE(goes_to_5(plan(map, heard(map, {{NodeId(5), 701}, {NodeId(1), kLost}}), options)));
}

TEST_CASE("replicas of a silent, draining node are replaced immediately, on the preferred node", "[shard]") {
  Map map = tidy({.nodes = 5, .shards = 3});
  const NodeId dead = holder(map, 0);
  NodeId wanted;
  for (const auto& [id, node] : map.nodes())
    if (!member_on(map.shard(kGroup)->configuration(), id)) wanted = id;
  CHECK(of(plan(map, heard(map, {{dead, 1'100}})), kGroup) == nullptr);
  accept(map, DrainNode{dead, 0, true});
  const Plan planned = plan(map, heard(map, {{dead, 1'100}}), {.preferred = wanted});
  REQUIRE(of(planned, kGroup));
  CHECK(of(planned, kGroup)->command.action == Action{ActionKind::kMove, dead, wanted});
}

TEST_CASE("operations of shards without a majority do not count towards max_pending", "[shard]") {
  Map map = tidy({.nodes = 12, .shards = 60});
  PlanOptions options;
  options.max_pending = 4;
  const Configuration dead = map.shard(kGroup)->configuration();
  for (GroupId group{2}; group < map.next_ids().group; group = group.next())
    if (map.shard(group)->configuration() == dead)
      accept(map, begin(map, group,
                        {ActionKind::kTransfer,
                         {},
                         holder(map, map.shard(group)->last_report.leader == dead[0].replica.node ? 1 : 0, group)}));
  REQUIRE(map.next_ids().operation >= OperationId(4));
  const auto silent = heard(map, {{dead[0].replica.node, kLost}, {dead[1].replica.node, kLost}});
  CHECK(plan(map, silent, options).operations.size() == 4);
}

TEST_CASE("replicas are spread over racks", "[shard]") {
  Map map = tidy({.nodes = 3, .shards = 2, .replication_factor = 3, .racks = 1});
  CHECK(plan(map, heard(map)).operations.empty());
  add_nodes(map, 1, "other");
  Plan planned = plan(map, heard(map));
  const Proposal* proposal = of(planned, kGroup);
  REQUIRE(proposal);
  CHECK(proposal->command.action.kind == ActionKind::kMove);
  CHECK(proposal->command.action.target == NodeId(4));
  has(proposal->reason, "its rack has 3 replicas");
  carry_out(map, kGroup, proposal->command.action);
  // With two racks, 2 and 1 replicas are the best possible spread.
  planned = plan(map, heard(map));
  proposal = of(planned, kGroup);
  CHECK((!proposal || proposal->reason.find("rack") == std::string::npos));
  add_nodes(map, 1, "third");
  planned = plan(map, heard(map));
  proposal = of(planned, kGroup);
  REQUIRE(proposal);
  CHECK(proposal->command.action.target == NodeId(5));
}

TEST_CASE("a lost replica is replaced only in a rack without another replica of the shard", "[shard]") {
  Map map = tidy({.nodes = 9, .shards = 30, .replication_factor = 3, .racks = 3});
  add_nodes(map, 2, "rack001");
  const NodeId lost{1};
  PlanOptions options;
  options.max_pending_per_node = 1;  // the nodes of its rack are soon busy, those of other racks are not
  size_t replaced = 0;
  for (const Proposal& proposal : plan(map, heard(map, {{lost, kLost}}), options).operations) {
    if (proposal.command.action.source != lost) continue;
    ++replaced;
    std::set<std::string> racks{map.node(proposal.command.action.target)->rack};
    for (const Member& m : map.shard(proposal.command.group)->configuration())
      if (m.replica.node != lost) racks.insert(map.node(m.replica.node)->rack);
    CHECK(racks.size() == 3);
  }
  CHECK(replaced >= 2);
  CHECK(replaced < 10);
}

TEST_CASE("a shard over the limit of size or load is split in the middle, and the meta group never is", "[shard]") {
  Map map = tidy({.nodes = 3, .shards = 2});
  PlanOptions options;
  options.split_bytes = 100 << 20;
  options.split_writes_per_second = 500;
  set_load(map, GroupId(2), 100 << 20, 500);
  set_load(map, kMetaGroup, 900 << 20, 900);
  CHECK(count(plan(map, heard(map), options), ActionKind::kSplit) == 0);
  set_load(map, GroupId(2), 101 << 20, 0);
  set_load(map, GroupId(3), 0, 501);
  Plan planned = plan(map, heard(map), options);
  REQUIRE(of(planned, GroupId(2)));
  REQUIRE(of(planned, GroupId(3)));
  CHECK(of(planned, GroupId(2))->command.action == Action{ActionKind::kSplit, {}, {}, 4096});
  CHECK(of(planned, GroupId(2))->reason == "split shard 2 at slot 4096: it has 101 MiB, the limit is 100");
  CHECK(of(planned, GroupId(3))->reason == "split shard 3 at slot 12288: it has 501 writes/s, the limit is 500");
  CHECK(count(planned, ActionKind::kSplit) == 2);
  // A shard is not split again before it has reported its new size.
  carry_out(map, GroupId(2), of(planned, GroupId(2))->command.action);
  CHECK(of(plan(map, heard(map), options), GroupId(2)) == nullptr);
}

TEST_CASE("shards of a cluster with a single node are not split automatically", "[shard]") {
  Map map = tidy({.nodes = 1, .shards = 2, .replication_factor = 1});
  set_load(map, GroupId(2), 100ull << 30, 100'000);
  CHECK(count(plan(map, heard(map)), ActionKind::kSplit) == 0);
  add_nodes(map, 1);
  CHECK(count(plan(map, heard(map)), ActionKind::kSplit) == 1);
}

TEST_CASE("the only data shard is not split automatically", "[shard]") {
  Map map = tidy({.nodes = 3, .shards = 1});
  set_load(map, GroupId(2), 100ull << 30, 100'000);
  CHECK(count(plan(map, heard(map)), ActionKind::kSplit) == 0);
}

TEST_CASE("a shard of one slot is not split", "[shard]") {
  Map map = tidy({.nodes = 3, .shards = 16384});  // as many as there are slots
  set_load(map, GroupId(9), 100ull << 30, 0);
  CHECK(count(plan(map, heard(map)), ActionKind::kSplit) == 0);
}

TEST_CASE("replicas are moved to a new node, and the reason names the numbers", "[shard]") {
  Map map = tidy({.nodes = 6, .shards = 59});
  add_nodes(map, 1);
  Plan planned = plan(map, heard(map));
  REQUIRE(planned.operations.size() == 2);  // max_pending_per_node
  CHECK(planned.operations[0].command.action.target == NodeId(7));
  has(planned.operations[0].reason, "move the shard map from n1 to n7: n1 has 30 replicas, n7 has 0, the mean is 25");
  for (Proposal& proposal : planned.operations) accept(map, proposal.command);
  // Pending operations count as done, so nothing more is planned.
  CHECK(plan(map, heard(map)).operations.empty());
}

TEST_CASE("leaderships are balanced over the nodes that hold replicas", "[shard]") {
  Map map = founded({.nodes = 3, .shards = 29});
  for (GroupId group{1}; group < map.next_ids().group; group = group.next()) {
    Report report = report_of(map, group);
    report.term = Term(1);
    report.leader = NodeId(2);
    accept(map, report);
  }
  size_t transfers = 0;
  for (int round = 0; round < 40; ++round) {
    Plan planned = plan(map, heard(map));
    if (planned.operations.empty()) break;
    if (round == 0)
      has(planned.operations[0].reason,
          "make n1 the leader of the shard map instead of n2: n2 leads 30, n1 leads 0, the mean is 10");
    for (Proposal& proposal : planned.operations) {
      CHECK(proposal.command.action.kind == ActionKind::kTransfer);
      carry_out(map, proposal.command.group, proposal.command.action);
      ++transfers;
    }
  }
  CHECK(transfers == 20);
  CHECK(plan(map, heard(map)).operations.empty());
}

TEST_CASE("the hub leads all data shards if it has a replica of each, but does not take over the planning", "[shard]") {
  PlanOptions options;
  options.hub = NodeId(2);
  Map map = tidy({.nodes = 3, .shards = 8});
  for (int round = 0; round < 10; ++round)
    for (const Proposal& proposal : plan(map, heard(map), options).operations)
      carry_out(map, proposal.command.group, proposal.command.action);
  for (const auto& [group, shard] : map.shards())
    CHECK((shard.last_report.leader == options.hub) == (group != kMetaGroup));

  const Map larger = tidy({.nodes = 6, .shards = 17});
  CHECK(plan(larger, heard(larger), options).operations.size() == plan(larger, heard(larger)).operations.size());
}

TEST_CASE("a node that lags gets no leadership for the balance", "[shard]") {
  Map map = founded({.nodes = 3, .shards = 8});
  for (GroupId group{1}; group < map.next_ids().group; group = group.next()) {
    Report report = report_of(map, group);
    report.term = Term(1);
    report.leader = NodeId(2);
    accept(map, report);
  }
  std::vector<Liveness> liveness = heard(map);
  CHECK(plan(map, liveness).operations.at(0).command.action.target == NodeId(1));
  liveness[0].is_lagging = true;
  const Plan planned = plan(map, liveness);
  REQUIRE(!planned.operations.empty());
  for (const Proposal& proposal : planned.operations) CHECK(proposal.command.action.target == NodeId(3));
}

TEST_CASE("the plan respects its limits, and reserves operations for repair", "[shard]") {
  Map map = tidy({.nodes = 20, .shards = 200});
  add_nodes(map, 10);
  PlanOptions options;
  options.max_pending = 8;
  Plan planned = plan(map, heard(map), options);
  CHECK(planned.operations.size() == 6);  // balancing leaves a quarter for repair
  for (const Proposal& proposal : planned.operations) accept(map, proposal.command);
  CHECK(plan(map, heard(map), options).operations.empty());
  NodeId lost{1};
  planned = plan(map, heard(map, {{lost, kLost}}), options);
  REQUIRE(planned.operations.size() == 2);
  for (const Proposal& proposal : planned.operations) CHECK(proposal.command.action.source == lost);
  options.max_pending = 1000;
  for (size_t limit : {size_t{1}, size_t{3}}) {
    options.max_pending_per_node = limit;
    std::map<NodeId, size_t> busy;
    Map fresh = tidy({.nodes = 20, .shards = 200});
    add_nodes(fresh, 10);
    for (const Proposal& proposal : plan(fresh, heard(fresh, {{lost, kLost}}), options).operations) {
      ++busy[proposal.command.action.target];
      const NodeId leader = fresh.shard(proposal.command.group)->last_report.leader;
      if (leader != lost) ++busy[leader];
    }
    CHECK(busy.size() > 15);
    for (const auto& [node, operations] : busy) CHECK(operations <= limit);
  }
}

TEST_CASE("the limit of operations per node does not delay the replacement of a lost node", "[shard]") {
  Map map = founded({.nodes = 30, .shards = 300});
  const NodeId lost{1};
  size_t held = 0;
  for (GroupId group{1}; group < map.next_ids().group; group = group.next()) {
    if (!member_on(map.shard(group)->configuration(), lost)) continue;
    ++held;
    Report report = report_of(map, group);  // the lost node led all its shards, and the map knows no new leaders yet
    report.term = Term(1);
    report.leader = lost;
    accept(map, report);
  }
  REQUIRE(held >= 30);
  Plan planned = plan(map, heard(map, {{lost, kLost}}));
  CHECK(planned.operations.size() >= held);
}

TEST_CASE("the plan does not depend on the order of the liveness entries", "[shard]") {
  Map map = tidy({.nodes = 20, .shards = 100, .replication_factor = 3, .racks = 5});
  add_nodes(map, 5, "rack002");
  auto liveness = heard(map, {{NodeId(3), kLost}});
  auto same = liveness;
  std::reverse(same.begin(), same.end());
  Plan a = plan(map, liveness);
  Plan b = plan(map, same);
  REQUIRE(a.operations.size() > 10);
  REQUIRE(a.operations.size() == b.operations.size());
  for (size_t i = 0; i < a.operations.size(); ++i) {
    CHECK(a.operations[i].command == b.operations[i].command);
    CHECK(a.operations[i].reason == b.operations[i].reason);
  }
}

TEST_CASE("pending_for grows with the number of nodes, from kLeastPending to kMostPending", "[shard]") {
  CHECK(pending_for(1) == kLeastPending);
  CHECK(pending_for(100) == kLeastPending);
  CHECK(pending_for(1000) == 640);
  CHECK(pending_for(limits::kMaxClusterNodesEver) == kMostPending);
  for (size_t nodes = 100; pending_for(nodes) < kMostPending; ++nodes)
    REQUIRE(pending_for(nodes) < nodes * PlanOptions().max_pending_per_node);
}
