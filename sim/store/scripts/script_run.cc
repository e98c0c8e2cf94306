// Plays one script on a cluster of its own, and makes its steps (README.md).
#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/search/build_guard.h"
#include "core/service/admin/observe/metrics.h"
#include "sim/store/clients/transcript.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/cluster/disks/tool_machine.h"
#include "sim/store/model/words.h"
#include "sim/store/oracles/audit/monitor.h"
#include "sim/store/plan/limits.h"
#include "sim/store/scripts/script_node.h"
#include "sim/store/scripts/scripts.h"
#include "sim/world/network.h"

namespace mneme::sim {

namespace {

constexpr uint32_t kScriptMachines = 5;
constexpr WorldTime kScriptStepTimeout = 30'000 * kMillisecond;
constexpr WorldTime kLongestScriptPoll = 100 * kMillisecond;
constexpr WorldTime kUntilHealed = 100 * kScriptStepTimeout;
constexpr size_t kShownScriptLines = 40;

// For a script that starts no node itself: the steps that come before it.
struct StandardCluster {
  uint32_t nodes = 0;
  uint32_t shards = 1;
  std::string_view steps;
};

StandardCluster standard_cluster(const Script& script, uint64_t seed) {
  auto starts = [](const Transcript::Line& line) { return line.request.starts_with("do start"); };
  if (std::ranges::any_of(script.transcript.lines, starts)) return {};
  if (seed % 2 == 1) return {3, 3, "shrink 1,2,3;start 1,2,3 --cluster n1,n2,n3 --shards 3;ready 1,2,3"};
  if (script.heading.contains("[starting]")) return {1, 1, "start 1 --cluster n1,n2;await 1 ECHO a -> 'a'"};
  return {1, 1, "shrink 1;start 1;ready 1"};
}

class ScriptRun {
 public:
  ScriptRun(const Script& script, uint64_t seed) : script_(script), seed_(seed), world_(seed, {}, nullptr) {}

  ScriptOutcome run() {
    world_.run(
        [this] { (void)fiber::with_scope(world_.scheduler(), [this](fiber::Scope& scope) { play_in(scope); }); });
    return {std::move(finding_), world_.trace().hash()};
  }

 private:
  using Text = std::string_view;
  using Attempt = std::function<Result<void>()>;

  void play_in(fiber::Scope& scope) {
    for (uint32_t n = 1; n <= kScriptMachines; ++n)
      nodes_.emplace_back(world_, scope, lines_, script_.heading.contains("[unobserved]") ? nullptr : &oracle_);
    client_.emplace(world_, scope, "operator", kRealTuning);
    if (const auto played = play_lines(scope); !played) found(played.error().message);
    for (ScriptNode& node : nodes_) {
      if (const auto runs = has_not_ended(node); !runs) found(runs.error().message);
      node.crash();
    }
  }

  // The player's process keeps its connections, and waits while a fiber of the world makes a step.
  Result<void> play_lines(fiber::Scope& scope) {
    for (Text steps = standard_.steps; !steps.empty();) TRY(make_step(take_until(steps, ";")));
    ToolMachine player(world_, scope, "player", kRealTuning);
    fiber::Condition made(world_.scheduler());
    PlayOptions options{.tag = "d"};
    if (!script_.heading.contains("[stepwise]")) {
      options.pipeline = size_t{1} << player.draw(0, standard_.nodes == 0 ? 3 : 7);
      options.as_inline = player.draw(0, 3) == 0;
      if (standard_.nodes != 0 && player.draw(0, 3) == 0) options.cut = player.draw(1, UINT32_MAX);
    }
    options.make_step = [&](Text step) -> Result<void> {
      std::optional<Result<void>> result;
      world_.later(scope, 1, [&] {
        result = make_step(step);
        made.notify_all();
      });
      made.wait_until([&] { return result.has_value(); });
      if (*result) return {};
      return corrupt("at `{:.60}`, {}", step, result->error().message);
    };
    return player.run([&](Env& env) -> Result<void> {
      auto connect = [&](size_t number) { return RespConnection::open(env, node_of(number).address(), 20s); };
      return error_of(play(env, connect, script_.transcript, options));
    });
  }

