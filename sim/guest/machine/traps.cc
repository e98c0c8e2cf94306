#include "sim/guest/machine/traps.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/guest/machine/signal_state.h"

namespace mneme::sim::guest {

namespace {
constexpr uint8_t kTrapInstruction = 0xcc;
}

Traps::Traps(pid_t process, const Traps& parent) : process_(process), traps_(parent.traps_), former_(parent.former_) {
  if (!traps_.empty()) memory();  // Open the memory now, because the child may forbid that later.
  for (auto& [address, trap] : traps_) trap.owners = trap.observers = 0;
}

// Unlike process_vm_writev(), this file can change pages that are not writable.
int Traps::memory() {
  if (!memory_) memory_ = HostFd(::open(fmt::format("/proc/{}/mem", process_).c_str(), O_RDWR));
  return memory_.get();
}

void Traps::put(uint64_t address, uint8_t byte) { (void)!::pwrite(memory(), &byte, 1, static_cast<off_t>(address)); }

void Traps::insert(std::span<const uint64_t> addresses) {
  std::array<uint8_t, PAGE_SIZE> bytes{};
  while (!addresses.empty()) {
    const uint64_t first = addresses.front();
    const std::span in_page(addresses.begin(), std::ranges::lower_bound(addresses, (first | (PAGE_SIZE - 1)) + 1));
    addresses = addresses.subspan(in_page.size());
    const size_t size = in_page.back() - first + 1;
    if (::pread(memory(), bytes.data(), size, static_cast<off_t>(first)) != static_cast<ssize_t>(size)) continue;
    for (const uint64_t address : in_page) {
      Trap& trap = traps_.try_emplace(address, std::exchange(bytes[address - first], kTrapInstruction)).first->second;
      ++trap.owners;
      trap.is_of_run = true;
    }
    (void)!::pwrite(memory(), bytes.data(), size, static_cast<off_t>(first));
  }
}

void Traps::remove(uint64_t address) {
  const auto trap = traps_.find(address);
  if (trap == traps_.end() || !trap->second.is_of_run || trap->second.owners-- > 1) return;
  trap->second.owners = 0;
  trap->second.is_of_run = false;
  former_[address] = trap->second.original;
  erase_if_unused(address);
}

void Traps::insert_for_observer(uint64_t address) {
  uint8_t original = 0;
  if (::pread(memory(), &original, 1, static_cast<off_t>(address)) != 1) return;
  ++traps_.try_emplace(address, original).first->second.observers;
  put(address, kTrapInstruction);
}

void Traps::remove_for_observer(uint64_t address) {
  if (const auto trap = traps_.find(address); trap != traps_.end() && trap->second.observers > 0)
    --trap->second.observers;
  erase_if_unused(address);
}

void Traps::erase_if_unused(uint64_t address) {
  const auto trap = traps_.find(address);
  if (trap == traps_.end() || trap->second.is_of_run || trap->second.observers > 0) return;
  put(address, trap->second.original);
  traps_.erase(trap);
}

void Traps::hide(uint64_t address, std::span<uint8_t> copy) const {
  for (auto trap = traps_.lower_bound(address); trap != traps_.end() && trap->first - address < copy.size(); ++trap)
    copy[trap->first - address] = trap->second.original;
}

void Traps::note_mask(const Tracee& tracee) {
  if (traps_.empty()) return;
  const uint64_t mask = tracee.blocked_signals();
  blocks_trap_[mask & ~bit_of(SIGTRAP)] = (mask & bit_of(SIGTRAP)) != 0;
}

void Traps::restore_mask(const Tracee& tracee) const {
  const uint64_t mask = tracee.blocked_signals();
  const auto known = blocks_trap_.find(mask);
  if (known != blocks_trap_.end() ? known->second : (mask & bit_of(SIGILL)) && (mask & bit_of(SIGSEGV)))
    tracee.block_signals(mask | bit_of(SIGTRAP));
}

Traps::Hit Traps::take_hit(Tracee& tracee, Stop stop) {
  if (stop != Stop::kSignal) return Hit::kNone;
  const uint64_t address = tracee.registers().rip - 1;
  const auto trap = traps_.find(address);
  if ((trap == traps_.end() && !former_.contains(address)) || !tracee.undo_trap()) return Hit::kNone;
  restore_mask(tracee);
  if (trap == traps_.end()) {
    put(address, former_.extract(address).mapped());
  } else if (!trap->second.is_of_run) {
    erase_if_unused(address);
    return Hit::kOfObserver;
  } else if (trap->second.owners == 0) {
    remove(address);
  }
  return Hit::kOfRun;
}

void Traps::forget(uint64_t begin, uint64_t end) {
  traps_.erase(traps_.lower_bound(begin), traps_.lower_bound(end));
  former_.erase(former_.lower_bound(begin), former_.lower_bound(end));
}

std::optional<Stop> Traps::step_over(Tracee& tracee) {
  const auto trap = traps_.find(tracee.registers().rip);
  if (trap == traps_.end()) return {};
  put(trap->first, trap->second.original);
  const std::optional<Stop> stop = tracee.step_instruction();
  put(trap->first, kTrapInstruction);
  return stop;
}

}  // namespace mneme::sim::guest
