// mneme cluster: shows a running cluster and changes it, through any of its nodes.
//
// A change of one shard is one operation (core/service/admin/operator.cc):
//   1. Send the command, such as MNEME.MOVE. The reply is the number of the operation.
//   2. Poll MNEME.OPERATION until the operation has ended.
// A change of the whole cluster, such as `drain`, sends MNEME.REBALANCE until the cluster has nothing more to do.
//
// The cluster carries out operations by itself, so they go on if this program is interrupted. Several operators may
// work at the same time: the shard map refuses a command that is based on an older state.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>

#include "cmd/common/common.h"
#include "cmd/common/flags.h"
#include "cmd/store/advice.h"
#include "cmd/store/cluster_asker.h"
#include "cmd/store/cluster_init.h"
#include "cmd/store/connect.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/loan_status.h"
#include "cmd/store/password_status.h"
#include "cmd/store/progress_line.h"
#include "cmd/store/recover/command.h"
#include "cmd/store/reshard/command.h"
#include "cmd/store/secret.h"
#include "cmd/store/sickness.h"
#include "core/fiber/scope.h"

namespace mneme::cmd {

namespace {

constexpr Duration kLook{100ms};        // interval at which progress is polled
constexpr Duration kStuckAfter{20s};    // give up if no operation is pending and none could begin for this long
constexpr Duration kRetryAfter{300ms};  // interval between MNEME.REBALANCE commands, which may be refused at first
constexpr Duration kDeadWithin{10s};    // for the shard map's leader to notice a dead node, or for a new leader

struct ClusterFlags {
  std::string node = "127.0.0.1:6399";
  int64_t timeout_ms = 2'000;
  bool json = false;
  std::string wait = "10m";  // timeout for the whole command
  bool dry_run = false;
  bool no_wait = false;

  // Arguments of single sub-commands. A command that names one node has it in `to`.
  bool all = false;
  bool stop = false;
  std::string shard, from, to;
  int64_t at = -1;      // the slot at which to split; -1: not given
  uint64_t copies = 0;  // the new replication factor
};

int exit_of(const Error& error) { return error.code == ErrorCode::kInvalid ? kUsage : kUnavailable; }

// Prints an error of a command that was sent to the cluster. Returns the exit code.
int complain_of(const Asker& asker, const Error& error) {
  const bool from_cluster = error.code == ErrorCode::kInvalid || error.code == ErrorCode::kRefused ||
                            error.code == ErrorCode::kBusy || error.code == ErrorCode::kNotFound;
  const char* advice = error.code == ErrorCode::kNotFound ? "; name a running node with --node" : "";
  if (from_cluster) return complain(exit_of(error), fmt::format("{}; nothing was changed{}", error.message, advice));
  return complain(exit_of(error), fmt::format("{}: {}", asker.node(), error.message));
}

// The number of a node or shard, which people may write "3" or "n3".
std::string number_in(std::string_view text) {
  text = without_blanks(text);
  return safe_line(without_leading_zeros(text.starts_with('n') || text.starts_with('N') ? text.substr(1) : text));
}

// Names a shard for people, like shard::name_of_shard().
std::string shard_named(const std::string& number) { return number == "1" ? "the shard map" : "shard " + number; }

struct Context {
  Asker& asker;
  const ClusterFlags& flags;
  Duration timeout;  // from --wait

