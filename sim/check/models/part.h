// The checkers of the built-in models, and what they share. Each judges the operations on one key.
#pragma once

#include <functional>
#include <span>

#include "sim/check/models/built_in.h"
#include "sim/check/models/own_model.h"

namespace mneme::check {

// The operations on one object.
struct HistoryPart {
  const ModelHistory& history;
  std::span<const OpId> ids;  // in the order of their calls, including those that failed
  Budget budget;

  // The operations with this name that succeeded.
  std::vector<OpId> succeeded(std::string_view op) const;
};

// Checks the parts in the order of their names, and returns the first violation. Without one, the verdict is about all
// parts.
Result<ModelVerdict> check_parts(const ModelHistory& history, const Budget& budget,
                                 const std::function<std::string(const ModelOperation&)>& partition,
                                 const std::function<Result<ModelVerdict>(const HistoryPart&)>& check_one);

// Makes a verdict with the witnesses sorted by call. If several have the same operation, only the first stays.
ModelVerdict violation_of(std::string anomaly, std::string summary, std::vector<Witness> witnesses);

// Returns a violation if `reader` got an element that nobody can have added by then. `added` is the first operation
// that adds the element and did not fail, or else one that failed.
std::optional<ModelVerdict> find_unexpected(const ModelHistory& history, OpId reader, const Data& element,
                                            std::optional<OpId> added);

// The error for an operation that does not fit its model: "line 7: c1 add "x": WHAT".
std::unexpected<Error> misfit(const ModelOperation& op, std::string_view what);

// Searches for a linearization; see linearize.cc.
ModelVerdict linearize(const HistoryPart& part, NumberedStates& states);
template <SequentialModel M>
ModelVerdict linearize(const HistoryPart& part, const M& model) {
  StatesOf<M> states(model);
  return linearize(part, states);
}

// The caller has resolved the model, and has checked the names of the operations and the types of their data.
Result<ModelVerdict> check_mutex(const HistoryPart& part, const BuiltInModel& model);
Result<ModelVerdict> check_counter(const HistoryPart& part, const BuiltInModel& model);
Result<ModelVerdict> check_set(const HistoryPart& part, const BuiltInModel& model);
Result<ModelVerdict> check_queue(const HistoryPart& part, const BuiltInModel& model);
Result<ModelVerdict> check_bank(const HistoryPart& part, const BuiltInModel& model);
Result<ModelVerdict> check_list_append(const HistoryPart& part, const BuiltInModel& model);

}  // namespace mneme::check
