#include "sim/run/oracles.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/world/machine.h"

namespace mneme::sim {

Oracles::Oracles(Builder& builder) : builder_(builder) {
  builder.at_rest([this] { return at_rest(); });
}

const std::string& Oracles::caller() const { return builder_.own_machine().name(); }

void Oracles::acknowledged(const std::string& key, uint64_t version) {
  uint64_t& highest = acknowledged_[caller()][key];
  highest = std::max(highest, version);
}

void Oracles::recovered(const std::function<uint64_t(const std::string&)>& version_of) {
  for (const auto& [key, highest] : acknowledged_[caller()])
    if (const uint64_t version = version_of(key); version < highest)
      return builder_.violated(
          "durability", fmt::format("{} had acknowledged version {} of '{}', and came back with version {}", caller(),
                                    highest, key, version));
}

void Oracles::wrote(const std::string& key, uint64_t version) {
  uint64_t& highest = seen_[{caller(), key}];
  highest = std::max(highest, version);
}

void Oracles::read(const std::string& key, uint64_t version) {
  if (const uint64_t before = std::exchange(seen_[{caller(), key}], version); version < before)
    builder_.violated("monotonic reads", fmt::format("{} read version {} of '{}' after it had seen version {}",
                                                     caller(), version, key, before));
}

void Oracles::has_state(uint64_t digest) { digests_[caller()] = digest; }

void Oracles::attempted(const std::string& what, bool succeeded) {
  succeeded_[{caller(), what}] |= succeeded && builder_.world().now() >= builder_.faults_end();
}

void Oracles::uses(const std::string& what, uint64_t amount, uint64_t bound) {
  const Machine& machine = builder_.own_machine();
  counters_[{caller(), what}] = {&machine, machine.boots(), amount};
  if (amount > bound)
    builder_.violated("resources", fmt::format("{} has {} {}; the bound is {}", caller(), amount, what, bound));
}

Verdict Oracles::at_rest() const {
  for (const auto& [name, succeeded] : succeeded_)
    if (!succeeded)
      return Verdict::violated("progress",
                               fmt::format("no '{}' of {} has succeeded since faults ended", name.second, name.first));
  for (const auto& [machine, digest] : digests_)
    if (const auto& [first, expected] = *digests_.begin(); digest != expected)
      return Verdict::violated(
          "convergence", fmt::format("{} has the digest {:x}, but {} has {:x}", first, expected, machine, digest));
  for (const auto& [name, counter] : counters_)
    if (counter.amount != 0 && counter.machine->running() && counter.machine->boots() == counter.boots)
      return Verdict::violated("resources", fmt::format("{} still has {} {}", name.first, counter.amount, name.second));
  return Verdict::holds();
}

}  // namespace mneme::sim
