// A family of seeded call sequences: one C file in families/, which compare.py runs natively and as a guest.
//
//   void begin(void) { pipe2(ends, O_NONBLOCK); }
//   static void write_some(void) {
//     const int bytes = ONE_OF(0, 1, 5000);
//     answer(write(ends[1], buffer, bytes), "write(%d)", bytes);
//   }
//   const struct Step kSteps[] = {{3, write_some}, {1, read_some}, {0}};
//
// Each sequence has its own process and an empty working directory. It runs as user 1000 without capabilities, on a
// machine with the addresses 10.0.0.1 and fd00::1. It must print the same in every native run, so it prints no times,
// process ids or ports that Linux has chosen, and makes no call that may block for ever.
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// --- Defined by the family

struct Step {
  int weight;  // 0 ends the list
  void (*take)(void);
};
// Each seed leaves out some kinds of step, other than the first, so that the rest meet more often.
extern const struct Step kSteps[];
// Runs before the first step of a sequence.
void begin(void);

// --- Defined by main.c

extern int seed;

// Draws a number from 0 to limit - 1.
int below(int limit);
#define COUNT(array) ((int)(sizeof(array) / sizeof *(array)))
#define ONE_OF(...) ((const int[]){__VA_ARGS__}[below(COUNT(((const int[]){__VA_ARGS__})))])

// Prints "CALL = RESULT", with the name of errno for -1. Returns the result, and keeps errno.
#define answer(result, ...) ({ (__typeof__(result))print_answer(result, __VA_ARGS__); })
long print_answer(long result, const char* call, ...) __attribute__((format(printf, 2, 3)));
// Prints another line that both runs must have.
void note(const char* format, ...) __attribute__((format(printf, 1, 2)));
// Waits until everything that was sent over the network has arrived.
void settle(void);
