// check_model() decides whether a history is linearizable with respect to a sequential model of your own.
//
//   struct Tickets {
//     using State = int64_t;   // copyable, with ==
//     State initial() const { return 0; }
//     // Applies `op` to `state`. Returns false if, in this state, `op` cannot happen or has another result.
//     bool step(State& state, const ModelOperation& op) const { return op.may_return(++state); }
//     uint64_t hash(const State& state) const { return state; }
//   };
//
// step() also gets operations of unknown outcome, which have no result, but never those that failed. Optional members:
//
//   std::string partition(const ModelOperation&) const;   // parts have independent states; default: the key
//   std::string describe(const State&) const;             // for reports; default: the state, if it converts to Data
//   size_t bytes(const State&) const;                     // heap memory, for the budget; default: that of a range
//   static constexpr bool kIgnoresClients = true;         // step() reads only op, key, value and result; faster
#pragma once

#include <concepts>
#include <optional>
#include <ranges>
#include <string>
#include <unordered_map>
#include <vector>

#include "sim/check/models/history.h"
#include "sim/check/models/verdict.h"
#include "sim/check/search.h"

namespace mneme::check {

template <class M>
concept SequentialModel = std::equality_comparable<typename M::State> &&
                          requires(const M& model, typename M::State& state, const ModelOperation& op) {
                            { model.initial() } -> std::convertible_to<typename M::State>;
                            { model.step(state, op) } -> std::same_as<bool>;
                            { model.hash(state) } -> std::convertible_to<uint64_t>;
                          };

// A model as the search sees it: equal states have equal numbers.
class NumberedStates {
 public:
  virtual ~NumberedStates() = default;
  // Forgets all states, and returns the initial one.
  virtual uint32_t reset() = 0;
  virtual std::optional<uint32_t> step(uint32_t state, const ModelOperation& op) = 0;
  virtual std::string partition(const ModelOperation& op) const = 0;
  virtual std::string describe(uint32_t state) const = 0;  // may be empty
  virtual bool ignores_clients() const = 0;
  virtual size_t memory() const = 0;  // bytes
};

template <SequentialModel M>
class StatesOf final : public NumberedStates {
 public:
  // `model` must outlive this object.
  explicit StatesOf(const M& model) : model_(model), numbers_(0, Hash{&model}) {}

  uint32_t reset() override {
    numbers_ = Numbers(0, Hash{&model_});
    states_.clear();
    memory_ = 0;
    return number_of(model_.initial());
  }
  std::optional<uint32_t> step(uint32_t state, const ModelOperation& op) override {
    State next = *states_[state];
    if (!model_.step(next, op)) return std::nullopt;
    return number_of(std::move(next));
  }
  std::string partition(const ModelOperation& op) const override {
    if constexpr (requires { model_.partition(op); }) return model_.partition(op);
    return op.key;
  }
  std::string describe(uint32_t state) const override {
    if constexpr (requires { model_.describe(*states_[state]); }) return model_.describe(*states_[state]);
    if constexpr (std::convertible_to<State, Data>) return Data(*states_[state]).brief();
    return "";
  }
  bool ignores_clients() const override {
    return requires { requires M::kIgnoresClients; };
  }
  size_t memory() const override { return memory_; }

 private:
  using State = typename M::State;
  struct Hash {
    const M* model;
    size_t operator()(const State& state) const { return model->hash(state); }
  };
  using Numbers = std::unordered_map<State, uint32_t, Hash>;
  static constexpr size_t kBytesPerEntry = 64;  // The overhead of both containers and the allocator.

  size_t heap_bytes(const State& state) const {
    if constexpr (requires { model_.bytes(state); }) return model_.bytes(state);
    if constexpr (std::ranges::sized_range<State>) return state.size() * sizeof(std::ranges::range_value_t<State>);
    return 0;
  }
  uint32_t number_of(State state) {
    const auto [entry, is_new] = numbers_.try_emplace(std::move(state), static_cast<uint32_t>(states_.size()));
    if (is_new) {
      states_.push_back(&entry->first);
      memory_ += kBytesPerEntry + sizeof(State) + heap_bytes(entry->first);
    }
    return entry->second;
  }

  const M& model_;
  Numbers numbers_;
  std::vector<const State*> states_;  // Indexed by state number.
  size_t memory_ = 0;
};

// The budget is per part.
ModelVerdict linearize(const ModelHistory& history, NumberedStates& states, const Budget& budget);

template <SequentialModel M>
ModelVerdict check_model(const ModelHistory& history, const M& model, const Budget& budget = {}) {
  StatesOf<M> states(model);
  return linearize(history, states, budget);
}

}  // namespace mneme::check
