#include "sim/guest/inspection/gdb/breakpoints.h"

#include <sys/ptrace.h>

#include <algorithm>

#include "sim/guest/host/mappings.h"
#include "sim/guest/inspection/process_image.h"

namespace mneme::sim::guest::gdb {

namespace {

// See "Debug Registers" in volume 3 of Intel's manual.
constexpr size_t kAddressRegisters = 4, kStatusRegister = 6, kControlRegister = 7;

size_t offset_of(size_t debug_register) { return offsetof(user, u_debugreg) + 8 * debug_register; }

bool set_register(const Thread& thread, size_t debug_register, uint64_t value) {
  return ::ptrace(PTRACE_POKEUSER, thread.tracee.id(), offset_of(debug_register), value) == 0;
}

// Splits the range into aligned parts. Stops as soon as there are more parts than debug registers.
std::vector<Watchpoints::Range> aligned_parts(Watchpoints::Range range) {
  std::vector<Watchpoints::Range> parts;
  while (range.bytes > 0 && parts.size() <= kAddressRegisters) {
    uint64_t bytes = 8;
    while (bytes > range.bytes || range.address % bytes != 0) bytes /= 2;
    parts.push_back({range.address, bytes, range.sees_reads});
    range.address += bytes;
    range.bytes -= bytes;
  }
  return parts;
}

}  // namespace

bool can_step_at(const Thread& thread, uint64_t address) {
  uint8_t code = 0;
  read_memory(thread, address, {&code, 1});
  return code != 0x9c && code != 0x9d && code != 0xcc;
}

bool Breakpoints::insert(const Thread& thread, uint64_t address) {
  const auto has_it = [&](const Mapping& one) {
    return one.begin <= address && address < one.end && one.rights.ends_with("xp");
  };
  if (!can_step_at(thread, address) || std::ranges::none_of(read_mappings(thread.tracee.id()), has_it)) return false;
  if (addresses_.insert(address).second && !are_lifted_) traps_->insert_for_observer(address);
  return true;
}

void Breakpoints::remove(uint64_t address) {
  if (addresses_.erase(address) > 0 && !are_lifted_) traps_->remove_for_observer(address);
}

void Breakpoints::lift(bool lifts) {
  if (lifts) set_helper({});
  if (are_lifted_ == lifts) return;
  are_lifted_ = lifts;
  for (const uint64_t address : addresses_) {
    if (lifts)
      traps_->remove_for_observer(address);
    else
      traps_->insert_for_observer(address);
  }
}

void Breakpoints::set_helper(std::optional<uint64_t> address) {
  if (address == helper_) return;
  if (helper_) traps_->remove_for_observer(*helper_);
  if (address) traps_->insert_for_observer(*address);
  helper_ = address;
}

void Breakpoints::clear() {
  lift(true);
  addresses_.clear();
}

bool Watchpoints::insert(const Thread& thread, const Range& range) {
  const std::vector<Range> before = registers_;
  std::ranges::copy(aligned_parts(range), std::back_inserter(registers_));
  if (registers_.size() <= kAddressRegisters && apply(thread)) return true;
  registers_ = before;
  return false;
}

void Watchpoints::remove(const Range& range) {
  for (const Range& part : aligned_parts(range))
    if (const auto found = std::ranges::find(registers_, part); found != registers_.end()) registers_.erase(found);
}

bool Watchpoints::apply(const Thread& thread) {
  std::vector<Range>& applied = applied_[thread.number];
  if (applied == registers_) return true;
  applied.clear();
  uint64_t control = 0;
  set_register(thread, kControlRegister, 0);
  for (size_t i = 0; i < registers_.size(); ++i) {
    const Range& one = registers_[i];
    if (!set_register(thread, i, one.address)) return false;
    const uint64_t size = one.bytes == 8 ? 2 : one.bytes - 1, access = one.sees_reads ? 3 : 1;
    control |= uint64_t{1} << 2 * i | (size << 2 | access) << (16 + 4 * i);
  }
  if (!set_register(thread, kStatusRegister, 0) || !set_register(thread, kControlRegister, control)) return false;
  applied = registers_;
  return true;
}

std::optional<Watchpoints::Range> Watchpoints::take_hit(const Thread& thread) {
  const std::vector<Range>& applied = applied_[thread.number];
  if (applied.empty() || thread.tracee.ended()) return {};
  const long status = ::ptrace(PTRACE_PEEKUSER, thread.tracee.id(), offset_of(kStatusRegister), 0);
  for (size_t i = 0; i < applied.size(); ++i)
    if ((status >> i & 1) != 0 && set_register(thread, kStatusRegister, 0)) return applied[i];
  return {};
}

}  // namespace mneme::sim::guest::gdb
