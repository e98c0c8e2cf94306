// The interface between the library for the SDKs of Antithesis (library.cc) and the simulator (calls.h).
//
// The library sends requests through a system call that Linux has never implemented. Its coverage calls count down a
// number in the vdso's page, which the simulator draws anew whenever a thread runs, so few of them stop the thread.
#pragma once

#include <sys/syscall.h>

#include <cstdint>

namespace mneme::sim::guest {

inline constexpr char kSdkLibrary[] = "/usr/lib/libvoidstar.so";
inline constexpr char kOwnSdkLibrary[] = "/dev/.mneme/libvoidstar.so";  // also the program $ANTITHESIS_STOP_FAULTS
inline constexpr char kSdkOutputFolder[] = "/dev/.mneme/output";
inline constexpr char kSdkOutputFile[] = "/dev/.mneme/output/sdk.jsonl";

inline constexpr long kSdkCall = SYS_tuxcall;
// The first argument of kSdkCall. The comments name the further arguments.
enum class SdkRequest : uint8_t {
  kMessage,     // the address and size of a JSON object
  kSwitch,      // none: other threads may run now
  kStopFaults,  // seconds
};

}  // namespace mneme::sim::guest
