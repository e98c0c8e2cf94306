// Takes options from a TOML file and from environment variables.
#pragma once

#include <cstdint>
#include <string>

namespace CLI {
class App;
}

namespace mneme::cmd {

// Lets a TOML file (--config) and environment variables set each option that `app` has so far. The key is the option's
// name, and the variable is the name behind `prefix`: with the prefix "MNEME_", --max-clients can also be set by
// `max-clients = 100` and MNEME_MAX_CLIENTS=100. The command line comes before the environment, and that before the
// file. An option that has a variable already keeps it. With kFlagsOnly, positional arguments must be on the command
// line, so that a forgotten variable never chooses the node that `cluster remove` removes.
enum class Configurable : uint8_t { kAll, kFlagsOnly };
void add_config(CLI::App& app, const std::string& prefix, Configurable which = Configurable::kAll);

}  // namespace mneme::cmd
