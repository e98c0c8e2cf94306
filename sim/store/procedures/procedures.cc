#include "sim/store/procedures/procedures.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "core/base/text.h"
#include "core/service/observe/metrics.h"
#include "sim/store/audit/transcripts/text.h"
#include "sim/store/clients/transcript.h"
#include "sim/store/clients/words.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/cluster/disks/tool_machine.h"
#include "sim/store/oracles/audit/monitor.h"
#include "sim/store/plan/limits.h"
#include "sim/store/procedures/flags.h"
#include "sim/store/procedures/procedure_node.h"
#include "sim/world/network.h"

namespace mneme::sim {

namespace {

constexpr uint32_t kProcedureMachines = 5;
constexpr WorldTime kProcedureStepTimeout = 30'000 * kMillisecond;
constexpr WorldTime kLongestProcedurePoll = 100 * kMillisecond;
constexpr WorldTime kUntilHealed = 100 * kProcedureStepTimeout;
constexpr size_t kShownProcedureLines = 40;

bool is_dialogue(const Procedure& procedure) { return procedure.heading.contains("[dialogue]"); }

class ProcedureRun {
 public:
  ProcedureRun(const Procedure& procedure, uint64_t seed) : procedure_(procedure), world_(seed, {}, nullptr) {}

  ProcedureOutcome run() {
    world_.run(
        [this] { (void)fiber::with_scope(world_.scheduler(), [this](fiber::Scope& scope) { play_in(scope); }); });
    return {std::move(finding_), world_.trace().hash()};
  }

 private:
  using Text = std::string_view;
  using Attempt = std::function<Result<void>()>;

  void play_in(fiber::Scope& scope) {
    for (uint32_t n = 1; n <= kProcedureMachines; ++n)
      nodes_.emplace_back(world_, scope, lines_, procedure_.heading.contains("[unobserved]") ? nullptr : &oracle_);
    client_.emplace(world_, scope, "operator", kRealTuning);
    if (is_dialogue(procedure_)) {
      if (const auto played = play_dialogue(scope); !played) found(played.error().message);
    } else {
      for (const Text step : split_at(procedure_.steps, "\n"))
        if (!finding_ && !step.empty() && !step.starts_with('#')) judge_step(step);
    }
    for (ProcedureNode& node : nodes_) {
      if (const auto runs = has_not_ended(node); !runs) found(runs.error().message);
      node.crash();
    }
  }

  void judge_step(Text step) {
    lines_.push_back({world_.now(), 0, std::string(step)});
    if (const auto made = make_step(step); !made) found(fmt::format("at `{:.60}`, {}", step, made.error().message));
  }

  // The player's process keeps its connections, and waits while a fiber of the world makes a step.
  Result<void> play_dialogue(fiber::Scope& scope) {
    ToolMachine player(world_, scope, "player", kRealTuning);
    fiber::Condition made(world_.scheduler());
    PlayOptions options{.tag = "d", .pipeline = player.draw(1, 8), .as_inline = player.draw(0, 3) == 0};
    options.make_step = [&](Text step) -> Result<void> {
      bool is_made = false;
      world_.later(scope, 1, [&] {
        judge_step(step);
        is_made = true;
        made.notify_all();
      });
      made.wait_until([&] { return is_made; });
      return finding_ ? fail(ErrorCode::kCorrupt, finding_->summary) : Result<void>();
    };
    return player.run([&](Env& env) -> Result<void> {
      auto connect = [&](size_t number) {
        return RespConnection::open(env, nodes_.at(std::max<size_t>(number / 10, 1) - 1).address(), 20s);
      };
      TRY(play(env, connect, transcript_of(procedure_.steps), options));
      return {};
    });
  }

  void found(Text what) {
    if (finding_) return;
    finding_ = {"procedure",
                fmt::format("in '{}', {}", procedure_.heading.substr(0, procedure_.heading.find(" [")), what)};
    for (const ProcedureLine& line : std::span(lines_).last(std::min(lines_.size(), kShownProcedureLines)))
      finding_->account += fmt::format("{} {} {}\n", format_seconds(line.at),
                                       line.machine == 0 ? "--" : fmt::format("n{}", line.machine), line.text);
  }

