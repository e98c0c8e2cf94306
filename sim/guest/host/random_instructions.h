// Makes RDRAND and RDSEED follow the seed.
//
// Most virtual machines cannot hide these instructions from a program, and no setting makes them trap. So the simulator
// finds them in programs and libraries as these are mapped, and replaces one byte of each in the process's memory.
// Their three bytes also occur within other instructions and in data. So a match counts only if it is in a code
// section, if decoding from the majority of some earlier offsets arrives at it, and if the code then tests whether the
// instruction has succeeded.
#pragma once

#include "sim/guest/host/host_fd.h"
#include "sim/guest/host/tracee.h"

namespace mneme::sim::guest {

// Call at the beginning of a program.
void trap_random_instructions(const Tracee& tracee);
// Call when the thread has mapped `size` bytes of the file from `offset` on, privately and as code.
void trap_random_instructions(const Tracee& tracee, const HostFd& file, uint64_t address, uint64_t offset,
                              uint64_t size);

}  // namespace mneme::sim::guest
