// Reads the replies that need more than client::Connection: INFO, and values too long for memory. Both suspend.
#pragma once

#include <map>

#include "cmd/store/import/follow/spool.h"
#include "cmd/store/import/replica/server_state.h"
#include "core/client/connection.h"

namespace mneme::cmd::importing {

using client::Commands;
using client::Connection;
using client::Dialer;
using client::is_error;

Result<InfoFields> info_of(Connection& server, std::string_view section = {});

// Like Connection::exchange(), but a bulk string of over Spool::kLeastBytes is in `spools` under the number of its
// command, and its reply has no text.
using Spools = std::map<size_t, std::unique_ptr<Spool>>;
Result<std::vector<protocol::Reply>> exchange_spooled(Connection& server, const Commands& commands, Spools& spools);

}  // namespace mneme::cmd::importing
