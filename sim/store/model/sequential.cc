#include "sim/store/model/sequential.h"

#include <algorithm>
#include <map>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "sim/store/model/commands/call.h"

namespace mneme::sim {

namespace {

types::Expected expected_reply(types::State& state, const Words& command) {
  if (command[0] == "CLUSTER") {  // COUNTKEYSINSLOT
    int64_t keys = 0;
    for (const auto& [key, stored] : types::Keys(state.databases[state.selected]))
      keys += std::to_string(slot_of(key)) == command[2];
    return keys;
  }
  if (command[0] != "RANGE") return types::execute(state, command);
  types::Array pairs;
  for (const auto& [key, stored] : types::Keys(state.databases[state.selected])) {
    pairs.emplace_back(key);
    pairs.push_back(types::execute(state, {"GET", key}));
  }
  return pairs;
}

class Search {
 public:
  explicit Search(std::span<const SequentialUnit> units) : units_(units) {}

  // `placed` has a bit for each unit that has led to `state`.
  bool can_finish(uint64_t placed, const types::State& state) {
    const auto is_pending = [&](size_t at) {
      return units_[at].outcome == ClientOutcome::kOk && (placed >> at & 1) == 0;
    };
    bool is_finished = true;
    for (size_t at = 0; at < units_.size(); ++at) is_finished &= !is_pending(at);
    if (is_finished) return true;
    std::vector<Databases>& seen = visited_[placed];
    if (std::ranges::count(seen, state.databases) > 0) return false;
    seen.push_back(state.databases);

    for (size_t next = 0; next < units_.size(); ++next) {
      const SequentialUnit& unit = units_[next];
      bool may_be_next = unit.outcome != ClientOutcome::kFailed && (placed >> next & 1) == 0;
      for (size_t at = 0; at < next && may_be_next; ++at)
        may_be_next =
            !is_pending(at) || (units_[at].connection != unit.connection && units_[at].returned > unit.called);
      if (!may_be_next) continue;
      types::State after = state;
      if (execute(unit, after) && can_finish(placed | uint64_t{1} << next, after)) return true;
    }
    return false;
  }

 private:
  using Databases = decltype(types::State::databases);

  // Returns false if a reply differs.
  static bool execute(const SequentialUnit& unit, types::State& state) {
    for (size_t at = 0; at < unit.commands.size(); ++at) {
      const types::Expected expected = expected_reply(state, unit.commands[at]);
      if (unit.outcome == ClientOutcome::kOk && !expected.difference(unit.replies[at]).empty()) return false;
    }
    state.effects = {};
    std::erase_if(state.databases, [](const auto& database) { return database.second.empty(); });
    return true;
  }

  const std::span<const SequentialUnit> units_;
  std::map<uint64_t, std::vector<Databases>> visited_;
};

}  // namespace

bool is_sequential(std::span<const SequentialUnit> units, int64_t database) {
  CHECK(units.size() <= 64);
  return Search(units).can_finish(0, {.selected = database});
}

}  // namespace mneme::sim
