// Measures how much of a run stays as it was when one item of its plan is left out.
//
//   alike FIRST LAST [faults]
//
// leaves out one random item, a fault or a client operation, of each of these seeds of the store (with `faults`: always
// a fault), and prints the share of later client operations with the same reply at the same time, within 1 ms.
//
// Operations on the key of a removed operation do not count. Shrinking depends on this share, so less than 80 % is a
// failure: exit code 1.
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <string>
#include <vector>

#include "sim/store/run.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

// The returns of all client operations, by their text.
class Returns final : public Recorder {
 public:
  void line(WorldTime at, uint32_t actor, env::Level, std::string_view area, std::string_view text) override {
    if (area != "client" || !text.contains(" -> ")) return;
    // The trace numbers the connections of all clients in turn, so one connection less renames all later ones.
    if (text.starts_with('#')) text.remove_prefix(text.find(' '));
    all[fmt::format("{} {}", actor, text.substr(0, text.find(", from ")))].push_back(at);
  }
  std::map<std::string, std::vector<WorldTime>> all;
};

struct Share {
  uint64_t same = 0;
  uint64_t total = 0;
  double percent() const { return total == 0 ? 100 : 100.0 * static_cast<double>(same) / static_cast<double>(total); }
};

Returns returns_of(const Recipe& recipe) {
  Returns returns;
  const auto result = run_kv(recipe, {.recorder = &returns});
  CHECK(result.has_value());
  return returns;
}

Share compare(const Returns& before, const Returns& after, WorldTime from, const std::string& key) {
  Share share;
  for (const auto& [text, times] : before.all) {
    if (!key.empty() && text.find(key) != std::string::npos) continue;
    const auto found = after.all.find(text);
    std::vector<WorldTime> others = found == after.all.end() ? std::vector<WorldTime>() : found->second;
    for (WorldTime at : times) {
      if (at < from) continue;
      ++share.total;
      const auto same =
          std::ranges::find_if(others, [&](WorldTime other) { return std::abs(other - at) <= kMillisecond; });
      if (same == others.end()) continue;
      ++share.same;
      others.erase(same);
    }
  }
  return share;
}

}  // namespace

int main(int argc, char** argv) {
  CHECK(argc == 3 || argc == 4);
  const bool only_faults = argc == 4;
  Share all;
  std::map<std::string, std::vector<double>> by_kind;
  for (uint64_t seed = std::strtoull(argv[1], nullptr, 10); seed <= std::strtoull(argv[2], nullptr, 10); ++seed) {
    Recipe recipe = kv_recipe(seed);
    recipe.options.fix(KvOption::audit, 0);  // as in shrinking; the audit's operations have no planned times
    const Fate fate(seed);
    const auto options = recipe.options.expand(fate);
    CHECK(options.has_value());
    const Plan plan = make_plan(fate, *options, {}).value();
    const Returns before = returns_of(recipe);
    const uint64_t drawn = Fate(seed + 1'000'000).draw(Choice::kPlan);
    WorldTime from = 0;
    std::string key;
    std::string what;
    size_t item = drawn % (plan.faults.size() + static_cast<size_t>((*options)[KvOption::operations]));
    if (only_faults) item %= std::max<size_t>(plan.faults.size(), 1);
    if (item < plan.faults.size()) {
      const Fault& fault = *plan.faults[item];
      recipe.edits.faults.insert(fault.item);
      from = fault.at;
      what = fault.text();
    } else {
      const auto client = static_cast<uint32_t>(item % plan.clients.size());
      const auto& operations = plan.clients[client].operations;
      const PlannedOp& op = operations[drawn / 1000 % operations.size()];
      recipe.edits.operations.insert({client, op.nth});
      from = op.at;
      key = fmt::format(" k{} ", op.key);
      what = fmt::format("operation {} of client {}", op.nth, client + 1);
    }
    const Share share = compare(before, returns_of(recipe), from, key);
    all.same += share.same;
    all.total += share.total;
    fmt::print("{:>5} {:>5.1f} % of {:>4}  {}  {}\n", seed, share.percent(), share.total, (*options)["strategy"], what);
    by_kind[key.empty() ? "fault" : "operation"].push_back(share.percent());
  }
  for (auto& [kind, shares] : by_kind) {
    std::ranges::sort(shares);
    fmt::print("{}: median {:.1f} %\n", kind, shares[shares.size() / 2]);
  }
  fmt::print("all: {:.1f} %\n", all.percent());
  return all.percent() < 80 && !only_faults;
}
