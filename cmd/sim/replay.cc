// mneme replay: repeats the run of one seed or case exactly, and can print its trace.
#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cstdio>
#include <filesystem>
#include <map>
#include <set>
#include <sstream>

#include "cmd/common/colors.h"
#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/program_build.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/common/word_match.h"
#include "cmd/sim/case_file.h"
#include "cmd/sim/disks/export.h"
#include "cmd/sim/failure.h"
#include "cmd/sim/guests/gdb_replay.h"
#include "cmd/sim/harness.h"
#include "cmd/sim/seed_process.h"
#include "cmd/sim/tally.h"
#include "cmd/sim/time_travel.h"
#include "cmd/sim/trial_pool.h"
#include "cmd/sim/watch/crash_report.h"
#include "core/base/text.h"
#include "sim/run/nearby.h"

namespace mneme::cmd {

namespace {

struct ReplayFlags {
  std::string what;      // a seed, or the path of a case file
  std::string scenario;  // empty: the default, or that of the case
  std::vector<std::string> settings;
  std::vector<std::string> branches;
  bool trace = false;
  int verbosity = 0;  // how often -v was given
  std::vector<std::string> nodes;
  std::vector<std::string> logs;  // "node=2:info"
  bool client = false;
  std::vector<std::string> keys;
  std::vector<std::string> groups;
  std::string from;
  std::string until;
  uint64_t break_at = 0;
  std::string at;
  bool gdb = false;
  std::string process;
  std::string export_to;
  std::string history;
  bool plan = false;
  bool options = false;
  bool black_box_only = false;

  bool filters() const { return !nodes.empty() || !logs.empty() || client || !keys.empty() || !groups.empty(); }
  bool prints_trace() const { return trace || verbosity > 0 || filters() || !from.empty() || break_at != 0; }
};

// The machines of a run by number, from 1; 0 is the world, whose lines are those of faults.
Result<std::map<uint32_t, std::string>> machines_of(const sim::Recipe& recipe) {
  struct NameFile final : sim::Recorder {
    void machine(uint32_t, std::string_view name) override { write_all(file, std::string(name) + '\0'); }
    void line(sim::WorldTime, uint32_t, env::Level, std::string_view, std::string_view) override {}
    int file = ::memfd_create("machines", MFD_CLOEXEC);
  } recorder;
  // A run has all its machines when it begins. Even so short a run may crash or hang.
  const SeedOutcome outcome = run_in_child(recipe, {.recorder = &recorder, .until = 1});
  ::lseek(recorder.file, 0, SEEK_SET);
  std::istringstream names(read_all(recorder.file));
  ::close(recorder.file);
  if (outcome.refused()) return fail(ErrorCode::kInvalid, outcome.result.summary);
  std::map<uint32_t, std::string> machines{{0, "world"}};
  for (std::string name; std::getline(names, name, '\0');) machines.emplace(machines.size(), name);
  return machines;
}

// Chooses lines of the trace. A line must satisfy all conditions; an empty one is satisfied.
struct Selection {
  env::Level level = env::Level::kDebug;  // the least one
  std::map<uint32_t, std::string> nodes;  // machines by number; faults count if they name one of them
  std::map<uint32_t, env::Level> logs;    // more machines, each with its least level, without their faults
  bool client = false;                    // only operations of clients
  std::vector<std::string> keys;          // the line names one of them
  std::vector<std::string> groups;        // the same
  sim::WorldTime from = 0;
  sim::WorldTime until = INT64_MAX;
  std::vector<sim::Evidence> evidence;  // adds these client operations, whatever their level

  bool has(sim::WorldTime at, uint32_t actor, env::Level at_level, std::string_view area, std::string_view text) const {
    auto named = [&](const std::string& word) { return names(text, word); };
    if (at < from || at > until) return false;
    if (at_level < level && !(area == "client" && at_level > env::Level::kDebug && is_evidence(at, text))) return false;
    if ((!nodes.empty() || !logs.empty()) && !nodes.contains(actor) && !is_logged(actor, at_level) &&
        (actor != 0 || std::ranges::none_of(nodes, [&](const auto& node) { return named(node.second); })))
      return false;
    if (client && area != "client") return false;
    if (!keys.empty() && std::ranges::none_of(keys, named)) return false;
    return groups.empty() || std::ranges::any_of(groups, [&](const std::string& group) {
             return named("group " + group) || named("group-" + group);  // the second is a folder
           });
  }

