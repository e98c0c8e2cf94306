// The vdso that guests get instead of that of Linux (vdso(7)). It lets a thread read the clocks without a stop.
//
//   page 0   a shared library with clock_gettime, gettimeofday and time. For getrandom, getcpu and the other functions
//            of Linux's vdso, programs then make system calls
//   page 1   VdsoClocks, which the simulator writes before it resumes a thread, if a clock has changed
//
// Virtual time stands still while a thread runs. So the functions answer only a limited number of reads, and then make
// the system call; otherwise a thread that spins until a certain time would never stop.
#pragma once

#include <cstdint>
#include <string_view>

namespace mneme::sim::guest {

inline constexpr uint64_t kVdsoPage = 4096;

// The machine code in vdso.cc knows this layout.
struct VdsoClocks {
  int64_t monotonic_ns = 0;
  int64_t wall_ns = 0;
  int64_t reads_left = 100;  // the guest counts down
  bool operator==(const VdsoClocks&) const = default;
};

// Page 0. It works at any address.
std::string_view vdso_image();

}  // namespace mneme::sim::guest
