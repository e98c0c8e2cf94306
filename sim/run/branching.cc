#include "sim/run/branching.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/base/text.h"

namespace mneme::sim {

std::string branch_word(std::string_view name) {
  std::string word(name);
  for (char& c : word)
    if (!is_digit(c) && (to_lower(c) < 'a' || to_lower(c) > 'z')) c = '_';
  return word;
}

std::string to_text(const Branches& branches) {
  std::string out;
  for (const Branch& branch : branches) {
    if (!out.empty()) out += ' ';
    out += branch.event != 0 ? fmt::format("{}.{}", branch.event, branch.nth)
                             : fmt::format("{}:{}:{}.{}s:{}", branch.machine, branch.probe, branch.window / 10,
                                           branch.window % 10, branch.nth);
  }
  return out;
}

Result<void> add_branch(Branches& branches, std::string_view text) {
  std::string_view rest = text;
  auto word_until = [&](char end) {
    const std::string_view word = rest.substr(0, rest.find(end));
    rest.remove_prefix(std::min(word.size() + 1, rest.size()));
    return word;
  };
  auto number_until = [&](char end) {
    std::string_view word = word_until(end);
    return take_whole_number<uint64_t>(word).value_or(0);
  };
  Branch branch;
  branch.machine = branch_word(word_until(':'));
  branch.probe = branch_word(word_until(':'));
  branch.window = 10 * number_until('.');
  branch.window += number_until(':');
  branch.nth = number_until(':');
  if (to_text({branch}) != text || branch.machine.empty() || branch.probe.empty() || branch.nth == 0)
    return fail(
        ErrorCode::kInvalid,
        fmt::format("'{}' is not a branch: write MACHINE:PROBE:TIME:NTH, such as n3:election_won:28.4s:2", text));
  if (!branches.empty() && branch.window < branches.back().window)
    return fail(ErrorCode::kInvalid, fmt::format("branch {} is earlier than {}", text, to_text({branches.back()})));
  branches.push_back(branch);
  return {};
}

Result<void> add_any_branch(Branches& branches, std::string_view text) {
  Branch branch;
  std::string_view rest = text;
  branch.event = take_whole_number<uint64_t>(rest).value_or(0);
  if (!rest.empty()) branch.nth = whole_number<uint64_t>(rest.substr(1)).value_or(0);
  if (branch.event == 0 || branch.nth == 0 || to_text({branch}) != text) return add_branch(branches, text);
  if (!branches.empty() && branch.event <= branches.back().event)
    return fail(ErrorCode::kInvalid, fmt::format("branch {} is not later than {}", text, to_text({branches.back()})));
  branches.push_back(branch);
  return {};
}

// A probe that most runs reach early must not take all branches from the others, hence the shares.
Energy::Energy(uint64_t branches)
    : left_(branches), share_(std::max<uint64_t>(branches / std::max<size_t>(named_probes().size(), 1), 1)) {}

// The number of branches when a run first reaches the probe; of listed probes, more for rarer ones.
uint64_t Energy::worth(Probe probe) const {
  constexpr uint64_t kMost = 8;
  if (is_named(probe)) return share_;
  for (const auto& [known, reached_by] : rare_probes())
    if (known == probe) return std::min(kMost, RareProbe::kMaxRuns / std::max<uint64_t>(reached_by, 1));
  return 0;
}

uint64_t Energy::spend(std::span<const Probe> reached_first) {
  uint64_t most = 0;
  for (Probe probe : reached_first) most = std::max(most, worth(probe));
  const uint64_t spent = std::min(most, left_);
  left_ -= spent;
  return spent;
}

}  // namespace mneme::sim