 private:
  bool is_logged(uint32_t actor, env::Level at_level) const {
    return logs.contains(actor) && at_level >= logs.at(actor);
  }

  // The operations on the same keys shortly before show which values were possible.
  static constexpr sim::WorldTime kBefore = 1'000'000'000;
  bool is_evidence(sim::WorldTime at, std::string_view text) const {
    return std::ranges::any_of(evidence, [&](const sim::Evidence& one) {
      return at >= one.called - kBefore && at <= std::max(one.called, one.returned) && names(text, one.key);
    });
  }
};

// Finds the notices that only -v shows, because they are routine or follow from another line. Takes lines in order.
struct RoutineLines {
  uint32_t servers = 0;            // machines with higher numbers are clients
  sim::WorldTime last_fault = -1;  // when the last fault struck
  sim::WorldTime last_of_world = -1;
  std::set<uint32_t> struck_down;                     // machines that a fault has stopped; its line tells for how long
  std::set<std::pair<uint32_t, std::string>> warned;  // machines and areas that have reported a failed connection
  std::map<std::pair<uint32_t, std::string>, uint64_t> led;  // by machine and part: the term in which it was elected

  bool has(const env::TraceEvent& reported, sim::WorldTime at, uint32_t actor, std::string_view area) {
    using enum env::TraceEvent::Kind;
    const env::TraceEvent::Kind kind = reported.kind;
    if (actor == 0) last_of_world = at;
    if (area == "fault" && actor == 0) {
      last_fault = at;
      return kind == kAmbushLaid;  // an ambush that strikes has another line
    }
    if (area == "fault") return at == last_fault && kind != kFaultHarmless;  // details of that fault
    if (kind == kProcessFailed) return false;
    if (area == "process") {
      if (kind == kProcessStarted && struck_down.erase(actor) > 0) return true;
      if (kind != kProcessStarted && at == last_fault) struck_down.insert(actor);
      return actor > servers || at == 0 || at == last_of_world;
    }
    if (actor > servers && (kind == kBecameLeader || kind == kLostLeadership)) return true;  // nodes of an audit
    if (kind == kBecameLeader) led[{actor, reported.part}] = reported.term;
    // The winner of a later term has its own line.
    if (kind == kLostLeadership) return reported.term > led[{actor, reported.part}];
    if (kind == kPeerProblem) return !warned.emplace(actor, area).second;
    return kind == kRoutine || kind == kFaultOver;  // the line of a fault has its duration
  }
};

// Keeps a story short, although a run may have a hundred resets or elections. Takes lines in order.
class RepeatedLines {
 public:
  enum class Place : uint8_t { kEarly, kLastShown, kLate };

  // Among the lines that differ only in their numbers and their end. Shortly before a violation, all count as early.
  Place place_of(sim::WorldTime at, std::string_view text) {
    constexpr size_t kComparedBytes = 24;
    constexpr int kShown = 5;
    constexpr sim::WorldTime kBeforeViolation = 3'000'000'000;
    if (violation_at && at >= *violation_at - kBeforeViolation) return Place::kEarly;
    std::string shape(text);
    std::erase_if(shape, [](char c) { return c >= '0' && c <= '9'; });
    const int count = ++counts_[shape.substr(0, kComparedBytes)];
    return count < kShown ? Place::kEarly : count == kShown ? Place::kLastShown : Place::kLate;
  }

  std::optional<sim::WorldTime> violation_at;

 private:
  std::map<std::string, int> counts_;
};

// Prints the trace in columns: event, virtual time in seconds, machine, area, text.
class Printer final : public sim::Recorder {
 public:
  void machine(uint32_t actor, std::string_view name) override { machines_[actor] = name; }
  void line(sim::WorldTime at, uint32_t actor, env::Level level, std::string_view area,
            std::string_view text) override {
    event_line({}, at, actor, level, area, text);
  }
  void event_line(const env::TraceEvent& reported, sim::WorldTime at, uint32_t actor, env::Level level,
                  std::string_view area, std::string_view text) override {
    if (std::ferror(stdout) || !selection.has(at, actor, level, area, text)) return;
    if (selection.level == env::Level::kNotice && routine.has(reported, at, actor, area)) return;
    using enum RepeatedLines::Place;
    const bool may_leave_out = selection.level == env::Level::kNotice && level >= env::Level::kNotice;
    const RepeatedLines::Place place = may_leave_out ? repeated.place_of(at, text) : kEarly;
    if (place == kLate) return;
    if (break_at != 0 && (event + kContext < break_at || event > break_at + kContext)) return;
    print(fmt::format("{:>7} {:>3}.{:06}  {:<8} {:<8} {}{}\n", event, at / 1'000'000'000, at / 1000 % 1'000'000,
                      printable(machines_.at(actor)), printable(area), printable(text),
                      place == kLastShown ? " (-v shows further ones)" : ""));
  }

