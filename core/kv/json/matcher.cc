#include "core/kv/json/matcher.h"

#include "core/base/check.h"

namespace mneme::kv::json {

namespace {

constexpr uint64_t kWorkOfCharacter = 4;  // Charged for each byte of a character whose transition is cached.
constexpr uint64_t kWorkOfPatternStep = 8;
constexpr uint64_t kWorkOfTransition = 256;  // Charged for a transition that is not cached.
constexpr uint64_t kBytesOfPatternStep = 32;
constexpr uint64_t kBytesOfClass = 128;
constexpr uint64_t kBytesOfState = 1280;
constexpr uint64_t kBytesOfTransition = 64;
constexpr uint64_t kMaxStateCacheBytes = uint64_t{256} << 10;

}  // namespace

Matcher::Matcher(Pattern pattern, bool is_whole, Charges& charges)
    : meter_(charges.meter()),
      is_whole_(is_whole),
      memory_(charges),
      cache_memory_(charges),
      classes_(std::move(pattern.classes)) {
  const size_t count = pattern.root.steps + 2;
  CHECK(count <= UINT16_MAX);
  uint64_t bytes = kBytesOfState + kBytesOfPatternStep * count;
  for (const CharacterClass& one : classes_) bytes += kBytesOfClass + 8 * one.ranges.size();
  memory_.add(bytes);
  meter_.spend(kWorkOfPatternStep * count);
  meter_.check();
  steps_.reserve(count);
  emit(pattern.root);
  if (is_whole) add_step(Step::Sort::kAnchor, std::to_underlying(Pattern::Anchor::kTextEnd));
  add_step(Step::Sort::kAccept);
  CHECK(steps_.size() <= count);
  visited_in_.resize(steps_.size());
}

size_t Matcher::add_step(Step::Sort sort, size_t value) {
  steps_.push_back({sort, static_cast<uint32_t>(value)});
  return steps_.size() - 1;
}

void Matcher::emit(const Pattern::Node& node) {
  using enum Pattern::Node::Sort;
  if (node.sort == kCharacter) add_step(Step::Sort::kCharacter, node.value);
  if (node.sort == kFoldedCharacter) add_step(Step::Sort::kFoldedCharacter, node.value);
  if (node.sort == kClass) add_step(Step::Sort::kClass, node.value);
  if (node.sort == kAnchor) add_step(Step::Sort::kAnchor, node.value);
  if (node.sort == kRepetition) emit_repetition(node);
  if (node.sort == kSequence)
    for (const Pattern::Node& child : node.children) emit(child);
  if (node.sort != kChoice) return;
  std::vector<size_t> exits;
  for (const Pattern::Node& child : std::span(node.children).first(node.children.size() - 1)) {
    const size_t fork = add_step(Step::Sort::kFork);
    emit(child);
    exits.push_back(add_step(Step::Sort::kJump));
    aim_here(fork);
  }
  emit(node.children.back());
  for (const size_t exit : exits) aim_here(exit);
}

void Matcher::emit_repetition(const Pattern::Node& node) {
  const bool is_unbounded = node.max == Pattern::Node::kUnbounded;
  size_t last_copy = 0;
  for (size_t copy = 0; copy < node.min; ++copy) {
    last_copy = steps_.size();
    emit(node.children[0]);
  }
  if (is_unbounded && node.min > 0) {
    add_step(Step::Sort::kFork, last_copy);
    return;
  }
  std::vector<size_t> forks;
  for (size_t copy = node.min; copy < (is_unbounded ? 1U : node.max); ++copy) {
    forks.push_back(add_step(Step::Sort::kFork));
    emit(node.children[0]);
  }
  if (is_unbounded) add_step(Step::Sort::kJump, forks[0]);
  for (const size_t fork : forks) aim_here(fork);
}

Result<bool> Matcher::matches(std::string_view string) {
  if (first_ == nullptr) first_ = state_at({.steps = {0}});
  State* state = first_;
  while (!string.empty() && state != &matched_) {
    const size_t before = string.size();
    const char32_t character = take_character(string);
    State* const next = character < state->by_ascii.size() ? state->by_ascii[character] : nullptr;
    state = next != nullptr ? next : follow(*state, character);
    meter_.spend(kWorkOfCharacter * (before - string.size()));
    meter_.check();
  }
  const Verdict verdict = state == &matched_ ? Verdict::kMatches : verdict_at_end(*state);
  if (verdict != Verdict::kInDoubt) return verdict == Verdict::kMatches;
  return fail(ErrorCode::kUnsupported,
              "ERR a regular expression with \\w, \\d or \\b is not supported for the script of this string; name the "
              "characters, as in [a-z0-9]");
}

Matcher::State* Matcher::state_at(Position position) {
  if (const auto known = states_.find(position); known != states_.end()) return &known->second;
  cache_memory_.add(kBytesOfState + 4 * position.steps.size());
  auto& [key, state] = *states_.try_emplace(std::move(position)).first;
  state.position = &key;
  return &state;
}

// May drop `state` with the rest of the cache.
Matcher::State* Matcher::follow(State& state, char32_t character) {
  if (const auto known = state.by_other.find(character); known != state.by_other.end()) return known->second;
  Position position;
  const bool has_matched = advance(*state.position, character, position);
  const bool is_full = cache_memory_.bytes() > kMaxStateCacheBytes;
  if (is_full) {
    states_.clear();
    first_ = nullptr;
    cache_memory_.clear();
  }
  State* const next = has_matched ? &matched_ : state_at(std::move(position));
  if (is_full) return next;
  if (character < state.by_ascii.size()) return state.by_ascii[character] = next;
  cache_memory_.add(kBytesOfTransition);
  return state.by_other[character] = next;
}

Matcher::Verdict Matcher::verdict_at_end(State& state) {
  if (state.at_end) return *state.at_end;
  Position end;
  const bool has_matched = advance(*state.position, std::nullopt, end);
  return state.at_end.emplace(has_matched ? Verdict::kMatches : end.is_in_doubt ? Verdict::kInDoubt : Verdict::kFails);
}

// Moves all states of the automaton past the next character. Returns true if one accepts before that character.
bool Matcher::advance(const Position& from, std::optional<char32_t> character, Position& to) {
  to.before = neighbour_of(character);
  to.is_in_doubt = from.is_in_doubt;
  meter_.spend(kWorkOfTransition);
  ++advances_;
  pending_.assign(from.steps.rbegin(), from.steps.rend());
  while (!pending_.empty()) {
    const uint16_t at = pending_.back();
    pending_.pop_back();
    meter_.spend(kWorkOfPatternStep);
    if (visited_in_[at] == advances_) continue;
    visited_in_[at] = advances_;
    const Step step = steps_[at];
    const auto next = static_cast<uint16_t>(at + 1);
    switch (step.sort) {
      case Step::Sort::kAccept: return true;
      case Step::Sort::kFork: pending_.push_back(next); [[fallthrough]];
      case Step::Sort::kJump: pending_.push_back(static_cast<uint16_t>(step.value)); break;
      case Step::Sort::kAnchor:
        if (passes(static_cast<Pattern::Anchor>(step.value), from.before, to.before, to.is_in_doubt))
          pending_.push_back(next);
        break;
      default:
        if (character && accepts(step, *character, to.is_in_doubt)) to.steps.push_back(next);
    }
  }
  if (!is_whole_) to.steps.push_back(0);  // a match may begin anywhere
  return false;
}

bool Matcher::accepts(Step step, char32_t character, bool& is_in_doubt) const {
  if (step.sort == Step::Sort::kCharacter) return character == step.value;
  if (step.sort == Step::Sort::kFoldedCharacter) return folded(character) == step.value;
  using enum CharacterClass::Named;
  const CharacterClass& wanted = classes_[step.value];
  const char32_t sought = wanted.ignores_case ? folded(character) : character;
  const auto range = std::ranges::lower_bound(wanted.ranges, sought, {}, &CharacterRange::last);
  if (range != wanted.ranges.end() && range->first <= sought) return !wanted.is_negated;
  if (wanted.named == 0) return wanted.is_negated;
  // An unknown character is a digit, another letter or neither. If the class agrees on all three, there is no doubt.
  const auto has = [&](CharacterKind kind) {
    const int classes = (is_white_space(character) ? kSpace : kNoSpace) |
                        (kind == CharacterKind::kDigit ? kDigit : kNoDigit) |
                        (kind != CharacterKind::kSign ? kWord : kNoWord);
    return ((wanted.named & classes) != 0) != wanted.is_negated;
  };
  if (const CharacterKind kind = kind_of(character); kind != CharacterKind::kUnknown) return has(kind);
  const bool has_letters = has(CharacterKind::kLetter);
  if (has(CharacterKind::kDigit) == has_letters && has(CharacterKind::kSign) == has_letters) return has_letters;
  is_in_doubt = true;
  return false;
}

Matcher::Neighbour Matcher::neighbour_of(std::optional<char32_t> character) {
  if (!character) return Neighbour::kNone;
  if (*character == '\n') return Neighbour::kNewline;
  const CharacterKind kind = kind_of(*character);
  if (kind == CharacterKind::kUnknown) return Neighbour::kUnknown;
  return kind == CharacterKind::kSign ? Neighbour::kOther : Neighbour::kWord;
}

bool Matcher::passes(Pattern::Anchor anchor, Neighbour before, Neighbour after, bool& is_in_doubt) {
  using enum Pattern::Anchor;
  if (anchor == kTextBegin) return before == Neighbour::kNone;
  if (anchor == kTextEnd) return after == Neighbour::kNone;
  if (anchor == kLineBegin) return before == Neighbour::kNone || before == Neighbour::kNewline;
  if (anchor == kLineEnd) return after == Neighbour::kNone || after == Neighbour::kNewline;
  if (before == Neighbour::kUnknown || after == Neighbour::kUnknown) {
    is_in_doubt = true;
    return false;
  }
  return ((before == Neighbour::kWord) != (after == Neighbour::kWord)) == (anchor == kWordBoundary);
}

}  // namespace mneme::kv::json
