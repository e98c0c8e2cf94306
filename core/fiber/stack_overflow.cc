#include "core/fiber/stack_overflow.h"

#include <signal.h>
#include <unistd.h>

#include <cstring>
#include <string_view>

#include "core/fiber/fiber.h"

namespace mneme::fiber {

namespace {

// Functions that allocate memory are not allowed in a signal handler.
void print(std::string_view text) { (void)!::write(STDERR_FILENO, text.data(), text.size()); }

void print_number(size_t number) {
  char digits[20];
  char* at = digits + sizeof digits;
  do *--at = static_cast<char>('0' + number % 10);
  while ((number /= 10) != 0);
  print({at, static_cast<size_t>(digits + sizeof digits - at)});
}

// AddressSanitizer has a handler of its own.
[[maybe_unused]] void handle(int signal, siginfo_t* info, void*) {
  const Fiber* fiber = Scheduler::current_on_thread();
  const auto* at = static_cast<const std::byte*>(info->si_addr);
  if (fiber && fiber->stack().guards(at)) {
    print("the fiber '");
    print(fiber->name());
    print("' has overflowed its stack of ");
    print_number(fiber->stack().size / 1024);
    print(" KiB; in a simulation, the option `stack` makes all stacks larger\n");
  }
  ::signal(signal, SIG_DFL);
  // The instruction is repeated, and ends the process. A signal that another process has sent is not, so send it again.
  if (info->si_code <= 0) ::raise(signal);
}

}  // namespace

void report_stack_overflows() {
#if !MNEME_ADDRESS_SANITIZER
  static thread_local std::byte stack[16 * 1024];  // the fiber's own stack has no room for the handler
  const stack_t alternative{.ss_sp = stack, .ss_flags = 0, .ss_size = sizeof stack};
  struct sigaction action = {};
  action.sa_sigaction = handle;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  ::sigaltstack(&alternative, nullptr);
  ::sigaction(SIGSEGV, &action, nullptr);
#endif
}

}  // namespace mneme::fiber
