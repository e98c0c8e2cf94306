#include "core/service/admin/access/replication.h"

#include <algorithm>

#include "core/control/reconciler.h"
#include "core/service/admin/access/logins.h"

namespace mneme::node {

namespace {

constexpr Duration kUsersPoll = 5ms;
constexpr Duration kLongestUsersPoll = 200ms;
// A late founder, or a node that has lost its map file, creates this version of the map itself, although the cluster
// may already have users.
constexpr uint64_t kFoundedMapVersion = 1;

bool has_other_members(const Clients& clients) {
  for (const auto& [id, node] : clients.local.map.map().nodes())
    if (id != clients.local.identity.node && node.state != shard::NodeState::kRemoved) return true;
  return false;
}

bool has_applied_meta_log(const Clients& clients) {
  const replica::Replica* meta = clients.local.replicas.find(shard::kMetaGroup);
  return meta != nullptr && meta->leads() && meta->raft().status().committed_in_term &&
         meta->machine().applied() == meta->raft().status().commit;
}

bool has_waited_after_start(const Clients& clients, Instant ready_at) {
  if (clients.local.map.has_heard_of_users()) return true;
  if (clients.access.map_version_at_start == kFoundedMapVersion || clients.local.map.version() == kFoundedMapVersion)
    return has_applied_meta_log(clients);
  if (clients.access.map_version_at_start == 0) return true;  // the node has just fetched its map
  return !has_other_members(clients) ||
         clients.local.env.clock.now() >= ready_at + clients.local.config.election_timeout;
}

uint64_t settled_users_revision(const Clients& clients) {
  return std::min(clients.access.users.revision(), clients.local.map.saved_users_revision());
}

bool have_all_nodes(Clients& clients, uint64_t revision) {
  if (settled_users_revision(clients) < revision) return false;
  return std::ranges::all_of(clients.local.peers.broadcast.ask({&kUsersRequest, 1}),
                             [&](std::string_view answer) { return Reader(answer).u64() >= revision; });
}

void wait_for_all_nodes(Clients& clients, uint64_t revision) {
  const Instant deadline = clients.local.env.clock.now() + clients.local.config.request_timeout;
  for (Duration pause = kUsersPoll; !have_all_nodes(clients, revision);
       pause = std::min(2 * pause, kLongestUsersPoll)) {
    if (clients.local.env.clock.now() >= deadline)
      return env::log(
          clients.local.env.trace, env::Level::kWarn, "node",
          "a change of the users is committed, but not all nodes have saved it yet; see `mneme cluster status`");
    clients.local.env.clock.sleep_for(clients.local.env.scheduler, pause);
  }
}

}  // namespace

void follow_users(Clients& clients) {
  Access& access = clients.access;
  if (clients.local.config.unlock_default)
    env::log(clients.local.env.trace, env::Level::kWarn, "node",
             "--unlock-default gives the user 'default' all permissions here; repair the users, then start without it");
  for (const Instant ready_at = clients.local.env.clock.now(); !has_waited_after_start(clients, ready_at);)
    clients.local.env.clock.sleep_for(clients.local.env.scheduler, kUsersPoll);
  // A node that has entered its cluster since its start has loaded nothing of it yet.
  access.users.load(clients.local.map.map());
  review_logins(clients);
  access.has_started = true;
  for (;;) {
    access.updated.notify_all();
    clients.local.map.wait_for_other_users(access.users.revision());
    const shard::Map& map = clients.local.map.map();
    access.users.load(map);
    // This node's own attempt may be waiting for a leader, and must not bring its password back after a removal.
    if (access.users.is_seeding() && knows_users(clients) && map.settings().has_passwords &&
        stored_user(map.users(), acl::kDefaultUser).credentials.needs_password)
      access.users.end_seeding();
    review_logins(clients);
  }
}

std::string answer_about_users(const Clients& clients) {
  std::string answer;
  Writer(answer).u64(settled_users_revision(clients));
  return answer;
}

bool wait_for_users(Clients& clients, const Client& client) {
  const auto knows = [&] { return knows_users(clients); };
  const Instant deadline = client.last_active + clients.local.config.request_timeout;
  return knows() || clients.access.updated.wait_until(clients.local.env.clock.timers(), deadline, knows);
}

bool needs_current_users(const LocalNode& local, const kv::CommandSpec& spec) {
  if (!spec.is(kv::kLocal) || spec.is(kv::kUsesShards)) return local.ready;
  if (!local.ready && !spec.is(kv::kLoading)) return false;
  if (!local.identity.founded() && spec.is(kv::kBeforeFounding)) return false;
  return spec.group == "pubsub" || (spec.is(kv::kAdmin) && !spec.is(kv::kStaleUsers));
}

Result<void> change_users(Clients& clients, Reconciler& reconciler, const EditUsers& edit, Passwords passwords) {
  const Instant deadline = clients.local.env.clock.now() + clients.local.config.request_timeout;
  for (;;) {
    shard::Map changed = clients.local.map.map();
    const uint64_t revision = changed.users().revision;
    const shard::ChangeUsers change{revision, TRY(edit(changed.users()))};
    const shard::Command command =
        passwords == Passwords::kReplaced ? shard::Command(shard::TakePasswords{change}) : shard::Command(change);
    // After this check, the meta group refuses only if these users are old, or if it has no map yet.
    TRY(changed.apply(command));
    const Result<shard::Answer> answer = TRY(reconciler.tell({command}, deadline)).front();
    if (answer) {
      wait_for_all_nodes(clients, changed.users().revision);
      return {};
    }
    const Instant next_try =
        std::min(deadline, clients.local.env.clock.now() + clients.local.config.heartbeat_interval);
    clients.access.updated.wait_until(clients.local.env.clock.timers(), next_try,
                                      [&] { return clients.access.users.revision() > revision; });
    // This node has not heard of the other change in time. That is temporary, so the error is one that clients retry.
    if (clients.local.env.clock.now() >= deadline) return fail(ErrorCode::kUnavailable, answer.error().message);
  }
}

Result<void> change_users_for(Clients& clients, Reconciler& reconciler, Client& client, const EditUsers& edit,
                              Passwords passwords) {
  // Wait until this node has seeded the password of its flags. An earlier change could be undone by the seeding, or
  // could lose that password.
  const Instant deadline = clients.local.env.clock.now() + clients.local.config.request_timeout;
  if (!clients.access.updated.wait_until(clients.local.env.clock.timers(), deadline,
                                         [&] { return !clients.access.users.is_seeding(); }))
    return fail(ErrorCode::kUnavailable, "the cluster has not got the password of this node yet; nothing was changed");
  const auto edit_if_logged_in = [&](const shard::Users& users) -> Result<std::vector<shard::UserEdit>> {
    if (client.login.user->name.empty() || clients.must_authenticate(client))  // see review_logins()
      return fail(ErrorCode::kRefused, "another change has ended this login; log in again");
    if (client.killed) return fail(ErrorCode::kUnavailable, "this connection is being closed; nothing was changed");
    std::vector<shard::UserEdit> edits = TRY(edit(users));
    if (const auto own = std::ranges::find(edits, client.login.user->name, &shard::UserEdit::name); own != edits.end())
      client.login.proposed_rules = own->rules;
    return edits;
  };
  client.login.is_changing_users = true;
  Result<void> changed = change_users(clients, reconciler, edit_if_logged_in, passwords);
  client.login.proposed_rules.clear();
  client.login.is_changing_users = false;
  return changed;
}

}  // namespace mneme::node
