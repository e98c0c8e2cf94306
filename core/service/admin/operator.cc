// Executes the commands with which operators change a cluster. Any node takes them.
//
// Operations on a shard. The reply is the number of the operation, which is then in the shard map and is carried out by
// the shard's leader. The same command, sent again while the operation is pending, returns the same number.
//
//   MNEME.SPLIT group [AT slot]            the slots from `slot` on become a new shard; by default the upper half of
//                                          the data or, if this node has no replica of the shard, of the slots
//   MNEME.MOVE group FROM node TO node     moves a replica
//   MNEME.ADD group node                   adds a voter on the node
//   MNEME.REMOVE group node                removes the replica on the node
//   MNEME.TRANSFER group node              makes the node the leader
//
//   MNEME.OPERATION id                     a map: id, group, action, step, outcome, child (group of the split child,
//                                          otherwise 0). Outcome: pending, done, abandoned; or ended: one of the last
//                                          two, and the shard has had another operation since
//
// Changes to nodes and to the cluster. The reply is +OK.
//
//   MNEME.DRAIN node [STOP]                the planner moves all replicas away from the node; STOP: no longer
//   MNEME.FORGET node                      removes the node forever; it must have no replicas
//   MNEME.COPIES n                         sets the replication factor
//
// The planner (core/shard/planner.h). The reply is a list of sentences.
//
//   MNEME.PLAN                             what this node would do next. "give up ...": an operation that cannot end.
//                                          "obstacle: ...": something that should be done and cannot be
//   MNEME.REBALANCE [FROM node [TO node]]  begins the planned operations: "operation N: ..." or "refused: ...".
//                                          FROM: only those that take replicas from that node. TO: preferably to
//                                          this one
//
// MNEME.MAP and MNEME.STATUS are described in status.h, and MNEME.CENSUS in monitoring/census.h.
//
// With DRYRUN as the last word, the commands that begin an operation or reply +OK change nothing. +OK then means that
// the command would be accepted.
//
// Errors say what to do instead. Nothing has changed, except perhaps after UNCERTAIN:
//
//   ERR          the request makes no sense
//   REFUSED      not possible in the present state, or based on an older shard map than the meta group has; so if two
//                operators change the same shard at the same time, one of them gets this error
//   CLUSTERDOWN  the meta group cannot be reached
//   LOADING      this node is still starting
//   UNCERTAIN    the outcome is unknown; sending the command again is harmless
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>

#include "core/base/text.h"
#include "core/control/reconciler.h"
#include "core/kv/replies/errors.h"
#include "core/kv/table/table.h"
#include "core/protocol/reply.h"
#include "core/protocol/request.h"
#include "core/service/admin/commands.h"
#include "core/service/admin/status.h"

namespace mneme::node {

using kv::Args;
using shard::Action;
using shard::ActionKind;

namespace {

// Executes one command, on the basis of this node's shard map.
class Operator {
 public:
  Operator(Server& server, std::string& out)
      : server_(server), deadline_(server.local.env.clock.now() + server.local.config.request_timeout), out_(out) {}

  // Executes a command with the method `function`. `changes`: DRYRUN may be its last word.
  Result<void> execute(Result<void> (Operator::*function)(Args), bool changes, Args args) {
    dry_ = changes && equals_ignoring_case(args.back(), "dryrun");
    if (dry_) args = args.first(args.size() - 1);
    return (this->*function)(args);
  }

  // The commands, as described above. Each appends its reply, or returns an error.
  Result<void> add(Args args) { return on_node(args, ActionKind::kAdd, &Action::target, "MNEME.ADD group node"); }
  Result<void> remove(Args args) {
    return on_node(args, ActionKind::kRemove, &Action::source, "MNEME.REMOVE group node");
  }
  Result<void> transfer(Args args) {
    return on_node(args, ActionKind::kTransfer, &Action::target, "MNEME.TRANSFER group node");
  }
  Result<void> forget(Args args) {
    TRY(expect(args.size() == 2, "MNEME.FORGET node"));
    const NodeId id = TRY(known_node(args[1]))->id;
    // A removed node may get no further map.
    return tell_and_confirm(shard::RemoveNode{id}, [&] {
      return id == server_.local.identity.node || !map().node(id) ||
             map().node(id)->state == shard::NodeState::kRemoved;
    });
  }
  Result<void> describe_map(Args /*args*/) {
    protocol::put_bulk(out_, map_json(server_));
    return {};
  }
  Result<void> take_census(Args /*args*/) {
    const Census::Findings findings = node::take_census(server_);
    protocol::put_bulk(out_, fmt::format(R"({{"asked_peers":{},"reports":[{}]}})", findings.asked_peers,
                                         fmt::join(findings.reports, ",")));
    return {};
  }
  Result<void> split(Args args) {
    const bool has_slot = args.size() == 4 && equals_ignoring_case(args[2], "at");
    TRY(expect(args.size() == 2 || has_slot, "MNEME.SPLIT group, or MNEME.SPLIT group AT slot"));
    const shard::Shard& shard = *TRY(this->shard(args[1]));
    Action action{.kind = ActionKind::kSplit};
    if (!has_slot) {
      action.at = middle_of(shard);
    } else {
      const uint64_t at = TRY(number(args[3], "the first slot of the new shard"));
      if (at >= kSlots)
        return fail(ErrorCode::kInvalid, fmt::format("there is no slot {}: the last one is {}", at, kSlots - 1));
      action.at = static_cast<uint16_t>(at);
    }
    return begin(shard, action);
  }

