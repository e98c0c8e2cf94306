#include "sim/faults/fault.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "core/base/text.h"
#include "sim/faults/long_outage.h"
#include "sim/faults/words.h"

namespace mneme::sim {

std::string MachineNames::of(uint32_t machine) const {
  if (given) return (*given)[machine - 1];
  return machine <= servers ? fmt::format("n{}", machine) : fmt::format("c{}", machine - servers);
}

std::string MachineNames::of_set(uint64_t machines) const {
  std::string text;
  for (uint32_t machine = 1; machine < 64; ++machine)
    if (machines >> machine & 1) text += (text.empty() ? "" : ",") + of(machine);
  return text;
}

WorldTime FaultDraws::time() const {
  const auto end = static_cast<uint64_t>(targets.until / kMillisecond);
  // The first second is quiet, so that there is something to lose.
  return static_cast<WorldTime>(between(std::min<uint64_t>(1000, end / 10), end, 0)) * kMillisecond +
         static_cast<WorldTime>(between(0, 999'999, 10));
}

uint32_t FaultDraws::server(uint64_t what) const {
  if (targets.named == 0) return static_cast<uint32_t>(between(1, targets.servers, what));
  uint64_t left = targets.named;
  for (uint64_t nth = between(1, static_cast<uint64_t>(std::popcount(left)), what); nth > 1; --nth) left &= left - 1;
  return static_cast<uint32_t>(std::countr_zero(left));
}

void FaultDraws::aim_at_exposed(Fault& fault) const {
  if (targets.exposed_clients != 0 && targets.named == 0)
    fault.server = static_cast<uint32_t>(between(1, targets.exposed(), 4));
}

bool FaultDraws::aim_at_damageable(Fault& fault) const {
  for (uint32_t step = 0; step < targets.servers; ++step) {
    const uint32_t server = (fault.server + step - 1) % targets.servers + 1;
    if ((targets.damageable >> server & 1) == 0) continue;
    fault.server = server;
    return true;
  }
  return false;
}

std::string Fault::text_with_cue() const {
  if (const auto* crash = dynamic_cast<const Crash*>(this); crash && crash->gap != 0)
    return fmt::format("{}, after {} more changes of {}", text(), crash->gap, crash->among_names ? "names" : "files");
  if (!cue) return text();
  const bool is_late = cue->delay >= kMillisecond;
  return fmt::format(
      "{}, {}after {}{}", text(),
      is_late ? fmt::format("{}{} ", ends_process_of(server) ? "up to " : "", format_seconds(cue->delay)) : "",
      cue->text(), cue->server == 0 ? "" : " on " + names.of(cue->server));
}

void Crash::parameters(FaultParameters& p) {
  Fault::parameters(p);
  p.number("gap", gap, 0, 1'000'000);
  p.add("among_names", FaultParameters::Type::kFlag, among_names);
  p.add("within", FaultParameters::Type::kTime, within);
}

void Crash::draw_gap(const FaultDraws& d) {
  constexpr WorldTime kLongestWait = 1000 * kMillisecond;
  if (at >= d.targets.until || !d.chance(static_cast<uint32_t>(d.options["aimed_crashes"]), 20)) return;
  gap = static_cast<uint32_t>(d.between(1, d.between(2, 8, 21), 22));
  among_names = d.chance(500'000, 23);
  within = std::min(kLongestWait, d.targets.until - at - 1);
}

void add_options(OptionTable& table, std::span<const FaultKind> kinds) {
  for (const FaultKind& kind : kinds) {
    if (!kind.is_planned()) continue;
    if (!table.has(kind.count.name)) table.add(kind.count);
    if (!kind.detail.name.empty()) table.add(kind.detail);
  }
}

namespace {

// Null: the fault is left out.
std::shared_ptr<Fault> draw_fault(const FaultKind& kind, uint64_t nth, const Fate& fate, const Options& options,
                                  const FaultTargets& targets) {
  constexpr uint64_t kMaxAttempts = 64;
  for (uint64_t attempt = 0; attempt < (targets.draws_again ? kMaxAttempts : 1); ++attempt) {
    std::shared_ptr<Fault> fault = kind.make();
    fault->kind = &kind;
    fault->item = kind.number * 1000 + nth;
    const FaultDraws draws(fate, options, targets, attempt << 32 | fault->item);
    fault->at = draws.time();
    fault->server = draws.server(1);
    fault->names = targets.machine_names();
    if (fault->draw(draws)) return fault;
  }
  return nullptr;
}

std::vector<FaultPtr> draw_faults(std::span<const FaultKind> kinds, const Fate& fate, const Options& options,
                                  const FaultTargets& targets, const PlanEdits& edits) {
  std::vector<std::shared_ptr<Fault>> faults;
  for (const FaultKind& kind : kinds) {
    const auto count = static_cast<uint64_t>(kind.is_planned() ? options[kind.count.name] : 0);
    for (uint64_t nth = 0; nth < count; ++nth)
      if (auto fault = draw_fault(kind, nth, fate, options, targets)) faults.push_back(std::move(fault));
  }
  prolong_an_outage(faults, fate, options, targets);  // before the edits, so that they do not change its choice
  std::erase_if(faults, [&](const auto& fault) { return edits.faults.contains(fault->item); });
  return {faults.begin(), faults.end()};
}

}  // namespace

bool can_strike(const FaultKind& kind, const Options& options, FaultTargets targets) {
  targets.draws_again = true;
  return draw_fault(kind, 0, Fate(1), options, targets) != nullptr;
}

Result<std::vector<FaultPtr>> plan_faults(std::span<const FaultKind> kinds, const Fate& fate, const Options& options,
                                          const FaultTargets& targets, const PlanEdits& edits) {
  std::vector<FaultPtr> faults;
  if (edits.written)
    for (const std::string& line : edits.written->faults) faults.push_back(TRY(fault_from(line, kinds, targets)));
  else
    faults = draw_faults(kinds, fate, options, targets, edits);
  std::erase_if(faults, [&](const FaultPtr& fault) { return fault->at >= edits.end && !fault->cue; });
  std::ranges::stable_sort(faults, {}, [](const FaultPtr& fault) { return std::pair(fault->at, fault->item); });
  return faults;
}

}  // namespace mneme::sim
