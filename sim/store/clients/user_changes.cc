// Two administrators change one user during the faults, at the same moments and through any nodes. Each change adds a
// pattern of keys.
//
//   - The agreed shard map has the pattern of every acknowledged change, so no change overwrites another.
//   - The patterns that any node shows are the first ones of that map.
//   - When the faults have ended, every node shows all of them (oracles/audit/views.cc).

#include "sim/store/clients/parts.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

namespace {

class UserChanges final : public RunPart {
 public:
  using RunPart::RunPart;

  void begin() override {
    if (options_[KvOption::user_changes] > 0 && !cluster_.external_node)
      start("administrator", [this](Env& env) { return run(env); });
  }

 private:
  Result<void> run(Env& env) {
    for (uint32_t nth = 0; nth < options_[KvOption::user_changes]; ++nth) {
      const WorldTime at = time_of(WorldOption::duration) * nth / options_[KvOption::user_changes] + 10 * kMillisecond;
      if (at < world_.now()) continue;  // the previous change has taken too long
      sleep_for(env, Duration(at - world_.now()));
      TRY(fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
        for (const uint32_t client : {101, 102})
          scope.spawn("administrator", [&, client] { administer(env, client, nth); });
      }));
    }
    return {};
  }

  void administer(Env& env, uint32_t client, uint32_t nth) {
    const Duration timeout = duration_of(KvOption::request_timeout) + 1s;
    Result<void> result = change({env, world_, nodes_, timeout, client, nth, 0});
    if (result) result = look({env, world_, nodes_, timeout, client, nth, 1});
    if (is_corrupt(result)) report_error("replies", result);
  }

  Result<void> change(const ClientStep& step) {
    Caller caller = TRY(step.connect_anywhere());
    const std::string pattern = fmt::format("~{};", step.name());
    if (TRY(caller.call({"ACL", "SETUSER", kUser, "on", ">secret", pattern}, {.error = ""})).text == "OK")
      acknowledged_.push_back(pattern);
    for (const std::string& kept : acknowledged_)
      if (!agreed_patterns().contains(kept)) return corrupt("the user has lost the acknowledged pattern {}", kept);
    return {};
  }

  Result<void> look(const ClientStep& step) const {
    constexpr size_t kKeysAt = 7;  // in the reply to ACL GETUSER
    Caller caller = TRY(step.connect_anywhere());
    const protocol::Reply user = TRY(caller.call({"ACL", "GETUSER", kUser}));
    if (user.elements.size() > kKeysAt && !agreed_patterns().starts_with(user.elements[kKeysAt].text))
      return corrupt("a node shows the patterns {} instead of {}", user.elements[kKeysAt].text, agreed_patterns());
    if (!is_null(user)) TRY(caller.call({"AUTH", kUser, "secret"}));
    if (TRY(caller.call({"AUTH", kUser, "wrong"}, {.error = "WRONGPASS"})).text != "OK") return {};
    return corrupt("a node accepts a wrong password");
  }

  static constexpr const char* kUser = "worker";

  std::string_view agreed_patterns() const {
    const shard::StoredUser* user = map_.users().find(kUser);
    const std::string_view rules = user != nullptr ? std::string_view(user->rules) : "";
    return rules.substr(std::min(rules.find('~'), rules.size()));
  }

  std::vector<std::string> acknowledged_;
};

}  // namespace

PartPtr make_administrators(KvCluster& cluster) { return std::make_unique<UserChanges>(cluster); }

}  // namespace mneme::sim
