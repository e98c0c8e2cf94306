#include "sim/guest/schedule/narrator.h"

#include <Zydis/Zydis.h>
#include <fmt/format.h>
#include <sys/syscall.h>

#include "core/base/check.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "sim/guest/machine/stacks.h"

namespace mneme::sim::guest {

namespace {

constexpr uint32_t kLinesAfterStall = 4;
constexpr uint32_t kLinesAfterItsEnd = 2;

std::string length_in_words(Duration time) {
  return time < 1ms ? fmt::format("{} us", time / 1us) : fmt::format("{}.{} ms", time / 1ms, time / 100us % 10);
}

struct Access {
  uint64_t address = 0;
  size_t bytes = 0;
  bool writes = false;
};

// Returns the memory access of the thread's next instruction, or nullopt if it has no operand in memory, or one of more
// than 8 bytes.
std::optional<Access> next_access(const Thread& thread) {
  const user_regs_struct& r = thread.tracee.registers();
  std::array<uint8_t, ZYDIS_MAX_INSTRUCTION_LENGTH> code{};
  thread.tracee.read(r.rip, code.data(), code.size());
  thread.process->traps->hide(r.rip, code);
  ZydisDisassembledInstruction decoded;
  if (ZYAN_FAILED(ZydisDisassembleIntel(ZYDIS_MACHINE_MODE_LONG_64, r.rip, code.data(), code.size(), &decoded)) ||
      decoded.info.mnemonic == ZYDIS_MNEMONIC_CALL)
    return {};
  const auto registers = std::make_unique<ZydisRegisterContext>();
  const uint64_t values[] = {r.rax, r.rcx, r.rdx, r.rbx, r.rsp, r.rbp, r.rsi, r.rdi,
                             r.r8,  r.r9,  r.r10, r.r11, r.r12, r.r13, r.r14, r.r15};
  std::ranges::copy(values, &registers->values[ZYDIS_REGISTER_RAX]);
  for (const ZydisDecodedOperand& operand : std::span(decoded.operands, decoded.info.operand_count_visible)) {
    Access access{.bytes = operand.size / 8u, .writes = (operand.actions & ZYDIS_OPERAND_ACTION_MASK_WRITE) != 0};
    if (operand.type == ZYDIS_OPERAND_TYPE_MEMORY && operand.mem.segment != ZYDIS_REGISTER_FS && access.bytes > 0 &&
        access.bytes <= sizeof(int64_t) &&
        ZYAN_SUCCESS(ZydisCalcAbsoluteAddressEx(&decoded.info, &operand, r.rip, registers.get(), &access.address)))
      return access;
  }
  return {};
}

int64_t value_at(const Thread& thread, uint64_t address, size_t bytes) {
  int64_t value = 0;
  CHECK(bytes <= sizeof value);
  thread.tracee.read(address, &value, bytes);
  return bytes == sizeof(int32_t) ? static_cast<int32_t>(value) : value;
}

std::string value_in_words(int64_t value) {
  return value == static_cast<int32_t>(value) ? std::to_string(value)
                                              : fmt::format("{:#x}", static_cast<uint64_t>(value));
}

}  // namespace

void Narrator::made(const Thread& thread, const Thread& parent) {
  origins_[thread.number] = describe_place(guest_.root, parent);
}

void Narrator::stalls(const Thread& thread, const Stall& stall) {
  const ThreadMoment& moment = stall.moment;
  std::string text = stall.duration == 0ns ? "does not stall" : "stalls for " + length_in_words(stall.duration);
  lines_left_ = kLinesAfterStall;
  printers_.clear();
  last_waiter_ = 0;
  if (stall.file.empty() && moment.call == "start") {
    const std::string& origin = origins_[thread.number];
    return tell(thread, text + " at its start" + (origin.empty() ? "" : "; it was made in " + origin));
  }
  if (stall.file.empty()) {
    text += fmt::format(" {} {}", moment.is_after ? "after" : "before", moment.call);
  } else if (const std::optional<Access> access = next_access(thread)) {
    text += fmt::format(" before it {} {}", access->writes ? "writes" : "reads",
                        describe_variable(guest_.root, thread, access->address));
    if (stall.duration > 0ns)
      watched_[thread.number] = {&thread, access->address, access->bytes,
                                 value_at(thread, access->address, access->bytes)};
  }
  const std::vector<std::string> stack = describe_own_stack(guest_.root, thread);
  tell(thread, text, stack.empty() ? "" : stack.front());
  for (size_t at = 1; at < stack.size(); ++at)
    guest_.machine.world().trace().record(guest_.machine.actor(), "stack", stack[at], env::Level::kInfo);
}

void Narrator::goes_on(const Thread& thread, std::optional<Duration> read_clock_at) {
  const auto has_passed = [&](Duration unit) {
    return read_clock_at && *read_clock_at / unit != guest_.wall_time() / unit;
  };
  watched_.erase(thread.number);
  last_waiter_ = 0;
  lines_left_ = std::max(lines_left_, kLinesAfterItsEnd);
  tell(thread, has_passed(24h)  ? "goes on after midnight"
               : has_passed(1s) ? "goes on when the clock shows another second"
                                : "goes on");
}

// Tells only the first change.
void Narrator::has_run(const Thread& thread) {
  std::erase_if(watched_, [&](const auto& entry) {
    const auto& [stalled, address, bytes, before] = entry.second;
    const int64_t now = value_at(*stalled, address, bytes);
    if (now == before || stalled->tracee.ended()) return false;
    tell(thread, fmt::format("changes {} from {} to {}", describe_variable(guest_.root, *stalled, address),
                             value_in_words(before), value_in_words(now)));
    return true;
  });
}

// Tells the first output of each thread.
void Narrator::calls(const Thread& thread) {
  constexpr size_t kMaxBytes = 60;
  const Arguments arguments = thread.tracee.arguments();
  const bool prints =
      thread.tracee.number() == SYS_write && (arguments[0] == STDOUT_FILENO || arguments[0] == STDERR_FILENO);
  if (lines_left_ == 0 || !prints || !printers_.insert(thread.number).second) return;
  std::string text(std::min(arguments[2], kMaxBytes), '\0');
  if (!thread.tracee.read(arguments[1], text.data(), text.size())) return;
  --lines_left_;
  tell(thread,
       fmt::format("prints '{}'", printable(without_blanks(std::string_view(text).substr(0, text.find('\n', 1))))));
}

void Narrator::waits(const Thread& thread) {
  if (lines_left_ == 0 || thread.number == last_waiter_) return;
  last_waiter_ = thread.number;
  if (!has_own_frame(guest_.root, thread)) return;  // a helper of the language's runtime
  --lines_left_;
  const long call = thread.tracee.number();
  const bool sleeps = call == SYS_nanosleep || call == SYS_clock_nanosleep;
  tell(thread,
       sleeps              ? "sleeps"
       : call == SYS_futex ? "waits for another thread"
                           : "waits in " + name_of_call(call),
       describe_place(guest_.root, thread));
}

void Narrator::ends(const Thread& thread) {
  watched_.erase(thread.number);
  // Do not mention a thread that merely ends with its process.
  if (lines_left_ == 0 || (!thread.is_main() && thread.tracee.number() != SYS_exit)) return;
  --lines_left_;
  tell(thread, "ends");
}

void Narrator::tell(const Thread& thread, std::string_view what, const std::string& place) {
  const std::string who = !thread.is_main() ? fmt::format("thread {}", thread.id_in_guest)
                          : thread.process->is_child
                              ? fmt::format("process {} ({})", thread.id_in_guest, printable(thread.process->program))
                              : "main thread";
  guest_.machine.world().trace().record_event({.part = who}, guest_.machine.actor(), "thread",
                                              fmt::format("{} {}{}{}", who, what, place.empty() ? "" : ", in ", place));
}

}  // namespace mneme::sim::guest
