#include "cmd/sim/tally.h"

#include <fmt/format.h>

#include <cmath>
#include <nlohmann/json.hpp>

#include "cmd/common/build_id.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"

namespace mneme::cmd {

namespace {

// The lines that only -v adds to the summary.
void print_details(const Tally& t, const sim::Recipe& recipe) {
  const double cpu_s = static_cast<double>(t.cpu_us) / 1e6;
  const auto per_cpu_second = [&](uint64_t number) {
    return grouped(static_cast<uint64_t>(cpu_s > 0 ? static_cast<double>(number) / cpu_s : 0));
  };
  print_plain(stdout, "  {} events; {} operations and {} events per CPU second\n", grouped(t.events),
              per_cpu_second(t.operations), per_cpu_second(t.events));
  print_plain(stdout, "  peak memory of a seed: {:.1f} MiB (seed {})\n", static_cast<double>(t.peak_rss_kib) / 1024,
              t.peak_seed);
  if (recipe.system->workload) print_plain(stdout, "{}\n", wrapped("  " + recipe.system->workload(recipe.options), 2));
  std::string never;
  for (Probe probe : recipe.system->probes)
    if (t.probes[static_cast<size_t>(probe)] == 0)
      never += fmt::format("{}{}", never.empty() ? "never reached: " : ", ", name_of(probe));
  if (!never.empty()) print_plain(stdout, "{}\n", wrapped("  " + never, 2));
}

std::string kinds_in_words(const Tally& t) {
  std::multimap<uint64_t, std::string_view, std::greater<>> by_seeds;
  for (const auto& [name, kind] : t.kinds) by_seeds.emplace(kind.seeds, name);
  std::string words;
  for (const auto& [seeds, name] : by_seeds)
    words += fmt::format("{} {} {}", words.empty() ? "kinds:" : ",", grouped(seeds), name);
  return words;
}

}  // namespace

std::string drawn_kind(const sim::Recipe& recipe, uint64_t seed) {
  if (!recipe.options.table().has("kind") || !recipe.options.text().empty()) return {};
  const Result<sim::Options> drawn = recipe.options.expand(sim::Fate(seed));
  return drawn ? drawn->spec("kind").text((*drawn)["kind"]) : "";
}

std::string human_seconds(double s) {
  if (s < 120) return fmt::format("{:.1f} s", s);
  return fmt::format("{} min {:02} s", std::lround(s) / 60, std::lround(s) % 60);
}

void count(const SeedOutcome& outcome, Tally& t) {
  for (size_t i = 0; i < t.probes.size(); ++i) t.probes[i] += outcome.result.probes[i];
  t.remarks.insert(outcome.result.remarks.begin(), outcome.result.remarks.end());
  t.properties.add(outcome.result.assertions);
  if (!outcome.branches.empty()) {
    ++t.branches;
    t.branches_cpu_us += outcome.cpu_us;
    return;
  }
  ++t.done;
  t.events += outcome.result.events;
  t.operations += outcome.result.operations;
  t.unknown += outcome.result.unknown;
  t.faults += outcome.result.faults;
  t.stalls += outcome.result.stalls.size();
  t.virtual_ns += outcome.result.virtual_ns;
  t.cpu_us += outcome.cpu_us;
  if (outcome.peak_rss_kib > t.peak_rss_kib) {
    t.peak_rss_kib = outcome.peak_rss_kib;
    t.peak_seed = outcome.seed;
  }
}

nlohmann::ordered_json to_json(const Tally& t, const sim::Recipe& recipe, const Wanted& wanted, double wall_s,
                               uint64_t hash, int exit) {
  nlohmann::ordered_json out;
  out["build"] = build_id();
  out["scenario"] = recipe.scenario;
  out["options"] = recipe.options.text();
  out["part"] = wanted.part.index;
  out["parts"] = wanted.part.count;
  out["part_chosen_by"] = wanted.part.chosen_by;
  out["part_seeds"] = text_of(wanted.seeds);
  out["all_seeds"] = text_of(wanted.all);
  out["exit_code"] = exit;
  out["seeds"] = t.done;
  out["passed"] = t.passed();
  out["failed"] = t.failed.size();
  out["inconclusive"] = t.inconclusive.size();
  out["diverged"] = t.diverged_seeds();
  out["not_run"] = wanted.not_run(t.done);
  out["branches"] = t.branches;
  out["failed_branches"] = t.failed_branches;
  out["events"] = t.events;
  out["operations"] = t.operations;
  out["unknown"] = t.unknown;
  out["faults"] = t.faults;
  if (recipe.system->has_guests) out["thread_stalls"] = t.stalls;
  out["virtual_s"] = static_cast<double>(t.virtual_ns) / 1e9;
  out["wall_s"] = wall_s;
  out["cpu_s"] = static_cast<double>(t.cpu_us + t.branches_cpu_us) / 1e6;  // including branches
  out["branches_cpu_s"] = static_cast<double>(t.branches_cpu_us) / 1e6;
  out["peak_rss_mib"] = static_cast<double>(t.peak_rss_kib) / 1024;  // From the seed that used most memory.
  out["trace_hash"] = fmt::format("{:016x}", hash);
  out["branches_trace_hash"] = fmt::format("{:016x}", t.branches_hash);
  out["inconclusive_seeds"] = nlohmann::ordered_json::array();
  for (const auto& [seed, summary] : t.inconclusive) out["inconclusive_seeds"].push_back(seed);
  if (t.corpus)
    out["corpus"] = {{"passed", t.corpus->passed},
                     {"failed", t.corpus->failures.size()},
                     {"inconclusive", t.corpus->inconclusive.size()},
                     {"cpu_s", static_cast<double>(t.corpus->cpu_us) / 1e6}};
  out["failures"] = to_json(t.failures);  // Includes the failures of the corpus.
  for (const auto& [name, kind] : t.kinds)
    out["kinds"][name] = {{"seeds", kind.seeds}, {"cpu_s", static_cast<double>(kind.cpu_us) / 1e6}};
  if (!t.remarks.empty()) out["remarks"] = t.remarks;
  if (!t.properties.empty()) out["properties"] = t.properties.to_json();
  out["sometimes"] = nlohmann::ordered_json::object();
  for (Probe probe : recipe.system->probes)
    out["sometimes"][std::string(name_of(probe))] = t.probes[static_cast<size_t>(probe)];
  return out;
}

void print_summary(const Tally& t, const sim::Recipe& recipe, double wall_s, uint64_t hash, const Wanted& wanted,
                   bool verbose) {
  const VerdictCounts counts{t.passed(), t.failed.size(), t.inconclusive.size(), t.diverged_seeds().size(),
                             wanted.not_run(t.done)};
  const bool is_test = !recipe.system->definition.empty();
  t.properties.print();
  print_plain(stdout, "{}{}\n",
              verdicts_in_words(is_test ? recipe.system->what : "scenario " + recipe.scenario, counts),
              unmet_in_words(t.properties.unmet().size()));
  if (!is_test || wanted.part.count > 1) print_plain(stdout, "  {}\n", part_in_words(wanted));
  if (t.done == 0) return;
  if (!t.kinds.empty()) print_plain(stdout, "{}\n", wrapped("  " + kinds_in_words(t), 4));
  if (is_test)
    print_plain(stdout, "  {} stalls of threads{}\n", grouped(t.stalls),
                t.faults > 0 ? fmt::format("; {} faults", grouped(t.faults)) : "");
  else
    print_plain(stdout, "  {} operations checked, {:.1f}% of unknown outcome; {} faults\n", grouped(t.operations),
                t.operations ? 100.0 * static_cast<double>(t.unknown) / static_cast<double>(t.operations) : 0.0,
                grouped(t.faults));
  print_plain(stdout, "  {:.0f} virtual seconds in {} ({} of CPU)\n", static_cast<double>(t.virtual_ns) / 1e9,
              human_seconds(wall_s), human_seconds(static_cast<double>(t.cpu_us) / 1e6));
  if (t.branches > 0)
    print_plain(stdout, "  {} branches, {} of them failed, in {} of CPU time\n", grouped(t.branches), t.failed_branches,
                human_seconds(static_cast<double>(t.branches_cpu_us) / 1e6));
  for (const std::string& remark : t.remarks) print_plain(stdout, "  note: {}\n", safe_line(remark));
  if (verbose) print_details(t, recipe);
  print_plain(stdout, "  trace hash {:016x} over all seeds\n", hash);
}

}  // namespace mneme::cmd
