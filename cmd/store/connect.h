// Connects command-line tools to nodes, and authenticates them if a password was given.
//
//   add_password(*sub_command);                                   // defines -a,--password
//   auto stream = TRY(connect(network, {"127.0.0.1", 6399}));     // sends AUTH if there is a password
#pragma once

#include <CLI/CLI.hpp>
#include <memory>
#include <string>

#include "core/env/network.h"

namespace mneme::cmd {

// Adds the option -a,--password to a sub-command. Without it, the variable MNEME_PASSWORD counts.
void add_password(CLI::App& app);
// The password from the option or the variable; empty: none.
const std::string& password();

// A password from `$(cat FILE)` may have a byte order mark or end with a line break. If it does and the node rejects
// it, password() is from now on without them. connect() calls this. Fails like env::Network::connect(). Suspends.
Result<void> choose_password(env::Network& network, const env::Address& address);

// Fails like env::Network::connect(), and with kRefused if the node rejects the password. Suspends.
Result<std::unique_ptr<env::Stream>> connect(env::Network& network, const env::Address& address);

}  // namespace mneme::cmd
