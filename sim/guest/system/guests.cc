#include "sim/guest/system/guests.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "sim/guest/antithesis/test_template.h"
#include "sim/guest/clients/clients.h"
#include "sim/guest/system/servers.h"

namespace mneme::sim::guest {

namespace {

class Guests final : public System {
 public:
  Guests(const Scenario& scenario, const PreparedDisks& disks, std::optional<Error>& trouble)
      : scenario_(scenario), disks_(disks), trouble_(trouble) {}

  void build(Builder& b) override {
    if (scenario_.damages_disk) b.may_damage(1);
    launcher_.emplace(scenario_, b, trouble_);
    servers_.emplace(scenario_, *launcher_, &disks_);
    clients_.emplace(scenario_, *launcher_);
    if (has_setup()) launcher_->control().delay_faults([this] { return set_up_at_.has_value(); });
    b.clients("admin", 1, [this](Env& env, uint32_t) -> Result<void> {
      TestTemplate test(env, scenario_, *launcher_);
      std::optional<Verdict> violation = has_setup() ? set_up(env, test) : std::nullopt;
      if (!violation) violation = check_after_faults(env, test);
      if (violation) launcher_->control().report(std::move(*violation));
      servers_->release();
      return {};
    });
  }

  Verdict judge() override {
    Result<Verdict> verdict = clients_->judge();
    if (verdict) return std::move(*verdict);
    if (!trouble_) trouble_ = std::move(verdict).error();
    return Verdict::holds();
  }

  std::string threads_of(uint32_t machine) const override { return launcher_->inspection.threads_of(machine); }
  Result<std::vector<std::string>> export_processes(uint32_t machine, const std::string& folder) const override {
    return launcher_->inspection.export_processes(machine, folder);
  }

 private:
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
    launcher_->wait_for(env, launcher_->time_option("settle"));
    if (const auto& program = scenario_.after_healing)
      if (auto violation = launcher_->insist(env, *program, "after healing", launcher_->time_limit("heal_timeout")))
        return with_servers(*violation);
    if (auto violation = test.run_last()) return violation;
    if (auto violation = clients_->read_back(env)) return with_servers(*violation);
    if (auto violation = clients_->wait_for_agreement(env)) return violation;
    if (auto violation = servers_->wait_for_routines(env)) return violation;
    if (auto violation = servers_->wait_for_recovery(env))
      return violation;  // a server may have ended during the checks
    if (test.hang()) return test.hang();
    return early_faults();
  }

  // The faults may have kept the test from beginning at all.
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
  std::optional<Launcher> launcher_;  // these three need the Builder
  std::optional<Servers> servers_;
  std::optional<Clients> clients_;
  std::optional<WorldTime> set_up_at_;
};

}  // namespace

std::unique_ptr<System> make_guests(const Scenario& scenario, const PreparedDisks& disks,
                                    std::optional<Error>& trouble) {
  return std::make_unique<Guests>(scenario, disks, trouble);
}

}  // namespace mneme::sim::guest
