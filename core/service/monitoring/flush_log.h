// Writes a line for each FLUSHALL, FLUSHDB and SWAPDB, so that an operator knows who it was, and which backup is older:
//
//   FLUSHDB of database 3 by user 'app' at 10.0.0.7:50312
#pragma once

#include "core/replica/request.h"
#include "core/service/clients/client.h"

namespace mneme::node {

inline bool replaces_databases(const kv::CommandSpec& spec) { return spec.is(kv::kOrdered) && spec.is(kv::kDangerous); }

// Logs a request that has its outcome. Writes nothing if the request has certainly had no effect.
void log_flush(Env& env, const Client& client, const kv::CommandSpec& spec, const replica::Request& request);
// `client` is null if the script's client is not connected to this node.
void log_flush_in_script(Env& env, const Client* client, const kv::CommandSpec& spec);

}  // namespace mneme::node