  Selection selection;
  RoutineLines routine;
  RepeatedLines repeated;
  std::function<void(std::string line)> print = [](const std::string& line) {
    print_plain(stdout, "{}", line);  // SeedOutcome::output_lost tells if this fails
    std::fflush(stdout);              // a crash must not lose the last lines
  };
  uint64_t event = 0;     // the number of the current event; the caller updates it
  uint64_t break_at = 0;  // print only lines of up to kContext events before and after this one; 0: all

 private:
  static constexpr uint64_t kContext = 200;
  std::map<uint32_t, std::string> machines_{{0, "world"}};
};

// Some violations are found only after the run. 0 if nothing tells the time.
sim::WorldTime moment_of_violation(const sim::RunResult& failure) {
  if (failure.evidence.empty()) return std::max<sim::WorldTime>(failure.found_at, 0);
  return std::ranges::min(failure.evidence, {}, &sim::Evidence::called).called;
}

// Finds the machines that --node names, by name or number.
Result<std::map<uint32_t, std::string>> find_machines(const std::vector<std::string>& wanted, const Case& c) {
  std::map<uint32_t, std::string> found;
  if (wanted.empty()) return found;
  const std::map<uint32_t, std::string> machines = TRY(machines_of(c.recipe));
  for (const std::string& one : wanted) {
    const auto machine = std::ranges::find_if(
        machines, [&](const auto& m) { return m.second == one || std::to_string(m.first) == one; });
    if (machine == machines.end()) {
      std::string known;
      for (const auto& [number, name] : machines) known += (known.empty() ? "" : ", ") + name;
      return fail(ErrorCode::kInvalid, fmt::format("--node {}: there is no such machine; this run has {}", one, known));
    }
    found.insert(*machine);
  }
  return found;
}

// Parses an argument of --log, "node=2" or "node=2:info", into the server's number and its least level.
Result<std::pair<uint32_t, env::Level>> parse_log(std::string_view text, uint32_t servers) {
  constexpr std::pair<std::string_view, env::Level> kLevels[] = {
      {"", env::Level::kDebug},         {":debug", env::Level::kDebug}, {":info", env::Level::kInfo},
      {":notice", env::Level::kNotice}, {":warn", env::Level::kWarn},   {":error", env::Level::kError}};
  for (uint32_t server = 1; server <= servers; ++server)
    for (const auto& [suffix, level] : kLevels)
      if (text == fmt::format("node={}{}", server, suffix)) return std::pair(server, level);
  return fail(ErrorCode::kInvalid, fmt::format("--log {}: write node=N or node=N:LEVEL, with N from 1 to {} and LEVEL "
                                               "one of debug, info, notice, warn, error",
                                               printable(text), servers));
}

Result<Selection> select_lines(const ReplayFlags& flags, const Case& c, uint32_t servers) {
  Selection selection{.client = flags.client, .keys = flags.keys, .groups = flags.groups};
  selection.nodes = TRY(find_machines(flags.nodes, c));
  for (const std::string& log : flags.logs) {
    const auto [server, level] = TRY(parse_log(log, servers));
    selection.logs[server] = level;
  }
  if (!flags.from.empty()) selection.from = TRY(parse_duration(flags.from));
  if (!flags.until.empty()) selection.until = TRY(parse_duration(flags.until));
  const bool everything = !flags.at.empty() && !flags.prints_trace();  // the prompt shows only the last lines
  if (!everything && !flags.filters() && flags.break_at == 0 && flags.verbosity < 2)
    selection.level = flags.verbosity == 0 ? env::Level::kNotice : env::Level::kInfo;
  return selection;
}

void print_result(const sim::Recipe& recipe, const sim::RunResult& run) {
  const sim::RunResult result = for_display(run);
  const Colors colors = colors_for(STDOUT_FILENO);
  const std::string name = name_of(recipe.seed, recipe.branches);
  if (const std::string kind = drawn_kind(recipe, recipe.seed);
      !kind.empty() && kind != recipe.options.spec("kind").text(0))
    print_plain(stdout, "seed {} is of the kind {}\n", recipe.seed, kind);
  for (const std::string& remark : result.remarks) print_plain(stdout, "note: {}\n", safe_line(remark));
  if (result.verdict == sim::RunVerdict::kPassed) {
    for (const std::string& cue : sim::unreached_cues(recipe, run))
      print_plain(stdout, "note: a fault did not strike, because the run never came to {}\n", safe_line(cue));
    print_plain(stdout, "{}pass{} {}: {} operations, {} faults, {} events, trace hash {:016x}\n", colors.green,
                colors.reset, name, result.operations, result.faults, result.events, result.trace_hash);
    return;
  }
  print_plain(stdout, "{}{}{} {}  {}\n  {}\n{}", colors.red,
              result.verdict == sim::RunVerdict::kFailed ? "FAIL" : "INCONCLUSIVE", colors.reset, name, result.property,
              result.summary, indented(result.details));
  if (is_crash(result)) {
    if (result.events > 0) print_plain(stdout, "  {} faults, {} events\n", result.faults, result.events);
    return;  // the process has taken its history with it
  }
  print_plain(stdout, "  {} operations, {} faults, {} events, trace hash {:016x}\n", result.operations, result.faults,
              result.events, result.trace_hash);
}

int exit_of(const Case& c, const sim::RunResult& result) {
  const int exit = result.verdict == sim::RunVerdict::kPassed   ? kOk
                   : result.verdict == sim::RunVerdict::kFailed ? kViolated
                                                                : kInconclusive;
  if (!c.property.empty() && exit == kOk && c.recipe.system->has_guests && c.build == program_build())
    return complain(kNotReproduced,
                    fmt::format("the case no longer fails; it violated the property '{}' with this same build, so its "
                                "programs, files or variables have changed",
                                safe_line(c.property)));
  if (!c.property.empty() && exit == kOk)
    return complain(kNotReproduced, fmt::format("the case no longer fails; {}, it violated the property '{}'",
                                                safe_line(in_build(c.build)), safe_line(c.property)));
  if (c.trace_hash == 0 || (c.trace_hash == result.trace_hash && c.property == result.property)) return exit;
  return complain(
      exit, fmt::format("{} not exactly as recorded: build '{}' recorded '{}' with trace hash {:016x}, and "
                        "this is build '{}'",
                        exit == kViolated ? "the case still fails, but" : "the case runs, but", safe_line(c.build),
                        c.property.empty() ? "pass" : safe_line(c.property), c.trace_hash, program_build()));
}

// True if the run has not reached the place of its last branch, so it is the run without that branch.
bool misses_branch(const sim::Recipe& recipe, const sim::RunResult& result, bool white_box) {
  if (recipe.branches.empty()) return false;
  sim::Recipe without = recipe;
  without.branches.pop_back();
  return run_in_child(without, {.white_box = white_box}).result.trace_hash == result.trace_hash;
}

Result<Moment> moment_of_failure(const sim::Recipe& recipe, bool white_box) {
  const SeedOutcome outcome = run_in_child(recipe, {.white_box = white_box});
  const sim::RunResult& result = outcome.result;
  if (outcome.refused()) return fail(ErrorCode::kInvalid, safe_line(result.summary));
  if (result.verdict == sim::RunVerdict::kPassed)
    return fail(ErrorCode::kInvalid, "this run passes; name a time instead");
  if (is_crash(result)) return parse_moment("end", {});
  return Moment{Moment::Kind::kTime, static_cast<uint64_t>(time_of_failure(result))};
}

int debug_guests(const ReplayFlags& flags, const Case& c, bool white_box) {
  if (flags.prints_trace() || !flags.until.empty() || !flags.history.empty())
    return complain(kUsage, "--gdb cannot be combined with a trace, --until or --history; --process names a machine");
  GdbWish wish{.at_failure = flags.at == "failure", .process = flags.process};
  if (!flags.at.empty() && !wish.at_failure) {
    const Result<Moment> moment = parse_moment(flags.at, c.recipe.system->probes);
    if (!moment) return complain(kUsage, "--at: " + moment.error().message);
    wish.moment = *moment;
  }
  return replay_in_gdb(c.recipe, white_box, wish, [&](const sim::RunResult& result) {
    print_result(c.recipe, result);
    return exit_of(c, result);
  });
}

int run_replay(const ReplayFlags& flags, const Harness& harness) {
  if (!flags.export_to.empty()) {
    if (flags.at.empty() || flags.gdb)
      return complain(kUsage, "--export needs --at, such as --at 2.5s or --at end, and does not go with --gdb");
    if (const auto usable = check_export_folder(flags.export_to); !usable)
      return complain(kUsage, usable.error().message);
  }
  if (!flags.at.empty() && (!flags.until.empty() || flags.break_at != 0 || !flags.history.empty()))
    return complain(kUsage, "--at cannot be combined with --until, --break or --history");
  auto found = find_case(harness, flags.what, flags.scenario, flags.settings, flags.branches);
  if (!found) return complain(kUsage, found.error().message);
  Case& c = *found;
  const bool debugs_guests = flags.gdb && c.recipe.system->has_guests;
  if (flags.gdb && flags.at.empty() && !debugs_guests)
    return complain(kUsage, "--gdb needs --at, the moment at which gdb starts");
  if (!flags.process.empty() && !debugs_guests) return complain(kUsage, "--process is for --gdb with stock programs");
  if (flags.black_box_only && !c.black_box_only) forget_result(c);
  const auto options = c.recipe.options.expand(sim::Fate(c.recipe.seed));
  if (!options) return complain(kUsage, options.error().message);

  const uint32_t servers = c.recipe.system->servers(*options);
  auto selection = select_lines(flags, c, servers);
  if (!selection) return complain(kUsage, selection.error().message);
  sim::RunHooks hooks{.white_box = !c.black_box_only && !flags.black_box_only};
  if (debugs_guests) return debug_guests(flags, c, hooks.white_box);
  auto run_with_progress = [&] {
    TrialPool pool(!hooks.white_box, 1);
    pool.begin("simulating " + name_of(c.recipe.seed, c.recipe.branches));
    std::optional<SeedOutcome> outcome = pool.run(c.recipe, hooks);
    if (!outcome || interrupted) std::exit(kInterrupted);
    for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, SIG_DFL);
    return std::move(*outcome);
  };
  // Only the end of a run tells which operations show the violation, so the trace is printed by a second run.
  Printer printer;
  if (flags.prints_trace() && selection->level > env::Level::kInfo && c.property != "hang") {
    const sim::RunResult first = run_with_progress().result;
    selection->evidence = first.evidence;
    if (first.verdict == sim::RunVerdict::kFailed) printer.repeated.violation_at = moment_of_violation(first);
  }
  hooks.history = !flags.history.empty();
  printer.selection = *selection;
  printer.routine.servers = servers;
  printer.break_at = flags.break_at;
  if (flags.prints_trace() || !flags.at.empty()) {
    hooks.recorder = &printer;
    hooks.after_event = [&](uint64_t number, uint64_t hash) {
      printer.event = number;
      if (number == flags.break_at)
        std::fputs(fmt::format("--- event {}, trace hash {:016x}\n", number, hash).c_str(), stdout);
    };
  }
  if (!flags.until.empty()) {
    hooks.until = selection->until;
    c.trace_hash = 0;  // a run that failed and then ended early has another hash than the recorded one
  }
  if (flags.options) print_plain(stdout, "{}\n", wrapped(printable(options->text()), 0));
  if (flags.plan) {
    const auto plan = c.recipe.system->plan(c.recipe, *options);
    if (!plan) return complain(kUsage, plan.error().message);
    for (const sim::FaultPtr& fault : plan->faults)
      print_plain(stdout, "{:>6}  {:>9}  {}\n", fault->item, format_seconds(fault->at),
                  printable(fault->text_with_cue()));
  }