  const ScriptNode& node_of(size_t connection) const {
    if (standard_.nodes == 0) return nodes_.at(std::max<size_t>(connection / 10, 1) - 1);
    return nodes_[(seed_ + (script_.heading.contains("[apart]") ? connection : 0)) % standard_.nodes];
  }

  void found(Text what) {
    if (finding_) return;
    finding_ = {script_.file.starts_with("commands") ? "replies"
                : script_.file.starts_with("limits") ? "limits"
                                                     : "procedure",
                fmt::format("in '{}' of {}, {}", script_.name(), script_.file, what)};
    for (const ScriptLine& line : std::span(lines_).last(std::min(lines_.size(), kShownScriptLines)))
      finding_->account += fmt::format("{} {} {}\n", format_seconds(line.at),
                                       line.machine == 0 ? "--" : fmt::format("n{}", line.machine), line.text);
  }

  Result<void> make_step(Text step) {
    lines_.push_back({world_.now(), 0, std::string(step)});
    const Text verb = take_until(step, " ");
    if (verb == "heal") return heal();
    for (ScriptNode* node : nodes_in(take_until(step, " "))) TRY(make_step(verb, *node, step));
    return {};
  }

  Result<void> make_step(Text verb, ScriptNode& node, Text rest) {
    if (verb == "start") return start(node, rest);
    if (verb == "ends") return ends(node, rest);
    if (verb == "tune") return set_limits(node.tuning, rest);
    if (verb == "within") return within(node, rest);
    if (verb == "shows") return shows(node, rest);
    if (verb == "logs") return wait_until(node, "logs no such line", [&] { return node.has_logged(rest); });
    if (verb == "omits") return expect(!node.has_logged(rest), node, "has logged such a line");
    if (verb == "ask") return ask(node, rest);
    if (verb == "await") return await(node, rest);
    if (verb == "ready") return ready(node);
    if (verb == "price") return price(node, rest);
    if (verb == "serves") return serves(node);
    if (verb == "lead") return lead(node, rest);
    if (verb == "create") return create(node, rest);
    if (verb == "died") return died(node, rest);
    if (verb == "died-building") return died_building(node, rest);
    if (verb == "remove")
      return edit_files(node, [&](auto& all) { std::erase_if(all, std::bind_front(is_path, rest)); });
    if (verb == "clone") return edit_files(node, [&](auto& all) { all = image_of(nodes_in(rest)[0]->disk().tree()); });
    if (verb == "has") return wait_until(node, "has no such file", [&] { return has_file(node, rest); });
    if (verb == "lacks") return wait_until(node, "keeps such a file", [&] { return !has_file(node, rest); });
    if (verb == "held") return wait_until(node, "has no fiber there", [&] { return node.is_last_hold_met(); });
    if (!change(verb, node, rest)) return fail(ErrorCode::kInvalid, "scripts have no such step");
    return verb == "restart" || verb == "crash" ? has_not_ended(node) : Result<void>();
  }

  // Makes one of the steps that cannot fail. Returns false if `verb` is none of them.
  bool change(Text verb, ScriptNode& node, Text rest) {
    if (verb == "restart") {
      node.start(node.config());
    } else if (verb == "crash") {
      node.crash();
    } else if (verb == "release") {
      node.release(rest);
    } else if (verb == "reset") {
      world_.network().reset_end(node.number(), nodes_in(rest)[0]->number());
    } else if (verb == "vanish") {
      block({node.number(), world_.find_machine("player")->actor()});
    } else if (verb == "block") {
      for (const ScriptNode* other : nodes_in(rest)) block(blocked_.emplace_back(node.number(), other->number()));
    } else if (verb == "hold") {
      if (!waits_)
        waits_.emplace(world_, kScriptMachines, [this](const Wait& at) { nodes_[at.fiber.actor() - 1].consider(at); });
      node.hold(rest);
    } else if (verb == "limit") {
      node.tuning = with_reply_limits(node.tuning);
      node.tuning.command_bytes = node.tuning.large_command_bytes = leading_number(rest);
      node.tuning.subscription_bytes = kRealTuning.subscription_bytes;  // for more than two subscribers
    } else if (verb == "shrink") {
      if (seed_ % 4 >= 2) node.tuning = with_small_storage(node.tuning, world_.fate());
    } else if (verb == "space") {
      node.disk().failures.space = node.disk().bytes_used() + leading_number(rest);
    } else {
      return false;
    }
    return true;
  }

