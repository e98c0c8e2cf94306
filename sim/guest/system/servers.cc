#include "sim/guest/system/servers.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "sim/guest/leniency.h"
#include "sim/guest/machine/console.h"
#include "sim/world/network.h"

namespace mneme::sim::guest {

constexpr size_t kShownServers = 3;  // The max number of servers in a report.

Servers::Servers(const Scenario& scenario, Launcher& launcher, const PreparedDisks* disks)
    : scenario_(scenario),
      launcher_(launcher),
      disks_(disks),
      only_prepare_(scenario.setup_once.empty() && !scenario.is_compose_file) {
  for (const Server& server : scenario.servers) {
    const auto program = [this, at = processes_.size()](Env& env, uint32_t) -> Result<void> {
      if (!processes_[at].server->is_spared) return serve(env, processes_[at]);
      serve_spared(env, processes_[at]);
      return {};
    };
    if (server.is_spared)
      launcher.control().client(server.name, program);
    else
      launcher.control().server(server.name, program);
    // A service that takes no part in the preparation has no command (first_start_of()).
    const bool is_left_out = scenario.is_compose_file && server.program.command.arguments.empty();
    processes_.push_back({.server = &server, .has_started = is_left_out, .is_completed = is_left_out});
  }
}

// --- On the servers' machines

// Installs all disks at once, because a machine may use a shared volume on the disk of another.
void Servers::install_disks() const {
  const auto first_start = static_cast<FirstStart>(launcher_.builder().option("first_start"));
  if (!disks_ || (scenario_.is_compose_file && first_start != FirstStart::kOnce)) return;
  for (uint32_t n = 1; n <= processes_.size(); ++n)
    disks_->install(launcher_.builder().own_machine().world().machine(n));
}

Result<void> Servers::serve(Env& env, Process& process) {
  Machine& machine = launcher_.builder().own_machine();
  if (std::ranges::none_of(processes_, &Process::machine)) install_disks();
  const bool is_first_boot = process.machine == nullptr;
  process.machine = &machine;
  if (is_first_boot && !disks_) machine.jump_wall(-PreparedDisks::kAgeMs);
  if (!process.has_started) wait_for_dependencies(env, *process.server);
  if (!process.is_completed) {
    const bool is_new_disk = machine.disk().tree().find("")->entries.empty();
    process.has_started = true;
    process.has_said_ready = false;
    process.started_at = launcher_.now();
    process.disk_errors = machine.disk().errors();
    TRY(launcher_.write_files(env, process.server->program));
    const Exit exit = run_commands(env, process, is_new_disk);
    process.is_shut_down = shutting_down_;
    process.is_completed =
        exit.code == 0 && (is_in_overtime_ || (process.server->may_complete && !process.must_listen));
    has_completed_after_setup_ |= process.is_completed && is_set_up_;
    if (!process.is_shut_down && !process.is_completed) return judge_end(process, exit);
  }
  launcher_.wait_for(env, Launcher::kNoLimit);
  return {};
}

// The run neither restarts nor ends a machine that faults spare, so this function does both.
void Servers::serve_spared(Env& env, Process& process) {
  constexpr Duration kRestartPause = 500ms;
  const auto work = [&] {
    while (serve(env, process).error().code == ErrorCode::kIo) env.clock.sleep_for(env.scheduler, kRestartPause);
  };
  launcher_.work_until(env, work, [&] { return is_released_; });
}

void Servers::wait_for_dependencies(Env& env, const Server& server) {
  for (const Dependency& dependency : server.dependencies) {
    const Process& other = processes_[dependency.machine - 1];
    launcher_.wait_until(
        env, [&] { return dependency.until == Dependency::Until::kCompleted ? other.is_completed : other.is_up(); });
    if (dependency.until == Dependency::Until::kHealthy) becomes_healthy(env, other, Launcher::kNoLimit);
  }
}

void Servers::run_first_errands(Process& process, const RunErrand& run) {
  for (; !process.is_up(); ++process.errands_done) {
    const Errand& errand = process.server->after_first_start[process.errands_done];
    const std::optional<Exit> exit = run(errand, [] { return false; });
    if (!exit) return;
    if (exit->code != 0)
      launcher_.control().report(
          Verdict::violated("server start", fmt::format("{} of {} {}", errand.name, process.server->name, exit->text),
                            launcher_.last_lines(process.machine->actor())));
  }
}

Hooks Servers::hooks_of(Env& env, Process& process) {
  const Server& server = *process.server;
  Hooks hooks;
  hooks.on_output = [&](std::string_view line) {
    process.has_said_ready |= !server.ready.empty() && line.contains(server.ready);
    process.routine.note(Routine::Act::kLine, line);
  };
  hooks.on_file = [&](std::string_view what, const std::string& path) {
    process.routine.note(what == "read" ? Routine::Act::kRead : Routine::Act::kChange,
                         fmt::format("{} {}", what, path));
  };
  hooks.on_crash = [&](const std::string& program, int signal) {
    if (server.may_crash || server.restart == Restart::kAlways) return;
    if (fault_explains(process, fmt::format("died of {} after a fault", name_of_signal(signal)))) return;
    Verdict crash = launcher_.crash_of(program, signal);
    crash.details += lack_of_excuse(process, "may_crash");
    launcher_.control().report(std::move(crash));
  };
  if (server.health || !server.tests.empty() || !process.is_up())
    hooks.beside = [&](const RunErrand& run) {
      run_first_errands(process, run);
      launcher_.errands.serve(env, process.machine->actor(), run);
    };
  return hooks;
}

Exit Servers::run_commands(Env& env, Process& process, bool is_new_disk) {
  if (is_new_disk && process.server->prepare)
    if (const Exit exit = launcher_.run(env, *process.server->prepare); exit.code != 0)
      return {exit.code, "of `prepare` " + exit.text};
  process.is_prepared = true;
  Command command = process.server->program.command;
  command.hooks = hooks_of(env, process);
  struct AtEnd {
    Process& process;
    ~AtEnd() { process.routine.process_ended(process.machine->world().now() - process.started_at); }
  } const at_end{process};
  if (disks_) return launcher_.run(env, std::move(command));
  const auto wait_for_stop = [&] { launcher_.wait_until(env, [&] { return shutting_down_; }); };
  if (!only_prepare_) return launcher_.run(env, std::move(command), {}, wait_for_stop);
  wait_for_stop();
  return {};
}

bool Servers::is_damaged(const Process& process) const {
  return !process.server->is_spared && process.machine && launcher_.control().is_damaged(process.machine->actor());
}

// `what` says what the program has done, for a remark.
bool Servers::fault_explains(const Process& process, std::string_view what) {
  if (process.server->restart == Restart::kNever || !(process.is_prepared || disks_)) return false;
  if (is_damaged(process)) return true;
  if (process.machine->disk().errors() == process.disk_errors && !launcher_.is_fault_recent()) return false;
  excused_uptime_ = std::max(excused_uptime_.value_or(0), launcher_.now() - process.started_at);
  process.machine->world().trace().remark(
      scenario_.is_compose_file ? fmt::format("a program of {} {}", process.server->group, what)
                                : fmt::format("a program of [machine.{}] {}; restart = \"never\" makes that a failure",
                                              process.server->group, what));
  return true;
}

// `key` is the key of the scenario that would allow what has happened.
std::string Servers::lack_of_excuse(const Process& process, std::string_view key) const {
  const std::optional<WorldTime> over = launcher_.control().faults_over_at();
  if (process.server->restart == Restart::kNever || !(process.is_prepared || disks_)) return "";
  return fmt::format(
      "{}; to allow this, {}\n",
      over ? "all faults had been over for " + format_seconds(launcher_.now() - *over) : "no fault had struck",
      launcher_.how_to_set(key, fmt::format("[\"{}\"]", process.server->name)));
}

// A server that ends with kIo is started again (sim/run/system.h).
Result<void> Servers::judge_end(Process& process, const Exit& exit) {
  const std::string text = "the program " + exit.text;
  if (process.server->restarts_in_setup && !is_set_up_ && process.server->restart != Restart::kAlways) {
    process.failed_uptime = std::max(process.failed_uptime.value_or(0), launcher_.now() - process.started_at);
    process.machine->world().trace().remark(fmt::format(
        "{} ended during the start, with status {}, and `restart` started it again", process.server->group, exit.code));
    return fail(ErrorCode::kIo, text);
  }
  if ((process.server->restart == Restart::kAlways && (process.is_prepared || disks_)) ||
      fault_explains(process, fmt::format("ended by itself after a fault, with status {}", exit.code)))
    return fail(ErrorCode::kIo, text);
  const std::string advice = lack_of_excuse(process, "may_fail");
  std::string details = launcher_.last_lines(process.machine->actor());
  if (exit.code == 0 && !advice.empty()) details += "a server must not go into the background\n";
  launcher_.control().report(Verdict::violated("server ended", process.server->name + ": " + text, details + advice));
  return fail(ErrorCode::kInvalid, text);
}

// --- On admin1

bool Servers::becomes_healthy(Env& env, const Process& process, WorldTime limit) {
  constexpr Duration kPause = 1s;
  const HealthCheck& check = *process.server->health;
  std::optional<Exit> exit;
  const auto attempt = [&] {
    exit = launcher_.errands.run(env, process.machine->actor(), {"health check", check.arguments});
  };
  const auto insist = [&] {
    while (launcher_.work_until(env, attempt, {}, check.timeout), !process.is_completed && (!exit || exit->code != 0))
      env.clock.sleep_for(env.scheduler, kPause);
  };
  launcher_.work_until(env, insist, {}, limit);
  return process.is_completed || (exit && exit->code == 0);
}

std::optional<Verdict> Servers::wait_for_health(Env& env, WorldTime limit) {
  const auto not_ready = [&](const Process& process, std::string_view what) {
    return Verdict::violated("server start",
                             fmt::format("{} {} within {}", process.server->name, what, format_seconds(limit)),
                             launcher_.last_lines_and_threads(process.machine->actor()));
  };
  for (const Process& process : processes_) {
    const Server& server = *process.server;
    if (is_damaged(process) || server.restart == Restart::kAlways || !process.has_started) continue;
    if (!server.ready.empty() && !launcher_.wait_until(env, [&] { return process.has_said_ready; }, limit))
      return not_ready(process, fmt::format("has not printed {:?}", server.ready));
    if (server.health && !becomes_healthy(env, process, limit + server.health->start_period))
      return not_ready(process, server.health->start_period > 0
                                    ? "has not passed its health check after its start_period"
                                    : "has not passed its health check");
  }
  return {};
}

bool Servers::listens(const Process& process) {
  return process.machine && process.machine->world().network().open_listeners(process.machine->actor()) > 0;
}

const Servers::Process* Servers::wait_for_all(Env& env, WorldTime limit,
                                              const std::function<bool(const Process&)>& holds) {
  const auto holds_for_all = [&] { return std::ranges::all_of(processes_, holds); };
  return launcher_.wait_until(env, holds_for_all, limit) ? nullptr : &*std::ranges::find_if_not(processes_, holds);
}

Verdict Servers::not_started(const Process& process, std::string_view what) const {
  return Verdict::violated(
      "server start", fmt::format("{} {}", process.machine->name(), what),
      fmt::format("{}other machines cannot reach a port on 127.0.0.1; if none is needed, {}\n",
                  launcher_.last_lines_and_threads(process.machine->actor()),
                  scenario_.is_compose_file ? launcher_.how_to_set("may_fail", "[" + process.server->group + "]")
                                            : "write listens = false under [machine." + process.server->group + "]"));
}

std::optional<Verdict> Servers::set_up(Env& env, const std::vector<Program>& programs) {
  constexpr WorldTime kMaxWait = 5000 * kMillisecond;  // some programs listen only after the setup, or never
  wait_for_all(env, kMaxWait, [](const Process& one) {
    return one.server->listens == false || one.is_completed || one.has_said_ready || listens(one);
  });
  for (const Program& program : programs)
    if (auto violation = launcher_.insist(env, program, "setup", launcher_.time_limit("setup_timeout"))) {
      violation->details += last_lines();
      return violation;
    }
  return {};
}

std::optional<Verdict> Servers::wait_for_preparation(Env& env) {
  const WorldTime limit = launcher_.time_limit("setup_timeout");
  const Process* late = wait_for_all(env, limit, &Process::is_prepared);
  if (!late) return {};
  return Verdict::violated(
      "setup", fmt::format("`prepare` of {} has not ended within {}", late->machine->name(), format_seconds(limit)),
      launcher_.last_lines(late->machine->actor()));
}

// A server that has failed during the setup must outlive its earlier processes.
std::optional<Verdict> Servers::wait_for_steadiness(Env& env, WorldTime limit) {
  constexpr WorldTime kMargin = 5000 * kMillisecond;
  const Process* looping = wait_for_all(env, limit, [&](const Process& one) {
    return !one.failed_uptime || one.is_completed ||
           (one.machine->running() && launcher_.now() >= one.started_at + *one.failed_uptime + kMargin);
  });
  if (!looping) return {};
  return Verdict::violated("server ended",
                           fmt::format("{} still keeps ending after {}", looping->server->name, format_seconds(limit)),
                           launcher_.last_lines(looping->machine->actor()));
}

std::optional<Verdict> Servers::wait_for_start(Env& env) {
  const WorldTime limit = launcher_.time_limit("setup_timeout");
  WorldTime periods = 0;
  for (const Server& server : scenario_.servers) periods += server.health ? server.health->start_period : 0;
  const Process* waiting = wait_for_all(env, limit + periods, &Process::is_up);
  if (auto violation = wait_for_health(env, limit)) return violation;
  if (waiting && waiting->has_started)
    return Verdict::violated(
        "server start",
        fmt::format("post_start of {} has not ended within {}", waiting->server->name, format_seconds(limit)),
        launcher_.last_lines(waiting->machine->actor()));
  if (waiting)
    return Verdict::violated("server start",
                             fmt::format("{} still waits for the services in its depends_on after {}",
                                         waiting->server->name, format_seconds(limit)),
                             launcher_.last_lines(waiting->server->dependencies.front().machine));
  if (auto violation = wait_for_steadiness(env, limit)) return violation;
  for (Process& process : processes_)
    process.must_listen = process.server->listens.value_or(std::ranges::any_of(
        processes_, [&](const Process& one) { return one.server->group == process.server->group && listens(one); }));
  const Process* late = wait_for_all(env, limit, [](const Process& one) { return !one.must_listen || listens(one); });
  if (!late) return {};
  return not_started(*late, "has not started: it listens on no port after " + format_seconds(limit));
}

void Servers::end_first_start() const {
  const bool is_exposed = static_cast<FirstStart>(launcher_.builder().option("first_start")) == FirstStart::kExposed;
  if (scenario_.loses_power && (scenario_.is_compose_file || !is_exposed))
    launcher_.builder().own_machine().world().trace().remark(
        is_exposed ? "first_start is exposed: a power loss can also take what the first start has written"
                   : "no power loss takes what the first start has written; --set first_start=exposed tests that, too");
  for (const Process& process : processes_)
    if (!is_exposed) make_durable(process.machine->disk(), "");
}

std::optional<Verdict> Servers::wait_for_recovery(Env& env) {
  constexpr WorldTime kLeastUptime = 1000 * kMillisecond;  // many programs listen before they read their files
  constexpr WorldTime kLoopTime = 5000 * kMillisecond;     // Covers the pause before a restart, and a slower start.
  for (const Process& one : processes_)
    if (is_damaged(one) && one.server->program.command.container) leniency::note(*one.machine, leniency::kImages);
  const std::optional<WorldTime> over = launcher_.control().faults_over_at();
  const auto is_back = [&](const Process& one) {
    if (!one.machine || one.is_completed || is_damaged(one)) return true;
    if (one.must_listen && !listens(one)) return false;
    return one.server->restart == Restart::kAlways || !over ||
           (one.machine->running() && launcher_.now() >= one.started_at + kLeastUptime);
  };
  const WorldTime limit = launcher_.time_limit("heal_timeout");
  const Process* late = wait_for_all(env, limit + kLeastUptime, is_back);
  const WorldTime recovered = over.value_or(0) + launcher_.time_option("recovery");
  if (excused_uptime_) launcher_.wait_for(env, recovered + kLoopTime + *excused_uptime_ - launcher_.now());
  if (!late) return wait_for_health(env, limit);
  return not_started(*late, fmt::format("does not listen {} after everything was healed", format_seconds(limit)));
}

std::optional<Verdict> Servers::wait_for_routines(Env& env) {
  constexpr WorldTime kQuietTime = 5000 * kMillisecond;
  const auto has_tests = [](const Server& server) { return !server.tests.empty(); };
  const bool is_used = scenario_.clients.count > 0 || scenario_.wait_for || scenario_.after_healing ||
                       std::ranges::any_of(scenario_.servers, has_tests);
  const WorldTime begun = launcher_.now(), limit = launcher_.time_option("setup_timeout");
  const auto has_recovered = [&](const Process& one) {
    const Server& server = *one.server;
    if (!one.routine.has_restarted() || one.is_completed || is_damaged(one) || server.restart == Restart::kAlways)
      return true;
    if (server.health || !server.ready.empty() || (is_used && one.must_listen) || one.routine.is_resumed()) return true;
    return launcher_.now() >= one.started_at + launcher_.time_option("recovery") &&
           (listens(one) || one.routine.seems_resumed());
  };
  is_in_overtime_ = true;
  const Process* doubtful = wait_for_all(env, limit, has_recovered);
  if (!doubtful) return {};
  std::vector<uint64_t> acts;
  acts.reserve(processes_.size());
  for (const Process& process : processes_) acts.push_back(process.routine.acts());
  launcher_.wait_for(env, kQuietTime);
  for (size_t i = 0; i < processes_.size(); ++i)
    if (const Process& busy = processes_[i]; !has_recovered(busy) && busy.routine.acts() != acts[i])
      return Verdict{
          RunVerdict::kInconclusive, "recovery",
          fmt::format("{} seems to be still recovering: {} after the faults it is busy, but not as before its restart",
                      busy.server->name, format_seconds(launcher_.now() - begun)),
          launcher_.last_lines(busy.machine->actor()) + "raise setup_timeout, or give it " +
              (scenario_.is_compose_file ? "a healthcheck\n" : "a line to wait for: ready = \"TEXT\"\n")};
  return {};
}

void Servers::shut_down(Env& env) {
  constexpr WorldTime kMaxWait = 10'000 * kMillisecond;
  shutting_down_ = true;
  wait_for_all(env, kMaxWait, [](const Process& one) { return one.is_shut_down || one.is_completed; });
}

std::optional<Verdict> Servers::none_started() const {
  const auto first = std::ranges::find_if(processes_, [](const Process& one) { return one.server->listens != false; });
  if (first == processes_.end() || std::ranges::any_of(processes_, listens)) return {};
  return not_started(*first, "has not started: it listens on no port, and no operation of a client succeeds");
}

std::string Servers::last_lines() const {
  std::string text;
  for (uint32_t n = 1; n <= std::min(processes_.size(), kShownServers); ++n) text += launcher_.last_lines(n);
  return text;
}

std::string Servers::threads() const {
  std::string text;
  for (uint32_t n = 1; n <= std::min(processes_.size(), kShownServers); ++n)
    if (processes_[n - 1].server->tests.empty()) text += launcher_.last_lines_and_threads(n);
  return text;
}

std::vector<const DiskTree*> Servers::disks() const {
  std::vector<const DiskTree*> all;
  all.reserve(processes_.size());
  for (const Process& process : processes_) all.push_back(&process.machine->disk().tree());
  return all;
}

}  // namespace mneme::sim::guest
