// A guest that ends with 0 if a trapped CPUID hides RDRAND and RDSEED and keeps other features.
//
// The program sends itself SIGSEGV right before CPUID, so the test also works on processors that cannot trap CPUID.
#include <cpuid.h>
#include <signal.h>

static unsigned leaf, b, c, d;

// SIGSEGV is blocked in here, so it arrives at the instruction behind INT3.
static void on_breakpoint(int signal) { raise(SIGSEGV); }

static void trapped_cpuid(unsigned wanted) {
  leaf = wanted, c = 0;
  __asm__ volatile("int3; cpuid" : "+a"(leaf), "=b"(b), "+c"(c), "=d"(d));
}

int main(void) {
  struct sigaction action = {.sa_handler = on_breakpoint};
  sigaddset(&action.sa_mask, SIGSEGV);
  sigaction(SIGTRAP, &action, 0);
  trapped_cpuid(1);
  if ((c & bit_RDRND) || !(d & bit_SSE2)) return 1;
  trapped_cpuid(7);
  return (b & bit_RDSEED) != 0;
}