  if (!flags.at.empty()) {
    Result<Moment> moment = parse_moment(flags.at, c.recipe.system->probes);
    if (!moment && flags.at == "failure") moment = moment_of_failure(c.recipe, hooks.white_box);
    if (!moment) return complain(kUsage, "--at: " + moment.error().message);
    TimeTravel travel(c.recipe, *options, [&](const sim::RunResult& result) { print_result(c.recipe, result); });
    printer.print = [&](std::string line) { travel.add_line(std::move(line)); };
    travel.export_to = flags.export_to;
    return travel.run(*moment, hooks, flags.gdb);
  }

  const SeedOutcome outcome = flags.prints_trace() ? run_in_child(c.recipe, hooks) : run_with_progress();
  if (outcome.refused()) return complain(kUsage, safe_line(outcome.result.summary));
  const sim::RunResult& result = outcome.result;
  if (outcome.output_lost) return std::ferror(stdout) ? +kIo : complain(kIo, "cannot write the trace to stdout");
  int exit = kOk;
  if (result.cut) {
    print_plain(stdout, "stopped at {}, before the end of the run, so there is no verdict: {} events, {} operations\n",
                flags.until, result.events, result.operations);
  } else {
    print_result(c.recipe, result);
    exit = exit_of(c, result);
    if (result.verdict == sim::RunVerdict::kPassed && misses_branch(c.recipe, result, hooks.white_box))
      exit = complain(exit == kOk ? +kUsage : exit,
                      fmt::format("the run never reaches the place of branch {}, so that branch was not checked",
                                  sim::to_text({c.recipe.branches.back()})));
  }
  if (flags.history.empty()) return exit;
  const auto written = write_history(flags.history, outcome);
  if (written) return exit;
  complain(kIo, written.error().message);
  return exit == kOk ? +kIo : exit;
}

}  // namespace