  Result<void> move(Args args) {
    TRY(expect(args.size() == 6 && equals_ignoring_case(args[2], "from") && equals_ignoring_case(args[4], "to"),
               "MNEME.MOVE group FROM node TO node"));
    const Action action{ActionKind::kMove, TRY(known_node(args[3]))->id, TRY(known_node(args[5]))->id};
    return begin(*TRY(shard(args[1])), action);
  }

  Result<void> drain(Args args) {
    const bool stop = args.size() == 3 && equals_ignoring_case(args[2], "stop");
    TRY(expect(args.size() == 2 || stop, "MNEME.DRAIN node, or MNEME.DRAIN node STOP"));
    const shard::Node& node = *TRY(known_node(args[1]));
    return tell_and_confirm(shard::DrainNode{node.id, node.revision, !stop}, [this, id = node.id, stop] {
      return !map().node(id) || (map().node(id)->state == shard::NodeState::kUp) == stop;
    });
  }

  Result<void> set_replication_factor(Args args) {
    TRY(expect(args.size() == 2, "MNEME.COPIES n"));
    const uint64_t copies = TRY(number(args[1], "the replication factor"));
    if (copies >= limits::kMaxReplicas)
      return fail(ErrorCode::kInvalid,
                  fmt::format("the replication factor must be from 1 to {}, not {}", limits::kMaxReplicas - 1, copies));
    return tell_and_confirm(shard::SetReplicationFactor{map().replication_factor(), static_cast<uint32_t>(copies)},
                            [&] { return map().wanted_replicas() == copies && map().eventual_replicas() == copies; });
  }

  Result<void> show_operation(Args args) {
    const shard::OperationId id(TRY(number(args[1], "an operation's number")));
    if (id >= map().next_ids().operation)
      return fail(ErrorCode::kNotFound, fmt::format("operation {} is unknown to this node, which knows operations up "
                                                    "to {}; try again in a moment if it was begun through another node",
                                                    id.value, map().next_ids().operation.value - 1));
    const shard::Shard* of = nullptr;
    for (const auto& [group, shard] : map().shards())
      if (shard.last_operation() == id) of = &shard;
    auto put = [&](std::string_view name, auto&& value) {
      protocol::put_bulk(out_, name);
      if constexpr (std::is_integral_v<std::decay_t<decltype(value)>>)
        protocol::put_integer(out_, static_cast<int64_t>(value));
      else
        protocol::put_bulk(out_, value);
    };
    protocol::put_map(out_, 6);
    put("id", id.value);
    put("group", of ? of->group().value : 0);
    put("action", of ? shard::text_of(of->operation->action) : std::string());
    put("step", of ? shard::name_of(of->operation->step) : std::string_view());
    put("outcome", of ? shard::name_of(of->operation->outcome) : std::string_view("ended"));
    put("child", of ? of->operation->child.value : 0);
    return {};
  }

  Result<void> show_plan(Args /*args*/) {
    const shard::Plan plan = server_.reconciler.plan();
    std::vector<std::string> sentences;
    for (const auto& one : plan.give_up)
      sentences.push_back(fmt::format("give up operation {}: {}", one.operation.value, one.reason));
    for (const auto& one : plan.operations) sentences.push_back(one.reason);
    for (const auto& one : plan.obstacles) sentences.push_back("obstacle: " + one);
    put_sentences(sentences);
    return {};
  }

