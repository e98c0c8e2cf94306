#include "sim/store/clients/user_changes.h"

#include <fmt/format.h>

#include "core/fiber/scope.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

namespace {

class UserChanges {
 public:
  explicit UserChanges(const shard::Map& map) : map_(map) {}

  Result<void> change(const Turn& turn) {
    Caller caller = TRY(turn.connect_anywhere());
    const std::string pattern = fmt::format("~{};", turn.name());
    if (TRY(caller.call({"ACL", "SETUSER", kUser, "on", ">secret", pattern}, {.error = ""})).text == "OK")
      acknowledged_.push_back(pattern);
    for (const std::string& kept : acknowledged_)
      if (!agreed_patterns().contains(kept))
        return fail(ErrorCode::kCorrupt, fmt::format("the user has lost the acknowledged pattern {}", kept));
    return {};
  }

  Result<void> look(const Turn& turn) const {
    constexpr size_t kKeysAt = 7;  // in the reply to ACL GETUSER
    Caller caller = TRY(turn.connect_anywhere());
    const protocol::Reply user = TRY(caller.call({"ACL", "GETUSER", kUser}));
    if (user.elements.size() > kKeysAt && !agreed_patterns().starts_with(user.elements[kKeysAt].text))
      return fail(ErrorCode::kCorrupt, fmt::format("a node shows the patterns {} instead of {}",
                                                   user.elements[kKeysAt].text, agreed_patterns()));
    if (!is_null(user)) TRY(caller.call({"AUTH", kUser, "secret"}));
    if (TRY(caller.call({"AUTH", kUser, "wrong"}, {.error = "WRONGPASS"})).text != "OK") return {};
    return fail(ErrorCode::kCorrupt, "a node accepts a wrong password");
  }

 private:
  static constexpr const char* kUser = "worker";

  std::string_view agreed_patterns() const {
    const shard::StoredUser* user = map_.users().find(kUser);
    const std::string_view rules = user != nullptr ? std::string_view(user->rules) : "";
    return rules.substr(std::min(rules.find('~'), rules.size()));
  }

  const shard::Map& map_;
  std::vector<std::string> acknowledged_;
};

}  // namespace

Result<void> change_users_during_faults(Env& env, World& world, const Options& options, const KvNodes& nodes,
                                        const shard::Map& map) {
  const auto count = static_cast<uint32_t>(options[KvOption::user_changes]);
  const Duration timeout = std::chrono::milliseconds(options[KvOption::request_timeout]) + 1s;
  UserChanges changes(map);
  Result<void> verdict;
  auto administer = [&](uint32_t client, uint32_t nth) {
    Result<void> result = changes.change({env, world, nodes, timeout, client, nth, 0});
    if (result) result = changes.look({env, world, nodes, timeout, client, nth, 1});
    if (!result && result.error().code == ErrorCode::kCorrupt) verdict = result;
  };
  for (uint32_t nth = 0; nth < count && verdict; ++nth) {
    const WorldTime at = options[WorldOption::duration] * nth / count * kMillisecond + 10 * kMillisecond;
    if (at < world.now()) continue;  // the previous change has taken too long
    env.clock.sleep_for(env.scheduler, Duration(at - world.now()));
    TRY(fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn("administrator", [&] { administer(101, nth); });
      administer(102, nth);
    }));
  }
  return verdict;
}

}  // namespace mneme::sim