  std::vector<ScriptNode*> nodes_in(Text list) {
    std::vector<ScriptNode*> nodes;
    for (const Text number : split_at(list, ",")) nodes.push_back(&nodes_.at(leading_number(number) - 1));
    return nodes;
  }

  // --- Processes

  Result<void> start(ScriptNode& node, Text rest) {
    TRY(has_not_ended(node));
    node.start(TRY(script_config(node.number(), take_until(rest, " -> "))));
    return rest.empty() ? Result<void>() : ends(node, rest);
  }

  Result<void> within(ScriptNode& node, Text rest) {
    const bool of_records = take_until(rest, " ") == "records";
    return repeat(node, [&]() -> Result<void> {
      TRY(expect(node.server() != nullptr, node, "does not run"));
      const size_t has = of_records ? node.server()->local.storage.cache->heap().bytes()
                                    : world_.network().open_streams(node.number());
      return expect(has <= leading_number(rest), node, fmt::format("has {}", has));
    });
  }

  Result<void> shows(ScriptNode& node, Text pattern) {
    return repeat(node, [&]() -> Result<void> {
      TRY(expect(node.server() != nullptr, node, "does not run"));
      TRY(check_shown_state(*node.server()));
      return expect(reply_matches(fmt::format("...\n{}\n...", pattern), node::metrics_text(*node.server())), node,
                    "shows no such metric");
    });
  }
  Result<void> ends(ScriptNode& node, Text pattern) {
    TRY(wait_until(node, "does not end", [&] { return node.end.has_value(); }));
    if (reply_matches(pattern, end_of(node))) node.end.reset();
    return has_not_ended(node);
  }

  static std::string end_of(const ScriptNode& node) {
    return fmt::format("{}: {}", name_of(node.end->code), node.end->message);
  }
  static Result<void> has_not_ended(const ScriptNode& node) {
    return node.end ? expect(false, node, "has ended with " + end_of(node)) : Result<void>();
  }

  // --- Commands

  Result<void> ask(ScriptNode& node, Text lines) {
    return repeat(node, [&] { return send(node, lines); });
  }
  Result<void> await(ScriptNode& node, Text lines) {
    return repeat(node, [&] {
      Result<void> sent = send(node, lines);
      if (!sent) sent.error().code = ErrorCode::kUnavailable;
      return sent;
    });
  }
  Result<void> ready(ScriptNode& node) {
    for (const char* key : {"a", "b", "c"}) TRY(await(node, fmt::format("DEL {} -> :0", key)));
    TRY(await(node, fmt::format("INFO consensus -> '...cluster_version:{}...'", node.config().cluster_version)));
    world_.sleep_for(500 * kMillisecond);  // until the node has saved its map, and leaders have reported
    return {};
  }

  Result<void> price(ScriptNode& node, Text rest) {
    return client_->run([&](Env& env) -> Result<void> {
      RespConnection connection = TRY(RespConnection::open(env, node.address(), 10s));
      return check_price(connection, rest);
    });
  }

  // The slots of {a} and {b} lie in different halves.
  Result<void> serves(ScriptNode& node) {
    ++writes_;
    return ask(node, fmt::format("MSET {{a}}{0} v {{b}}{0} v -> +OK ; EXISTS <1..{0}:{{a}}# {{b}}#> -> :{1}", writes_,
                                 2 * writes_));
  }
  Result<void> lead(ScriptNode& node, Text groups) {
    for (const Text group : split_at(groups, ","))
      TRY(await(node, fmt::format("MNEME.TRANSFER {} {} -> -REFUSED node ? leads ...", group, node.number())));
    return {};
  }

  Result<void> send(const ScriptNode& node, Text lines) {
    Transcript transcript;
    for (const Text line : split_at(lines, " ; ")) transcript.lines.push_back(transcript_of(line).lines.at(0));
    return client_->run([&](Env& env) -> Result<void> {
      auto connect = [&](size_t) { return RespConnection::open(env, node.address(), 3s); };
      return error_of(play(env, connect, transcript, {.tag = "d", .pipeline = transcript.lines.size()}));
    });
  }

