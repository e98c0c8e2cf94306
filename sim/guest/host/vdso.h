// The vdso that guests get instead of that of Linux (vdso(7)). It lets a thread read the clocks without a stop.
//
//   page 0   a shared library with clock_gettime, gettimeofday and time. For getrandom, getcpu and the other functions
//            of Linux's vdso, programs then make system calls
//   page 1   VdsoClocks
//
// The simulator and all processes of a machine map the same file. Each read advances both clocks. At their limit, the
// functions make the system call, which waits (machine/clocks.h).
#pragma once

#include <cstdint>
#include <string_view>

namespace mneme::sim::guest {

inline constexpr uint64_t kVdsoPage = 4096;
inline constexpr char kVdsoPath[] = "/dev/.mneme/vdso";  // in the guest

// The machine code in vdso.cc knows this number and this layout. There, every 11th read takes a microsecond longer:
// .NET, for one, doubles the laps of a loop until two reads differ by that much.
inline constexpr int64_t kVdsoStep = 100;  // ns per read
struct VdsoClocks {
  int64_t monotonic_ns;
  int64_t wall_ns;
  int64_t limit_ns;        // of monotonic_ns
  int64_t short_reads;     // left until the next long one
  int64_t coverage_calls;  // left until the running thread lets others run; see antithesis/interface.h
  int64_t free_reads;      // left until a read makes the system call, at which the thread can be stalled
};

// Page 0. It works at any address.
std::string_view vdso_image();

// A library for LD_PRELOAD, with which a C++ random device calls getrandom() instead of executing RDSEED. It is not
// preloaded by default, because programs with AddressSanitizer would refuse to start.
std::string_view seeded_random_library();

}  // namespace mneme::sim::guest
