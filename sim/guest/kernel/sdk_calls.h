// Receives the messages that guests send through the SDKs of Antithesis (interface.h), and passes them to
// Command::hooks.
#pragma once

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

std::string_view sdk_library();  // Returns the content of libvoidstar.so.
// The library cannot be put into the host's /usr/lib, so a call that names it there is executed with kOwnSdkLibrary as
// argument `at`.
bool is_sdk_library(std::string_view path);
int64_t execute_on_sdk_library(Call& call, size_t at);

// What a process writes to sdk.jsonl never reaches the file.
bool is_sdk_output(const Kernel& kernel, const HostFd& file, const struct stat& status);
void add_sdk_output(Kernel& kernel, Process& process, std::string_view bytes);

// Draws how many coverage calls a thread may make before others run. All magnitudes are equally likely, so threads also
// switch within short time slices, and long computations seldom stop.
int64_t draw_coverage_calls(Env& env);

}  // namespace mneme::sim::guest