  Result<void> rebalance(Args args) {
    NodeId from;
    NodeId to;
    TRY(expect(args.size() == 1 || ((args.size() == 3 || (args.size() == 5 && equals_ignoring_case(args[3], "to"))) &&
                                    equals_ignoring_case(args[1], "from")),
               "MNEME.REBALANCE, or MNEME.REBALANCE FROM node, or MNEME.REBALANCE FROM node TO node"));
    if (args.size() >= 3) from = TRY(known_node(args[2]))->id;
    if (args.size() == 5) to = TRY(known_node(args[4]))->id;
    // Leadership leaves a node before its replica does, and a shard with too few replicas gets the missing ones first.
    auto concerns = [&](const shard::BeginOperation& command) {
      return command.action.source == from || command.action.kind == ActionKind::kAdd ||
             (command.action.kind == ActionKind::kTransfer && map().shard(command.group)->last_report.leader == from);
    };
    std::vector<shard::Command> commands;
    std::vector<std::string> sentences;
    for (shard::Proposal& one : server_.reconciler.plan(to).operations) {
      if (from && !concerns(one.command)) continue;
      commands.push_back(one.command);
      sentences.push_back(std::move(one.reason));
    }
    if (!commands.empty()) {
      const auto told = TRY(server_.reconciler.tell(commands, deadline_));
      shard::OperationId last;
      for (size_t i = 0; i < told.size() && i < sentences.size(); ++i) {
        if (told[i]) last = std::max(last, told[i]->operation);
        sentences[i] = told[i] ? fmt::format("operation {}: {}", told[i]->operation.value, sentences[i])
                               : fmt::format("refused: {} ({})", told[i].error().message, sentences[i]);
      }
      wait_for_map([&] { return map().next_ids().operation > last; });
    }
    put_sentences(sentences);
    return {};
  }

 private:
  static Result<void> expect(bool right, std::string_view form) {
    if (right) return {};
    return fail(ErrorCode::kInvalid, fmt::format("syntax error; write {}", form));
  }

  const shard::Map& map() const { return server_.local.map.map(); }

  static Result<uint64_t> number(std::string_view text, std::string_view what) {
    const auto parsed = parse_integer(text);
    if (!parsed || *parsed <= 0)
      return fail(ErrorCode::kInvalid,
                  fmt::format("{} must be a whole number from 1 on, not '{}'", what, text.substr(0, 40)));
    return static_cast<uint64_t>(*parsed);
  }
  Result<const shard::Shard*> shard(std::string_view text) const {
    const GroupId group(TRY(number(text, "a shard's number")));
    if (const shard::Shard* found = map().shard(group)) return found;
    return fail(ErrorCode::kNotFound,
                fmt::format("shard {} is unknown; `mneme cluster status` lists the shards", group.value));
  }
  Result<const shard::Node*> known_node(std::string_view text) const {
    const NodeId id(TRY(number(text, "a node's id")));
    if (const shard::Node* found = map().node(id)) return found;
    return fail(ErrorCode::kNotFound,
                fmt::format("node {} is unknown; `mneme cluster status` lists the nodes", id.value));
  }

  // Suspends until this node's map has the change, so that the next command to this node sees it.
  template <class Condition>
  void wait_for_map(Condition condition) {
    (void)fiber::with_deadline(server_.local.env.scheduler, server_.local.env.clock.timers(), deadline_,
                               [&]() -> Result<void> {
                                 while (!condition()) server_.local.map.wait_for_change(map().version());
                                 return {};
                               });
  }

  // Sends the command to the meta group. With DRYRUN it only checks the command and returns nothing.
  Result<std::optional<shard::Answer>> tell(shard::Command command) {
    if (dry_) {
      TRY(server_.local.peers.liveness.check(command, map()));
      TRY(shard::Map(map()).apply(command));
      return std::nullopt;
    }
    auto told = TRY(server_.reconciler.tell({std::move(command)}, deadline_));
    return TRY(std::move(told.front()));
  }

  template <class Condition>
  Result<void> tell_and_confirm(shard::Command command, Condition is_in_map) {
    if (TRY(tell(std::move(command)))) wait_for_map(is_in_map);
    protocol::put_ok(out_);
    return {};
  }

  Result<void> begin(const shard::Shard& shard, const Action& action) {
    const shard::Operation* pending = shard.pending();
    if (!dry_ && pending && pending->action == action) {
      protocol::put_integer(out_, static_cast<int64_t>(pending->id.value));
      return {};
    }
    const auto answer = TRY(tell(shard::BeginOperation{shard.group(), shard.epoch(), shard.last_operation(), action}));
    if (!answer) {
      protocol::put_ok(out_);
      return {};
    }
    wait_for_map([&] { return map().next_ids().operation > answer->operation; });
    protocol::put_integer(out_, static_cast<int64_t>(answer->operation.value));
    return {};
  }

