// Executes CLIENT LIST, KILL and UNBLOCK for another node, whose client wants the connections of all nodes.
//
//   request    kClientsRequest, the action u8, the id of the caller u64, a blob for each argument
//   answer     the number of matching clients u64 (all ones: their lines are too long), then their lines
//
// For a pause, the u64 of the request is its length in milliseconds, and the answer is empty.
#pragma once

#include <string>
#include <string_view>

#include "core/service/server/server.h"

namespace mneme::node {

inline constexpr char kClientsRequest = 'L';

// Fails with kCorrupt if the request is malformed. Does not suspend.
Result<std::string> answer_about_clients(Server& server, std::string_view request);

}  // namespace mneme::node
