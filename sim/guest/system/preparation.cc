#include "sim/guest/system/preparation.h"

#include <algorithm>

#include "sim/guest/system/servers.h"

namespace mneme::sim::guest {

namespace {

constexpr WorldTime kTimeToFinish = 5000 * kMillisecond;  // a service may listen before it has made all its files

// True if the service may take part in the preparation. Tests and one-shot services must run in each seed, and so must
// a service that may leave state in the memory of another.
bool may_start_once(const Scenario& scenario, uint32_t machine) {
  const Server& server = scenario.servers[machine - 1];
  bool is_service = server.health.has_value();
  for (const Server& other : scenario.servers) {
    for (const Dependency& dependency : other.dependencies) {
      if (dependency.machine == machine && dependency.until == Dependency::Until::kCompleted) return false;
      is_service |= dependency.machine == machine;
    }
  }
  return is_service && server.tests.empty() && server.after_first_start.empty() &&
         std::ranges::count(server.program.command.container->volumes, Volume::Kind::kShared, &Volume::kind) == 0 &&
         server.dependencies.empty();
}

class Preparation final : public System {
 public:
  Preparation(const Scenario& scenario, PreparedDisks& disks, std::optional<Error>& trouble, uint64_t& start_calls)
      : scenario_(scenario), disks_(disks), trouble_(trouble), start_calls_(start_calls) {}

  void build(Builder& b) override {
    launcher_.emplace(scenario_, b, trouble_);
    servers_.emplace(scenario_, *launcher_, nullptr);
    launcher_->control().delay_faults([this] { return is_done_; });
    // The clients do nothing, but admin1 thus keeps its address.
    b.clients("c", scenario_.clients.count, [](Env&, uint32_t) { return Result<void>(); });
    b.clients("admin", 1, [this](Env& env, uint32_t) -> Result<void> {
      if (auto violation = prepare(env)) launcher_->control().report(std::move(*violation));
      servers_->release();
      return {};
    });
  }

  Verdict judge() override {
    if (!is_done_ || trouble_) return Verdict::holds();
    if (auto stored = disks_.store(servers_->disks(), launcher_->builder().world().trace().remarks()); !stored)
      trouble_ = std::move(stored).error();
    return Verdict::holds();
  }
  GuestInspector* guests() const override { return launcher_->inspection.guests(); }

 private:
  std::optional<Verdict> prepare(Env& env) {
    launcher_->builder().own_machine().jump_wall(-PreparedDisks::kAgeMs);
    if (!scenario_.setup_once.empty())
      if (auto violation = servers_->set_up(env, scenario_.setup_once)) return violation;
    if (auto violation =
            scenario_.is_compose_file ? servers_->wait_for_start(env) : servers_->wait_for_preparation(env))
      return violation;
    start_calls_ = launcher_->calls();
    if (scenario_.is_compose_file) launcher_->wait_for(env, kTimeToFinish);
    servers_->shut_down(env);
    is_done_ = true;
    return {};
  }

  const Scenario& scenario_;
  PreparedDisks& disks_;
  std::optional<Error>& trouble_;
  uint64_t& start_calls_;
  std::optional<Launcher> launcher_;
  std::optional<Servers> servers_;
  bool is_done_ = false;
};

}  // namespace

bool needs_preparation(const Scenario& scenario) {
  const auto prepares = [](const Server& server) { return server.prepare.has_value(); };
  return !scenario.setup_once.empty() || std::ranges::any_of(scenario.servers, prepares);
}

std::optional<Scenario> first_start_of(const Scenario& scenario) {
  std::set<uint32_t> chosen;
  for (uint32_t machine = 1; scenario.is_compose_file && machine <= scenario.servers.size(); ++machine)
    if (may_start_once(scenario, machine)) chosen.insert(machine);
  if (chosen.empty()) return {};
  Scenario first{
      .servers = scenario.servers, .layout = scenario.layout, .ignores_setup_complete = true, .is_compose_file = true};
  first.remarks = {"services begin with the disks of an earlier start; with --set first_start=settled they do not"};
  for (uint32_t machine = 0; Server& server : first.servers) {
    if (!chosen.contains(++machine))
      server = {.name = server.name, .group = server.group, .program = {}, .is_spared = server.is_spared};
    else if (!server.health)
      server.listens = true;
    server.may_complete = false;
    server.restart = Restart::kAfterFaults;
  }
  return first;
}

bool pays_to_keep(uint64_t first_calls, uint64_t later_calls) {
  constexpr uint64_t kLeastSaved = 300;  // about what the start of one machine costs
  return first_calls >= later_calls + std::max(kLeastSaved, first_calls / 4);
}

std::unique_ptr<System> make_preparation(const Scenario& scenario, PreparedDisks& disks, std::optional<Error>& trouble,
                                         uint64_t& start_calls) {
  return std::make_unique<Preparation>(scenario, disks, trouble, start_calls);
}

}  // namespace mneme::sim::guest
