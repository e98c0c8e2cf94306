#include "sim/guest/system/preparation.h"

#include <algorithm>

#include "sim/guest/system/servers.h"

namespace mneme::sim::guest {

namespace {

class Preparation final : public System {
 public:
  Preparation(const Scenario& scenario, PreparedDisks& disks, std::optional<Error>& trouble)
      : scenario_(scenario), disks_(disks), trouble_(trouble) {}

  void build(Builder& b) override {
    launcher_.emplace(scenario_, b, trouble_);
    servers_.emplace(scenario_, *launcher_, nullptr);
    launcher_->control().delay_faults([this] { return is_done_; });
    b.clients("c", scenario_.clients.count, [](Env&, uint32_t) { return Result<void>(); });  // admin1 keeps its address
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

 private:
  std::optional<Verdict> prepare(Env& env) {
    launcher_->builder().own_machine().jump_wall(-PreparedDisks::kAgeMs);
    if (!scenario_.setup_once.empty())
      if (auto violation = servers_->set_up(env, scenario_.setup_once)) return violation;
    if (auto violation = servers_->wait_for_preparation(env)) return violation;
    servers_->shut_down(env);
    is_done_ = true;
    return {};
  }

  const Scenario& scenario_;
  PreparedDisks& disks_;
  std::optional<Error>& trouble_;
  std::optional<Launcher> launcher_;
  std::optional<Servers> servers_;
  bool is_done_ = false;
};

}  // namespace

bool needs_preparation(const Scenario& scenario) {
  const auto prepares = [](const Server& server) { return server.prepare.has_value(); };
  return !scenario.setup_once.empty() || std::ranges::any_of(scenario.servers, prepares);
}

std::unique_ptr<System> make_preparation(const Scenario& scenario, PreparedDisks& disks,
                                         std::optional<Error>& trouble) {
  return std::make_unique<Preparation>(scenario, disks, trouble);
}

}  // namespace mneme::sim::guest
