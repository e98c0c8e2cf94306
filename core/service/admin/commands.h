// All commands that clients may send: those of the store, and those that a connection executes itself.
#pragma once

#include <span>
#include <string>

#include "core/kv/rows/command.h"
#include "core/service/server/server.h"

namespace mneme::node {

[[nodiscard]] const kv::CommandTable& commands();

// The rows that this table adds to those of the store, by file.
[[nodiscard]] std::span<const kv::CommandSpec> connection_commands();  // frontend/commands/local_commands.cc
[[nodiscard]] std::span<const kv::CommandSpec> command_commands();     // frontend/commands/command_docs.cc
[[nodiscard]] std::span<const kv::CommandSpec> operator_commands();    // operator.cc
[[nodiscard]] std::span<const kv::CommandSpec> client_commands();      // client_commands.cc: about other clients
[[nodiscard]] std::span<const kv::CommandSpec> pubsub_commands();      // frontend/commands/pubsub_commands.cc
[[nodiscard]] std::span<const kv::CommandSpec> latency_commands();     // observe/commands.cc
[[nodiscard]] std::span<const kv::CommandSpec> backup_commands();      // backup_commands.cc
[[nodiscard]] std::span<const kv::CommandSpec> import_commands();      // import_commands.cc
[[nodiscard]] std::span<const kv::CommandSpec> resharding_commands();  // reshard_commands.cc
[[nodiscard]] std::span<const kv::CommandSpec> acl_commands();         // access/commands.cc
[[nodiscard]] std::span<const kv::CommandSpec> sentinel_commands();    // sentinel/sentinel.cc
[[nodiscard]] std::span<const kv::CommandSpec> tracking_commands();    // frontend/commands/tracking_commands.cc
[[nodiscard]] std::span<const kv::CommandSpec> waiting_commands();     // frontend/commands/replica_count.cc
[[nodiscard]] std::span<const kv::CommandSpec> search_commands();      // frontend/commands/search_commands.cc
[[nodiscard]] std::span<const kv::CommandSpec> saving_commands();      // save_commands.cc

// Appends the reply for a change of the cluster that has failed. operator.cc explains the prefixes.
void put_operator_error(std::string& out, const Error& error);

// Executes a command that has a kv::LocalFunction, and puts its canonical reply into `out`, which is empty.
void execute_local(Server& server, Client& client, const kv::CommandSpec& spec, kv::Args args, std::string& out);
// Replaces the reply of a local command by an error, and returns false, if it is too long after `earlier` bytes of
// replies, or the node has no room for it.
bool bound_local_reply(Server& server, const kv::CommandSpec& spec, size_t earlier, std::string& reply);

}  // namespace mneme::node
