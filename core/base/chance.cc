#include "core/base/chance.h"

#include <fmt/format.h>

#include "core/base/check.h"

namespace mneme {

namespace {

// The probes that named_probe declares. They are registered by constructors of global objects, whose order is not
// known, so this object is initialised at compile time.
struct NamedProbes {
  std::array<std::string_view, kMaxNamedProbes> names;  // by value, from kMaxListedProbes on
  std::array<Probe, kMaxNamedProbes> by_name;
  size_t count;
};
constinit NamedProbes named{};
constinit std::span<const std::string_view> listed_probe_names;
constinit std::span<const SiteHint> site_hints;
constinit std::span<const RareProbe> rare_listed_probes;

}  // namespace

std::span<const Probe> named_probes() { return std::span(named.by_name).first(named.count); }

std::string_view name_of(Probe probe) {
  const auto value = static_cast<size_t>(probe);
  if (is_named(probe)) return named.names[value - kMaxListedProbes];
  return value < listed_probe_names.size() ? listed_probe_names[value] : "an unknown probe";
}

std::vector<Probe> all_probes() {
  std::vector<Probe> all;
  for (size_t value = 0; value < listed_probe_names.size(); ++value) all.push_back(static_cast<Probe>(value));
  all.insert(all.end(), named_probes().begin(), named_probes().end());
  return all;
}

bool register_listed_probes(std::span<const std::string_view> names) {
  CHECK(listed_probe_names.empty() && names.size() <= kMaxListedProbes);
  listed_probe_names = names;
  return true;
}

bool register_rare_probes(std::span<const RareProbe> rare) {
  CHECK(rare_listed_probes.empty());
  rare_listed_probes = rare;
  return true;
}

std::span<const RareProbe> rare_probes() { return rare_listed_probes; }

bool register_site_hints(std::span<const SiteHint> hints) {
  CHECK(site_hints.empty());
  site_hints = hints;
  return true;
}

SiteHint hint_of(Site site) {
  const auto found = std::ranges::find(site_hints, site, &SiteHint::site);
  return found == site_hints.end() ? SiteHint{site} : *found;
}

Probe register_probe(std::string_view name) {
  if (named.count == kMaxNamedProbes)
    check_failed(fmt::format("the program declares more than {} probes with named_probe", kMaxNamedProbes).c_str(),
                 __FILE_NAME__, __LINE__);
  const auto probe = static_cast<Probe>(kMaxListedProbes + named.count);
  named.names[named.count] = name;
  named.by_name[named.count++] = probe;
  std::ranges::sort(std::span(named.by_name).first(named.count), {}, [](Probe one) { return name_of(one); });
  return probe;
}

}  // namespace mneme