  Result<void> make_step(Text step) {
    using R = ProcedureRun;
    using Verb = std::pair<Text, Result<void> (R::*)(ProcedureNode&, Text)>;
    static constexpr Verb kVerbs[] = {
        {"start", &R::start}, {"restart", &R::restart}, {"crash", &R::crash},   {"logs", &R::logs},
        {"omits", &R::omits}, {"ask", &R::ask},         {"await", &R::await},   {"serves", &R::serves},
        {"lead", &R::lead},   {"remove", &R::remove},   {"create", &R::create}, {"clone", &R::clone},
        {"has", &R::has},     {"lacks", &R::lacks},     {"block", &R::block},   {"hold", &R::hold},
        {"held", &R::held},   {"release", &R::release}, {"died", &R::died},     {"limit", &R::limit},
        {"shows", &R::shows}, {"space", &R::space}};
    const Text name = take_until(step, " ");
    if (name == "heal") {
      heal();
    } else if (name == "sleep") {
      world_.sleep_for(static_cast<WorldTime>(leading_number(step)) * kMillisecond);
    } else {
      const auto* verb = std::ranges::find(kVerbs, name, &Verb::first);
      if (verb == std::end(kVerbs)) return fail(ErrorCode::kInvalid, "procedures have no such step");
      for (ProcedureNode* node : nodes_in(take_until(step, " "))) TRY((this->*verb->second)(*node, step));
    }
    return {};
  }

  std::vector<ProcedureNode*> nodes_in(Text list) {
    std::vector<ProcedureNode*> nodes;
    for (const Text number : split_at(list, ",")) nodes.push_back(&nodes_.at(leading_number(number) - 1));
    return nodes;
  }

  // --- Processes

  Result<void> start(ProcedureNode& node, Text rest) {
    TRY(has_not_ended(node));
    node.start(TRY(procedure_config(node.number(), take_until(rest, " -> "))));
    return rest.empty() ? Result<void>() : ends(node, rest);
  }
  Result<void> restart(ProcedureNode& node, Text /*rest*/) {
    node.start(node.config());
    return has_not_ended(node);
  }
  Result<void> crash(ProcedureNode& node, Text /*rest*/) {
    node.crash();
    return has_not_ended(node);
  }
  Result<void> limit(ProcedureNode& node, Text command_bytes) {
    node.tuning = with_reply_limits(node.tuning);
    node.tuning.command_bytes = leading_number(command_bytes);
    node.tuning.subscription_bytes = kRealTuning.subscription_bytes;  // for more than two subscribers
    return {};
  }
  Result<void> shows(ProcedureNode& node, Text pattern) {
    return repeat(node, [&]() -> Result<void> {
      TRY(expect(node.server() != nullptr, node, "does not run"));
      TRY(check_shown_state(*node.server()));
      return expect(reply_matches(fmt::format("...\n{}\n...", pattern), node::metrics_text(*node.server())), node,
                    "shows no such metric");
    });
  }
  Result<void> ends(ProcedureNode& node, Text pattern) {
    TRY(wait_until(node, "does not end", [&] { return node.end.has_value(); }));
    if (reply_matches(pattern, error_of(node))) node.end.reset();
    return has_not_ended(node);
  }
  Result<void> logs(ProcedureNode& node, Text pattern) {
    return wait_until(node, "logs no such line", [&] { return node.has_logged(pattern); });
  }
  Result<void> omits(ProcedureNode& node, Text pattern) {
    return expect(!node.has_logged(pattern), node, "has logged such a line");
  }

  static std::string error_of(const ProcedureNode& node) {
    return fmt::format("{}: {}", name_of(node.end->code), node.end->message);
  }
  static Result<void> has_not_ended(const ProcedureNode& node) {
    return node.end ? expect(false, node, "has ended with " + error_of(node)) : Result<void>();
  }

