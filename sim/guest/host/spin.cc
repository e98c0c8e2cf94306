#include "sim/guest/host/spin.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/bytes.h"
#include "core/base/hash.h"
#include "sim/guest/host/mappings.h"

namespace mneme::sim::guest {

namespace {

// Skips pages that were never used, because runtimes reserve far more than they use. See proc_pid_pagemap(5).
uint64_t hash_of_pages(const Tracee& tracee, const HostFd& page_map, uint64_t first, uint64_t end) {
  constexpr uint64_t kPresentOrSwapped = uint64_t{3} << 62;
  constexpr uint64_t kPagesPerRead = 8192;
  uint64_t hash = 0;
  Bytes page(PAGE_SIZE);
  for (std::vector<uint64_t> entries; first < end; first += entries.size()) {
    entries.assign(std::min(end - first, kPagesPerRead), kPresentOrSwapped);
    (void)!::pread(page_map.get(), entries.data(), entries.size() * 8, static_cast<off_t>(first * 8));
    for (size_t i = 0; i < entries.size(); ++i)
      if ((entries[i] & kPresentOrSwapped) && tracee.read((first + i) * PAGE_SIZE, page.data(), page.size()))
        hash = fold(hash, xxh3(page));
  }
  return hash;
}

// Maps the address of each instruction in a known cycle to the cycle's length. Without this, a long cycle is searched
// for only after a long time, and Go's collector enters the same one again and again. The moment at which a cycle is
// found changes nothing in a run, so all guests and runs share this table.
std::map<uint64_t, size_t>& known_cycles() {
  static std::map<uint64_t, size_t> lengths;
  return lengths;
}

void remember_cycle(const std::vector<Tracee::Place>& cycle) {
  constexpr size_t kMaxAddresses = 100'000;
  if (known_cycles().size() > kMaxAddresses) known_cycles().clear();
  for (const Tracee::Place& place : cycle) known_cycles()[place.address] = cycle.size();
}

}  // namespace

std::optional<uint64_t> hash_of_memory(const Tracee& tracee) {
  constexpr uint64_t kMaxBytes = uint64_t{256} << 30;
  const HostFd page_map(::open(fmt::format("/proc/{}/pagemap", tracee.id()).c_str(), O_RDONLY));
  uint64_t hash = 0, bytes = 0;
  for (const Mapping& mapping : read_mappings(tracee.id())) {
    if (!mapping.rights.contains('w')) continue;
    bytes += mapping.end - mapping.begin;
    if (bytes > kMaxBytes) return {};
    hash = fold(hash, hash_of_pages(tracee, page_map, mapping.begin / PAGE_SIZE, mapping.end / PAGE_SIZE));
  }
  return bytes == 0 ? std::nullopt : std::optional(hash);
}

bool Spin::step() {
  const std::optional<Stop> stop = tracee_.step_instruction();
  stop_ = stop.value_or(Stop::kBusy);
  return !stop;
}

// Appends to cycle_ until the registers are as they are now.
bool Spin::record_lap(size_t max_instructions) {
  for (const Tracee::Place start = tracee_.place(); cycle_.size() < max_instructions && step();)
    if (cycle_.emplace_back(tracee_.place()) == start) return true;
  return false;
}

bool Spin::find(size_t max_instructions) {
  constexpr int kMaxLaps = 4;  // The registers may repeat this often during one cycle of the memory.
  if (const auto known = known_cycles().find(tracee_.registers().rip); known != known_cycles().end())
    max_instructions = std::max(max_instructions, known->second);
  if (!record_lap(max_instructions)) return false;  // the usual end, which saves reading the memory
  const std::optional<uint64_t> memory = hash_of_memory(tracee_);
  if (!memory) return false;
  cycle_.clear();
  for (int laps = 0; laps == 0 || hash_of_memory(tracee_) != memory; ++laps)
    if (laps == kMaxLaps || !record_lap(max_instructions)) return false;

  // A place that occurs twice has two states of the memory, so it cannot be the beginning.
  std::map<Tracee::Place, size_t> counts;
  for (const Tracee::Place& place : cycle_) ++counts[place];
  const auto lowest = std::ranges::find_if(counts, [](const auto& counted) { return counted.second == 1; });
  if (lowest == counts.end()) return false;
  const auto behind = std::ranges::find(cycle_, lowest->first) + 1;
  for (auto at = cycle_.begin(); at != behind; ++at)
    if (!step()) return false;
  std::ranges::rotate(cycle_, behind);
  remember_cycle(cycle_);
  return true;
}

uint64_t Spin::loop_address() const {
  const auto outermost = std::ranges::min_element(
      cycle_, {}, [](const Tracee::Place& place) { return std::pair(~place.stack, place.address); });
  return outermost == cycle_.end() ? 0 : outermost->address;
}

// Two laps, because the first one may only copy a changed value within memory.
bool Spin::continues() {
  for (size_t i = 0; i < 2 * cycle_.size(); ++i)
    if (!step() || tracee_.place() != cycle_[i % cycle_.size()]) return false;
  return true;
}

}  // namespace mneme::sim::guest
