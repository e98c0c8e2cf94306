#include "core/service/admin/access/logins.h"

#include "core/base/printable.h"
#include "core/service/admin/access/replication.h"
#include "core/service/admin/client_description.h"

namespace mneme::node {

namespace {

using acl::Denial;

constexpr size_t kLoggedNameBytes = 64;

DenialReason reason_of(Denial::Kind kind) {
  if (kind == Denial::Kind::kDatabase) return DenialReason::kDatabase;
  if (kind == Denial::Kind::kCommand) return DenialReason::kCommand;
  return kind == Denial::Kind::kChannel ? DenialReason::kChannel : DenialReason::kKey;
}

void note_denial(Clients& clients, const Client& client, DenialLog::Entry entry) {
  entry.client = describe_client(clients.local, client);
  entry.client.pop_back();  // Drops the newline.
  entry.at = clients.local.env.clock.now();
  ++clients.stats.denials[std::to_underlying(entry.reason)];
  clients.access.denials.add(std::move(entry));
}

void note_refused_login(Clients& clients, const Client& client, std::string_view name) {
  note_denial(clients, client, {DenialReason::kAuth, "toplevel", "AUTH", std::string(name)});
  if (clients.access.refused_logins.raise(clients.local.env.clock.now()))
    env::log_event(clients.local.env.trace, {env::TraceEvent::kPeerProblem}, env::Level::kWarn, "client",
                   "refused a login from {}, {} so far (see ACL LOG), as user '{}'",
                   env::to_string(client.stream->peer()),
                   clients.stats.denials[std::to_underlying(DenialReason::kAuth)], printable(name, kLoggedNameBytes));
  (void)clients.access.refused_logins.clear();
}

bool may_stay_subscribed(const Client& client, const acl::User& user) {
  for (const Topic topic : kTopics)
    for (const std::string& name : client.subscriber->names(topic))
      if (!user.permissions.allows_channel(name, topic == Topic::kPattern)) return false;
  return true;
}

// Returns false if the connection must be closed.
bool review_login(const Clients& clients, Client& client) {
  Login& login = client.login;
  const SharedUser user = clients.access.users.find(login.user->name);
  if (user == login.user) return true;
  if (!user || user->created != login.user->created) return false;
  const shard::StoredUser* stored = clients.local.map.map().users().find(user->name);
  const bool is_own_change = stored != nullptr && stored->rules == login.proposed_rules;
  const bool is_revoked =
      !is_own_change && user->credentials != login.user->credentials && !user->credentials.accept(login.password_hash);
  login.user = user;
  if (!is_revoked) return !client.is_subscribed() || may_stay_subscribed(client, *user);
  login.is_accepted = false;
  // A client that never gave a password stays connected, and gets NOAUTH.
  return login.password_hash.empty() && !client.is_subscribed();
}

}  // namespace

void reset_login(const Clients& clients, Client& client) {
  client.login = {.user = clients.access.users.find(acl::kDefaultUser), .is_accepted = clients.access.users.is_open()};
}

std::optional<std::string_view> log_in(Clients& clients, Client& client, std::string_view name,
                                       std::string_view password) {
  const UserTable& users = clients.access.users;
  std::string hash = acl::hash_password(password);
  const auto is_right = [&] {
    const SharedUser user = users.find(name);
    return user && user->credentials.accept(hash);
  };
  if (!is_right()) wait_for_users(clients, client);
  if (!is_right()) {
    note_refused_login(clients, client, name);
    const bool is_certain = knows_users(clients) || (!clients.local.identity.founded() && name == acl::kDefaultUser &&
                                                     !clients.local.config.password.empty());
    return is_certain ? kWrongPassword : kUsersUnknown;
  }
  client.login = {.user = users.find(name), .is_accepted = true, .password_hash = std::move(hash)};
  // Otherwise subscriptions of the earlier user could not be revoked.
  if (client.is_subscribed() && !may_stay_subscribed(client, *client.login.user)) client.killed = true;
  return std::nullopt;
}

std::optional<std::string> refusal_for_user(Clients& clients, const Client& client, const kv::CommandSpec& spec,
                                            kv::Args args, std::string_view context, std::optional<uint8_t> database) {
  if (clients.must_authenticate(client) && !spec.is(kv::kNoAuth)) return std::string(kNotAuthenticated);
  const acl::User& user = *client.login.user;
  if (!user.is_restricted()) return std::nullopt;
  const std::optional<Denial> denial = user.permissions.check(spec, args, database.value_or(client.database));
  if (!denial) return std::nullopt;
  note_denial(clients, client, {reason_of(denial->kind), context, std::string(denial->object), user.name});
  return acl::error_for_client(*denial);
}

void note_script_reply(Clients& clients, const Client& client, const replica::Request& request) {
  if (request.outcome != replica::Outcome::kDone || request.succeeded()) return;
  for (const auto kind : {Denial::Kind::kDatabase, Denial::Kind::kCommand, Denial::Kind::kKey, Denial::Kind::kChannel})
    if (std::string_view(request.text).substr(1).starts_with(acl::error_for_script({kind})))
      note_denial(clients, client, {reason_of(kind), "lua", std::string(request.spec->name), client.login.user->name});
}

void review_logins(Clients& clients) {
  for (const auto& [id, client] : clients.table) {
    if (review_login(clients, *client)) continue;
    // Commands that the connection has already read run as a user without permissions.
    client->login.user = std::make_shared<const acl::User>();
    client->killed = true;
    if (!client->login.is_changing_users) client->stream->close();
  }
}

}  // namespace mneme::node
