#include "sim/store/clients/races/order.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/base/hash.h"
#include "sim/store/clients/races/comparison.h"

namespace mneme::sim::races {

namespace {

// The reference executes about 200,000 commands in a second. Without unknown outcomes, only a wrong history comes near
// its bound, so that one can be generous.
constexpr size_t kMaxCommands = 1'000'000;
constexpr size_t kMaxCommandsWithUnknown = 40'000;

bool only_reads(const Unit& unit) {
  return !unit.watch && std::ranges::none_of(unit.commands, [](const Command& command) {
    const kv::CommandSpec& row = *command.row;
    return row.is(kv::kWrite) || row.is(kv::kScript) || row.traits.transaction == kv::TransactionEffect::kAddsGuards;
  });
}

class OrderSearch {
 public:
  OrderSearch(const History& history, Env& env) : history_(history), units_(history.units), reference_(env) {
    for (const Unit& unit : units_) {
      if (unit.watch) watched_[*unit.watch] = 0;
      if (unit.outcome != ClientOutcome::kUnknown || only_reads(unit)) continue;
      commands_left_ = kMaxCommandsWithUnknown;
      is_repeatable_ &= !depends_on_chance(unit);
    }
  }

  Verdict run() {
    if (can_finish({.digest = reference_.digest()})) return {};
    if (commands_left_ <= 0 || !is_repeatable_) return {Verdict::Kind::kUndecided};
    return {Verdict::Kind::kNoOrder, reason_};
  }

 private:
  // The end of a partial order. Its writes are in `writes_`.
  struct State {
    uint64_t digest = 0;  // The digest of the reference.
    uint64_t placed = 0;  // A hash of the set of placed units, and of what their WATCH commands have seen.
    size_t replies = 0;   // How many placed units have an outcome.
  };

  // Returns the units with this outcome that may come next, by their returns.
  std::vector<size_t> next_units(ClientOutcome outcome) const {
    std::vector<size_t> next;
    std::set<size_t> busy;  // The connections with an earlier unit that must be placed first.
    uint64_t first_return = UINT64_MAX;
    for (size_t at = 0; at < units_.size() && units_[at].called < first_return; ++at) {
      const Unit& unit = units_[at];
      if (is_placed_[at]) continue;
      if (unit.outcome == outcome && !busy.contains(unit.connection)) next.push_back(at);
      if (unit.outcome != ClientOutcome::kOk) continue;
      busy.insert(unit.connection);
      first_return = std::min(first_return, unit.returned);
    }
    std::ranges::stable_sort(next, {}, [this](size_t at) { return units_[at].returned; });
    return next;
  }

  bool can_finish(const State& state) {
    const std::vector<size_t> next = next_units(ClientOutcome::kOk);
    if (next.empty()) return true;
    if (commands_left_ <= 0 || !visited_.emplace(state.digest, state.placed).second) return false;
    // A read that fits now is in the way of nothing, so no other choice can do better.
    for (const size_t at : next)
      if (only_reads(units_[at]))
        if (const std::optional<State> after = place(at, state)) return can_finish_after(at, state, *after);
    const auto can_lead = [&](size_t at) {
      if (only_reads(units_[at])) return false;
      const std::optional<State> after = place(at, state);
      const bool is_useless = after && units_[at].outcome != ClientOutcome::kOk && after->digest == state.digest;
      return after && !is_useless && can_finish_after(at, state, *after);
    };
    if (std::ranges::any_of(next, can_lead)) return true;
    for (const Unit& expiry : possible_expiries(state)) {
      execute(expiry, state);
      writes_.push_back(&expiry);
      const bool has_finished = can_finish({reference_.digest(), state.placed, state.replies});
      writes_.pop_back();
      if (has_finished) return true;
    }
    return std::ranges::any_of(next_units(ClientOutcome::kUnknown), can_lead);
  }

  bool can_finish_after(size_t at, const State& before, const State& after) {
    const bool has_written = after.digest != before.digest;
    if (has_written) writes_.push_back(&units_[at]);
    is_placed_[at] = true;
    const bool has_finished = can_finish(after);
    is_placed_[at] = false;
    if (has_written) writes_.pop_back();
    return has_finished;
  }

