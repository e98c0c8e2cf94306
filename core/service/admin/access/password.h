// Manages the cluster's password, which is the password of the stored user `default`.
//
// CONFIG SET requirepass and ACL SETUSER change it. The password of a node's flags only seeds a cluster that has none,
// once in each run of the node. So a restart with an old file never brings a replaced password back.
#pragma once

#include <string>
#include <string_view>

#include "core/service/admin/access/replication.h"

namespace mneme::node {

// Tells whether ACL SETUSER with these rules replaces the passwords that the nodes have from their own flags.
[[nodiscard]] Passwords effect_on_passwords(std::string_view user, kv::Args rules);

// CONFIG SET requirepass; an empty password opens the cluster. Fails like change_users(). Suspends.
Result<void> replace_password(Clients& clients, Reconciler& reconciler, Client& client, const std::string& password);

// Gives the cluster the password of this node's flags, unless it has one. Suspends until that is settled.
void seed_password(Clients& clients, Reconciler& reconciler);

// For a cluster from before version 6: adds the password that its nodes have to the cluster's passwords. `hash` is
// empty if they have none. Fails like change_users(). Suspends.
Result<void> adopt_password(Clients& clients, Reconciler& reconciler, const std::string& hash);

}  // namespace mneme::node