  // --- Files

  static bool is_path(Text pattern, const DiskImage::value_type& file) { return reply_matches(pattern, file.first); }
  static bool has_file(ScriptNode& node, Text pattern) {
    return std::ranges::any_of(image_of(node.disk().tree()), std::bind_front(is_path, pattern));
  }
  static Result<void> edit_files(ScriptNode& node, const std::function<void(DiskImage&)>& edit) {
    node.crash();
    DiskImage files = image_of(node.disk().tree());
    edit(files);
    install(node.disk(), files);
    return {};
  }

  Result<void> create(ScriptNode& node, Text paths) {
    return edit_files(node, [&](DiskImage& files) {
      for (const Text path : split_at(paths, " "))
        if (path.ends_with('/'))
          files.try_emplace(std::string(path.substr(0, path.size() - 1)));
        else
          files[std::string(path)].emplace();
    });
  }
  Result<void> died(ScriptNode& node, Text rest) {
    const GroupId group(leading_number(take_until(rest, " ")));
    TRY(expect(node.server() != nullptr && node.server()->local.replicas.find(group), node, "has no such replica"));
    const LogIndex index = node.server()->local.replicas.find(group)->machine().applied();
    const std::string bytes =
        replica::encode_fatal_entries({{group, {index, static_cast<uint32_t>(leading_number(rest))}}});
    return edit_files(node, [&](DiskImage& files) { files[replica::kReplayFile] = file_with(as_bytes(bytes)); });
  }
  Result<void> died_building(ScriptNode& node, Text rest) {
    const uint64_t index = xxh3(take_until(rest, " "));
    const std::string bytes = search::encode_deaths({{index, static_cast<uint32_t>(leading_number(rest))}});
    return edit_files(node, [&](DiskImage& files) { files[search::kBuildsFile] = file_with(as_bytes(bytes)); });
  }

  // --- Network

  void block(std::pair<uint32_t, uint32_t> machines) {
    world_.network().block(machines.first, machines.second, kUntilHealed);
    world_.network().block(machines.second, machines.first, kUntilHealed);
  }

  Result<void> heal() {
    for (const auto& [one, other] : std::exchange(blocked_, {})) world_.network().reset(one, other);
    world_.network().heal();
    return {};
  }

  // --- Waiting

  static Result<void> expect(bool holds, const ScriptNode& node, Text otherwise) {
    return holds ? Result<void>() : not_yet("n{} {}", node.number(), otherwise);
  }
  Result<void> wait_until(const ScriptNode& node, Text otherwise, const std::function<bool()>& holds) {
    return repeat(node, [&] { return expect(holds(), node, otherwise); });
  }
  // Repeats `attempt` until it succeeds or fails with kCorrupt, the node has ended, or the time is up.
  Result<void> repeat(const ScriptNode& node, const Attempt& attempt) {
    const WorldTime deadline = world_.now() + kScriptStepTimeout;
    for (WorldTime pause = 10 * kMillisecond;; pause = std::min(2 * pause, kLongestScriptPoll)) {
      Result<void> result = attempt();
      if (result || result.error().code == ErrorCode::kCorrupt || world_.now() >= deadline) return result;
      TRY(has_not_ended(node));
      world_.sleep_for(pause);
    }
  }

  const Script& script_;
  const uint64_t seed_;
  const StandardCluster standard_ = standard_cluster(script_, seed_);
  World world_;
  KvOracle oracle_{[this](const Finding& finding) { found(finding.summary); }, standard_.shards};
  std::vector<ScriptLine> lines_;
  std::deque<ScriptNode> nodes_;
  std::optional<ToolMachine> client_;                   // Runs the clients of the steps.
  std::optional<Waits> waits_;                          // from the first hold on
  std::vector<std::pair<uint32_t, uint32_t>> blocked_;  // machines
  uint64_t writes_ = 0;                                 // Counts the calls of serves().
  std::optional<Finding> finding_;
};

}  // namespace

ScriptOutcome play_script(const Script& script, uint64_t seed) {
  return std::make_unique<ScriptRun>(script, seed)->run();
}

}  // namespace mneme::sim