  // Executes the unit, and returns the state after it, or nullopt if the unit cannot come now.
  std::optional<State> place(size_t at, const State& state) {
    const Unit& unit = units_[at];
    if (unit.is_after_brief_lives)
      if (const std::vector<Unit> left = possible_expiries(state); !left.empty())
        return refuse(unit, state, [&] { return fmt::format("{} has not expired", left[0].commands[0].words[1]); });
    const bool is_guarded = unit.watch && units_[*unit.watch].outcome != ClientOutcome::kUnknown;
    if (is_guarded && (!is_placed_[*unit.watch] || watched_[*unit.watch] != content_of(*unit.watch, state)))
      return refuse(unit, state, [] { return "a transaction was executed although a watched key has changed"; });
    if (const std::optional<Difference> difference = execute(unit, state))
      return refuse(unit, state, [&] {
        return fmt::format("{} -> {}\nthe reference has {}", shown(unit.commands[difference->command].words),
                           shown(unit.replies[difference->command]), shown(difference->expected));
      });
    State after{reference_.digest(), state.placed + mix(at + 1), state.replies + (unit.outcome == ClientOutcome::kOk)};
    if (watched_.contains(at)) {
      watched_[at] = content_of(at, state);
      after.placed += fold(watched_[at], at);
    }
    return after;
  }

  std::nullopt_t refuse(const Unit& unit, const State& state, const auto& describe) {
    if (unit.outcome == ClientOutcome::kOk && (reason_.empty() || state.replies > max_replies_)) {
      max_replies_ = state.replies;
      reason_ = describe();
    }
    return std::nullopt;
  }

  void restore(const State& state) {
    if (reference_.digest() == state.digest) return;
    reference_.clear();
    for (const Unit* write : writes_) {
      replay(*write, reference_);
      commands_left_ -= std::ssize(write->commands);
    }
  }

  std::optional<Difference> execute(const Unit& unit, const State& state) {
    restore(state);
    commands_left_ -= std::ssize(unit.commands);
    return replay(unit, reference_);
  }

  protocol::Reply ask(const Words& read, uint8_t database, const State& state) {
    restore(state);
    --commands_left_;
    return reference_.execute(read, database);
  }

  // Returns a hash of the keys that the WATCH at this position names.
  uint64_t content_of(size_t watch, const State& state) {
    const Command& command = units_[watch].commands[0];
    uint64_t hash = 0;
    for (const size_t at : command.keys) {
      hash = fold(hash, xxh3(ask({"DUMP", command.words[at]}, command.database, state).text));
      hash = fold(hash, static_cast<uint64_t>(ask({"PTTL", command.words[at]}, command.database, state).integer));
    }
    return hash;
  }

  // Returns a deletion for each key and field that has a brief time to live now.
  std::vector<Unit> possible_expiries(const State& state) {
    const auto is_brief = [](int64_t ms) { return ms >= 0 && ms < kSecondsBetweenLives; };
    std::vector<Unit> expiries;
    for (const uint8_t database : history_.databases)
      for (const std::string& key : history_.brief_keys) {
        const int64_t ms = ask({"PTTL", key}, database, state).integer;
        if (is_brief(ms) || (history_.may_evict && ms >= 0))
          expiries.push_back({.commands = {{{"DEL", key}, database}}});
        if (ms == -2) continue;  // There is no such key.
        const protocol::Reply field = ask({"HPTTL", key, "FIELDS", "1", kBriefField}, database, state);
        if (!field.elements.empty() && is_brief(field.elements[0].integer))
          expiries.push_back({.commands = {{{"HDEL", key, kBriefField}, database}}});
      }
    return expiries;
  }

  const History& history_;
  const std::vector<Unit>& units_;
  Reference reference_;
  int64_t commands_left_ = kMaxCommands;
  bool is_repeatable_ = true;  // False if the reference may be unable to do what a unit without an outcome did.

  std::vector<bool> is_placed_ = std::vector<bool>(units_.size());
  std::vector<const Unit*> writes_;     // The placed units and the expiries that have changed the reference, in order.
  std::map<size_t, uint64_t> watched_;  // For the position of each WATCH: content_of() when it was placed.
  std::set<std::pair<uint64_t, uint64_t>> visited_;
  size_t max_replies_ = 0;  // State::replies when `reason_` was found.
  std::string reason_;
};

}  // namespace

Verdict find_order(const History& history, Env& env) { return OrderSearch(history, env).run(); }

}  // namespace mneme::sim::races
