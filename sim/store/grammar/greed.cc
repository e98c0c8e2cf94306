#include "sim/store/grammar/greed.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/base/check.h"

namespace mneme::sim::grammar {

namespace {

using Manner = Greed::Manner;
using Commands = std::vector<std::vector<std::string>>;

constexpr size_t kRepetitions = 16'000;
constexpr size_t kCopies = 100;
constexpr size_t kMaxRequestBytes = 4'500'000;
constexpr std::string_view kCallingScript =
    "redis.call('SET', KEYS[1], 1) local at, reply = 1 while at <= #ARGV do local last = at + ARGV[at] "
    "reply = redis.pcall(unpack(ARGV, at + 1, last)) at = last + 1 end return reply";

bool has_words(const Part& part) {
  return part.form == Part::Form::kWord || std::ranges::any_of(part.parts, has_words);
}

void collect_greeds(const Part& part, const std::map<size_t, size_t>& alternatives, std::vector<Greed>& all) {
  const auto add = [&](Manner manner, Shape shape = Shape::kSmall) {
    all.push_back({manner, &part, shape, alternatives});
  };
  if (part.form == Part::Form::kRepeated) {
    add(Manner::kRepeated);
    if (has_words(part)) add(Manner::kVaried);
  }
  if (part.form == Part::Form::kWord) {
    using enum WordKind::Role;
    const WordKind::Role role = part.kind->role;
    if (role == kNumber) add(Manner::kExtreme);
    if (role == kText || role == kProse || role == kNewKey) add(Manner::kLong);
    if (role == kKey || role == kStored)
      for (const Shape shape : {Shape::kWide, Shape::kMany, Shape::kHeavy}) add(Manner::kShaped, shape);
  }
  for (size_t at = 0; at < part.parts.size(); ++at) {
    auto inner = alternatives;
    if (part.form == Part::Form::kChoice) inner[part.id] = at;
    collect_greeds(part.parts[at], inner, all);
  }
}

bool fit_together(const Greed& a, const Greed& b) {
  return a.part != b.part && std::ranges::all_of(a.alternatives, [&](const auto& chosen) {
           const auto other = b.alternatives.find(chosen.first);
           return other == b.alternatives.end() || other->second == chosen.second;
         });
}

class GreedyChooser final : public PlainChooser {
 public:
  GreedyChooser(const GreedyCase& one, uint64_t seed, size_t text_bytes, std::vector<size_t> counts)
      : PlainChooser(seed),
        is_bare_(seed == kBare),
        greeds_(one.greeds),
        text_bytes_(text_bytes),
        counts_(std::move(counts)) {
    for (const Greed& greed : greeds_) alternatives_.insert_range(greed.alternatives);
  }

  // All repetitions and copies get the same options, so their costs add up.
  size_t alternative(const Part& choice) override {
    const auto [chosen, is_new] = alternatives_.try_emplace(choice.id);
    const size_t bare = choice.parts.back().parts.empty() ? choice.parts.size() - 1 : 0;
    if (is_new) chosen->second = is_bare_ ? bare : below(choice.parts.size());
    return chosen->second;
  }
  size_t repetitions(const Part& repeated) override {
    const auto greed = std::ranges::find(greeds_, &repeated, &Greed::part);
    return greed != greeds_.end() ? counts_[static_cast<size_t>(greed - greeds_.begin())] : 1;
  }
  std::string word(const Part& part, size_t nth) override {
    if (!std::ranges::contains(greeds_, Manner::kVaried, &Greed::manner)) nth = 0;
    const auto greed = std::ranges::find(greeds_, &part, &Greed::part);
    const std::string& plain = part.kind->plain[0];
    if (greed == greeds_.end()) return fill(part, plain, nth, Shape::kSmall);
    if (greed->manner == Manner::kExtreme) return std::string(part.kind->extreme);
    std::string word = fill(part, plain, nth, greed->shape);
    if (greed->manner != Manner::kLong) return word;
    if (part.kind->role == WordKind::Role::kProse) return long_prose(text_bytes_);
    return word.append(long_text(text_bytes_));
  }

