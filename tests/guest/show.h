// For the programs of this folder, which print the same natively and as guests (calls.py).
#pragma once
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

// Prints an expression and its value; for -1, the name of errno.
#define SHOW(expression) show(#expression, (long)(expression))

static inline long show(const char* text, long value) {
  if (value == -1)
    dprintf(1, "%s: %s\n", text, strerrorname_np(errno));
  else
    dprintf(1, "%s: %ld\n", text, value);
  return value;
}

static inline int status_of(pid_t child) {
  int status = 0;
  return waitpid(child, &status, 0) == child ? status : -1;
}
