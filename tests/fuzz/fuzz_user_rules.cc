// Fuzzes the rules of ACL SETUSER, and the check of a command. Input: one rule on each line, and last a command.
#include "core/service/admin/commands.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::string_view rest(reinterpret_cast<const char*>(data), size);
  (void)acl::Permissions::parse(rest);
  std::vector<std::string_view> rules;
  while (rest.contains('\n')) rest.remove_prefix(rules.emplace_back(rest.substr(0, rest.find('\n'))).size() + 1);
  const Result<acl::User> user = acl::User().with_rules(rules, &node::commands());
  if (!user) return 0;
  const auto stored = acl::User().with_rules(acl::split_rules(user->text()), nullptr);
  require(stored && *stored == *user, "other nodes read the same user");
  const auto logged = acl::Permissions::parse(user->permissions.text());
  require(logged && *logged == user->permissions, "replicas read the same permissions");
  const std::vector<std::string_view> args = acl::split_rules(rest);
  std::string error;
  if (const kv::CommandSpec* spec = node::commands().check(args, error))
    require(!user->permissions.check(*spec, args) || user->is_restricted(), "only a restricted user is refused");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  return {"on\n>a secret\n~app:*\n%R~[a-c]?\n+@all\n-@dangerous\nset app:1 v get",
          "(+sort %RW~a*)\n(\n&news.*\n+psubscribe)\nsort a by w* store ab",
          "allkeys\nallchannels\nallcommands\nnopass\nzunionstore a 2 b c",
          "reset\n+select|0\n+config\n-config|set\nclearselectors\nselect 0"};
}
