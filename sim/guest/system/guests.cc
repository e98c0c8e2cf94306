#include "sim/guest/system/guests.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "core/fiber/scope.h"
#include "sim/guest/clients/clients.h"
#include "sim/guest/system/deadlock.h"
#include "sim/guest/system/servers.h"
#include "sim/guest/system/test_template.h"

namespace mneme::sim::guest {

namespace {

class Guests final : public System {
 public:
  Guests(const Scenario& scenario, const PreparedDisks& disks, std::optional<Error>& trouble, uint64_t& start_calls)
      : scenario_(scenario), disks_(disks), trouble_(trouble), start_calls_(start_calls) {}

  void build(Builder& b) override {
    if (scenario_.damages_disk) b.may_damage(1);
    launcher_.emplace(scenario_, b, trouble_);
    servers_.emplace(scenario_, *launcher_, &disks_);
    clients_.emplace(scenario_, *launcher_);
    RunControl& control = launcher_->control();
    control.rule_out("ambushes", "stock programs have no probes; use gap_ambushes");
    if (scenario_.clients.count == 0 || !scenario_.clients.programs.empty())
      control.rule_out("name_outages",
                       "stock programs find names in /etc/hosts; only the built-in clients look them up");
    if (has_setup()) control.delay_faults([this] { return set_up_at_.has_value(); });
    b.clients("admin", 1, [this](Env& env, uint32_t) -> Result<void> {
      return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
        scope.spawn_daemon("deadlocks", [&] { watch_for_deadlocks(env); });
        lead(env);
      });
    });
  }

  Verdict judge() override {
    Result<Verdict> verdict = clients_->judge();
    if (verdict) return std::move(*verdict);
    if (!trouble_) trouble_ = std::move(verdict).error();
    return Verdict::holds();
  }

  std::string threads_of(uint32_t machine) const override { return launcher_->inspection.threads_of(machine); }
  GuestInspector* guests() const override { return launcher_->inspection.guests(); }

 private:
  void lead(Env& env) {
    TestTemplate test(env, scenario_, *launcher_);
    std::optional<Verdict> violation = has_setup() ? set_up(env, test) : std::nullopt;
    if (!violation) violation = check_after_faults(env, test);
    if (violation) launcher_->control().report(std::move(*violation));
    servers_->release();
  }

  // The next kill would hide a deadlock, so one look at the end is not enough.
  void watch_for_deadlocks(Env& env) {
    constexpr Duration kInterval = 250ms;
    std::optional<Verdict> found;
    while (!(found = deadlock())) env.clock.sleep_for(env.scheduler, kInterval);
    launcher_->control().report(std::move(*found));
  }

  std::optional<Verdict> deadlock() const {
    for (const auto& [machine, kernel] : launcher_->kernels()) {
      const Server* server = machine <= scenario_.servers.size() ? &scenario_.servers[machine - 1] : nullptr;
      if (server && server->restart == Restart::kAlways) continue;
      if (server && !server->is_spared && launcher_->control().is_damaged(machine)) continue;
      // The command of a machine with tests often just idles, and may do so in any way.
      const std::optional<std::string> found = find_deadlock(*kernel, server && !server->tests.empty());
      if (found) return Verdict::violated("deadlock", *found, launcher_->last_lines_and_threads(machine));
    }
    return {};
  }

  // False if nothing tells when the servers are ready, as with a program that checks its own files.
  bool has_setup() const {
    const auto tells = [](const Server& server) {
      return server.listens == true || !server.ready.empty() || !server.tests.empty();
    };
    return scenario_.clients.count > 0 || !scenario_.setup.empty() || !scenario_.setup_once.empty() ||
           scenario_.awaits_setup_complete || scenario_.is_compose_file ||
           std::ranges::any_of(scenario_.servers, tells);
  }

  std::string how_to_await(bool awaits) const {
    return scenario_.is_compose_file ? fmt::format("write setup_complete: {} under x-mneme", awaits)
                                     : fmt::format("write complete = {} under [setup]", awaits);
  }

  std::optional<Verdict> wait_for_setup_complete(Env& env) {
    const WorldTime limit = launcher_->time_limit("setup_timeout");
    const auto is_complete = [&] { return launcher_->setup_completed_at().has_value(); };
    if (!scenario_.awaits_setup_complete || launcher_->wait_until(env, is_complete, limit)) return {};
    const auto last = static_cast<uint32_t>(scenario_.servers.size());  // the likeliest sender
    return Verdict::violated("setup", "no program has sent setup_complete within " + format_seconds(limit),
                             launcher_->last_lines(last) + "if none is meant to, " + how_to_await(false) + "\n");
  }