  Result<void> on_node(Args args, ActionKind kind, NodeId Action::*which, std::string_view form) {
    TRY(expect(args.size() == 3, form));
    Action action{.kind = kind};
    action.*which = TRY(known_node(args[2]))->id;
    return begin(*TRY(shard(args[1])), action);
  }

  // 0 if the shard cannot be split; the meta group refuses it with the reason.
  uint16_t middle_of(const shard::Shard& shard) const {
    if (const replica::Replica* here = server_.local.replicas.find(shard.group())) {
      const auto middle = kv::middle_slot(here->machine().table().contents.keys, here->machine().shard().slots);
      if (middle && shard.slots.contains(*middle)) return *middle;
    }
    return shard.slots.size() < 2 ? 0 : shard.slots.nth(shard.slots.size() / 2);
  }

  void put_sentences(const std::vector<std::string>& sentences) {
    protocol::put_array(out_, sentences.size());
    for (const std::string& sentence : sentences) protocol::put_bulk(out_, sentence);
  }

  Server& server_;
  const Instant deadline_;
  bool dry_ = false;
  std::string& out_;
};

std::string_view prefix_of(ErrorCode code) {
  switch (code) {
    case ErrorCode::kTimeout: return "UNCERTAIN";
    case ErrorCode::kUnavailable: return "CLUSTERDOWN";
    case ErrorCode::kRefused:
    case ErrorCode::kExists:
    case ErrorCode::kTooLarge: return "REFUSED";
    default: return "ERR";
  }
}

template <auto function, bool changes = true>
void execute(Server& server, Client& /*client*/, Args args, std::string& out) {
  if (!server.local.ready) return protocol::put_error(out, "LOADING this node is not ready yet; try again in a moment");
  if (auto done = Operator(server, out).execute(function, changes, args); !done) put_operator_error(out, done.error());
}

}  // namespace

void put_operator_error(std::string& out, const Error& error) {
  protocol::put_error(out, fmt::format("{} {}", prefix_of(error.code), error.message));
}

std::span<const kv::CommandSpec> operator_commands() {
  using namespace kv;  // the flags
  constexpr CommandFlags kOperator = kLocal | kAdmin | kNoScript | kNoMulti;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.add", -3, kOperator, 0, 0, 0, "mneme", "0.1.0", "Begins to add a replica of a shard on a node", execute<&Operator::add>},
    {"mneme.census", 1, kOperator, 0, 0, 0, "mneme", "0.2.0", "Describes all nodes that this one reaches, as JSON", execute<&Operator::take_census, false>},
    {"mneme.copies", -2, kOperator, 0, 0, 0, "mneme", "0.1.0", "Sets the replication factor", execute<&Operator::set_replication_factor>},
    {"mneme.drain", -2, kOperator, 0, 0, 0, "mneme", "0.1.0", "Moves all replicas of a node to others, or stops that", execute<&Operator::drain>},
    {"mneme.forget", -2, kOperator, 0, 0, 0, "mneme", "0.1.0", "Removes a node without replicas from the cluster permanently", execute<&Operator::forget>},
    {"mneme.map", 1, kOperator, 0, 0, 0, "mneme", "0.1.0", "Describes the cluster, its nodes and shards as JSON", execute<&Operator::describe_map, false>},
    {"mneme.move", -6, kOperator, 0, 0, 0, "mneme", "0.1.0", "Begins to move a replica of a shard to another node", execute<&Operator::move>},
    {"mneme.operation", 2, kOperator, 0, 0, 0, "mneme", "0.1.0", "Returns the state of an operation on a shard", execute<&Operator::show_operation, false>},
    {"mneme.plan", 1, kOperator, 0, 0, 0, "mneme", "0.1.0", "Lists the recommended changes of shards, and their obstacles", execute<&Operator::show_plan, false>},
    {"mneme.rebalance", -1, kOperator, 0, 0, 0, "mneme", "0.1.0", "Begins the recommended changes of shards", execute<&Operator::rebalance, false>},
    {"mneme.remove", -3, kOperator, 0, 0, 0, "mneme", "0.1.0", "Begins to remove a replica of a shard", execute<&Operator::remove>},
    {"mneme.split", -2, kOperator, 0, 0, 0, "mneme", "0.1.0", "Begins to split a shard", execute<&Operator::split>},
    {"mneme.transfer", -3, kOperator, 0, 0, 0, "mneme", "0.1.0", "Begins to transfer the leadership of a shard to a node", execute<&Operator::transfer>},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
