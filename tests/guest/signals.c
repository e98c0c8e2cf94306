// Signals that interrupt calls, with and without SA_RESTART, and signals that are blocked.
#include "show.h"
// After show.h, which defines _GNU_SOURCE.
#include <sys/signalfd.h>

static int ends[2];
static void write_byte(int signal) { (void)!write(ends[1], &signal, 1); }

static void alarm_soon(int flags) {
  sigaction(SIGALRM, &(struct sigaction){.sa_handler = write_byte, .sa_flags = flags}, 0);
  ualarm(300000, 0);
}

int main(void) {
  char byte;
  SHOW(pipe(ends));
  alarm_soon(SA_RESTART);
  SHOW(read(ends[0], &byte, 1));
  alarm_soon(0);
  SHOW(read(ends[0], &byte, 1));
  alarm_soon(0);
  SHOW(sleep(100) > 90);

  sigset_t blocked, none;
  sigemptyset(&none);
  blocked = none;
  sigaddset(&blocked, SIGALRM);
  sigprocmask(SIG_BLOCK, &blocked, 0);
  raise(SIGALRM);
  SHOW(usleep(1000));
  SHOW(ppoll(0, 0, 0, &none));
  SHOW(sigtimedwait(&blocked, 0, &(struct timespec){0, 1000}));
  ualarm(1000, 0);
  SHOW(sigwaitinfo(&blocked, 0));
  struct pollfd signals = {signalfd(-1, &blocked, 0), POLLIN, 0};
  struct signalfd_siginfo info;
  ualarm(1000, 0);
  SHOW(poll(&signals, 1, -1));
  SHOW(read(signals.fd, &info, sizeof info) + info.ssi_signo);
  SHOW(poll(&signals, 1, 0));

  close(ends[0]);
  const pid_t child = fork();
  if (child == 0) _exit(write(ends[1], "", 1));
  SHOW(usleep(10000));  // SIGCHLD has no handler, so it interrupts nothing
  SHOW(status_of(child));
}
