// MONITOR: shows the commands of this node's clients as they arrive, except those of administrators.
//
// A monitor is a subscriber (core/service/pubsub/subscriptions.h), so one that reads too slowly is disconnected.
#pragma once

#include <string>

#include "core/service/server.h"

namespace mneme::node {

void begin_monitoring(Server& server, Client& client, kv::Args args, std::string& out);
// Shortens long commands, and hides passwords.
void show_to_monitors(Server& server, const Client& client, const kv::CommandSpec& spec, kv::Args args);

}  // namespace mneme::node
