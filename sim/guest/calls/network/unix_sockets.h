// A guest's Unix sockets are real ones of Linux. The simulator only keeps their calls from blocking, and from leaving
// the sandbox.
#pragma once

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

// Returns 0 if the guest may send to the socket address, or the error. A read-only mount does not protect the host's
// Unix sockets.
int64_t check_destination(Call& call, uint64_t address, size_t size);
// Executes a call that Linux might block without a way to poll for it. Tries again every millisecond instead.
int64_t execute_patiently(Call& call, const HostFd& fd, bool may_wait);
// Answers bind(). Linux would choose a random name for an address that has only a family.
int64_t bind_unix_socket(Call& call, const HostFd& fd);
// Call before connecting or sending a datagram. At these points, Linux would give a random name to a socket with
// SO_PASSCRED.
void name_sender(Call& call, const HostFd& fd);
// Answers a call of the family of read(). `flags`: MSG_*.
int64_t read_unix_socket(Call& call, const HostFd& fd, int flags);

}  // namespace mneme::sim::guest
