// The two interfaces through which pure code draws random numbers (Chance) and reports the states it reaches (Probes).
//
// Every draw names its site (the kind of decision) and its cause. The first half of the cause is what the decision is
// about and lasts, such as a replica; the second half tells the draws about it apart, such as a term. The simulator
// hashes the seed, the site, the first half and the time. So if one event is left out of a run, later draws stay as
// they were, although terms and counts have changed. Real nodes ignore all this and ask the operating system.
//
// Probes only observe: no behaviour may depend on them.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "core/base/time.h"

namespace mneme {

// A kind of random decision. A system declares its sites with named_site(), or lists them by completing this enum.
enum class Site : uint32_t;

// A site that is declared where it is used: constexpr Site kThinkTime = named_site("think time").
constexpr Site named_site(std::string_view name) {
  uint32_t hash = 2166136261;  // FNV-1a
  for (char c : name) hash = (hash ^ static_cast<uint8_t>(c)) * 16777619;
  return static_cast<Site>(hash | 0x80000000);  // listed sites are below
}
constexpr bool is_named(Site site) { return static_cast<uint32_t>(site) >= 0x80000000; }

// How the simulator treats a listed site, if not like all others.
struct SiteHint {
  Site site;
  // Multiplies the chance that rarely() is true. 0: each seed draws a factor from 1 to 20.
  uint32_t weight = 0;
  // Not empty: only the last of several draws in a row counts, as for a timer that is set again and again, so their
  // number must not change a run. The text is the trace's line for a draw.
  std::string_view redraw = {};
};
bool register_site_hints(std::span<const SiteHint> hints);  // before main() begins; returns true, for an initialiser
[[nodiscard]] SiteHint hint_of(Site site);

class Chance {
 public:
  virtual ~Chance() = default;
  // Returns 64 uniformly distributed bits.
  virtual uint64_t draw(Site site, uint64_t cause_a, uint64_t cause_b) = 0;
  // BUGGIFY: returns true from time to time in simulations that enable the site, and never in a real node. Returns the
  // same as before if the cause is that of the site's last call.
  virtual bool rarely(Site site, uint64_t cause) = 0;

  // Returns a uniformly distributed duration in [0, bound). `bound` must be positive.
  Duration draw_below(Duration bound, Site site, uint64_t cause_a, uint64_t cause_b) {
    return Duration(static_cast<int64_t>(draw(site, cause_a, cause_b) % static_cast<uint64_t>(bound.count())));
  }
};

// A state that simulations should reach. A system declares its probes with named_probe, or lists them: it completes
// this enum with values from 0, and registers their names before main() begins. Only one system of a program can do so.
enum class Probe : uint16_t;
inline constexpr size_t kMaxListedProbes = 256;
bool register_listed_probes(std::span<const std::string_view> names);  // by value; returns true, for an initialiser

// A listed probe that few runs reach, so that a run branches there (sim/run/branching.h).
struct RareProbe {
  static constexpr uint64_t kMaxRuns = 200;  // a probe that more runs reach gets no branch

  Probe probe;
  uint64_t reached_by;  // of a thousand runs
};
bool register_rare_probes(std::span<const RareProbe> rare);  // before main() begins; returns true, for an initialiser
[[nodiscard]] std::span<const RareProbe> rare_probes();

// A probe that is declared where it is used:
//
//   env.trace.reached(named_probe<"old token refused">);
//
// A program has at most kMaxNamedProbes of them; with more, it ends at its start with a message. All are registered
// before main() begins, so reports can list those that no run has reached.
inline constexpr size_t kMaxNamedProbes = 64;
Probe register_probe(std::string_view name);  // for named_probe; `name` is valid until the program ends
template <size_t kSize>
struct ProbeName {
  consteval ProbeName(const char (&literal)[kSize]) { std::copy_n(literal, kSize, text); }
  char text[kSize];
};
template <ProbeName kName>
inline const Probe named_probe = register_probe(kName.text);

// The order in which probes are registered depends on the linker, so the values of named probes must not influence a
// run. This list has the order of the names.
std::span<const Probe> named_probes();
constexpr bool is_named(Probe probe) { return static_cast<size_t>(probe) >= kMaxListedProbes; }
// The listed probes, then the named ones.
[[nodiscard]] std::vector<Probe> all_probes();
[[nodiscard]] std::string_view name_of(Probe probe);

// How often each probe was reached, by its value.
using ProbeCounts = std::array<uint64_t, kMaxListedProbes + kMaxNamedProbes>;

class Probes {
 public:
  virtual ~Probes() = default;
  virtual void reached(Probe probe) = 0;
};

}  // namespace mneme
