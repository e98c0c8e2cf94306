// Compares the checkers of mutex, counter, set, queue, bank and of a user's model with brute force.
#include <array>

#include "sim/check/models/own_model.h"
#include "tests/unit/models/brute_force.h"

using namespace mneme;
using namespace mneme::check;

namespace {

using Elements = std::vector<Data>;
using Names = std::set<std::string>;

template <class State>
auto histories_of(const Subject<State>& subject) {
  return [&](Dice& dice) { return small_history(dice, subject); };
}

template <class State>
Names compare_linearizable(const std::string& name, const Subject<State>& subject) {
  return compare({name, "linearizable"}, histories_of(subject),
                 [&](const ModelHistory& history) { return has_serial_order(history, subject); });
}

// Whether `holds` is true of each operation with this name that succeeded.
bool each(const ModelHistory& history, std::string_view name, const std::function<bool(const ModelOperation&)>& holds) {
  return std::ranges::all_of(history.operations,
                             [&](const ModelOperation& op) { return !op.ok() || op.op != name || holds(op); });
}

bool was_offered(const ModelHistory& history, const Data& element, Position before) {
  return std::ranges::any_of(history.operations, [&](const ModelOperation& op) {
    return op.value == element && !op.failed() && op.call < before;
  });
}

// Tries every choice of what the dequeues of unknown outcome took, from the operation `next` on.
bool delivers_all(const ModelHistory& history, bool once, OpId next = 0, Elements out = {}) {
  if (next == history.operations.size()) {
    return each(history, "enqueue", [&](const ModelOperation& in) {
      const auto times = std::ranges::count(out, in.value);
      return times > 0 || each(history, "dequeue",
                               [&](const ModelOperation& op) { return !op.result.is_null() || op.call < in.ret; });
    });
  }
  const ModelOperation& op = history[next];
  const auto takes = [&](const Data& element) {
    if ((once && std::ranges::count(out, element) > 0) || !was_offered(history, element, op.ret)) return false;
    Elements more = out;
    more.push_back(element);
    return delivers_all(history, once, next + 1, more);
  };
  if (!op.result.is_null()) return takes(op.result);
  const bool may_take = op.op == "dequeue" && op.outcome == Outcome::kUnknown;
  return (may_take && std::ranges::any_of(history.operations, takes, &ModelOperation::value)) ||
         delivers_all(history, once, next + 1, std::move(out));
}

// A lock that only its holder can release, so clients are not interchangeable. All hashes collide.
struct OwnedLock {
  using State = std::optional<uint32_t>;
  static State initial() { return {}; }
  static bool step(State& holder, const ModelOperation& op) {
    const bool locks = op.op == "lock";
    const bool allowed = locks ? !holder : holder == op.client;
    if (allowed) holder = locks ? State(op.client) : State();
    return op.may_return(allowed);
  }
  static uint64_t hash(const State&) { return 0; }
};

}  // namespace

TEST_CASE("the checker of a mutex agrees with brute force") {
  const Subject<int> mutex{[](Dice& dice, int) { return ModelOperation{.op = dice.one_in(2) ? "acquire" : "release"}; },
                           [](int& holders, const ModelOperation& op) -> std::optional<Data> {
                             if (holders != (op.op == "acquire" ? 0 : 1)) return std::nullopt;
                             holders = 1 - holders;
                             return Data();
                           }};
  compare_linearizable("mutex", mutex);
}

TEST_CASE("the checker of a counter agrees with brute force") {
  const Subject<int64_t> counter{[](Dice& dice, int) {
                                   return dice.one_in(2) ? ModelOperation{0, "read"}
                                                         : ModelOperation{0, "add", dice.of<int>({-2, 1, 1, 3})};
                                 },
                                 [](int64_t& sum, const ModelOperation& op) {
                                   sum += op.value.number().value_or(0);
                                   return op.op == "read" ? sum : Data();
                                 }};
  CHECK(compare_linearizable("counter", counter) == Names{"read too low", "read too high", "not linearizable"});
  compare({"counter", "bounded"}, histories_of(counter), [](const ModelHistory& history) {
    return each(history, "read", [&](const ModelOperation& read) {
      std::set<int64_t> sums = {0};
      for (const ModelOperation& add : history.operations) {
        if (add.op != "add" || add.failed() || add.call > read.ret) continue;
        std::set<int64_t> next = add.ret < read.call ? std::set<int64_t>() : sums;
        for (const int64_t sum : sums) next.insert(sum + *add.value.number());
        sums = next;
      }
      return read.result.number() >= *sums.begin() && read.result.number() <= *sums.rbegin();
    });
  });
}

