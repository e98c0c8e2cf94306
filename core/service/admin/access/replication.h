// Changes the cluster's users, and keeps this node's users current.
//
// The node that gets ACL SETUSER computes the user's new rules, so no plain password leaves it. The meta group takes
// them only if no other change came between. They reach all nodes with the shard map. The client gets its reply when
// each reachable node answers kUsersRequest with the new revision (u64), which says that it has saved and uses it.
//
// A node's users may be old, so it holds back commands:
//   - while a ping has announced a revision that the node does not have;
//   - after a start, until the first ping. If none comes within an election timeout, the saved users count. A node that
//     has only the founding map goes on waiting, unless it leads the meta group.
#pragma once

#include <functional>

#include "core/control/reconciler.h"
#include "core/service/clients/clients.h"
#include "core/service/notify/pubsub/pubsub.h"
#include "core/service/notify/pubsub/shared_filter.h"

namespace mneme::node {

inline constexpr char kUsersRequest = SharedFilter::kFilterRequest + 1;
inline constexpr std::string_view kUsersUnknown = "LOADING the node does not know the cluster's users yet";

// Needs a fiber of its own, from when the node is ready. Runs until cancelled.
void follow_users(Clients& clients);
[[nodiscard]] std::string answer_about_users(const Clients& clients);

[[nodiscard]] inline bool knows_users(const Clients& clients) {
  return clients.access.has_started && clients.access.users.revision() >= clients.local.map.newest_users_revision();
}
// Suspends until knows_users(). Returns false if Config::request_timeout has passed since the client's commands
// arrived.
bool wait_for_users(Clients& clients, const Client& client);
// False for commands that show no data and change nothing, and for those that a starting node refuses anyway.
// A node that is still in no cluster after the wait has neither data nor users, and executes the command.
[[nodiscard]] bool needs_current_users(const LocalNode& local, const kv::CommandSpec& spec);

// Commits the edits that `edit` returns for the current users, and calls it again if another change came between.
// Fails like `edit`, Map::apply() or Reconciler::tell(). Suspends.
using EditUsers = std::function<Result<std::vector<shard::UserEdit>>(const shard::Users&)>;
// With kReplaced, the edits set all passwords of `default`, so those from the nodes' own flags stop working
// (user_table.h).
enum class Passwords : uint8_t { kKept, kReplaced };
Result<void> change_users(Clients& clients, Reconciler& reconciler, const EditUsers& edit, Passwords passwords);
// Like change_users(), on behalf of a client. The client's own login outlasts the change.
Result<void> change_users_for(Clients& clients, Reconciler& reconciler, Client& client, const EditUsers& edit,
                              Passwords passwords);

}  // namespace mneme::node