 private:
  const bool is_bare_;
  const std::vector<Greed>& greeds_;
  const size_t text_bytes_;
  const std::vector<size_t> counts_;  // The number of repetitions for each greed.
  std::map<size_t, size_t> alternatives_;
};

// Returns no commands if they would exceed kMaxRequestBytes.
Commands expand_copies(const Description& description, GreedyChooser& chooser) {
  const size_t copies = chooser.repetitions(description.syntax);
  Commands commands;
  for (size_t nth = 0; nth < copies; ++nth) {
    std::optional<DrawnCommand> command = expand(description, chooser, kMaxRequestBytes / copies);
    if (!command) return {};
    commands.push_back(std::move(command->words));
  }
  return commands;
}

Commands largest_commands(const GreedyCase& one, uint64_t seed, size_t reductions) {
  std::vector<size_t> counts;
  for (const Greed& greed : one.greeds) {
    const bool repeats = greed.manner == Manner::kRepeated || greed.manner == Manner::kVaried;
    counts.push_back(greed.manner == Manner::kCopies ? kCopies : repeats ? kRepetitions >> 2 * reductions : 1);
  }
  const auto with_counts = [&](std::vector<size_t> some) {
    GreedyChooser chooser(one, seed, kLongBytes >> 2 * reductions, std::move(some));
    return expand_copies(*one.description, chooser);
  };
  // If two repetitions do not fit, the outer one is reduced. It grows from 1, so few attempts are as large as the
  // result.
  const auto outer = std::ranges::find_if(counts, [](size_t count) { return count > 1; });
  if (outer == counts.end()) return with_counts(counts);
  const size_t wanted = std::exchange(*outer, 1);
  Commands largest = with_counts(counts);
  while (*outer < wanted) {
    *outer = std::min(wanted, 4 * *outer);
    Commands larger = with_counts(counts);
    if (larger.empty()) break;
    largest = std::move(larger);
  }
  return largest;
}

}  // namespace

std::string GreedyCase::name() const {
  constexpr std::string_view kManners[] = {"repeated", "varied", "long", "extreme"};
  constexpr size_t kShownBytes = 24;
  std::string text = description->name + ":";
  for (const Greed& greed : greeds) {
    text += &greed == greeds.data() ? " " : ", ";
    if (greed.manner == Manner::kCopies) {
      text += "copies";
      continue;
    }
    text += greed.manner == Manner::kShaped ? name_of(greed.shape) : kManners[std::to_underlying(greed.manner)];
    text += fmt::format(" {}({})", greed.part->text.substr(0, kShownBytes), greed.part->id);
  }
  return greeds.empty() ? text + " plain" : text;
}

std::vector<GreedyCase> greedy_cases(const Description& description) {
  std::vector<Greed> greeds{{Manner::kCopies, &description.syntax}};
  collect_greeds(description.syntax, {}, greeds);
  std::vector<GreedyCase> cases{{&description, {}}};
  for (auto first = greeds.begin(); first != greeds.end(); ++first) {
    cases.push_back({&description, {*first}});
    for (auto second = first + 1; second != greeds.end(); ++second)
      if (fit_together(*first, *second)) cases.push_back({&description, {*first, *second}});
  }
  return cases;
}

Commands greedy_request(const GreedyCase& one, Way way, uint64_t seed, size_t reductions) {
  CHECK(reductions <= kMaxReductions);
  Commands commands = largest_commands(one, seed, reductions);
  CHECK(!commands.empty());
  if (way == Way::kAlone) return commands;
  if (way == Way::kTransaction) {
    commands.insert(commands.begin(), {{"MULTI"}, {"SET", "written", "1"}});
    commands.push_back({"EXEC"});
    return commands;
  }
  std::vector<std::string> call{"EVAL", std::string(kCallingScript), "1", "written"};
  for (std::vector<std::string>& words : commands) {
    call.push_back(std::to_string(words.size()));
    std::ranges::move(words, std::back_inserter(call));
  }
  return {std::move(call)};
}

}  // namespace mneme::sim::grammar
