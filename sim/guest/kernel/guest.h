// Runs an unchanged Linux program, with all its threads and child processes, as the process of a simulated machine.
//
//   Result<Exit> exit = run_guest(env, machine, tracer, {.line = "redis-server redis.conf"}, on_line);
//
// Each thread of the guest has a fiber. The fiber resumes its thread up to the next system call (tracee.h), answers the
// call (call.h), and lets the world's schedule choose who is next. Linux executes all calls that stay within the
// machine and do not block; with one thread running at a time, their results are the same in every run. The simulator
// supplies the rest: time, waiting (readiness.h), random numbers, sockets (network/sockets.h) and what the disk keeps
// (files/mirror.h).
//
// docs/simulator/ANY-PROGRAM.md lists what is supported.
#pragma once

#include <functional>
#include <string>

#include "sim/guest/sandbox/sandbox.h"
#include "sim/world/machine.h"

namespace mneme::sim::guest {

// Suspends until the command has ended, and kills what it has left running. A crash of the machine kills everything.
// All output goes to the trace; `on_line`, if given, also receives each line of standard output. kUnsupported: the
// program cannot be simulated, or is missing. kTimeout: a thread has exceeded Tracer::kMaxCpuSeconds.
// `wait_for_stop`, if given, runs in a fiber of its own; when it returns, the program gets SIGTERM. Otherwise
// Machine::Process::shut_down sends that signal, after which only a crash of the program lets this function return.
Result<Exit> run_guest(Env& env, Machine& machine, Tracer& tracer, const Command& command,
                       const std::function<void(std::string_view)>& on_line = {},
                       const std::function<void()>& wait_for_stop = {});

}  // namespace mneme::sim::guest
