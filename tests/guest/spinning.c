// Threads that wait without a system call that stops them, and one that only computes for long.
#include "show.h"
// After show.h, which defines _GNU_SOURCE.
#include <pthread.h>
#include <stdatomic.h>

static atomic_int turn;

static void* answer(void* unused) {
  usleep(5000);
  turn = 1;
  while (turn != 2) getppid();
  return unused;
}

static void on_alarm(int signal) { turn = 3; }

int main(void) {
  sigset_t blocked;
  sigemptyset(&blocked);
  sigaddset(&blocked, SIGTRAP);
  sigprocmask(SIG_BLOCK, &blocked, NULL);
  pthread_t thread;
  pthread_create(&thread, NULL, answer, NULL);
  while (turn != 1) __builtin_ia32_pause();
  turn = 2;
  SHOW(pthread_join(thread, NULL));

  signal(SIGALRM, on_alarm);
  ualarm(5000, 0);
  while (turn != 3) continue;

  // The registers repeat, but the memory does not. If the thread waited here, nothing would wake it.
  static long left = 100000000;
  __asm__ volatile("1: decq %0; jnz 1b" : "+m"(left));
  sigprocmask(SIG_BLOCK, NULL, &blocked);
  SHOW(sigismember(&blocked, SIGTRAP));
}
