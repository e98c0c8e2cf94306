// Flags with which a tool finds its node and its password, where several flags or variables could decide.
#pragma once

#include <CLI/CLI.hpp>
#include <functional>

#include "core/base/error.h"
#include "core/env/network.h"

namespace mneme::cmd {

// Adds -h and -p, as redis-cli has them, and --node. Help is then only --help. After parsing, the returned function
// gives the address that these options name, or else that of MNEME_NODE, or else 127.0.0.1:6399. It fails with kInvalid
// if the address is malformed.
std::function<Result<env::Address>()> add_node_address(CLI::App& command);

// Adds --password-file, which sets the option --password of `command`. A flag on the command line comes before both
// variables. MNEME_PASSWORD comes before MNEME_PASSWORD_FILE, which may be meant for the nodes.
void add_password_file(CLI::App& command);

}  // namespace mneme::cmd
