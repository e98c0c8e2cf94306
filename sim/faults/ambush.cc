// Ambushes: faults that wait until a server reaches a probe or a gap. Also the faults of branches.
#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/base/text.h"
#include "sim/faults/faults.h"

namespace mneme::sim {

namespace {

const FaultKind& kind_named(std::span<const FaultKind> kinds, std::string_view count) {
  for (const FaultKind& kind : kinds)
    if (kind.count.name == count) return kind;
  CHECK(!"no such kind of fault");
  return kinds[0];
}

const FaultKind& isolated_leaders() { return kind_named(process_faults(), "isolated_leaders"); }

// Some are listed twice because they are to be likelier.
std::span<const Attack> usual_attacks() {
  static const Attack kAttacks[] = {{&kind_named(process_faults(), "kills"), "kill that server"},
                                    {&kind_named(process_faults(), "power_losses"), "cut the power of that server"},
                                    {&kind_named(process_faults(), "power_losses"), "cut the power of that server"},
                                    {&kind_named(network_faults(), "partitions"), "isolate that server"},
                                    {&kind_named(process_faults(), "pauses"), "pause that server"},
                                    {&kind_named(process_faults(), "blackouts"), "cut the power of all servers"},
                                    {&isolated_leaders(), "isolate that server and cut the power of all others"},
                                    {&isolated_leaders(), "isolate that server and cut the power of all others"}};
  return kAttacks;
}

std::span<const Attack> all_attacks() {
  static const std::vector<Attack> kAttacks = [] {
    std::vector<Attack> all(usual_attacks().begin(), usual_attacks().end());
    all.insert(all.end(), 3, {&kind_named(process_faults(), "power_losses"), "cut the power of that server"});
    all.insert(all.end(), 5, {&kind_named(disk_faults(), "disk_stalls"), "stall that disk operation"});
    all.insert(all.end(), 3, {&kind_named(disk_faults(), "failed_syncs"), "fail the next sync of that server"});
    all.push_back({&kind_named(disk_faults(), "full_disks"), "fill the disk of that server"});
    return all;
  }();
  return kAttacks;
}

bool survived(const Attack& attack, const FaultDraws& d) {
  if (attack.kind != &isolated_leaders()) return d.survived(attack.kind->count.name);
  return d.survived("partitions") && d.survived("power_losses") && d.survived("blackouts");
}

class ProbeAmbush final : public Ambush {
 public:
  bool draw(const FaultDraws& d) override {
    const std::span<const Probe> triggers = d.targets.triggers;
    if (triggers.empty()) return false;
    trigger = triggers[d.between(0, triggers.size() - 1, 5)];
    nth = static_cast<uint32_t>(d.between(1, 3, 7));
    return draw_attack(d);
  }
  void parameters(FaultParameters& p) override {
    Ambush::parameters(p);
    add_attack(p);
  }
};

constexpr FaultKind kAmbushFaults[] = {
    fault_kind<ProbeAmbush>(
        17, {"faults", "ambushes", "", 0, 1000, 0, 6, "faults within 50 ms after a rare event, such as an election"}),
    fault_kind<GapAmbush>(
        52, {"faults", "gap_ambushes", "", 0, 1000, 0, 40, "faults that wait to strike between two steps of a server"}),
    fault_kind<StartAmbush>(55, {"faults", "start_ambushes", "", 0, 1000, 2, 10,
                                 "faults that strike while a server starts or recovers", Spread::kSeldom, 0}),
};

class BranchStrike final : public Ambush {
 public:
  bool draw(const FaultDraws& d) override {
    server = d.server(1);
    return d.chance(500'000, 0) && draw_attack(d);
  }
};

}  // namespace

std::span<const FaultKind> ambush_faults() { return kAmbushFaults; }

std::vector<FaultPtr> draw_branch_faults(std::span<const FaultKind> kinds, const Fate& fate, const Options& options,
                                         const FaultTargets& targets, const PlanEdits& edits, WorldTime now) {
  std::vector<FaultPtr> faults = plan_faults(kinds, fate, options, targets, edits).value();  // none is written
  BranchStrike strike;
  strike.item = kBranchStrike;
  if (edits.faults.contains(strike.item) || !strike.draw(FaultDraws(fate, options, targets, strike.item)))
    return faults;
  strike.at = now + 1 + strike.delay;
  faults.insert(std::ranges::upper_bound(faults, strike.at, {}, &Fault::at), strike.attack_on(strike.server, targets));
  return faults;
}

bool Ambush::draw_attack(const FaultDraws& d) {
  attack = attacks()[d.between(0, attacks().size() - 1, 6)];
  delay = static_cast<WorldTime>(d.between(0, d.between(0, 50'000'000, 8), 9));
  duration = d.lasting(1, 3000);
  return survived(attack, d);
}

void Ambush::strike(Faults& run) const { run.lay(std::static_pointer_cast<const Ambush>(shared_from_this())); }

std::shared_ptr<Fault> Ambush::attack_on(uint32_t victim, const FaultTargets& targets) const {
  std::shared_ptr<Fault> fault = attack.kind->make();
  fault->kind = attack.kind;
  fault->names = targets.machine_names();
  fault->item = item;
  fault->at = at;
  fault->duration = duration;
  fault->aim(victim, targets);
  return fault;
}

void Ambush::parameters(FaultParameters& p) {
  static const std::vector<Probe> kProbes = all_probes();
  static const std::vector<std::string_view> kNames = [] {
    std::vector<std::string_view> names;
    for (const Probe probe : kProbes) names.push_back(name_of(probe));
    return names;
  }();
  Fault::parameters(p);
  if (!kProbes.empty()) {
    auto place = static_cast<size_t>(std::ranges::find(kProbes, trigger) - kProbes.begin()) % kProbes.size();
    p.named("trigger", place, kNames);
    trigger = kProbes[place];
  }
  p.number("nth", nth, 1, 1'000'000);
  p.add("delay", FaultParameters::Type::kTime, delay);
}

std::span<const Attack> Ambush::attacks() const { return usual_attacks(); }

void Ambush::add_attack(FaultParameters& p) {
  static const std::vector<std::string_view> kNames = [] {
    std::vector<std::string_view> names;
    for (const Attack& one : all_attacks()) names.push_back(one.text);
    return names;
  }();
  auto place = static_cast<size_t>(std::ranges::find(kNames, attack.text) - kNames.begin()) % kNames.size();
  p.named("attack", place, kNames);
  attack = all_attacks()[place];
}

std::string Ambush::trigger_text() const {
  return fmt::format("{} has occurred {} time{}", name_of(trigger), nth, nth == 1 ? "" : "s");
}

std::string Ambush::text() const {
  return fmt::format("ambush: when {}, wait {}.{:03} ms, then {} for {}", trigger_text(), delay / kMillisecond,
                     delay / 1000 % 1000, attack.text, format_seconds(duration));
}

// --- Starts

bool StartAmbush::draw(const FaultDraws& d) {
  if (d.chance(500'000, 11)) at = 0;  // waits for the first start
  nth = static_cast<uint32_t>(d.between(1, 40, 7));
  const bool survived = draw_attack(d);
  delay = 1;
  duration = static_cast<WorldTime>(d.magnitude(5, 500, 15)) * kMillisecond;
  return survived;
}

void StartAmbush::parameters(FaultParameters& p) {
  Fault::parameters(p);
  p.number("nth", nth, 1, 1'000'000);
  p.add("delay", FaultParameters::Type::kTime, delay);
  add_attack(p);
}

std::string StartAmbush::trigger_text() const {
  return fmt::format("a process of {} begins its disk operation {}", names.of(server), nth);
}

std::span<const Attack> StartAmbush::attacks() const { return all_attacks(); }

// --- Gaps

bool GapAmbush::draw(const FaultDraws& d) {
  choice_ = d.between(0, ~uint64_t{0}, 5);
  on_leader = d.chance(250'000, 11);
  during_fault = d.chance(250'000, 12);
  const bool survived = draw_attack(d);
  delay = d.chance(600'000, 13) ? 1 : static_cast<WorldTime>(d.magnitude(20'000, 100'000'000, 14));
  duration = static_cast<WorldTime>(d.magnitude(5, 2000, 15)) * kMillisecond;
  return survived;
}

void GapAmbush::strike(Faults& run) const {
  run.lay_in_gap(std::static_pointer_cast<const GapAmbush>(shared_from_this()));
}

void GapAmbush::parameters(FaultParameters& p) {
  Fault::parameters(p);
  p.add("choice", FaultParameters::Type::kChoice, choice_);
  p.add("on_leader", FaultParameters::Type::kFlag, on_leader);
  p.add("during_fault", FaultParameters::Type::kFlag, during_fault);
  p.add("delay", FaultParameters::Type::kTime, delay);
  add_attack(p);
}

uint64_t GapAmbush::kind_of(std::string_view fiber, const RunTrace::Step& step) {
  auto hash = static_cast<uint64_t>(std::bit_width(step.bytes)) / 2;
  for (const std::string_view text : {fiber, step.what, step.path})
    for (const char letter : text)
      if (letter > 'f' && letter <= 'z') hash = hash * 31 + static_cast<uint8_t>(letter);  // numbers may be hexadecimal
  return mix(hash);
}

std::string GapAmbush::trigger_text() const {
  return fmt::format("a {} makes a step of class {:04x}{}", on_leader ? "leader" : "server", choice_ >> 48,
                     during_fault ? " during another fault" : "");
}

std::span<const Attack> GapAmbush::attacks() const { return all_attacks(); }

}  // namespace mneme::sim
