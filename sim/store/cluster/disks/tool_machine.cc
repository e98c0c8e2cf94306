#include "sim/store/cluster/disks/tool_machine.h"

namespace mneme::sim {

uint64_t ToolMachine::draw(uint64_t lowest, uint64_t highest) {
  return lowest + Fate::scale(world_.choose(Choice::kClient, stream_, ++draws_), highest - lowest + 1);
}

Result<void> ToolMachine::run(Machine::Program program, uint64_t kinds) {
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

std::unexpected<Error> ToolMachine::violation(std::string sentence) {
  if (verdict_) verdict_ = fail(ErrorCode::kCorrupt, std::move(sentence));
  return std::unexpected(verdict_.error());
}

void ToolMachine::end(Result<void> result) {
  process_.result = std::move(result);
  ended_.notify_all();
}

void ToolMachine::interrupt(WorldTime delay) {
  world_.later(scope_, delay, [this, boots = machine_.boots()] {
    if (!running() || machine_.boots() != boots) return;
    machine_.crash(draw_crash());
    end(fail(ErrorCode::kClosed, "the process has crashed"));
  });
}

void ToolMachine::crash(CrashKind kind) {
  machine_.crash(kind);
  world_.sleep_for(kMillisecond);
}

bool ToolMachine::is_interrupted_at(const DiskCall& call) {
  if (process_.reads_left > 0) return call.verb == DiskCall::Verb::kRead && --process_.reads_left == 0;
  if (process_.kinds.insert(call.kind).second && process_.kinds.size() == process_.nth_kind) process_.kind = call.kind;
  return process_.kind == call.kind && draw(0, 2) != 0;  // sometimes a later call of the kind
}

Result<void> ToolMachine::guard(const DiskCall& call) {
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

}  // namespace mneme::sim
