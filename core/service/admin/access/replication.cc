#include "core/service/admin/access/replication.h"

#include <algorithm>

#include "core/control/reconciler.h"
#include "core/service/admin/access/logins.h"

namespace mneme::node {

namespace {

constexpr Duration kUsersPoll = 5ms;
constexpr Duration kLongestUsersPoll = 200ms;
// A late founder, or a node that has lost its map file, makes this version itself while the cluster may have users.
constexpr uint64_t kFoundedMapVersion = 1;

bool has_other_members(const Server& server) {
  for (const auto& [id, node] : server.map.map().nodes())
    if (id != server.identity.node && node.state != shard::NodeState::kRemoved) return true;
  return false;
}

bool has_applied_meta_log(const Server& server) {
  const replica::Replica* meta = server.replicas.find(shard::kMetaGroup);
  return meta != nullptr && meta->leads() && meta->raft().status().committed_in_term &&
         meta->machine().applied() == meta->raft().status().commit;
}

bool has_waited_after_start(const Server& server, Instant ready_at) {
  if (server.map.has_heard_of_users()) return true;
  if (server.access.map_version_at_start == kFoundedMapVersion || server.map.version() == kFoundedMapVersion)
    return has_applied_meta_log(server);
  if (server.access.map_version_at_start == 0) return true;  // the node has just fetched its map
  return !has_other_members(server) || server.env.clock.now() >= ready_at + server.config.election_timeout;
}

uint64_t settled_users_revision(const Server& server) {
  return std::min(server.access.users.revision(), server.map.saved_users_revision());
}

bool have_all_nodes(Server& server, uint64_t revision) {
  if (settled_users_revision(server) < revision) return false;
  return std::ranges::all_of(server.peers.broadcast.ask({&kUsersQuestion, 1}),
                             [&](std::string_view answer) { return Reader(answer).u64() >= revision; });
}

void wait_for_all_nodes(Server& server, uint64_t revision) {
  const Instant deadline = server.env.clock.now() + server.config.request_timeout;
  for (Duration pause = kUsersPoll; !have_all_nodes(server, revision); pause = std::min(2 * pause, kLongestUsersPoll)) {
    if (server.env.clock.now() >= deadline)
      return env::log(
          server.env.trace, env::Level::kWarn, "node",
          "a change of the users is committed, but not all nodes have saved it yet; see `mneme cluster status`");
    server.env.clock.sleep_for(server.env.scheduler, pause);
  }
}

}  // namespace

void follow_users(Server& server) {
  Access& access = server.access;
  if (server.config.unlock_default)
    env::log(server.env.trace, env::Level::kWarn, "node",
             "--unlock-default gives the user 'default' all permissions here; repair the users, then start without it");
  for (const Instant ready_at = server.env.clock.now(); !has_waited_after_start(server, ready_at);)
    server.env.clock.sleep_for(server.env.scheduler, kUsersPoll);
  // A client that set a password before the node had entered its cluster may be none of the users.
  if (server.map.newest_users_revision() != 0 && access.users.password() != server.config.password) {
    env::log(server.env.trace, env::Level::kWarn, "node", "the cluster has users, so CONFIG SET requirepass is undone");
    access.users.set_password(server.config.password);
    review_logins(server, GivenPasswords::kRecheck);
  }
  access.has_started = true;
  for (;;) {
    access.updated.notify_all();
    server.map.wait_for_other_users(access.users.revision());
    access.users.load(server.map.map().users());
    review_logins(server, GivenPasswords::kRecheck);
  }
}

std::string answer_about_users(const Server& server) {
  std::string answer;
  Writer(answer).u64(settled_users_revision(server));
  return answer;
}

bool wait_for_users(Server& server, const Client& client) {
  const auto knows = [&] { return knows_users(server); };
  const Instant deadline = client.last_active + server.config.request_timeout;
  return knows() || server.access.updated.wait_until(server.env.clock.timers(), deadline, knows);
}

bool needs_current_users(const Server& server, const kv::CommandSpec& spec) {
  if (!spec.is(kv::kLocal) || spec.is(kv::kUsesShards)) return server.ready;
  if (!server.ready && !spec.is(kv::kLoading)) return false;
  if (!server.identity.founded() && spec.is(kv::kBeforeFounding)) return false;
  return spec.group == "pubsub" || (spec.is(kv::kAdmin) && !spec.is(kv::kStaleUsers));
}

Result<void> change_users(Server& server, const EditUsers& edit) {
  const Instant deadline = server.env.clock.now() + server.config.request_timeout;
  for (;;) {
    shard::Map changed = server.map.map();
    const uint64_t revision = changed.users().revision;
    const shard::ChangeUsers command{revision, TRY(edit(changed.users()))};
    TRY(changed.apply(command));  // so the meta group refuses only if this node's users are old
    const Result<shard::Answer> answer = TRY(server.reconciler.tell({command}, deadline)).front();
    if (answer) {
      wait_for_all_nodes(server, changed.users().revision);
      return {};
    }
    server.access.updated.wait_until(server.env.clock.timers(), deadline,
                                     [&] { return server.access.users.revision() > revision; });
    if (server.env.clock.now() >= deadline) return std::unexpected(answer.error());
  }
}

}  // namespace mneme::node
