// usage: forbid CALL PROGRAM ARGUMENTS...
// Runs the program as a container would that forbids this system call; of clone, only new user namespaces.
#define _GNU_SOURCE
#include <errno.h>
#include <sched.h>
#include <seccomp.h>
#include <unistd.h>

int main(int argc, char** argv) {
  const int call = seccomp_syscall_resolve_name(argv[1]);
  const unsigned conditions = call == SCMP_SYS(clone);
  scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
  seccomp_rule_add(filter, SCMP_ACT_ERRNO(EPERM), call, conditions,
                   SCMP_A0(SCMP_CMP_MASKED_EQ, CLONE_NEWUSER, CLONE_NEWUSER));
  if (seccomp_load(filter) == 0) execv(argv[2], argv + 2);
  return 127;
}
