// Describes the threads of a guest to a person. Only observes.
//
//   process 1: redis-server *:6379
//     thread 1 (redis-server) waits for an event, in epoll_wait since 2.052 s
#pragma once

#include "sim/guest/kernel/kernel.h"

namespace mneme::sim::guest {

std::string describe_threads(Kernel& kernel);
// These two return the parts of the lines above that follow the thread's name and the process's id.
std::string describe_activity(Kernel& kernel, Thread& thread);
std::string command_line_of(const Process& process);

}  // namespace mneme::sim::guest