  int64_t ms_since(Instant begun) const { return (asker.now() - begun) / 1ms; }
};

// --- Status

// Returns kOk if every shard has a leader, and no node is sick.
int show_status(Context& context) {
  auto all = settled_survey(context.asker);
  if (!all) return complain_of(context.asker, all.error());
  if (context.flags.json)
    fmt::print("{}\n", to_json(*all).dump());
  else
    print(*all, context.flags.all);
  if (!all->is_served()) return kUnavailable;
  return sicknesses(*all).empty() && repeated_refusals(*all).empty() && password_troubles(*all).empty() ? kOk
                                                                                                        : kViolated;
}

int wait_for_founding(Context& context) {
  return wait_until_complete(context.asker, context.timeout, context.flags.wait, context.flags.json);
}

// --- One operation on one shard

struct Ended {
  std::string outcome;  // of MNEME.OPERATION; "pending" with --no-wait
  uint64_t child = 0;   // number of the new shard after a split; 0: none
};

// Polls until the operation has ended. Suspends.
Result<Ended> watch(Context& context, int64_t operation) {
  const Instant begun = context.asker.now();
  ProgressLine progress;
  for (;;) {
    auto reply = context.asker.ask({"MNEME.OPERATION", std::to_string(operation)});
    // Errors are ignored, because the node may be unreachable for a moment. A good reply has 6 names and 6 values.
    if (reply && reply->elements.size() == 12) {
      const auto& fields = reply->elements;
      const std::string& outcome = fields[9].text;
      if (outcome != "pending") return Ended{outcome, static_cast<uint64_t>(fields[11].integer)};
      progress.show(fmt::format("operation {}: {}, step: {}", operation, fields[5].text, fields[7].text));
    }
    if (context.asker.now() - begun > context.timeout)
      return fail(
          ErrorCode::kUnavailable,
          fmt::format("operation {} has not ended after {}, but continues; `mneme cluster status` shows its progress",
                      operation, context.flags.wait));
    context.asker.sleep(kLook);
  }
}

// Begins an operation, and waits until it has ended. `what` describes it, such as "move shard 3 from n1 to n4".
int operate(Context& context, std::vector<std::string> command, const std::string& what) {
  if (context.flags.dry_run) {
    command.push_back("DRYRUN");
    if (auto reply = context.asker.change(command); !reply) return complain_of(context.asker, reply.error());
    if (context.flags.json)
      fmt::print("{}\n", Json{{"dry_run", true}, {"plan", Json::array({what})}}.dump());
    else
      fmt::print("would {}\n", what);
    return kOk;
  }
  const Instant begun = context.asker.now();
  auto reply = context.asker.change(command);
  if (!reply) return complain_of(context.asker, reply.error());
  const int64_t operation = reply->integer;
  Ended ended{"pending"};
  if (!context.flags.no_wait) {
    auto watched = watch(context, operation);
    if (!watched) return complain(kUnavailable, watched.error().message);
    ended = std::move(*watched);
  }
  const int64_t ms = context.ms_since(begun);
  if (context.flags.json) {
    Json out{{"operation", operation}, {"what", what}, {"outcome", ended.outcome}, {"ms", ms}};
    if (ended.child) out["child"] = ended.child;
    fmt::print("{}\n", out.dump());
  } else if (ended.outcome == "pending") {
    fmt::print("operation {} has begun: {}\n", operation, what);
  } else if (ended.outcome != "abandoned") {
    fmt::print("{}: {} in {} ms, operation {}{}\n", what, ended.outcome, ms, operation,
               ended.child ? fmt::format("; the new shard is {}", ended.child) : "");
  }
  if (ended.outcome != "abandoned") return kOk;
  return complain(kUnavailable, fmt::format("operation {} was abandoned ({}): the shard has changed, or a node that "
                                            "it needs is down; check `mneme cluster status` and try again",
                                            operation, what));
}

int split(Context& context) {
  const std::string shard = number_in(context.flags.shard);
  std::vector<std::string> command = {"MNEME.SPLIT", shard};
  std::string where = "in the middle";
  if (context.flags.at >= 0) {
    command.insert(command.end(), {"AT", std::to_string(context.flags.at)});
    where = fmt::format("at slot {}", context.flags.at);
  }
  return operate(context, command, fmt::format("split {} {}", shard_named(shard), where));
}

int move(Context& context) {
  const std::string shard = number_in(context.flags.shard), from = number_in(context.flags.from),
                    to = number_in(context.flags.to);
  return operate(context, {"MNEME.MOVE", shard, "FROM", from, "TO", to},
                 fmt::format("move {} from n{} to n{}", shard_named(shard), from, to));
}

int transfer(Context& context) {
  const std::string shard = number_in(context.flags.shard), to = number_in(context.flags.to);
  return operate(context, {"MNEME.TRANSFER", shard, to},
                 fmt::format("transfer the leadership of {} to n{}", shard_named(shard), to));
}

// --- The whole cluster or a whole node

// Lets the cluster begin the operations that its planner proposes, until ended(map, number of pending operations) is
// true. `rebalance`: MNEME.REBALANCE with its arguments. Appends a sentence for each operation that began to `done`.
// kUnavailable: --wait has passed, or there is no progress. Suspends.
template <class EndedWhen>
Result<void> carry_out(Context& context, const std::vector<std::string>& rebalance, EndedWhen ended,
                       std::vector<std::string>& done) {
  const Instant begun = context.asker.now();
  Instant stirred = begun;  // when an operation was last pending or began
  Instant asked = begun - kRetryAfter;
  ProgressLine progress;
  for (;; context.asker.sleep(kLook)) {
    if (context.asker.now() - begun > context.timeout)
      return fail(
          ErrorCode::kUnavailable,
          fmt::format("the change is not complete after {}; operations that have begun continue", context.flags.wait));
    auto map = context.asker.map();
    if (!map) continue;
    size_t pending = 0;
    for (const Json& shard : (*map)["shards"])
      pending += shard.contains("operation") && shard["operation"]["outcome"] == "pending";
    if (ended(*map, pending)) return {};
    if (pending > 0) stirred = context.asker.now();
    progress.show(fmt::format("{} operations begun, {} pending", done.size(), pending));
    if (context.asker.now() - asked < kRetryAfter) continue;
    asked = context.asker.now();
    auto sentences = context.asker.sentences(rebalance);
    if (!sentences) continue;
    for (std::string& sentence : *sentences)
      if (sentence.starts_with("operation ")) {
        stirred = context.asker.now();
        done.push_back(std::move(sentence));
      }
    if (context.asker.now() - stirred < kStuckAfter) continue;
    std::string why = "the cluster plans no further operation";
    if (auto plan = context.asker.sentences({"MNEME.PLAN"}))
      for (const std::string& sentence : *plan)
        if (sentence.starts_with("obstacle: ")) {
          why = sentence.substr(sentence.find(' ') + 1);
          break;
        }
    return fail(ErrorCode::kUnavailable, fmt::format("the change makes no progress: {}", why));
  }
}

void print_list(const std::vector<std::string>& sentences, std::string_view none) {
  for (const std::string& sentence : sentences) fmt::print("{}\n", sentence);
  if (sentences.empty()) fmt::print("{}\n", none);
}

int show_plan(Context& context) {
  auto plan = context.asker.sentences({"MNEME.PLAN"});
  if (!plan) return complain_of(context.asker, plan.error());
  if (context.flags.json)
    fmt::print("{}\n", Json{{"dry_run", true}, {"plan", *plan}}.dump());
  else
    print_list(*plan, "no change is needed");
  return kOk;
}

int rebalance(Context& context) {
  if (context.flags.dry_run) return show_plan(context);
  const Instant begun = context.asker.now();
  std::vector<std::string> done;
  if (context.flags.no_wait) {
    auto sentences = context.asker.sentences({"MNEME.REBALANCE"});
    if (!sentences) return complain_of(context.asker, sentences.error());
    done = std::move(*sentences);
  } else {
    auto planned = [&] {
      auto plan = context.asker.sentences({"MNEME.PLAN"});
      return !plan ||
             std::any_of(plan->begin(), plan->end(), [](const std::string& s) { return !s.starts_with("obstacle: "); });
    };
    // A plan may be empty just because a shard's report has not arrived yet, so it must be empty three times in a row.
    int calm = 0;
    auto ended = [&](const Json&, size_t pending) {
      calm = pending == 0 && !planned() ? calm + 1 : 0;
      return calm == 3;
    };
    if (auto carried = carry_out(context, {"MNEME.REBALANCE"}, ended, done); !carried)
      return complain(exit_of(carried.error()), carried.error().message);
  }
  if (context.flags.json)
    fmt::print("{}\n", Json{{"operations", done}, {"ms", context.ms_since(begun)}}.dump());
  else
    print_list(done, "no change is needed");
  return kOk;
}

const Json* find_node(const Json& map, std::string_view id) {
  for (const Json& node : map["nodes"])
    if (std::to_string(node["id"].get<uint64_t>()) == id) return &node;
  return nullptr;
}

size_t held_by(const Json& map, std::string_view id) {
  size_t held = 0;
  for (const Json& shard : map["shards"])
    for (const Json& replica : shard["replicas"]) held += std::to_string(replica["node"].get<uint64_t>()) == id;
  return held;
}

// True if a pending operation involves the node, which cannot be removed until the operation has ended.
bool is_named(const Json& map, std::string_view id) {
  const std::string name = fmt::format("n{}", id);
  for (const Json& shard : map["shards"]) {
    if (!shard.contains("operation") || shard["operation"]["outcome"] != "pending") continue;
    const std::string action = shard["operation"]["action"];
    for (size_t at = action.find(name); at != std::string::npos; at = action.find(name, at + 1))
      if (at + name.size() == action.size() || action[at + name.size()] == ' ') return true;
  }
  return false;
}

struct Emptied {
  size_t held = 0;  // replicas that the node had
  std::vector<std::string> operations;
};

// Drains a node. Unless --no-wait is given, waits until it has no replicas.
Result<Emptied> empty_node(Context& context, const std::string& id) {
  Emptied emptied;
  const Json map = TRY(context.asker.map());
  emptied.held = held_by(map, id);
  TRY(context.asker.change({"MNEME.DRAIN", id}));
  if (context.flags.no_wait) return emptied;
  TRY(carry_out(
      context, {"MNEME.REBALANCE", "FROM", id},
      [&](const Json& now, size_t) { return held_by(now, id) == 0 && !is_named(now, id); }, emptied.operations));
  return emptied;
}

int drain(Context& context) {
  const std::string id = number_in(context.flags.to);
  if (context.flags.stop || context.flags.dry_run) {
    std::vector<std::string> command = {"MNEME.DRAIN", id};
    if (context.flags.stop) command.push_back("STOP");
    if (context.flags.dry_run) command.push_back("DRYRUN");
    if (auto reply = context.asker.change(command); !reply) return complain_of(context.asker, reply.error());
    const std::string what = context.flags.stop ? fmt::format("n{} may get replicas again", id)
                                                : fmt::format("move all replicas of n{} to other nodes", id);
    if (context.flags.json)
      fmt::print("{}\n", Json{{"dry_run", context.flags.dry_run}, {"plan", Json::array({what})}}.dump());
    else
      fmt::print("{}{}\n", context.flags.dry_run ? "would: " : "", what);
    return kOk;
  }
  const Instant begun = context.asker.now();
  auto emptied = empty_node(context, id);
  if (!emptied) return complain_of(context.asker, emptied.error());
  const int64_t ms = context.ms_since(begun);
  if (context.flags.json)
    fmt::print("{}\n",
               Json{{"node", id}, {"replicas", emptied->held}, {"operations", emptied->operations}, {"ms", ms}}.dump());
  else if (context.flags.no_wait)
    fmt::print("n{} is draining: {} replicas move to other nodes\n", id, emptied->held);
  else
    fmt::print("n{} is drained: {} replicas moved to other nodes in {} ms\n", id, emptied->held, ms);
  return kOk;
}

// The node in the map. Fails if the node is unknown or was removed.
Result<Json> member(const Json& map, const std::string& id) {
  const Json* node = find_node(map, id);
  if (!node)
    return fail(ErrorCode::kInvalid,
                fmt::format("n{} is not in this cluster; `mneme cluster status` lists the nodes", id));
  if ((*node)["state"] == "removed") return fail(ErrorCode::kRefused, fmt::format("n{} was removed already", id));
  return *node;
}

// True if the leader of the shard map has applied all of its log. Suspends.
bool has_settled_map(Asker& asker, const Json& map) {
  const Json* leader = find_node(map, map["shards"][0]["leader"].dump());
  const Result<Json> status = leader != nullptr ? asker.status((*leader)["address"]) : Json::object();
  return status && std::ranges::any_of(status->value("groups", Json::array()), [](const Json& group) {
           return group["group"] == 1 && group["role"] == "leader" && group["applied"] == group["log_last"];
         });
}

// A node that has just started has its saved copy of the map, which may lack the newest nodes. So this waits until the
// asked node's map has node `id`. kInvalid: the leader of the shard map knows no such node either. Suspends.
Result<Json> map_with(Context& context, const std::string& id) {
  Asker& asker = context.asker;
  for (const Instant begun = asker.now(); asker.now() - begun <= kDeadWithin; asker.sleep(kLook)) {
    Json map = TRY(asker.map());
    if (find_node(map, id) != nullptr) return map;
    if (!has_settled_map(asker, map)) continue;
    if (const Result<Json> newest = asker.leaders_map(); newest && find_node(*newest, id) == nullptr)
      return member(*newest, id);
  }
  return fail(ErrorCode::kUnavailable, fmt::format("this node knows no n{}, but its shard map may be old, and it "
                                                   "reaches no leader of that map; see `mneme cluster status`",
                                                   id));
}

// Adds a replica. People who want to add a node try this command first.
int add(Context& context) {
  const std::string shard = number_in(context.flags.shard), to = number_in(context.flags.to);
  if (shard.contains(':') || to.contains(':'))
    return complain(kUsage, fmt::format("this command takes the numbers of a shard and of a node; {}", kHowToJoin));
  if (const auto map = map_with(context, to); !map && map.error().code == ErrorCode::kInvalid)
    return complain(kUsage, fmt::format("{}; {}", map.error().message, kHowToJoin));
  return operate(context, {"MNEME.ADD", shard, to}, fmt::format("add a replica of {} on n{}", shard_named(shard), to));
}

// Removes a node or, with --shard, only its replica of that shard.
int remove(Context& context) {
  const std::string id = number_in(context.flags.to);
  if (!context.flags.shard.empty()) {
    const std::string shard = number_in(context.flags.shard);
    return operate(context, {"MNEME.REMOVE", shard, id},
                   fmt::format("remove the replica of {} on n{}", shard_named(shard), id));
  }
  const Instant begun = context.asker.now();
  auto map = map_with(context, id);
  if (!map) return complain_of(context.asker, map.error());
  const auto node = member(*map, id);
  if (!node) return complain_of(context.asker, node.error());
  const bool joining = (*node)["state"] == "joining";
  const size_t held = held_by(*map, id);
  if (context.flags.dry_run) {
    const std::vector<std::string> words = {joining ? "MNEME.FORGET" : "MNEME.DRAIN", id, "DRYRUN"};
    if (auto reply = context.asker.change(words); !reply) return complain_of(context.asker, reply.error());
    const Json plan = {fmt::format("move {} replicas of n{} to other nodes", held, id),
                       fmt::format("remove n{} permanently", id)};
    if (context.flags.json)
      fmt::print("{}\n", Json{{"dry_run", true}, {"plan", plan}}.dump());
    else
      for (const Json& step : plan) fmt::print("would {}\n", step.get<std::string>());
    return kOk;
  }
  if (!joining) {
    auto emptied = empty_node(context, id);
    if (!emptied) return complain_of(context.asker, emptied.error());
  }
  if (context.flags.no_wait && held > 0) {
    fmt::print(stderr, "n{} is draining; run this command again when it has no replicas\n", id);
    return kOk;
  }
  if (auto reply = context.asker.change({"MNEME.FORGET", id}); !reply)
    return complain(exit_of(reply.error()), reply.error().message);
  const int64_t ms = context.ms_since(begun);
  if (context.flags.json)
    fmt::print("{}\n", Json{{"node", id}, {"replicas", held}, {"ms", ms}}.dump());
  else
    fmt::print("n{} is removed, and its {} replicas moved to other nodes, in {} ms; the node stops by itself\n", id,
               held, ms);
  return kOk;
}

bool is_joining(const Json& map) {
  return std::any_of(map["nodes"].begin(), map["nodes"].end(), [](const Json& n) { return n["state"] == "joining"; });
}

// Waits until the leader of the shard map considers the node dead and no other node is still joining, at most for
// kDeadWithin. Returns the leader's map. kRefused: the node is alive. Suspends.
Result<Json> map_without(Context& context, const std::string& id) {
  const Instant begun = context.asker.now();
  ProgressLine progress;
  for (;; context.asker.sleep(kLook)) {
    auto map = context.asker.leaders_map();
    const bool is_late = context.asker.now() - begun > kDeadWithin;
    if (!map && is_late) map = context.asker.map();
    if (!map && is_late) return std::unexpected(map.error());
    if (!map) continue;
    if (find_node(*map, id) == nullptr) {
      TRY(map_with(context, id));
      continue;
    }
    const Json node = TRY(member(*map, id));
    const auto answer = context.asker.status(node["address"]);
    const bool answers = answer && (*answer)["incarnation"] == node["incarnation"];
    if (!answers && !node["alive"] && (is_late || !is_joining(*map))) return *map;
    if (answers || is_late)
      return fail(ErrorCode::kRefused, fmt::format("n{} is alive; to remove a node that is alive, use "
                                                   "`mneme cluster remove n{}`",
                                                   id, id));
    progress.show(fmt::format("waiting until the cluster notices that n{} is dead", id));
  }
}

size_t nodes_up(const Json& map, std::string_view without) {
  size_t up = 0;
  for (const Json& node : map["nodes"])
    up += node["state"] == "up" && node["alive"] && std::to_string(node["id"].get<uint64_t>()) != without;
  return up;
}

bool has_all_replicas(const Json& map) {
  return std::all_of(map["shards"].begin(), map["shards"].end(), [&](const Json& shard) {
    const auto voters = std::count_if(shard["replicas"].begin(), shard["replicas"].end(),
                                      [](const Json& replica) { return replica["role"] == "voter"; });
    return voters >= map["copies"].get<int64_t>();
  });
}

// Replaces a dead node: recreates its replicas on other nodes, then removes it.
int replace(Context& context) {
  const std::string id = number_in(context.flags.from), successor = number_in(context.flags.to);
  const Instant begun = context.asker.now();
  const auto map = map_without(context, id);
  if (!map) return complain_of(context.asker, map.error());
  if (!successor.empty())
    if (const auto node = member(*map, successor); !node) return complain_of(context.asker, node.error());
  if (const uint64_t copies = (*map)["copies"]; nodes_up(*map, id) < copies)
    return complain(
        kUnavailable,
        fmt::format(
            "without n{} the cluster has only {} up, too few for {} replicas of each shard; start an empty node, at "
            "the "
            "address of n{} or any other, with `mneme node --data DIR --listen HOST:PORT --join {}`, "
            "and run this command again; without a majority, see `mneme cluster recover --help`; nothing was changed",
            id, number_of(nodes_up(*map, id), "node"), copies, id, context.asker.node()));
  const size_t held = held_by(*map, id);
  const std::string where = successor.empty() ? "other nodes" : fmt::format("n{}", successor);
  if (context.flags.dry_run) {
    if (auto reply = context.asker.change({"MNEME.DRAIN", id, "DRYRUN"}); !reply)
      return complain_of(context.asker, reply.error());
    const Json plan = {fmt::format("recreate the {} replicas of n{} on {}", held, id, where),
                       fmt::format("remove n{} permanently", id)};
    if (context.flags.json)
      fmt::print("{}\n", Json{{"dry_run", true}, {"plan", plan}}.dump());
    else
      for (const Json& step : plan) fmt::print("would {}\n", step.get<std::string>());
    return kOk;
  }
  if (!context.flags.json) fmt::print("n{} is dead; its {} replicas are being recreated on {}\n", id, held, where);
  std::fflush(stdout);
  if (auto reply = context.asker.change({"MNEME.DRAIN", id}); !reply) return complain_of(context.asker, reply.error());
  std::vector<std::string> rebalance = {"MNEME.REBALANCE", "FROM", id};
  if (!successor.empty()) rebalance.insert(rebalance.end(), {"TO", successor});
  std::vector<std::string> operations;
  auto ended = [&](const Json& now, size_t) {
    return held_by(now, id) == 0 && !is_named(now, id) && has_all_replicas(now);
  };
  if (auto carried = carry_out(context, rebalance, ended, operations); !carried)
    return complain(exit_of(carried.error()), carried.error().message);
  if (auto reply = context.asker.change({"MNEME.FORGET", id}); !reply)
    return complain(exit_of(reply.error()), reply.error().message);
  const int64_t ms = context.ms_since(begun);
  if (context.flags.json)
    fmt::print("{}\n", Json{{"node", id}, {"replicas", held}, {"ms", ms}}.dump());
  else
    fmt::print("n{} was replaced in {} ms; every shard has {} replicas again\n", id, ms,
               (*map)["copies"].get<uint64_t>());
  return kOk;
}

int set_replication_factor(Context& context) {
  std::vector<std::string> command = {"MNEME.COPIES", std::to_string(context.flags.copies)};
  if (context.flags.dry_run) command.push_back("DRYRUN");
  if (auto reply = context.asker.change(command); !reply) return complain_of(context.asker, reply.error());
  if (context.flags.json)
    fmt::print("{}\n", Json{{"dry_run", context.flags.dry_run}, {"copies", context.flags.copies}}.dump());
  else
    fmt::print("{}set the replication factor to {}{}\n", context.flags.dry_run ? "would: " : "", context.flags.copies,
               context.flags.dry_run ? "" : "; `mneme cluster status` shows the progress");
  return kOk;
}

int run_with(const ClusterFlags& flags, int (*what)(Context&)) {
  const auto address = parse_address_of("--node", flags.node);
  if (!address) return complain(kUsage, address.error().message);
  for (const std::string& node : {flags.from, flags.to})
    if (node.contains(':') && what != add)
      return complain(kUsage, "name a node by its number, such as n2; `mneme status` lists them with their addresses");
  const auto timeout = parse_duration(flags.wait);
  if (!timeout) return complain(kUsage, fmt::format("--wait: {}", timeout.error().message));
  int exit = kOk;
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  scheduler.run(loop, nullptr, [&] {
    Asker asker(scheduler, loop, env::to_string(*address), std::chrono::milliseconds(flags.timeout_ms));
    Context context{asker, flags, Duration(*timeout)};
    exit = what(context);
  });
  return exit;
}

void add_common(CLI::App& app, ClusterFlags& flags) {
  app.add_option("--node", flags.node, "HOST:PORT of any node of the cluster")
      ->envname("MNEME_NODE")
      ->capture_default_str();
  app.add_option("--timeout", flags.timeout_ms, "milliseconds to wait for a reply of a node; for changes at least 15 s")
      ->transform(as_milliseconds())
      ->check(CLI::Range(1, 3'600'000))
      ->capture_default_str();
  app.add_flag("--json", flags.json, "print one JSON object");
}

void add_timeout(CLI::App& app, ClusterFlags& flags) {
  app.add_option("--wait", flags.wait, "how long to wait for completion, such as 90s or 10m")->capture_default_str();
}

void add_change(CLI::App& app, ClusterFlags& flags) {
  add_common(app, flags);
  add_timeout(app, flags);
  app.add_flag("--dry-run", flags.dry_run, "show what would be done, or why it is refused; change nothing");
  app.add_flag("--no-wait", flags.no_wait, "return as soon as the change has begun");
}

void add_shard(CLI::App& app, ClusterFlags& flags) {
  app.add_option("SHARD", flags.shard, "number of the shard")->required();
}

// A sub-command of `mneme cluster`.
struct Command {
  const char* name;
  const char* description;
  const char* footer;
  int (*run)(Context&);
  void (*add_options)(CLI::App&, ClusterFlags&);
};

// In the order in which --help lists them.
constexpr Command kCommands[] = {
    {"init", "Wait until a cluster is ready; `mneme node --cluster` founds one",
     "This command starts nothing. It waits until all nodes run and all shards have their replicas.\n"
     "To found a cluster, run `mneme cluster secret > secret`, and start each node with its own --id:\n"
     "  mneme node --id 1 --data n1 --secret-file secret \\\n"
     "    --cluster 1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003\n"
     "After --wait it names what is missing, and exits with 69.\n\n"
     "Examples:\n  mneme cluster init --node 127.0.0.1:7001\n  mneme cluster init --wait 30s --json",
     wait_for_founding,
     [](CLI::App& app, ClusterFlags& flags) {
       add_common(app, flags);
       add_timeout(app, flags);
     }},
    {"status", "Show nodes, shards, leaders, lag, pending operations and problems",
     "Exit codes: 0 all shards have a leader, 1 the same, but a node that runs is sick or its data differs,\n"
     "69 the node is not ready or a shard has no leader.\n\n"
     "Examples:\n  mneme status\n  mneme cluster status --node 127.0.0.1:7001 --json",
     show_status,
     [](CLI::App& app, ClusterFlags& flags) {
       add_common(app, flags);
       app.add_flag("--all", flags.all, "list every shard, even if there are more than 40");
     }},
    {"split", "Split a shard in two", "Examples:\n  mneme cluster split 3\n  mneme cluster split 3 --at 8192 --dry-run",
     split,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       add_shard(app, flags);
       app.add_option("--at", flags.at, "first slot of the new shard; default: the middle of the data")
           ->check(CLI::Range(0, 16383));
     }},
    {"move", "Move a replica of a shard to another node",
     "Examples:\n  mneme cluster move 3 n1 n4\n  mneme cluster move 3 1 4 --no-wait --json", move,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       add_shard(app, flags);
       app.add_option("FROM", flags.from, "node that has the replica now")->required();
       app.add_option("TO", flags.to, "node that gets the replica")->required();
     }},
    {"transfer", "Transfer the leadership of a shard to another node",
     "Examples:\n  mneme cluster transfer 3 n2\n  mneme cluster transfer 3 2 --node 127.0.0.1:7001 --json", transfer,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       add_shard(app, flags);
       app.add_option("TO", flags.to, "node that becomes the leader; it must have a replica")->required();
     }},
    {"add", "Add a replica of a shard; `mneme node --join` adds a node",
     "NODE must be in the cluster already. A new node joins at its start, and gets replicas by itself:\n"
     "  mneme node --listen 127.0.0.1:7004 --data n4 --secret-file secret --join 127.0.0.1:7001\n"
     "For more replicas of every shard, use `mneme cluster copies`.\n\n"
     "Examples:\n  mneme cluster add 3 n4\n  mneme cluster add 3 4 --dry-run",
     add,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       add_shard(app, flags);
       app.add_option("NODE", flags.to, "node that gets the replica")->required();
     }},
    {"remove", "Move the replicas of a node to others, then remove it permanently",
     "Examples:\n  mneme cluster remove n2 --dry-run\n  mneme cluster remove n4 --shard 3", remove,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       app.add_option("NODE", flags.to, "number of the node")->required();
       app.add_option("--shard", flags.shard, "remove only the replica of this shard");
     }},
    {"replace", "Recreate the replicas of a dead node on others, then remove it",
     "If too few nodes are left, first start an empty one with `mneme node --join HOST:PORT`.\n"
     "The address of the dead node may be used again.\n\n"
     "Examples:\n  mneme cluster replace n1 --dry-run\n  mneme cluster replace n1 n4",
     replace,
     [](CLI::App& app, ClusterFlags& flags) {
       add_common(app, flags);
       add_timeout(app, flags);
       app.add_flag("--dry-run", flags.dry_run, "show what would be done, or why it is refused; change nothing");
       app.add_option("LOST", flags.from, "the dead node")->required();
       app.add_option("NEW", flags.to, "preferred node for its replicas; default: the cluster chooses");
     }},
    {"drain", "Move all replicas of a node to others, and give it no new ones",
     "Examples:\n  mneme cluster drain n2\n  mneme cluster drain n2 --stop", drain,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       app.add_option("NODE", flags.to, "number of the node")->required();
       app.add_flag("--stop", flags.stop, "stop draining: the node may get replicas again");
     }},
    {"rebalance", "Repair, split and balance shards until nothing needs a change",
     "Examples:\n  mneme cluster rebalance --dry-run\n  mneme cluster rebalance --node 127.0.0.1:7001", rebalance,
     add_change},
    {"copies", "Set the replication factor: how many replicas each shard has",
     "Examples:\n  mneme cluster copies 5\n  mneme cluster copies 3 --dry-run", set_replication_factor,
     [](CLI::App& app, ClusterFlags& flags) {
       add_common(app, flags);
       app.add_option("N", flags.copies, "replicas of each shard")->required()->check(CLI::Range(1, 15));
       app.add_flag("--dry-run", flags.dry_run, "show whether the change would be accepted; change nothing");
     }},
};

