// Properties and limits of the rules of ACL SETUSER. tests/real/users.py compares their meaning with Redis.
#include <fmt/format.h>

#include "core/base/hash.h"
#include "core/service/admin/commands.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::acl;

namespace {

Result<User> with(const User& user, std::string_view rules) {
  return user.with_rules(split_rules(rules), &node::commands());
}

bool allows(const User& user, std::string_view command) {
  const std::vector<std::string_view> args = split_rules(command);
  std::string error;
  return !user.permissions.check(*node::commands().check(args, error), args);
}

TEST_CASE("a user's text makes the same user, and a rule changes permissions only in its direction", "[users]") {
  const auto granting = split_rules(
      "on >p nopass ~a* %R~b %W~b %R~* %W~* ~) &n* &* +get +@read +@all +config +config|get +select|1 +@pubsub +copy "
      "(+select) ()");
  const auto revoking = split_rules(
      "off <p reset resetkeys resetchannels clearselectors -get -@fast -config -config|get -select nocommands");
  User user;
  size_t changes = 0;
  for (uint64_t seed = 0; seed < 2000; ++seed) {
    const bool grants = mix(seed) % 3 != 0;
    const auto& rules = grants ? granting : revoking;
    const User next = with(user, rules[mix(~seed) % rules.size()]).value_or(user);
    INFO(user.text() << " -> " << next.text());
    REQUIRE(with({}, next.text()).value() == next);
    for (const std::string_view command :
         {"get a", "copy b a", "config get x", "select 1", "publish n m", "sort_ro a by *"}) {
      REQUIRE((next.is_restricted() || allows(next, command)));
      if (allows(user, command) == allows(next, command)) continue;
      REQUIRE(allows(next, command) == grants);
      ++changes;
    }
    user = next;
  }
  CHECK(changes > 200);
}

TEST_CASE("the limits of a user hold over several changes, and a backtracking pattern denies", "[users]") {
  const std::string half(limits::kMaxUserBytes / 2, 'a');
  const User user = with({}, fmt::format("+get ~*?{}b", half)).value();
  CHECK(with(user, "&" + half).error().code == ErrorCode::kTooLarge);
  CHECK(allows(user, fmt::format("get a{}b", half)));
  CHECK_FALSE(allows(user, fmt::format("get {0}{0}{0}b", half)));
}

TEST_CASE("the shard map takes users up to its limit, and carries them in both encodings", "[users]") {
  shard::Map map;
  REQUIRE(map.apply(shard::FoundCluster{
      ClusterId(1), first_version_with(&Rules::users), 1, 1, {{NodeId(1), Incarnation(1), "a:1", "a:1"}}}));
  const shard::Map before = map;
  shard::ChangeUsers change;
  for (size_t i = 0; i < limits::kMaxUsers; ++i) change.edits.push_back({std::to_string(i), "on"});
  REQUIRE(map.apply(change));
  CHECK(map.apply(change).error().code == ErrorCode::kRefused);
  CHECK(map.apply(shard::ChangeUsers{1, {{"more", "on"}}}).error().code == ErrorCode::kTooLarge);
  std::string whole, difference;
  map.encode(whole);
  map.encode_change_since(before, difference);
  CHECK(whole[0] == 2);  // a format that older builds refuse
  CHECK(difference[0] == 2);
  CHECK(shard::Map::decode(whole).value() == map);
  CHECK(before.with_change(difference).value() == map);
}

TEST_CASE("a command has the same categories in scripts and transactions as on a connection", "[users]") {
  for (const kv::CommandSpec* spec : kv::store_commands().all())
    CHECK(categories_of(*spec) == categories_of(*node::commands().find(spec->name)));
}

}  // namespace
