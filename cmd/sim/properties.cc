#include "cmd/sim/properties.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "cmd/common/colors.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/text_layout.h"

namespace mneme::cmd {

void Properties::add(const std::vector<sim::AssertionCount>& assertions) {
  for (const sim::AssertionCount& one : assertions) {
    Sum& sum = sums_[{one.message, one.kind}];
    sum.must_hit |= one.must_hit;
    sum.seeds_true += one.times_true > 0;
    sum.seeds_false += one.times_false > 0;
  }
}

void Properties::add(const nlohmann::ordered_json& list) {
  for (const nlohmann::ordered_json& one : list) {
    Sum& sum = sums_[{one.at("message").get<std::string>(), one.at("kind").get<std::string>()}];
    sum.must_hit |= one.at("must_hit").get<bool>();
    sum.seeds_true += one.at("seeds_true").get<uint64_t>();
    sum.seeds_false += one.at("seeds_false").get<uint64_t>();
  }
}

bool Properties::is_unmet(const Name& name, const Sum& sum) {
  return sum.seeds_true == 0 && (sum.seeds_false > 0 ? name.second == "sometimes" : sum.must_hit);
}

std::string_view Properties::verdict_of(const Name& name, const Sum& sum) const {
  if (is_unmet(name, sum)) return is_closed_ ? "failed" : "open";
  return sum.seeds_false > 0 && name.second != "sometimes" ? "failed" : "passed";
}

std::string Properties::seeds_in_words(const Name& name, const Sum& sum) {
  const auto in = [](std::string_view what, uint64_t seeds) {
    return fmt::format("{} in {} seed{}", what, grouped(seeds), seeds == 1 ? "" : "s");
  };
  if (sum.seeds_true + sum.seeds_false == 0) return "never reached";
  if (name.second.ends_with("reachable")) return in("reached", sum.seeds_true + sum.seeds_false);
  if (name.second == "sometimes") return sum.seeds_true == 0 ? "never true" : in("true", sum.seeds_true);
  return sum.seeds_false > 0 ? in("false", sum.seeds_false) : in("true", sum.seeds_true);
}

std::vector<Problem> Properties::unmet() const {
  std::vector<Problem> problems;
  for (const auto& [name, sum] : sums_)
    if (is_closed_ && is_unmet(name, sum))
      problems.push_back(
          {name.first, std::string(Problem::kUnmetKind),
           fmt::format("this {} is {} in any seed", name.second, sum.seeds_false > 0 ? "not true" : "not reached")});
  return problems;
}

std::vector<std::string> Properties::messages_that_passed() const {
  std::vector<std::string> messages;
  for (const auto& [name, sum] : sums_)
    if (verdict_of(name, sum) == "passed") messages.push_back(name.first);
  return messages;
}

nlohmann::ordered_json Properties::to_json() const {
  auto list = nlohmann::ordered_json::array();
  for (const auto& [name, sum] : sums_)
    list.push_back({{"message", name.first},
                    {"kind", name.second},
                    {"must_hit", sum.must_hit},
                    {"seeds_true", sum.seeds_true},
                    {"seeds_false", sum.seeds_false},
                    {"verdict", verdict_of(name, sum)}});
  return list;
}

void Properties::print() const {
  constexpr size_t kMaxLines = 40;  // for each verdict
  if (sums_.empty()) return;
  const Colors colors = colors_for(STDOUT_FILENO);
  const bool has_open =
      std::ranges::any_of(sums_, [&](const auto& one) { return verdict_of(one.first, one.second) == "open"; });
  print_plain(stdout, "properties{}:\n", has_open ? " (open ones need all seeds)" : "");
  const std::pair<std::string_view, std::string_view> verdicts[] = {
      {"failed", colors.red}, {"open", colors.yellow}, {"passed", colors.green}};
  for (const auto& [verdict, color] : verdicts) {
    size_t count = 0;
    for (const auto& [name, sum] : sums_)
      if (verdict_of(name, sum) == verdict && ++count <= kMaxLines)
        print_plain(stdout, "  {}{:<6}{}  {:<11}  {:<20}  {}\n", color, verdict, colors.reset, printable(name.second),
                    seeds_in_words(name, sum), printable(name.first));
    if (count > kMaxLines)
      print_plain(stdout, "  {:<6}  and {} more, which --json lists\n", verdict, count - kMaxLines);
  }
}

std::string unmet_in_words(size_t count) {
  return count == 0 ? "" : fmt::format("; {} {} met by no seed", count, count == 1 ? "property is" : "properties are");
}

}  // namespace mneme::cmd
