// Makes the container of a machine from an image, for Compose files and for the key `image` of a scenario.
#pragma once

#include "cmd/systems/containers/images.h"
#include "cmd/systems/containers/variables.h"
#include "sim/guest/command.h"
#include "sim/guest/host/host_fd.h"

namespace mneme::cmd {

// `user` is, for example, "redis" or "7:7". If `user` or `directory` is empty, the image's is used. Adds the image's
// variables, HOME and PATH to `variables`, unless they are there. Fails with kInvalid if the image has no such user.
Result<sim::guest::Container> container_of(const Image& image, const std::string& user, const std::string& directory,
                                           Variables& variables);

// Opens, with O_PATH, the file that the machine will have at this absolute path. The result is empty if there is none.
sim::guest::HostFd open_in_machine(const sim::guest::Command& command, const std::string& path);

// Accepts names such as "SIGINT", "INT" or "2". Returns nullopt if there is no such standard signal.
std::optional<int> signal_named(std::string_view name);

}  // namespace mneme::cmd