  // --- Commands

  Result<void> ask(ProcedureNode& node, Text lines) {
    return repeat(node, [&] { return send(node, lines); });
  }
  Result<void> await(ProcedureNode& node, Text lines) {
    return repeat(node, [&] {
      Result<void> sent = send(node, lines);
      if (!sent) sent.error().code = ErrorCode::kUnavailable;
      return sent;
    });
  }
  // The slots of {a} and {b} lie in different halves.
  Result<void> serves(ProcedureNode& node, Text /*rest*/) {
    ++writes_;
    return ask(node, fmt::format("MSET {{a}}{0} v {{b}}{0} v -> +OK ; EXISTS <1..{0}:{{a}}# {{b}}#> -> :{1}", writes_,
                                 2 * writes_));
  }
  Result<void> lead(ProcedureNode& node, Text groups) {
    for (const Text group : split_at(groups, ","))
      TRY(await(node, fmt::format("MNEME.TRANSFER {} {} -> -REFUSED node ? leads ...", group, node.number())));
    return {};
  }

  Result<void> send(const ProcedureNode& node, Text lines) {
    Transcript transcript;
    for (const Text line : split_at(lines, " ; ")) transcript.lines.push_back(transcript_of(line).lines.at(0));
    return client_->run([&](Env& env) -> Result<void> {
      auto connect = [&](size_t) { return RespConnection::open(env, node.address(), 3s); };
      TRY(play(env, connect, transcript, {.tag = "d", .pipeline = transcript.lines.size()}));
      return {};
    });
  }

  // --- Files

  static bool is_path(Text pattern, const DiskImage::value_type& file) { return reply_matches(pattern, file.first); }
  static bool has_file(ProcedureNode& node, Text pattern) {
    return std::ranges::any_of(image_of(node.disk().tree()), std::bind_front(is_path, pattern));
  }
  static Result<void> edit_files(ProcedureNode& node, const std::function<void(DiskImage&)>& edit) {
    node.crash();
    DiskImage files = image_of(node.disk().tree());
    edit(files);
    install(node.disk(), files);
    return {};
  }

  Result<void> remove(ProcedureNode& node, Text pattern) {
    return edit_files(node, [&](DiskImage& files) { std::erase_if(files, std::bind_front(is_path, pattern)); });
  }
  Result<void> create(ProcedureNode& node, Text paths) {
    return edit_files(node, [&](DiskImage& files) {
      for (const Text path : split_at(paths, " "))
        if (path.ends_with('/'))
          files.try_emplace(std::string(path.substr(0, path.size() - 1)));
        else
          files[std::string(path)].emplace();
    });
  }
  Result<void> died(ProcedureNode& node, Text rest) {
    const GroupId group(leading_number(take_until(rest, " ")));
    TRY(expect(node.server() != nullptr && node.server()->replicas.find(group), node, "has no such replica"));
    const LogIndex index = node.server()->replicas.find(group)->machine().applied();
    const std::string bytes =
        replica::encode_fatal_entries({{group, {index, static_cast<uint32_t>(leading_number(rest))}}});
    return edit_files(node, [&](DiskImage& files) {
      SparseBytes& file = files[replica::kReplayFile].emplace();
      file.resize(bytes.size());
      file.write(0, as_bytes(bytes));
    });
  }
  Result<void> clone(ProcedureNode& node, Text source) {
    return edit_files(node, [&](DiskImage& files) { files = image_of(nodes_in(source)[0]->disk().tree()); });
  }
  Result<void> space(ProcedureNode& node, Text bytes) {
    node.disk().failures.space = node.disk().bytes_used() + leading_number(bytes);
    return {};
  }
  Result<void> has(ProcedureNode& node, Text pattern) {
    return wait_until(node, "has no such file", [&] { return has_file(node, pattern); });
  }
  Result<void> lacks(ProcedureNode& node, Text pattern) {
    return wait_until(node, "keeps such a file", [&] { return !has_file(node, pattern); });
  }

