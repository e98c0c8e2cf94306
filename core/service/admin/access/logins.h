// Logs clients in, checks their commands, and ends the logins that a change of the users has revoked.
//
// Functions that return an optional text return the client's error message if they refuse, and note the refusal in ACL
// LOG.
#pragma once

#include <optional>

#include "core/service/clients/clients.h"

namespace mneme::node {

// Makes the client the default user, as after connecting.
void reset_login(const Clients& clients, Client& client);
// A refused login leaves the client as it was. Suspends if the node may not know the user yet (replication.h).
std::optional<std::string_view> log_in(Clients& clients, Client& client, std::string_view name,
                                       std::string_view password);

// Checks a command against the permissions of the client's user. `context`: see DenialLog.
std::optional<std::string> refusal_for_user(Clients& clients, const Client& client, const kv::CommandSpec& spec,
                                            kv::Args args, std::string_view context = "toplevel",
                                            std::optional<uint8_t> database = {});
// Adds an entry to ACL LOG if a script has ended with a denial. The reply is all that this node learns of the run.
void note_script_reply(Clients& clients, const Client& client, const replica::Request& request);

// Gives each client the current version of its user. Closes the connections of deleted users, and of subscribers that
// have lost a channel.
//
// A login also ends if the current users would refuse it. Redis keeps such logins. But a node may hear of a change
// late, and a login that it has accepted meanwhile must not last.
void review_logins(Clients& clients);

}  // namespace mneme::node
