// Judges a run by a model other than a register: a built-in one, or your own (docs/simulator/CHECKING.md).
//
//   sim::Verdict judge() override { return sim::satisfies(history, {"queue", "exactly-once"}); }
//   sim::Verdict judge() override { return sim::linearizable(history, Tickets{}); }
//
// A run is inconclusive if its history has no reply that could have been wrong, or does not fit the model.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "sim/check/models/built_in.h"
#include "sim/check/models/own_model.h"
#include "sim/run/system.h"

namespace mneme::sim {

// The property is the model's name.
Verdict satisfies(const check::ModelHistory& history, const check::BuiltInModel& model);

// Like the overload above, but takes a history in JSON lines, and any of check::model_names(), including "register" and
// "kv". Fails with kInvalid if the model is unknown, or a line is malformed or does not fit the model.
Result<Verdict> satisfies(std::string_view jsonl, const check::BuiltInModel& model);

// Implements the template below.
Verdict linearizable(const check::ModelHistory& history, check::NumberedStates& states);

// The property is "linearizable".
template <check::SequentialModel M>
Verdict linearizable(const check::ModelHistory& history, const M& model) {
  check::StatesOf<M> states(model);
  return linearizable(history, states);
}

// An HTML figure of the cycle that the evidence forms; empty if there is none.
std::string cycle_figure(std::span<const Evidence> evidence);

}  // namespace mneme::sim
