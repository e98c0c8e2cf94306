// A machine on which an operator runs a command, such as `mneme backup`, and on which that command may be interrupted.
//
// An interruption is a kill, a power loss or a failed call. It strikes at a disk call, and each kind of call
// (guarded_disk.h) is about equally likely; some interruptions choose among all reads instead, which are of few kinds.
// Call all functions in a fiber of the world.
#pragma once

#include "core/fiber/sync.h"
#include "core/store/tuning.h"
#include "sim/store/cluster/disks/guarded_disk.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

class ToolMachine {
 public:
  // Adds a machine to the world. `scope` is the world's.
  ToolMachine(World& world, fiber::Scope& scope, std::string name, const Tuning& tuning,
              const MachineOptions& options = {})
      : world_(world),
        scope_(scope),
        tuning_(tuning),
        machine_(world.add_machine(std::move(name), options)),
        ended_(world.scheduler()) {}

  // Runs a process to its end, and suspends. Interrupts it at one of the first `kinds` kinds of call, if it makes so
  // many. Returns kClosed if the process has crashed, or has returned an error after a failed call. If the caller is
  // cancelled, the process runs on.
  Result<void> run(Machine::Program program, uint64_t kinds = 0) {
    process_ = {.nth_kind = kinds == 0 ? 0 : draw(1, kinds)};
    if (kinds != 0 && draw(0, 3) == 0) process_.reads_left = draw(1, uint64_t{16} << draw(0, 4));
    disk().cancel_failures();
    machine_.boot(
        scope_,
        [this, program = std::move(program)](Env& own) {
          GuardedDisk guarded(own, [this](const DiskCall& call) { return guard(call); });
          Env env = guarded.env(tuning_);
          return program(env);
        },
        [this](Result<void> result) {
          if (!result && process_.has_failed_call) result.error().code = ErrorCode::kClosed;
          end(std::move(result));
        });
    ended_.wait_until([this] { return process_.result.has_value(); });
    while (running()) world_.sleep_for(kMillisecond);  // until the fibers of a crashed process have ended
    return *process_.result;
  }

  // Crashes the running process after `delay`. Also callable by that process.
  void interrupt(WorldTime delay) {
    world_.later(scope_, delay, [this, boots = machine_.boots()] {
      if (!running() || machine_.boots() != boots) return;
      machine_.crash(draw_crash());
      end(fail(ErrorCode::kClosed, "the process has crashed"));
    });
  }

  // Suspends until the process, if any, has ended.
  void crash(CrashKind kind) {
    machine_.crash(kind);
    world_.sleep_for(kMillisecond);
  }

  // For the process: notes an error that no interruption excuses, and returns it.
  std::unexpected<Error> violation(std::string description) {
    if (verdict_) verdict_ = fail(ErrorCode::kCorrupt, std::move(description));
    return std::unexpected(verdict_.error());
  }

  Result<void> verdict() const { return verdict_; }  // the first violation
  // Adds a line to the trace.
  void tell(std::string_view description) { world_.trace().record(machine_.actor(), "tool", description); }

  uint64_t draw(uint64_t lowest, uint64_t highest) {
    return lowest + Fate::scale(world_.choose(Choice::kClient, stream_, ++draws_), highest - lowest + 1);
  }

  // Makes later draws independent of the machine's number and of earlier draws, so that they survive shrinking.
  void draw_from(uint64_t choice) {
    stream_ = choice;
    draws_ = 0;
  }
  CrashKind draw_crash() { return draw(0, 2) == 0 ? CrashKind::kKill : CrashKind::kPowerLoss; }
  bool running() const { return machine_.running(); }
  const std::string& name() const { return machine_.name(); }
  const Tuning& tuning() const { return tuning_; }
  World& world() const { return world_; }
  DiskState& disk() { return machine_.disk(); }
  // Whether the last process has made a disk call that does more than read.
  bool has_written() const { return process_.has_written; }

 private:
  struct Process {
    uint64_t nth_kind = 0;         // Which kind of call to interrupt, counted from 1; 0 for none.
    uint64_t reads_left = 0;       // if not 0, the last of so many reads fails instead
    std::set<uint64_t> kinds;      // The kinds of call so far.
    std::optional<uint64_t> kind;  // The kind to interrupt, once the process has reached it.
    bool has_failed_call = false;
    bool has_written = false;
    std::optional<Result<void>> result;
  };

  bool is_interrupted_at(const DiskCall& call) {
    if (process_.reads_left > 0) return call.verb == DiskCall::Verb::kRead && --process_.reads_left == 0;
    if (process_.kinds.insert(call.kind).second && process_.kinds.size() == process_.nth_kind)
      process_.kind = call.kind;
    return process_.kind == call.kind && draw(0, 2) != 0;  // sometimes a later call of the kind
  }

  Result<void> guard(const DiskCall& call) {
    process_.has_written |=
        !call.reads_file() && call.verb != DiskCall::Verb::kList && call.verb != DiskCall::Verb::kSyncDirectory;
    if (process_.nth_kind == 0 || machine_.unwinding() || !is_interrupted_at(call)) return {};
    process_.nth_kind = 0;
    if (!call.reads_file() && draw(0, 1) == 0) {
      interrupt(1);
      return {};
    }
    process_.has_failed_call = true;
    if (call.verb == DiskCall::Verb::kSync) {
      disk().failures.next_sync = true;
      return {};
    }
    // EIO from a read would mean damage, which changes what the command must do.
    const auto failure = call.failure(call.reads_file()    ? ErrorCode::kUnavailable
                                      : call.needs_space() ? ErrorCode::kNoSpace
                                                           : ErrorCode::kIo);
    world_.trace().record(machine_.actor(), "fault", failure.error().message);
    return failure;
  }

  void end(Result<void> result) {
    process_.result = std::move(result);
    ended_.notify_all();
  }

  World& world_;
  fiber::Scope& scope_;
  const Tuning tuning_;
  Machine& machine_;
  fiber::Condition ended_;
  Process process_;
  Result<void> verdict_;
  uint64_t stream_ = machine_.actor();
  uint64_t draws_ = 0;
};

}  // namespace mneme::sim
