// Tells systemd how the node is doing (sd_notify(3)). Without NOTIFY_SOCKET in the environment, nothing is sent.
//
//   READY=1     the node listens and has opened its data, or has no data yet and waits for other nodes
//   STATUS=...  the line that `systemctl status` shows, whenever it changes
//   STOPPING=1  the orderly end has begun
//
// READY never depends on another node. Otherwise `systemctl start` would block on the first machine of a cluster, and
// an operator who goes from machine to machine would never start the second one.
#pragma once

#include "core/cluster/config.h"

namespace mneme::cmd {

// The body of a fiber, to be spawned when the node listens. Ends when `server` (see Config::server) becomes null.
void report_to_systemd(node::Server* const& server);
void report_stopping_to_systemd();

}  // namespace mneme::cmd
