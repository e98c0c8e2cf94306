#include "sim/guest/system/servers.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "sim/world/network.h"

namespace mneme::sim::guest {

Servers::Servers(const Scenario& scenario, Launcher& launcher, const PreparedDisks* disks)
    : launcher_(launcher), disks_(disks), only_prepare_(scenario.setup_once.empty()) {
  const auto program = [this](Env& env, uint32_t) {
    return serve(env, processes_[launcher_.builder().own_machine().actor() - 1]);
  };
  for (const Server& server : scenario.servers) {
    if (processes_.empty() || processes_.back().server->group != server.group)
      launcher.builder().servers(server.group, std::ranges::count(scenario.servers, server.group, &Server::group),
                                 program);
    processes_.push_back({.server = &server});
  }
}

Result<void> Servers::serve(Env& env, Process& process) {
  Machine& machine = launcher_.builder().own_machine();
  if (!std::exchange(process.machine, &machine)) {
    if (disks_)
      disks_->install(machine);
    else
      machine.jump_wall(-PreparedDisks::kAgeMs);
  }
  process.started_at = launcher_.now();
  const uint64_t disk_errors = machine.disk().errors();
  const bool is_new_disk = machine.disk().tree().find("")->entries.empty();
  TRY(launcher_.write_files(env, process.server->program));
  const Exit exit = run_commands(env, process, is_new_disk);
  if (!shutting_down_) return judge_end(process, exit, machine.disk().errors() > disk_errors);
  process.is_shut_down = true;
  launcher_.wait_for(env, Launcher::kNoLimit);
  return {};
}

Exit Servers::run_commands(Env& env, Process& process, bool is_new_disk) {
  if (is_new_disk && process.server->prepare)
    if (const Exit exit = launcher_.run(env, *process.server->prepare); exit.code != 0)
      return {exit.code, "of `prepare` " + exit.text};
  process.is_prepared = true;
  const Command& command = process.server->program.command;
  if (disks_) return launcher_.run(env, command);
  const auto wait_for_stop = [&] { launcher_.wait_until(env, [&] { return shutting_down_; }); };
  if (!only_prepare_) return launcher_.run(env, command, {}, wait_for_stop);
  wait_for_stop();
  return {};
}

// A server that ends with kIo is started again (sim/run/system.h).
Result<void> Servers::judge_end(const Process& process, const Exit& exit, bool disk_has_failed) {
  RunControl& control = launcher_.control();
  const Machine& machine = *process.machine;
  const Restart restart = process.is_prepared || disks_ ? process.server->restart : Restart::kNever;
  const std::optional<WorldTime> over = control.faults_over_at();
  const std::string text = "the program " + exit.text;
  if (restart == Restart::kAlways) return fail(ErrorCode::kIo, text);
  std::string details = launcher_.last_lines(machine.actor());
  if (restart == Restart::kAfterFaults) {
    if (control.is_damaged(machine.actor())) return fail(ErrorCode::kIo, text);
    if (disk_has_failed || (over && launcher_.now() <= *over + launcher_.time_option("recovery"))) {
      excused_uptime_ = std::max(excused_uptime_.value_or(0), launcher_.now() - process.started_at);
      process.machine->world().trace().remark(
          fmt::format("a program of [machine.{}] ended by itself after a fault, with status {}; restart = \"never\" "
                      "makes that a failure",
                      process.server->group, exit.code));
      return fail(ErrorCode::kIo, text);
    }
    if (exit.code == 0) details += "a server must not go into the background\n";
    details += fmt::format(
        "{}; to allow this, write may_fail = [\"{}\"] under [properties]\n",
        over ? "all faults had been over for " + format_seconds(launcher_.now() - *over) : "no fault had struck",
        machine.name());
  }
  control.report(Verdict::violated("server ended", machine.name() + ": " + text, details));
  return fail(ErrorCode::kInvalid, text);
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
      fmt::format("{}other machines cannot reach a port on 127.0.0.1; if none is needed, write listens = false under "
                  "[machine.{}]\n",
                  launcher_.last_lines(process.machine->actor()), process.server->group));
}

std::optional<Verdict> Servers::set_up(Env& env, const std::vector<Program>& programs) {
  constexpr WorldTime kMostWait = 5000 * kMillisecond;  // some programs listen only after the setup, or never
  wait_for_all(env, kMostWait, [](const Process& one) { return one.server->listens == false || listens(one); });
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

std::optional<Verdict> Servers::wait_for_start(Env& env) {
  for (Process& process : processes_)
    process.must_listen = process.server->listens.value_or(std::ranges::any_of(
        processes_, [&](const Process& one) { return one.server->group == process.server->group && listens(one); }));
  const WorldTime limit = launcher_.time_limit("setup_timeout");
  const Process* late = wait_for_all(env, limit, [](const Process& one) { return !one.must_listen || listens(one); });
  if (!late) return {};
  return not_started(*late, "has not started: it listens on no port after " + format_seconds(limit));
}

std::optional<Verdict> Servers::wait_for_recovery(Env& env) {
  constexpr WorldTime kLeastUptime = 1000 * kMillisecond;  // many programs listen before they read their files
  constexpr WorldTime kLoopTime = 5000 * kMillisecond;     // for the pause before a restart, and a slower start
  const RunControl& control = launcher_.control();
  const std::optional<WorldTime> over = control.faults_over_at();
  const auto is_back = [&](const Process& one) {
    if (!one.machine || control.is_damaged(one.machine->actor())) return true;
    if (one.must_listen && !listens(one)) return false;
    return one.server->restart == Restart::kAlways || !over ||
           (one.machine->running() && launcher_.now() >= one.started_at + kLeastUptime);
  };
  const WorldTime limit = launcher_.time_limit("heal_timeout");
  const Process* late = wait_for_all(env, limit + kLeastUptime, is_back);
  const WorldTime recovered = over.value_or(0) + launcher_.time_option("recovery");
  if (excused_uptime_) launcher_.wait_for(env, recovered + kLoopTime + *excused_uptime_ - launcher_.now());
  if (!late) return {};
  return not_started(*late, fmt::format("does not listen {} after everything was healed", format_seconds(limit)));
}

void Servers::shut_down(Env& env) {
  constexpr WorldTime kMostWait = 10'000 * kMillisecond;
  shutting_down_ = true;
  wait_for_all(env, kMostWait, &Process::is_shut_down);
}

std::optional<Verdict> Servers::none_started() const {
  const auto first = std::ranges::find_if(processes_, [](const Process& one) { return one.server->listens != false; });
  if (first == processes_.end() || std::ranges::any_of(processes_, listens)) return {};
  return not_started(*first, "has not started: it listens on no port, and no operation of a client succeeds");
}

std::string Servers::last_lines() const {
  constexpr size_t kMostServers = 3;
  std::string text;
  for (uint32_t n = 1; n <= std::min(processes_.size(), kMostServers); ++n) text += launcher_.last_lines(n);
  return text;
}

std::vector<const DiskTree*> Servers::disks() const {
  std::vector<const DiskTree*> all;
  all.reserve(processes_.size());
  for (const Process& process : processes_) all.push_back(&process.machine->disk().tree());
  return all;
}

}  // namespace mneme::sim::guest