void add_options_of(const Command& command, CLI::App& app, Run& run) {
  const auto flags = std::make_shared<ClusterFlags>();
  app.callback([flags, what = command.run, &run] { run = [flags, what] { return run_with(*flags, what); }; });
  command.add_options(app, *flags);
  add_config(app, "MNEME_CLUSTER_", Configurable::kFlagsOnly);
}

// `mneme status` is `mneme cluster status`.
void add_status(CLI::App& app, Run& run) {
  const Command& command = *std::ranges::find(kCommands, &show_status, &Command::run);
  CLI::App* status = app.add_subcommand(command.name, command.description);
  status->footer(fmt::format("The same as `mneme cluster status`.\n\n{}", command.footer));
  add_options_of(command, *status, run);
  add_password(*status);
}

}  // namespace

void add_cluster(CLI::App& app, Run& run) {
  add_status(app, run);
  CLI::App* cluster = app.add_subcommand("cluster", "Show or change a running cluster, or recover a lost one");
  cluster->require_subcommand(1);
  cluster->footer("Examples:\n  mneme cluster status --node 127.0.0.1:7001\n  mneme cluster rebalance --dry-run");
  add_password(*cluster);
  add_secret(*cluster, run);
  for (const Command& command : kCommands) {
    CLI::App* one = cluster->add_subcommand(command.name, command.description);
    one->footer(fmt::format("Also takes the options for login and TLS that `mneme cluster --help` lists.\n\n{}",
                            command.footer));
    add_options_of(command, *one, run);
  }
  add_reshard(*cluster, run);
  add_recover(*cluster, run);
}

}  // namespace mneme::cmd