  std::optional<Verdict> set_up(Env& env, TestTemplate& test) {
    if (auto violation = servers_->set_up(env, scenario_.setup)) return violation;
    if (auto violation = servers_->wait_for_start(env)) return violation;
    start_calls_ = launcher_->calls();
    if (auto violation = wait_for_setup_complete(env)) return violation;
    servers_->end_first_start();
    if (auto violation = test.run_first()) return violation;
    if (auto violation = clients_->begin(env)) return servers_->none_started().value_or(with_servers(*violation));
    if (auto violation = servers_->wait_for_start(env)) return violation;  // a slow group may have begun to listen
    servers_->end_setup();
    set_up_at_ = launcher_->now();
    return {};
  }

  std::optional<Verdict> check_after_faults(Env& env, TestTemplate& test) {
    test.drive();
    if (auto violation = servers_->wait_for_recovery(env)) return violation;
    if (auto violation = clients_->stop_after_progress(env)) return with_servers(*violation);
    if (auto violation = run_checks(env)) return with_servers(*violation);
    if (auto violation = test.run_last()) return violation;
    if (auto violation = clients_->read_back(env)) return with_servers(*violation);
    if (auto violation = clients_->wait_for_agreement(env)) return violation;
    if (auto violation = servers_->wait_for_routines(env)) return violation;
    if (auto violation = servers_->wait_for_recovery(env))
      return violation;  // a server may have ended during the checks
    if (auto violation = deadlock()) return violation;
    if (std::optional<Verdict> hang = test.hang()) {
      hang->details += servers_->threads();
      return hang;
    }
    if (auto doubt = early_faults()) return doubt;
    return lack_of_checks();
  }

  std::optional<Verdict> run_checks(Env& env) {
    const WorldTime limit = launcher_->time_limit("heal_timeout");
    const bool cannot_tell_readiness = scenario_.after_healing && !scenario_.wait_for;
    launcher_->wait_for(env, launcher_->time_option("settle") + (cannot_tell_readiness ? launcher_->backoff() : 0));
    if (scenario_.wait_for)
      if (auto violation = launcher_->insist(env, *scenario_.wait_for, "liveness", limit)) return violation;
    if (!scenario_.after_healing) return {};
    std::optional<Verdict> violation = launcher_->run_once(env, *scenario_.after_healing, "after healing", limit);
    if (violation && !scenario_.wait_for)
      violation->details += "after_healing runs once; to wait until the servers are ready, " +
                            launcher_->how_to_set("wait_for", "\"COMMAND\"") + "\n";
    return violation;
  }

  // If a run can fail only through the end of a program, it says so, and passes only if the user has asked for just
  // that.
  std::optional<Verdict> lack_of_checks() const {
    const auto was_evaluated = [](const AssertionCount& one) { return one.times_true + one.times_false > 0; };
    if (scenario_.clients.count > 0 || scenario_.after_healing || servers_->has_completed_after_setup() ||
        std::ranges::any_of(launcher_->control().assertions(), was_evaluated))
      return {};
    const auto must_survive = [](const Server& server) { return server.restart != Restart::kAlways; };
    const auto has_health_check = [&](const Server& server) { return must_survive(server) && server.health; };
    const bool is_asked = scenario_.wait_for || std::ranges::any_of(scenario_.servers, has_health_check);
    if (!is_asked && std::ranges::none_of(scenario_.servers, must_survive))
      return Verdict{RunVerdict::kInconclusive, "checks",
                     "nothing was checked: every program may fail, and there are no clients, tests or assertions"};
    if (!is_asked && launcher_->builder().option("servers_survive") == 0)
      return Verdict{RunVerdict::kInconclusive, "checks",
                     "nothing was checked: add clients, tests or assertions; if the servers need only stay up, " +
                         launcher_->how_to_set("servers_survive", "true")};
    launcher_->builder().own_machine().world().trace().remark(fmt::format(
        "the only check is that the servers survive: they neither end nor crash{}; no client reads their data",
        is_asked ? ", and they are healthy after the faults" : ""));
    return {};
  }

  // Returns an inconclusive verdict if setup_complete came after the faults had begun, because they may have kept the
  // test from beginning at all.
  std::optional<Verdict> early_faults() const {
    if (scenario_.ignores_setup_complete || !launcher_->control().faults_over_at() ||
        launcher_->setup_completed_at().value_or(0) <= set_up_at_.value_or(0))
      return {};
    return Verdict{RunVerdict::kInconclusive, "setup",
                   "a program sent setup_complete when the faults had begun; to wait for it, " + how_to_await(true)};
  }

  Verdict with_servers(Verdict violation) const {
    violation.details += servers_->last_lines();
    return violation;
  }

  const Scenario& scenario_;
  const PreparedDisks& disks_;
  std::optional<Error>& trouble_;
  uint64_t& start_calls_;
  std::optional<Launcher> launcher_;  // these three need the Builder
  std::optional<Servers> servers_;
  std::optional<Clients> clients_;
  std::optional<WorldTime> set_up_at_;
};

}  // namespace

std::unique_ptr<System> make_guests(const Scenario& scenario, const PreparedDisks& disks, std::optional<Error>& trouble,
                                    uint64_t& start_calls) {
  return std::make_unique<Guests>(scenario, disks, trouble, start_calls);
}

}  // namespace mneme::sim::guest