void add_replay(CLI::App& app, Run& run, const Harness& harness) {
  auto flags = std::make_shared<ReplayFlags>();
  CLI::App* replay = app.add_subcommand("replay", "Run one seed or case again, exactly");
  replay->add_option("CASE", flags->what, "a seed, or a case file that sim wrote")->required();
  replay->add_option("--scenario", flags->scenario, "scenario of the seed")->default_str(harness.default_scenario());
  add_settings(*replay, flags->settings);
  replay->add_option("--branch", flags->branches, "replay this branch, as `sim --branch` printed it")
      ->take_all()
      ->allow_extra_args(false);
  replay->add_flag("--trace", flags->trace,
                   "print what happened: faults, servers that restart, leaders, and the\n"
                   "operations that show the violation");
  replay->add_flag("-v", flags->verbosity, "the trace with all operations and connections; -vv: with every message");
  replay
      ->add_option(
          "--node", flags->nodes,
          "trace everything on this machine, such as n2 or c3, and its faults. This and\nthe next three can be "
          "combined; all but --client can be repeated")
      ->take_all()
      ->allow_extra_args(false);
  replay->add_flag("--client", flags->client, "trace the operations of clients");
  replay->add_option("--key", flags->keys, "trace all lines that name this key")->take_all()->allow_extra_args(false);
  replay->add_option("--group", flags->groups, "trace all lines that name this Raft group, such as 2")
      ->take_all()
      ->allow_extra_args(false);
  replay->add_option("--log", flags->logs, "trace only what this server logs, from a level on: node=2 or node=2:info");
  replay->add_option("--from", flags->from, "begin the trace at this virtual time, such as 2s");
  replay->add_option("--until", flags->until,
                     "stop at this virtual time, such as 3s; after the last fault, only the trace stops");
  replay->add_option("--break", flags->break_at, "print the events around the event with this number");
  replay->add_option("--at", flags->at,
                     "stop at a moment, and read commands that show the state of all\n"
                     "machines, step forward and back, or go to other moments; the command\n"
                     "'help' lists them. A moment is a virtual time (28.5s), the number of\n"
                     "an event (81234), or a probe (election_won, or election_won:3 for the\n"
                     "third time), or 'failure'");
  replay->add_flag("--gdb", flags->gdb,
                   "start gdb at the moment of --at, instead of reading commands. Stock\n"
                   "programs need no --at: gdb follows the process that fails from its start");
  replay->add_option("--process", flags->process,
                     "with --gdb: follow this process of a stock program. Name its machine,\n"
                     "its program or its id, such as db1, postgres or db1:19");
  replay->add_option("--export", flags->export_to,
                     "with --at: write all disks, and core files of stock programs, into this\nnew folder, instead of "
                     "reading commands");
  replay->add_option("--history", flags->history, "write what the clients did to this file, for `check`");
  replay->add_flag("--black-box-only", flags->black_box_only,
                   "check only what clients see, not the state of the servers");
  replay->add_flag("--options", flags->options, "print the options of the run first, as the seed has drawn them");
  replay->add_flag("--plan", flags->plan, "print the planned faults first; branches replace them");
  add_config(*replay, "MNEME_REPLAY_");
  replay->footer(
      fmt::format("Examples:\n  {0} replay 7\n  {0} replay 7 --trace --until 5s\n"
                  "  {0} replay 7 --node 2 --from 3s --until 3500ms\n"
                  "  {0} replay 7 --at election_won:3",
                  program));
  replay->callback([flags, &run, &harness] { run = [flags, &harness] { return run_replay(*flags, harness); }; });
}

}  // namespace mneme::cmd
