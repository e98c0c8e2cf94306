#include "core/service/admin/config/cluster_settings.h"

#include <algorithm>
#include <set>

#include "core/control/reconciler.h"
#include "core/service/admin/access/password.h"

namespace mneme::node {

namespace {

using shard::Appearance;

// Nodes that disagree are asked less and less often. This is the longest pause, in election timeouts.
constexpr int kLongestSettingsPause = 16;

bool set_settings(Server& server, const shard::SetSettings& command) {
  const auto told =
      server.reconciler.tell({command}, server.local.env.clock.now() + server.local.config.request_timeout);
  return told && told->front();
}

// The flags of all nodes; empty if one has not answered. Suspends.
std::vector<std::string> ask_for_flags(const LocalNode& local) {
  std::vector<std::string> answers = local.peers.broadcast.ask({&kFlagsRequest, 1});
  answers.push_back(answer_about_flags(local));
  std::erase(answers, "");
  const auto members = std::ranges::count_if(
      local.map.map().nodes(), [](const auto& entry) { return entry.second.state != shard::NodeState::kRemoved; });
  if (std::ssize(answers) != members) answers.clear();
  return answers;
}

void adopt_common_flags(Server& server) {
  const LocalNode& local = server.local;
  const std::vector<std::string> answers = ask_for_flags(local);
  if (answers.empty()) return;
  std::set<bool> are_clusters;
  std::set<std::string> hashes;
  for (const std::string& answer : answers) {
    are_clusters.insert(answer.front() != 0);
    if (answer.size() > 1) hashes.insert(answer.substr(1));
  }
  const shard::Settings settings = local.map.map().settings();
  if (settings.appearance == Appearance::kUndecided && are_clusters.size() == 1) {
    // With several nodes, a low replication factor may be the operator's choice.
    const uint32_t replicas = local.map.map().nodes().size() == 1 ? local.config.replication_factor : 0;
    set_settings(server,
                 {settings.revision, *are_clusters.begin() ? Appearance::kCluster : Appearance::kStandalone, replicas});
  }
  if (!settings.has_passwords && hashes.size() <= 1)
    (void)adopt_password(server.clients, server.reconciler, hashes.empty() ? "" : *hashes.begin());
}

// Sends this node's --appear to the meta group. Returns true if nothing is left to send. Suspends.
bool tell_appearance(Server& server) {
  const Appearance own = appearance_of(server.local.config);
  if (own == Appearance::kUndecided) return true;
  // Even an equal setting is sent, because this node's map may be old.
  const shard::Settings settings = server.local.map.map().settings();
  return settings.appearance != Appearance::kUndecided &&
         set_settings(server, {settings.revision, own, settings.replicas});
}

}  // namespace

std::string answer_about_flags(const LocalNode& local) {
  // The password of an unlocked node is only for a repair.
  if (!local.ready || local.config.unlock_default) return {};
  const std::string& password = local.config.password;
  return static_cast<char>(local.clustered() ? 1 : 0) + (password.empty() ? "" : acl::hash_password(password));
}

Result<void> raise_databases(Server& server, uint32_t databases) {
  const LocalNode& local = server.local;
  const Instant deadline = local.env.clock.now() + local.config.request_timeout;
  if (!local.ready) return fail(ErrorCode::kUnavailable, "the node is starting");
  for (;;) {
    const shard::Settings now = local.map.map().settings();
    if (now.databases >= databases) return {};
    const shard::SetSettings command{now.revision, now.appearance, now.replicas, databases};
    const Result<shard::Answer> answer = TRY(server.reconciler.tell({command}, deadline)).front();
    while (local.map.map().settings().revision == now.revision) {
      if (local.env.clock.now() < deadline)
        local.map.wait_for_change(local.map.version(), deadline);
      else
        return answer ? Result<void>() : std::unexpected(answer.error());
    }
  }
}

void settle_cluster_settings(Server& server) {
  const LocalNode& local = server.local;
  while (local.map.map().cluster_version() < kLeastPeerClusterVersion) local.map.wait_for_change(local.map.version());
  bool has_told = false;
  for (Duration pause = local.config.heartbeat_interval;;
       pause = std::min(2 * pause, kLongestSettingsPause * local.config.election_timeout)) {
    const auto map = local.map.shared();
    has_told = has_told || tell_appearance(server);
    const bool is_settled = map->settings().has_passwords && map->settings().appearance != Appearance::kUndecided;
    const bool has_databases = raise_databases(server, local.config.databases).has_value();
    if (is_settled && has_told && has_databases) return;
    if (!is_settled && local.replicas.has_leader_of(shard::kMetaGroup)) adopt_common_flags(server);
    local.map.wait_for_change(map->version(), local.env.clock.now() + pause);
  }
}

}  // namespace mneme::node
