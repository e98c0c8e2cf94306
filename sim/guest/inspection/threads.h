// Describes the threads of a guest to a person. Only observes.
//
//   process 1: redis-server *:6379
//     thread 1 (redis-server) waits for an event, in epoll_wait since 2.052 s
#pragma once

#include "sim/guest/kernel.h"

namespace mneme::sim::guest {

std::string describe_threads(Kernel& kernel);

}  // namespace mneme::sim::guest
