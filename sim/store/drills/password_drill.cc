// The drill of the cluster's password. Two nodes run in one process, and get drawn passwords in their flags at each
// start. Clients of a cluster give no password, so only this drill can change it.
//
//   - All nodes accept the same password, and no other: the last one that a client has set.
//   - A flag counts only if the cluster has no password. A node with such a flag never serves a client without one.
#include <fmt/ranges.h>

#include <set>

#include "core/node/node.h"
#include "sim/store/clients/workloads/caller.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/drills/drills.h"

namespace mneme::sim {

namespace {

class PasswordDrill {
 public:
  explicit PasswordDrill(ToolMachine& machine) : machine_(machine) {
    for (size_t id = 1; id <= configs_.size(); ++id) {
      node::Config& config = configs_[id - 1];
      config = {.id = NodeId(id), .listen = {machine.name(), static_cast<uint16_t>(7100 + id)}, .secrets = {"drill"}};
      config.request_timeout = config.client_silence = kPatience;
      config.segment_bytes = 16 * limits::kKiB;
    }
    for (node::Config& config : configs_)
      for (const node::Config& member : configs_) config.cluster.push_back({member.id, member.listen});
    install(machine.disk(), {{kDirectories[0], std::nullopt}, {kDirectories[1], std::nullopt}});
  }

  Result<void> run_round() {
    for (node::Config& config : configs_) config.password = draw_password();
    if (is_only_in_flags_) possible_.insert("");
    is_only_in_flags_ = false;
    if (possible_.contains(""))
      for (const node::Config& config : configs_) possible_.insert(config.password);
    const Result<void> ended = machine_.run([this](Env& env) { return run_process(env); });
    TRY(machine_.verdict());
    machine_.crash(machine_.draw_crash());
    return fails_with(ended, ErrorCode::kClosed) ? Result<void>() : ended;
  }

 private:
  using Candidates = std::set<std::string>;  // the empty one stands for a client that gives none

  static constexpr Duration kPatience = 60s;
  static constexpr std::array kDirectories{"first", "second"};
  static constexpr std::array kCandidates{"", "a", "b", "c"};

  std::string draw_password() { return machine_.draw(0, 1) == 0 ? "" : kCandidates[machine_.draw(1, 3)]; }

  Result<void> run_process(Env& env) {
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      for (size_t at = 0; at < configs_.size(); ++at)
        scope.spawn_daemon("node", [&, at] {
          GuardedDisk directory(env, [](const DiskCall&) { return Result<void>(); }, kDirectories[at]);
          Env node_env = directory.env(kRealTuning);
          return node::run_node(node_env, configs_[at]);
        });
      Result<void> result = await_agreement(env);
      for (uint64_t left = machine_.draw(0, 3); result && left > 0; --left) result = change_password(env);
      return is_corrupt(result) ? machine_.violation(result.error().message) : result;
    });
  }

  Result<Caller> log_in(Env& env, const node::Config& node, const std::string& password) {
    Caller caller = TRY(Caller::open(env, machine_.world(), node.listen, 2 * kPatience));
    if (!password.empty()) TRY(caller.call({"AUTH", password}, {.error = ""}));
    return caller;
  }

  // Returns the passwords with which a client can read. An open node counts as accepting only the empty password.
  Result<Candidates> accepted_by(Env& env, const node::Config& node) {
    Candidates accepted;
    for (const std::string password : kCandidates) {
      if (is_error(TRY(TRY(log_in(env, node, password)).call({"DBSIZE"}, {.error = "NOAUTH"})))) continue;
      TRY(demand(possible_.contains(password), "n{} serves a client with the password '{}', but the cluster has '{}'",
                 node.id.value, password, fmt::join(possible_, "' or '")));
      accepted.insert(password);
      if (password.empty()) break;
    }
    return accepted;
  }

  // After a start, a flag needs a moment to reach the other node.
  Result<void> await_agreement(Env& env) {
    // An interrupted change takes effect when the shard map has a leader again, so it may follow the flags.
    const bool was_in_doubt = std::exchange(is_in_doubt_, false);
    if (was_in_doubt) sleep_for(env, kPatience);
    const bool has_flag = !was_in_doubt && (!configs_[0].password.empty() || !configs_[1].password.empty());
    for (const Instant end = env.clock.now() + kPatience; env.clock.now() < end; sleep_for(env, 100ms)) {
      std::set<Candidates> answers;
      for (const node::Config& node : configs_) {
        const Result<Candidates> accepted = accepted_by(env, node);
        if (is_corrupt(accepted)) return error_of(accepted);
        const Candidates& answer = *answers.insert(accepted.value_or(Candidates())).first;
        TRY(demand(!has_flag || node.password.empty() || !answer.contains(""), "n{} is open despite its flag",
                   node.id.value));
      }
      const Candidates& first = *answers.begin();
      if (answers.size() != 1 || first.size() != 1 || (has_flag && first.contains(""))) continue;
      // A node accepts the password of its own flag before the cluster has saved it.
      is_only_in_flags_ = possible_.contains("") && configs_[0].password == configs_[1].password && !first.contains("");
      is_in_doubt_ = is_only_in_flags_;
      possible_ = first;
      return {};
    }
    return corrupt("the nodes do not agree on one password");
  }

  Result<void> change_password(Env& env) {
    Caller caller = TRY(log_in(env, configs_[machine_.draw(0, 1)], *possible_.begin()));
    const std::string password = draw_password();
    const Words command = machine_.draw(0, 1) == 0 ? Words{"CONFIG", "SET", "requirepass", password}
                          : password.empty()       ? Words{"ACL", "SETUSER", "default", "nopass"}
                                                   : Words{"ACL", "SETUSER", "default", "resetpass", ">" + password};
    if (machine_.draw(0, 3) == 0) machine_.interrupt(static_cast<WorldTime>(machine_.draw(1, 10 * kMillisecond)));
    possible_.insert(password);
    is_in_doubt_ = true;
    TRY(caller.call(command));
    is_in_doubt_ = is_only_in_flags_ = false;
    possible_ = {password};
    for (const node::Config& node : configs_)
      TRY(demand(TRY(accepted_by(env, node)) == possible_, "n{} refuses the new password", node.id.value));
    return {};
  }

  ToolMachine& machine_;
  std::array<node::Config, 2> configs_;
  Candidates possible_{""};        // the cluster's password is one of these
  bool is_in_doubt_ = false;       // the last change has got no reply
  bool is_only_in_flags_ = false;  // If set, the cluster may have no password after a crash.
};

}  // namespace

Result<void> drill_passwords(ToolMachine& machine, uint64_t rounds) {
  PasswordDrill drill(machine);
  for (; rounds > 0; --rounds) TRY(drill.run_round());
  return {};
}

}  // namespace mneme::sim
