#include "sim/guest/system/guests.h"

#include <algorithm>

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
    launcher_.emplace(b, trouble_);
    servers_.emplace(scenario_, *launcher_, &disks_);
    clients_.emplace(scenario_, *launcher_);
    if (has_setup()) launcher_->control().delay_faults([this] { return is_set_up_; });
    b.clients("admin", 1, [this](Env& env, uint32_t) -> Result<void> {
      std::optional<Verdict> violation = has_setup() ? set_up(env) : std::nullopt;
      if (!violation) violation = check_after_faults(env);
      if (violation) launcher_->control().report(std::move(*violation));
      return {};
    });
  }

  Verdict judge() override {
    Result<Verdict> verdict = clients_->judge();
    if (verdict) return std::move(*verdict);
    if (!trouble_) trouble_ = std::move(verdict).error();
    return Verdict::holds();
  }

 private:
  // False if nothing tells when the servers are ready, as with a program that checks its own files.
  bool has_setup() const {
    const auto listens = [](const Server& server) { return server.listens == true; };
    return scenario_.clients.count > 0 || !scenario_.setup.empty() || !scenario_.setup_once.empty() ||
           std::ranges::any_of(scenario_.servers, listens);
  }

  std::optional<Verdict> set_up(Env& env) {
    if (auto violation = servers_->set_up(env, scenario_.setup)) return violation;
    if (auto violation = servers_->wait_for_start(env)) return violation;
    if (auto violation = clients_->begin(env)) return servers_->none_started().value_or(with_servers(*violation));
    if (auto violation = servers_->wait_for_start(env)) return violation;  // a slow group may have begun to listen
    is_set_up_ = true;
    return {};
  }

  std::optional<Verdict> check_after_faults(Env& env) {
    launcher_->wait_until(env, [&] { return launcher_->now() > launcher_->builder().faults_end(); });
    if (auto violation = servers_->wait_for_recovery(env)) return violation;
    if (auto violation = clients_->stop_after_progress(env)) return with_servers(*violation);
    launcher_->wait_for(env, launcher_->time_option("settle"));
    if (const auto& program = scenario_.after_healing)
      if (auto violation = launcher_->insist(env, *program, "after healing", launcher_->time_limit("heal_timeout")))
        return with_servers(*violation);
    if (auto violation = clients_->read_back(env)) return with_servers(*violation);
    return servers_->wait_for_recovery(env);  // a server may have ended during the checks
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
  bool is_set_up_ = false;
};

}  // namespace

std::unique_ptr<System> make_guests(const Scenario& scenario, const PreparedDisks& disks,
                                    std::optional<Error>& trouble) {
  return std::make_unique<Guests>(scenario, disks, trouble);
}

}  // namespace mneme::sim::guest
