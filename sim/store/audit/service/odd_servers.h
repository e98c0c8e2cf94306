// The client library against a server that is no node: one that answers as only Redis does, or breaks the protocol.
// The server gives scripted replies and notes the commands that arrive, which shows what the library has repeated.
#pragma once

#include <string>

#include "sim/store/clients/player.h"

namespace mneme::sim {

// Runs server and library in the calling process, whose machine is `host`. Suspends.
Result<void> audit_odd_servers(Env& env, const std::string& host, KvPlayer& player);

}  // namespace mneme::sim