TEST_CASE("the checker of a set agrees with brute force") {
  const Subject<std::set<Data>> set{[](Dice& dice, int) {
                                      return dice.one_in(2) ? ModelOperation{0, "read"}
                                                            : ModelOperation{0, "add", dice.below(4)};
                                    },
                                    [](std::set<Data>& elements, const ModelOperation& op) {
                                      if (op.op == "read") return Data::list({elements.begin(), elements.end()});
                                      elements.insert(op.value);
                                      return Data();
                                    }};
  compare_linearizable("set", set);
  compare({"set", "eventual"}, histories_of(set), [](const ModelHistory& history) {
    return each(history, "read", [&](const ModelOperation& read) {
      const Elements seen = read.result.elements();
      const auto is_seen = [&](const Data& element) { return std::ranges::count(seen, element) > 0; };
      if (!std::ranges::all_of(seen, [&](const Data& one) { return was_offered(history, one, read.ret); }))
        return false;
      if (!each(history, "read", [&](const ModelOperation& other) { return other.call <= read.call; })) return true;
      return each(history, "add",
                  [&](const ModelOperation& add) { return add.ret > read.call || is_seen(add.value); }) &&
             each(history, "read", [&](const ModelOperation& other) {
               return other.ret > read.call || std::ranges::all_of(other.result.elements(), is_seen);
             });
    });
  });
}

TEST_CASE("the checker of a queue agrees with brute force") {
  const Subject<Elements> queue{[](Dice& dice, int unique) {
                                  return dice.one_in(2) ? ModelOperation{0, "dequeue"}
                                                        : ModelOperation{0, "enqueue", unique};
                                },
                                [](Elements& elements, const ModelOperation& op) {
                                  if (op.op == "enqueue") elements.push_back(op.value);
                                  if (op.op == "enqueue" || elements.empty()) return Data();
                                  Data first = elements.front();
                                  elements.erase(elements.begin());
                                  return first;
                                }};
  CHECK(compare_linearizable("queue", queue) ==
        Names{"unexpected element", "duplicate element", "lost element", "wrong order", "not linearizable"});
  for (const bool once : {false, true}) {
    compare({"queue", once ? "exactly-once" : "at-least-once"}, histories_of(queue),
            [&](const ModelHistory& history) { return delivers_all(history, once); });
  }
}

TEST_CASE("the checker of a bank accepts exactly the balances that some transfers can reach") {
  using Balances = std::vector<int>;
  std::vector<Balances> reachable = {{3, 0, 0}};
  for (size_t i = 0; i < reachable.size(); ++i) {
    for (size_t pair = 0; pair < 9; ++pair) {
      Balances next = reachable[i];
      ++next[pair / 3];
      if (--next[pair % 3] >= 0 && std::ranges::count(reachable, next) == 0) reachable.push_back(next);
    }
  }
  const auto make = [&](Dice& dice) {
    ModelHistory history;
    for (int reads = 0; reads < 3; ++reads) {
      Balances balances = dice.of(reachable);
      for (const int half_of_a_transfer : {-1, 1}) balances[dice.below(3)] += dice.one_in(5) ? half_of_a_transfer : 0;
      history.complete(history.invoke({0, "read"}), balances);
    }
    return history;
  };
  const std::set<Data> allowed(reachable.begin(), reachable.end());
  const Names anomalies = compare({.name = "bank", .total = 3}, make, [&](const ModelHistory& history) {
    return each(history, "read", [&](const ModelOperation& read) { return allowed.contains(read.result); });
  });
  CHECK(anomalies == Names{"negative balance", "wrong total"});
}

TEST_CASE("the search under a user's model agrees with brute force over all keys at once") {
  using Holders = std::array<uint32_t, 2>;  // For each key, the holding client + 1.
  const Subject<Holders> locks{[](Dice& dice, int) {
                                 return ModelOperation{.op = dice.one_in(2) ? "lock" : "unlock",
                                                       .key = dice.one_in(4) ? "a" : "b"};
                               },
                               [](Holders& holders, const ModelOperation& op) {
                                 uint32_t& holder = holders[op.key == "a" ? 0 : 1];
                                 if (holder != (op.op == "lock" ? 0 : op.client + 1)) return Data(false);
                                 holder ^= op.client + 1;
                                 return Data(true);
                               }};
  int violations = 0;
  for (uint64_t seed = 0; seed < 3000; ++seed) {
    Dice dice(seed);
    const ModelHistory history = small_history(dice, locks);
    const bool violated = check_model(history, OwnedLock{}).validity == Validity::kViolation;
    if (violated == has_serial_order(history, locks)) FAIL(write_jsonl(history, {}));
    violations += violated ? 1 : 0;
  }
  CHECK(violations > 300);
  CHECK(violations < 2700);
}
