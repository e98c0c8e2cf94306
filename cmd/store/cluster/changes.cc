#include "cmd/store/cluster/changes.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/input/values.h"
#include "cmd/store/advice.h"
#include "cmd/store/cluster/replica_health.h"
#include "cmd/store/directory_tools.h"

namespace mneme::cmd::cluster_command {

namespace {

constexpr Duration kLook{100ms};        // interval at which progress is polled
constexpr Duration kStuckAfter{20s};    // give up if no operation is pending and none could begin for this long
constexpr Duration kRetryAfter{300ms};  // interval between MNEME.REBALANCE commands, which may be refused at first
// Time for the shard map's leader to notice a dead node, or for the election of a new leader.
constexpr Duration kDeadWithin{10s};

int exit_of(const Error& error) { return error.code == ErrorCode::kInvalid ? kUsage : kUnavailable; }

// The number of a node or shard, which people may write "3" or "n3".
std::string number_in(std::string_view text) {
  text = without_blanks(text);
  return safe_line(without_leading_zeros(text.starts_with('n') || text.starts_with('N') ? text.substr(1) : text));
}

// Names a shard for people, like shard::name_of_shard().
std::string shard_named(const std::string& number) { return number == "1" ? "the shard map" : "shard " + number; }

// Shows how far a change is, with the transfers of the cluster.
class ChangeProgress {
 public:
  explicit ChangeProgress(Asker& asker) : asker_(asker), surveyed_at_(asker.now()) {}
  ~ChangeProgress() { show_progress(""); }
  ChangeProgress(const ChangeProgress&) = delete;
  ChangeProgress& operator=(const ChangeProgress&) = delete;

  void show(const std::string& line) {  // suspends
    if (asker_.now() >= surveyed_at_ + 1s) {
      transfers_ = survey(asker_).transform(progress_of_transfers).value_or("");
      surveyed_at_ = asker_.now();
    }
    log_progress(transfers_.empty() ? line : fmt::format("{}; {}", line, transfers_));
  }

 private:
  Asker& asker_;
  Instant surveyed_at_;
  std::string transfers_;
};

struct Ended {
  std::string outcome;  // The outcome from MNEME.OPERATION; "pending" with --no-wait.
  uint64_t child = 0;   // number of the new shard after a split; 0: none
};

// Polls until the operation has ended. Suspends.
Result<Ended> watch(Context& context, int64_t operation) {
  const Instant begun = context.asker.now();
  ChangeProgress progress(context.asker);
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

// Lets the cluster begin the operations that its planner proposes, until ended(map, number of pending operations) is
// true. `rebalance` is MNEME.REBALANCE with its arguments. Appends a line to `done` for each operation that began.
// Fails with kUnavailable if the time of --wait has passed, or there is no progress. Suspends.
template <class EndedWhen>
Result<void> carry_out(Context& context, const std::vector<std::string>& rebalance, EndedWhen ended,
                       std::vector<std::string>& done) {
  const Instant begun = context.asker.now();
  Instant stirred = begun;  // when an operation was last pending or began
  Instant asked = begun - kRetryAfter;
  ChangeProgress progress(context.asker);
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
    for (std::string& plan_line : *sentences)
      if (plan_line.starts_with("operation ")) {
        stirred = context.asker.now();
        done.push_back(std::move(plan_line));
      }
    if (context.asker.now() - stirred < kStuckAfter) continue;
    std::string why = "the cluster plans no further operation";
    if (auto plan = context.asker.sentences({"MNEME.PLAN"}))
      for (const std::string& plan_line : *plan)
        if (plan_line.starts_with("obstacle: ")) {
          why = plan_line.substr(plan_line.find(' ') + 1);
          break;
        }
    return fail(ErrorCode::kUnavailable, fmt::format("the change makes no progress: {}", why));
  }
}

void print_list(const std::vector<std::string>& sentences, std::string_view none) {
  for (const std::string& plan_line : sentences) fmt::print("{}\n", plan_line);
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

// A node that has just started has its saved copy of the map, which may lack the newest nodes. So this function waits
// until the asked node's map has node `id`. Fails with kInvalid if the leader of the shard map knows no such node
// either. Suspends.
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

bool is_joining(const Json& map) {
  return std::any_of(map["nodes"].begin(), map["nodes"].end(), [](const Json& n) { return n["state"] == "joining"; });
}

// Waits until the leader of the shard map considers the node dead and no other node is still joining, at most for
// kDeadWithin. Returns the leader's map. Fails with kRefused if the node is alive. Suspends.
Result<Json> map_without(Context& context, const std::string& id) {
  const Instant begun = context.asker.now();
  ChangeProgress progress(context.asker);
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

}  // namespace

int complain_of(const Asker& asker, const Error& error) {
  const bool from_cluster = error.code == ErrorCode::kInvalid || error.code == ErrorCode::kRefused ||
                            error.code == ErrorCode::kBusy || error.code == ErrorCode::kNotFound;
  const char* advice = error.code == ErrorCode::kNotFound ? "; name a running node with --node" : "";
  if (from_cluster) return complain(exit_of(error), fmt::format("{}; nothing was changed{}", error.message, advice));
  return complain(exit_of(error), fmt::format("{}: {}", asker.node(), error.message));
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

// The map, once it has enough other nodes. A node that was started just before this command needs a moment to join.
Result<Json> map_with_spare(Context& context, const std::string& id) {
  constexpr Duration kJoinTime = 3s;
  for (const Instant until = context.asker.now() + kJoinTime;; context.asker.sleep(100ms)) {
    Json map = TRY(map_without(context, id));
    if (nodes_up(map, id) >= map["copies"].get<uint64_t>() || context.asker.now() >= until) return map;
  }
}

// Replaces a dead node: recreates its replicas on other nodes, then removes it.
int replace(Context& context) {
  const std::string id = number_in(context.flags.from), successor = number_in(context.flags.to);
  const Instant begun = context.asker.now();
  const auto map = map_with_spare(context, id);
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

}  // namespace mneme::cmd::cluster_command
