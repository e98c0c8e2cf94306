// The model of HyperLogLog. It has the registers, but not their encoding as a string, so only these commands and those
// about keys of any type may use a sketch. The registers are kept as a SortedSet, by number.
#include <bit>
#include <cmath>
#include <cstring>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

constexpr int kRegisterBits = 14;
constexpr uint64_t kRegisters = 1 << kRegisterBits;

// MurmurHash64A, with the seed that Redis uses.
uint64_t hash_of_element(std::string_view element) {
  constexpr uint64_t kFactor = 0xc6a4a7935bd1e995;
  const auto folded = [](uint64_t word) { return word ^ word >> 47; };
  uint64_t hash = 0xadc83b19 ^ element.size() * kFactor;
  for (size_t at = 0; at < element.size(); at += sizeof hash) {
    const std::string_view bytes = element.substr(at, sizeof hash);
    uint64_t word = 0;
    std::memcpy(&word, bytes.data(), bytes.size());
    hash = (hash ^ (bytes.size() == sizeof word ? folded(word * kFactor) * kFactor : word)) * kFactor;
  }
  return folded(folded(hash) * kFactor);
}

// Returns whether a register has risen.
bool raise_registers(SortedSet& sketch, const SortedSet& least) {
  bool has_risen = false;
  for (const auto& [number, rank] : least) {
    has_risen |= sketch[number] < rank;
    sketch[number] = std::max(sketch[number], rank);
  }
  return has_risen;
}

Expected use_sketch(Call& c) {
  SortedSet registers{{"", 1}};  // this entry keeps a sketch without elements from being removed
  for (size_t at = 1; at < c.size(); ++at) {
    if (c[0] != "PFADD" && c.stored(at) != nullptr) raise_registers(registers, c.open<SortedSet>(at));
    if (c[0] != "PFADD" || at == 1) continue;
    const uint64_t hash = hash_of_element(c[at]);
    raise_registers(registers, {{std::to_string(hash % kRegisters), std::countr_zero(hash >> kRegisterBits) + 1}});
  }
  if (c[0] == "PFCOUNT") {
    // While most registers are empty, the estimate is close to that of linear counting.
    const double used = static_cast<double>(registers.size() - 1) / kRegisters;
    const int64_t count = std::llround(-std::log1p(-used) * kRegisters);
    return Range{count, count}.widened((count + 50) / 100);
  }
  const bool has_risen = raise_registers(c.open<SortedSet>(1), registers);
  if (has_risen || c[0] == "PFMERGE") c.notify(1, "pfadd").changes_key = has_risen;
  return c[0] == "PFADD" ? has_risen : Expected::status();
}

}  // namespace

Rows sketch_rows() {
  static constexpr Row kRows[] = {
      {kReads, 1, "PFCOUNT <sketch> [<sketch>]", use_sketch},
      {kWrites, 1, "PFADD <sketch> <elements>|PFADD <sketch> [<member>]|PFMERGE <sketch> {<sketch>}", use_sketch},
  };
  return kRows;
}

}  // namespace mneme::sim::types
