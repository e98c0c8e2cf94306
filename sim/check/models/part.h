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

// Returns the first violation, by the names of the parts. Without one, the verdict is about all parts.
Result<ModelVerdict> check_parts(const ModelHistory& history, const Budget& budget,
                                 const std::function<std::string(const ModelOperation&)>& partition,
                                 const std::function<Result<ModelVerdict>(const HistoryPart&)>& check_one);

// Sorts the witnesses by call. Of several with the same operation, the first stays.
ModelVerdict violation_of(std::string anomaly, std::string summary, std::vector<Witness> witnesses);

// A violation if `reader` got an element that nobody can have added by then. `added`: the first operation that adds it
// and did not fail, or else one that failed.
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
