// Small random histories, and what the tests need to judge them by trying everything. Shares no code with the checkers.
#pragma once

#include <cstdlib>
#include <functional>
#include <map>
#include <set>

#include "sim/check/models/built_in.h"
#include "sim/check/models/files.h"
#include "tests/test.h"
#include "tests/unit/check/support.h"

namespace mneme::check {

// A sequential object that clients use: `draw` makes up a call, and `execute` returns its result, or nothing to refuse.
template <class State>
struct Subject {
  std::function<ModelOperation(Dice&, int unique)> draw;
  std::function<std::optional<Data>(State&, const ModelOperation&)> execute;
};

// Up to 7 operations of 3 clients. A faulty object sometimes answers from an old state, executes an operation twice,
// forgets it, or reports that it failed.
template <class State>
ModelHistory small_history(Dice& dice, const Subject<State>& subject) {
  struct Client {
    std::optional<OpId> id;
    bool executed = false;
    std::optional<Data> result;
  };
  ModelHistory history;
  std::vector<State> states(1);
  std::vector<Client> clients(3);
  const bool faulty = !dice.one_in(4);
  const auto fault = [&](uint64_t one_in) { return faulty && dice.one_in(one_in); };
  const auto is_busy = [](const Client& client) { return client.id.has_value(); };
  for (auto left = static_cast<int>(3 + dice.below(5)); left > 0 || std::ranges::any_of(clients, is_busy);) {
    const auto number = static_cast<uint32_t>(dice.below(clients.size()));
    Client& client = clients[number];
    if (!client.id) {
      if (left == 0) continue;
      ModelOperation op = subject.draw(dice, left--);
      op.client = number;
      client.id = history.invoke(op);
    } else if (dice.one_in(12)) {
      client = {};  // the outcome stays unknown
    } else if (!client.executed) {
      State state = states.back();
      State old = dice.of(states);
      client.executed = true;
      client.result = subject.execute(state, history[*client.id]);
      if (fault(3)) client.result = subject.execute(old, history[*client.id]);
      if (fault(30)) subject.execute(state, history[*client.id]);
      states.push_back(fault(10) ? old : state);
    } else {
      if (client.result && !fault(30)) {
        history.complete(*client.id, *client.result);
      } else {
        history.did_not_happen(*client.id);
      }
      client = {};
    }
  }
  return history;
}

// Whether some order of the operations that succeeded, and of any with an unknown outcome, gives the same results.
template <class State>
bool has_serial_order(const ModelHistory& history, const Subject<State>& subject, bool real_time = true,
                      const State& state = {}, uint32_t placed = 0) {
  Position first_return = kForever;
  for (OpId id = 0; id < history.operations.size(); ++id) {
    if (!(placed >> id & 1) && history[id].ok()) first_return = std::min(first_return, history[id].ret);
  }
  if (first_return == kForever) return true;
  for (OpId id = 0; id < history.operations.size(); ++id) {
    const ModelOperation& op = history[id];
    if ((placed >> id & 1) || op.failed() || (real_time && op.call > first_return)) continue;
    State next = state;
    const std::optional<Data> result = subject.execute(next, op);
    if (!result || (op.ok() && *result != op.result)) continue;
    if (has_serial_order(history, subject, real_time, next, placed | 1U << id)) return true;
  }
  return false;
}

// Requires equal verdicts on seeded histories, and that both verdicts are frequent. Returns the anomalies that
// occurred.
inline std::set<std::string> compare(const BuiltInModel& model, const std::function<ModelHistory(Dice&)>& make,
                                     const std::function<bool(const ModelHistory&)>& is_valid) {
  const char* asked = std::getenv("MNEME_FUZZ_ROUNDS");
  const uint64_t rounds = asked != nullptr ? std::stoull(asked) : 2000;
  std::map<Validity, uint64_t> counts;
  std::set<std::string> anomalies;
  for (uint64_t seed = 0; seed < rounds; ++seed) {
    Dice dice(seed);
    const ModelHistory history = make(dice);
    const ModelVerdict verdict = check_built_in(history, model).value();
    const bool violated = verdict.validity == Validity::kViolation;
    if (violated == is_valid(history) || violated == verdict.witnesses.empty()) {
      FAIL("seed " << seed << ": " << (violated ? verdict.summary : "valid") << "\n" << write_jsonl(history, model));
    }
    ++counts[verdict.validity];
    if (violated) anomalies.insert(verdict.anomaly);
  }
  CHECK(counts[Validity::kValid] > rounds / 20);
  CHECK(counts[Validity::kViolation] > rounds / 20);
  CHECK(counts[Validity::kOutOfBudget] == 0);
  return anomalies;
}

}  // namespace mneme::check
