// The stack of a guest's thread, with functions and lines as far as the guest's files name them. Only observes.
// `root` is the guest's root directory.
#pragma once

#include <string>
#include <vector>

#include "sim/guest/machine/process.h"

namespace mneme::sim::guest {

// The innermost frames first, such as "add (flaky.cc:31)" or "pthread_join (libc.so.6)".
std::vector<std::string> describe_stack(const HostFd& root, const Thread& thread);
// The same without frames in the system's libraries and headers, unless the stack has no other frames.
std::vector<std::string> describe_own_stack(const HostFd& root, const Thread& thread);
bool has_own_frame(const HostFd& root, const Thread& thread);
// Returns the first frame of describe_own_stack(), or an empty string.
std::string describe_place(const HostFd& root, const Thread& thread);
// The name of a global variable, or else "the memory at 0x...".
std::string describe_variable(const HostFd& root, const Thread& thread, uint64_t address);

}  // namespace mneme::sim::guest
