// ACL and its sub-commands, with the replies of Redis 7.0. docs/store/SECURITY.md lists the differences.
#include "core/service/admin/commands.h"

#include <fmt/format.h>

#include <set>

#include "core/base/printable.h"
#include "core/kv/replies/errors.h"
#include "core/service/admin/access/password.h"
#include "core/service/admin/access/replication.h"
#include "core/store/sites.h"

namespace mneme::node::acl_command {

using kv::Args;
using namespace protocol;

namespace {

using Edits = std::vector<shard::UserEdit>;

void put_texts(std::string& out, const auto& texts) {
  put_array(out, texts.size());
  for (const auto& text : texts) put_bulk(out, text);
}

void put_field(std::string& out, std::string_view name, std::string_view value) {
  put_bulk(out, name);
  put_bulk(out, value);
}

// If the change fails, writes an error reply and returns false.
bool commit(Server& server, Client& client, const EditUsers& edit, Passwords passwords, std::string& out) {
  if (!server.local.ready) {
    put_error(out, kStarting);
    return false;
  }
  const Result<void> changed = change_users_for(server.clients, server.reconciler, client, edit, passwords);
  if (!changed) put_operator_error(out, changed.error());
  return changed.has_value();
}

void log_change(Server& server, const Client& client, std::string_view verb, std::string_view name) {
  env::log(server.local.env.trace, env::Level::kInfo, "client", "{} has {} the user '{}'",
           env::to_string(client.stream->peer()), verb, printable(name));
}

void set_user(Server& server, Client& client, Args args, std::string& out) {
  const std::string_view name = args[2];
  if (acl::has_separator(name)) return put_error(out, "ERR Usernames can't contain spaces or null characters");
  if (name.empty() || name.size() > limits::kMaxUserNameBytes)
    return put_error(out, fmt::format("ERR a user's name must have 1 to {} bytes", limits::kMaxUserNameBytes));
  const auto edit = [&](const shard::Users& users) -> Result<Edits> {
    const acl::User user = TRY(stored_user(users, name).with_rules(args.subspan(3), &commands()));
    return Edits{{user.name, user.text()}};
  };
  if (!commit(server, client, edit, effect_on_passwords(name, args.subspan(3)), out)) return;
  log_change(server, client, "set", name);
  put_ok(out);
}

void delete_users(Server& server, Client& client, Args args, std::string& out) {
  const std::set<std::string_view> names(args.begin() + 2, args.end());
  if (names.contains(acl::kDefaultUser)) return put_error(out, "ERR The 'default' user cannot be removed");
  Edits deletions;
  const auto edit = [&](const shard::Users& users) {
    deletions.clear();
    for (const auto& user : users.all)
      if (names.contains(user->name)) deletions.push_back({user->name});
    return deletions;
  };
  if (!commit(server, client, edit, Passwords::kKept, out)) return;
  for (const shard::UserEdit& deletion : deletions) log_change(server, client, "deleted", deletion.name);
  put_integer(out, std::ssize(deletions));
}

size_t fields_of(const acl::Selector& selector) { return selector.databases_text().empty() ? 3 : 4; }

void put_selector(std::string& out, const acl::Selector& selector) {
  put_field(out, "commands", selector.commands_text());
  put_field(out, "keys", selector.keys_text());
  put_field(out, "channels", selector.channels_text());
  if (fields_of(selector) == 4) put_field(out, "databases", selector.databases_text());
}

void get_user(Server& server, Client& /*client*/, Args args, std::string& out) {
  const SharedUser user = server.clients.access.users.find(args[2]);
  if (!user) return put_null(out);
  const auto selectors = user->permissions.selectors();
  put_map(out, 3 + fields_of(selectors.front()));
  put_bulk(out, "flags");
  put_set(out, user->flags().size());
  for (const std::string_view flag : user->flags()) put_bulk(out, flag);
  put_bulk(out, "passwords");
  put_texts(out, user->credentials.hashes);
  put_selector(out, selectors.front());
  put_bulk(out, "selectors");
  put_array(out, selectors.size() - 1);
  for (const acl::Selector& selector : selectors.subspan(1)) {
    put_map(out, fields_of(selector));
    put_selector(out, selector);
  }
}

template <bool with_rules>
void list_users(Server& server, Client& /*client*/, Args /*args*/, std::string& out) {
  put_array(out, server.clients.access.users.all().size());
  for (const auto& [name, user] : server.clients.access.users.all())
    put_bulk(out, with_rules ? fmt::format("user {} {}", name, user->text()) : name);
}

void who_am_i(Server& /*server*/, Client& client, Args /*args*/, std::string& out) {
  put_bulk(out, client.login.user->name);
}

// ACL CAT [category]
void list_category(Server& /*server*/, Client& /*client*/, Args args, std::string& out) {
  if (args.size() == 2) return put_texts(out, acl::kCategoryNames);
  const acl::Categories category = acl::find_category(args[2]);
  if (category == 0) return put_error(out, fmt::format("ERR Unknown category '{}'", args[2]));
  std::vector<std::string_view> names;
  for (const kv::CommandSpec* spec : commands().all())
    if (!spec->is(kv::kInternal) && (acl::categories_of(*spec) & category) != 0) names.push_back(spec->name);
  put_texts(out, names);
}

// ACL GENPASS [bits]
void generate_password(Server& server, Client& client, Args args, std::string& out) {
  constexpr int64_t kMaxBits = 4096;
  const std::optional<int64_t> bits = args.size() == 2 ? 256 : parse_integer(args[2]);
  if (!bits) return put_error(out, kv::kNotAnInteger);
  if (*bits <= 0 || *bits > kMaxBits)
    return put_error(
        out,
        fmt::format(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to {}",
            kMaxBits));
  const auto digits = static_cast<size_t>((*bits + 3) / 4);
  std::string password;
  while (password.size() < digits)
    password += fmt::format("{:016x}", server.local.env.random.draw(Site::kPassword, client.id,
                                                                    client.commands * kMaxBits + password.size()));
  put_bulk(out, password.substr(0, digits));
}

// ACL DRYRUN user command [argument...]
void dry_run(Server& server, Client& client, Args args, std::string& out) {
  using Kind = acl::Denial::Kind;
  const SharedUser user = server.clients.access.users.find(args[2]);
  if (!user) return put_error(out, fmt::format("ERR User '{}' not found", args[2]));
  std::string error;
  const kv::CommandSpec* spec = commands().check(args.subspan(3), error);
  if (spec == nullptr && commands().flaw_of(args.subspan(3)) == kv::CommandFlaw::kUnknownName)
    return put_error(out, fmt::format("ERR Command '{}' not found", args[3]));
  out += error;
  if (spec == nullptr) return;
  const std::optional<acl::Denial> denial = user->permissions.check(*spec, args.subspan(3), client.database);
  if (!denial) return put_ok(out);
  const auto put = [&](std::string_view verb, std::string_view noun) {
    put_bulk(out, fmt::format("This user has no permissions to {} the '{}' {}", verb, denial->object, noun));
  };
  switch (denial->kind) {
    case Kind::kDatabase: return put("use this database with", "command");
    case Kind::kCommand: return put("run", "command");
    case Kind::kKey: return put("access", "key");
    case Kind::kSortOption: return put("use", "option");
    case Kind::kChannel: return put("access", "channel");
  }
}

void put_denial(std::string& out, const DenialLog::Entry& entry, Instant now) {
  const int64_t age_ms = (now - entry.at) / 1ms;
  put_map(out, 7);
  put_bulk(out, "count");
  put_integer(out, static_cast<int64_t>(entry.count));
  put_field(out, "reason", kDenialReasons[std::to_underlying(entry.reason)]);
  put_field(out, "context", entry.context);
  put_field(out, "object", entry.object);
  put_field(out, "username", entry.user);
  put_bulk(out, "age-seconds");
  put_double(out, fmt::format("{}.{:03}", age_ms / 1000, age_ms % 1000));
  put_field(out, "client-info", entry.client);
}

// ACL LOG [count | RESET]
void show_denials(Server& server, Client& /*client*/, Args args, std::string& out) {
  DenialLog& log = server.clients.access.denials;
  if (equals_ignoring_case(args.back(), "reset")) {
    log.clear();
    return put_ok(out);
  }
  const std::optional<int64_t> wanted = args.size() == 2 ? 10 : parse_integer(args[2]);
  if (!wanted) return put_error(out, kv::kNotAnInteger);
  const auto count = static_cast<size_t>(std::clamp<int64_t>(*wanted, 0, std::ssize(log.entries())));
  put_array(out, count);
  for (size_t i = 0; i < count; ++i) put_denial(out, log.entries()[i], server.local.env.clock.now());
}

template <kv::LocalFunction function>
void with_one_option(Server& server, Client& client, Args args, std::string& out) {
  if (args.size() <= 3) return function(server, client, args, out);
  put_error(out, fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try ACL HELP.", args[1]));
}

}  // namespace

}  // namespace mneme::node::acl_command

std::span<const mneme::kv::CommandSpec> mneme::node::acl_commands() {
  using namespace acl_command;
  constexpr kv::CommandFlags kForAll = kv::kAnywhere | kv::kNoScript | kv::kAfterEarlier;
  constexpr kv::CommandFlags kForAdmins = kForAll | kv::kAdmin;
  // clang-format off
  static constexpr kv::CommandSpec kRows[] = {
    {"acl", -2, kv::kLocal | kv::kContainer, 0, 0, 0, "server", "6.0.0", "Commands about users"},
    {"acl|cat", -2, kForAll, 0, 0, 0, "server", "6.0.0", "Lists the categories, or the commands of one", with_one_option<list_category>, {.secrets_from = 3}},
    {"acl|deluser", -3, kForAdmins, 0, 0, 0, "server", "6.0.0", "Deletes users on all nodes, and closes their connections", delete_users, {.secrets_from = 3}},
    {"acl|dryrun", -4, kForAdmins, 0, 0, 0, "server", "7.0.0", "Tells whether a user may run a command", dry_run, {.secrets_from = 4}},
    {"acl|genpass", -2, kForAll, 0, 0, 0, "server", "6.0.0", "Returns a random password", with_one_option<generate_password>, {.secrets_from = 3}},
    {"acl|getuser", 3, kForAdmins, 0, 0, 0, "server", "6.0.0", "Describes a user", get_user},
    {"acl|list", 2, kForAdmins, 0, 0, 0, "server", "6.0.0", "Lists the users with their rules", list_users<true>},
    {"acl|log", -2, kForAdmins, 0, 0, 0, "server", "6.0.0", "Lists the logins and commands that this node has refused", with_one_option<show_denials>, {.secrets_from = 3}},
    {"acl|setuser", -3, kForAdmins, 0, 0, 0, "server", "6.0.0", "Creates or changes a user on all nodes", set_user, {.secrets_from = 3}},
    {"acl|users", 2, kForAdmins, 0, 0, 0, "server", "6.0.0", "Lists the users' names", list_users<false>},
    {"acl|whoami", 2, kForAll, 0, 0, 0, "server", "6.0.0", "Returns the connection's user", who_am_i},
  };
  // clang-format on
  return kRows;
}