  // --- Network and fibers

  Result<void> block(ProcedureNode& node, Text others) {
    for (const ProcedureNode* other : nodes_in(others)) {
      world_.network().block(node.number(), other->number(), kUntilHealed);
      world_.network().block(other->number(), node.number(), kUntilHealed);
      blocked_.emplace_back(node.number(), other->number());
    }
    return {};
  }
  void heal() {
    for (const auto& [one, other] : std::exchange(blocked_, {})) world_.network().reset(one, other);
    world_.network().heal();
  }
  Result<void> hold(ProcedureNode& node, Text pattern) {
    if (!waits_)
      waits_.emplace(world_, kProcedureMachines,
                     [this](const Wait& wait) { nodes_[wait.fiber.actor() - 1].consider(wait); });
    node.hold(pattern);
    return {};
  }
  Result<void> held(ProcedureNode& node, Text /*rest*/) {
    return wait_until(node, "has no fiber there", [&] { return node.is_last_hold_met(); });
  }
  Result<void> release(ProcedureNode& node, Text pattern) {
    node.release(pattern);
    return {};
  }

  // --- Waiting

  static Result<void> expect(bool holds, const ProcedureNode& node, Text otherwise) {
    return holds ? Result<void>() : fail(ErrorCode::kUnavailable, fmt::format("n{} {}", node.number(), otherwise));
  }
  Result<void> wait_until(const ProcedureNode& node, Text otherwise, const std::function<bool()>& holds) {
    return repeat(node, [&] { return expect(holds(), node, otherwise); });
  }
  // Until an attempt succeeds or fails with kCorrupt, the node has ended, or the time is up.
  Result<void> repeat(const ProcedureNode& node, const Attempt& attempt) {
    const WorldTime deadline = world_.now() + kProcedureStepTimeout;
    for (WorldTime pause = 10 * kMillisecond;; pause = std::min(2 * pause, kLongestProcedurePoll)) {
      Result<void> result = attempt();
      if (result || result.error().code == ErrorCode::kCorrupt || world_.now() >= deadline) return result;
      TRY(has_not_ended(node));
      world_.sleep_for(pause);
    }
  }

  const Procedure& procedure_;
  World world_;
  KvOracle oracle_{[this](const Finding& finding) { found(finding.summary); }, 1};
  std::vector<ProcedureLine> lines_;
  std::deque<ProcedureNode> nodes_;
  std::optional<ToolMachine> client_;
  std::optional<Waits> waits_;                          // from the first hold on
  std::vector<std::pair<uint32_t, uint32_t>> blocked_;  // machines
  uint64_t writes_ = 0;                                 // of serves()
  std::optional<Finding> finding_;
};

}  // namespace

std::span<const Procedure> built_in_procedures() {
  static const std::vector<Procedure> kAll = [] {
    std::vector<Procedure> all;
    const std::vector<std::string_view> sections = split_at(built_in_procedure_text(), "\n== ");
    for (std::string_view section : std::span(sections).subspan(1)) {
      const std::string_view heading = take_until(section, "\n");
      all.push_back({heading, section});
    }
    return all;
  }();
  return kAll;
}

ProcedureOutcome play_procedure(const Procedure& procedure, uint64_t seed) {
  return std::make_unique<ProcedureRun>(procedure, seed)->run();
}

ProcedureOutcome play_procedures(size_t count, uint64_t seed) {
  ProcedureOutcome outcome;
  for (const bool dialogues : {false, true}) {
    std::vector<Procedure> all;
    for (const Procedure& procedure : built_in_procedures())
      if (is_dialogue(procedure) == dialogues) all.push_back(procedure);
    for (size_t nth = 0; nth < std::min(count, all.size()) && !outcome.finding; ++nth) {
      ProcedureOutcome one = play_procedure(all[(seed % all.size() + nth) % all.size()], seed);
      outcome = {std::move(one.finding), fold(outcome.trace_hash, one.trace_hash)};
    }
  }
  return outcome;
}

}  // namespace mneme::sim
