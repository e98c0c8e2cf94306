#include "sim/world/memory_ledger.h"

#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "sim/world/trace.h"

namespace mneme::sim {

namespace {

// The last bytes of a counted block. Other blocks have no tag, so a real node pays nothing. `proof` shows whether these
// bytes are a tag.
struct BlockTag {
  uint64_t proof;
  uint64_t bytes : 48;
  uint64_t machine : 16;
};

// Null if the block is too short for a tag.
char* place_of_tag(void* block) {
  const size_t usable = ::malloc_usable_size(block);
  return usable < sizeof(BlockTag) ? nullptr : static_cast<char*>(block) + usable - sizeof(BlockTag);
}

uint64_t next_salt() {
  static thread_local uint64_t ledgers = 0;
  return mix(++ledgers);
}

}  // namespace

MemoryLedger::MemoryLedger(const RunTrace& trace, uint32_t machines)
    : trace_(trace), salt_(next_salt()), accounts_(machines + 1) {
  CHECK(current == nullptr);
  current = this;
}

MemoryLedger::~MemoryLedger() { current = nullptr; }

void MemoryLedger::Account::add(size_t more) {
  bytes += more;
  peak = std::max(peak, bytes);
}

uint32_t MemoryLedger::running_machine() const {
  const bool counts = NotCounted::depth == 0 && trace_.event_kind() == EventKind::kFiber;
  return counts && trace_.event_actor() < accounts_.size() ? trace_.event_actor() : 0;
}

uint64_t MemoryLedger::proof_of(const void* block) const { return mix(reinterpret_cast<uintptr_t>(block) ^ salt_); }

void* MemoryLedger::allocate_tagged(size_t bytes) {
  const uint32_t machine = running_machine();
  if (machine == 0 || bytes > PTRDIFF_MAX) return std::malloc(bytes);
  void* block = std::malloc(bytes + sizeof(BlockTag));
  if (block == nullptr) return nullptr;
  // Rounds the size as glibc would without a tag.
  const BlockTag tag{proof_of(block), (bytes + 8 + 15) / 16 * 16, machine};
  std::memcpy(place_of_tag(block), &tag, sizeof tag);
  accounts_[machine].add(tag.bytes);
  return block;
}

void MemoryLedger::remove_tag(void* block) {
  char* place = place_of_tag(block);
  if (place == nullptr) return;
  BlockTag tag{};
  std::memcpy(&tag, place, sizeof tag);
  if (tag.proof != proof_of(block)) return;
  accounts_[tag.machine].bytes -= tag.bytes;
  ::explicit_bzero(place, sizeof tag);  // the next block at this address may be without a tag
}

void MemoryLedger::mapped(void* address, size_t bytes) {
  const uint32_t machine = current != nullptr ? current->running_machine() : 0;
  const NotCounted not_counted;
  if (machine != 0) current->mappings_.push_back({address, bytes, machine});
}

void MemoryLedger::unmapping(void* address) {
  if (current == nullptr) return;
  const auto found = std::ranges::find(current->mappings_, address, &Mapping::address);
  if (found == current->mappings_.end()) return;
  measure_mappings();
  current->accounts_[found->machine].bytes -= found->resident;
  current->mappings_.erase(found);
}

void MemoryLedger::measure_mappings() {
  if (current == nullptr) return;
  const NotCounted not_counted;
  const auto page = static_cast<size_t>(::sysconf(_SC_PAGESIZE));
  for (Mapping& mapping : current->mappings_) {
    std::vector<unsigned char> pages((mapping.bytes + page - 1) / page);
    if (::mincore(mapping.address, mapping.bytes, pages.data()) != 0) continue;
    Account& account = current->accounts_[mapping.machine];
    account.bytes -= mapping.resident;
    mapping.resident = page * (pages.size() - static_cast<size_t>(std::ranges::count(pages, 0)));
    account.add(mapping.resident);
  }
}

}  // namespace mneme::sim
