// libvoidstar.so, the library that the SDKs of Antithesis look for; see interface.h.
//
// It must load into any program, with any libc, so it uses no other library. It has no relocations either, so it also
// runs as a program: `$ANTITHESIS_STOP_FAULTS SECONDS`.
#include <fcntl.h>
#include <sys/mman.h>

#include <cstddef>

#include "sim/guest/antithesis/interface.h"
#include "sim/guest/host/vdso.h"

namespace {

namespace guest = mneme::sim::guest;

long system_call(long number, long a = 0, long b = 0, long c = 0, long d = 0, long e = 0, long f = 0) {
  asm volatile("mov %4, %%r10; mov %5, %%r8; mov %6, %%r9; syscall"
               : "+a"(number)
               : "D"(a), "S"(b), "d"(c), "r"(d), "r"(e), "r"(f)
               : "rcx", "r8", "r9", "r10", "r11", "memory");
  return number;
}

long address_of(const void* pointer) { return reinterpret_cast<long>(pointer); }

void ask(guest::SdkRequest request, long a = 0, long b = 0) {
  system_call(guest::kSdkCall, static_cast<long>(request), a, b);
}

guest::VdsoClocks* map_shared_page() {
  constexpr auto kPage = static_cast<long>(guest::kVdsoPage);
  const long fd = system_call(SYS_open, address_of(guest::kVdsoPath), O_RDWR | O_CLOEXEC);
  const long page = system_call(SYS_mmap, 0, kPage, PROT_READ | PROT_WRITE, MAP_SHARED, fd, kPage);
  system_call(SYS_close, fd);
  // NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel returns the address as a number
  return page < 0 ? nullptr : reinterpret_cast<guest::VdsoClocks*>(page);
}

void may_switch() {
  static guest::VdsoClocks* shared = nullptr;
  if (!shared) shared = map_shared_page();
  if (shared && --shared->coverage_calls <= 0) ask(guest::SdkRequest::kSwitch);
}

size_t edges = 0;  // The number of edges in all modules so far.

}  // namespace

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): compilers call these names
extern "C" {

void fuzz_json_data(const char* json, size_t size) {
  ask(guest::SdkRequest::kMessage, address_of(json), static_cast<long>(size));
}

void fuzz_flush() {}

uint64_t fuzz_get_random() {
  uint64_t number = 0;
  system_call(SYS_getrandom, address_of(&number), sizeof number);
  return number;
}

// Returns the number of the module's first edge.
size_t init_coverage_module(size_t count, const char* /*symbol_file*/) { return (edges += count) - count; }

// Returns true, which tells the program to call again at this edge.
bool notify_coverage(size_t /*edge*/) { return may_switch(), true; }

// NOLINTBEGIN(clang-diagnostic-reserved-identifier): compilers call these names
void __sanitizer_cov_trace_pc_guard_init(uint32_t* first, const uint32_t* end) {
  for (; first != end; ++first) *first = static_cast<uint32_t>(++edges);
}
void __sanitizer_cov_trace_pc_guard_internal(uint32_t* /*guard*/, uint64_t /*edge*/) { may_switch(); }
void __sanitizer_cov_trace_pc_guard(uint32_t* /*guard*/) { may_switch(); }
void __sanitizer_cov_trace_pc() { may_switch(); }
// NOLINTEND(clang-diagnostic-reserved-identifier)

// The program's main function. `stack` points to argc, which argv follows.
[[gnu::used, gnu::visibility("hidden")]] void mneme_stop_faults(const char* const* stack) {
  constexpr char kUsage[] = "usage: $ANTITHESIS_STOP_FAULTS SECONDS\n";
  constexpr long kMaxSeconds = 1'000'000;
  const char* const digits = address_of(stack[0]) == 2 ? stack[2] : "";
  const char* at = digits;
  long seconds = 0;
  for (; *at >= '0' && *at <= '9'; ++at) seconds = seconds < kMaxSeconds ? seconds * 10 + *at - '0' : seconds;
  const bool is_valid = at != digits && (*at == '\0' || *at == '.');
  if (is_valid)
    ask(guest::SdkRequest::kStopFaults, seconds + (*at == '.'));
  else
    system_call(SYS_write, 2, address_of(kUsage), sizeof kUsage - 1);
  system_call(SYS_exit_group, is_valid ? 0 : 2);
}

}  // extern "C"
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

asm(".pushsection .text; .globl mneme_start; .hidden mneme_start\n"
    "mneme_start: mov %rsp, %rdi; and $-16, %rsp; call mneme_stop_faults; .popsection");
