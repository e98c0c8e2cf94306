// Prepares the process of a node (descriptors, signals) or of a simulation (allocator), measures its memory, and finds
// out how much memory and how many cores a process may use.
#pragma once

#include <cstddef>

namespace mneme::cmd {

// Protects the process from accidents in its environment. Call it before any file is opened.
//   - Opens descriptors 0 to 2 if they are closed. Otherwise a file of the node could get one of these numbers, and log
//     lines would be written into it.
//   - Makes writes to stdout and stderr non-blocking if they are pipes or terminals, so a reader that is stuck does not
//     block the node. Other processes that share the pipe or terminal are not affected.
//   - Ignores SIGHUP, which a closing terminal sends, and SIGUSR1, SIGUSR2, SIGPIPE, SIGALRM and SIGXFSZ.
void make_robust();
// Only the first of these.
void open_standard_descriptors();

// Larger caches of freed memory save a simulation a tenth of its time.
inline constexpr const char* kAllocatorOfSimulations = "glibc.malloc.tcache_count=4000";
// A node reads records all over its heap, and with huge pages most of these reads need no walk of the page tables.
inline constexpr const char* kAllocatorOfNodes = "glibc.malloc.tcache_count=256:glibc.malloc.hugetlb=1";
// Executes the program again with these settings of glibc's allocator, which glibc reads only when a program starts,
// from the variable GLIBC_TUNABLES. Returns if the variable is set already, or if the program cannot be executed.
void restart_with_allocator_settings(const char* tunables, char** argv);

// Raises the limit of open files to the hard limit, and returns it. 0: the limit is unknown.
size_t raise_descriptor_limit();

// The memory that this process may use, in bytes: the least of the physical memory, the limits of its control groups
// (memory.max, and memory.high, above which the kernel throttles it), `ulimit -d` and `ulimit -v`. 0: unknown.
size_t memory_of_machine();

// The number of cores that this process may use, at least 1: those of its CPU affinity, or the lowest CPU quota of its
// control groups if that is less. A quota of 1.5 cores counts as 2.
unsigned usable_cores();

// The memory that this process uses, in bytes: resident pages, except those that are shared or belong to mapped files.
//
// Near or above `bound`, the function first returns freed heap memory to the system. That can take milliseconds, so it
// happens at most every 100 ms. A `bound` of 0 means no bound. Implements node::Config::process_memory.
size_t process_memory(size_t bound);
// Sets up the allocator for a server, which must not stall.
void avoid_allocator_pauses();

// True if something that was printed on stdout could not be written, for example to a full disk. False if the reader of
// the pipe has gone, as `head` does when it has seen enough.
bool output_is_lost();

}  // namespace mneme::cmd
