// check_built_in() judges a history by one of six models. docs/simulator/CHECKING.md defines them.
//
//   model        op: value -> result                              consistency; the first is the default
//   mutex        acquire; release                                 linearizable
//   counter      add: number; read -> number                      bounded, linearizable
//   set          add: element; read -> list                       linearizable, eventual
//   queue        enqueue: element; dequeue -> element, or null    at-least-once, exactly-once, linearizable
//                if the queue is empty; drain -> list
//   bank         transfer: any; read -> balances, a map or list   constant-total
//   list-append  txn: [["append", key, element], ["r", key,       strict-serializable, serializable,
//                null], ...] -> the same, with the lists read     snapshot-isolation, read-committed
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "sim/check/models/history.h"
#include "sim/check/models/verdict.h"
#include "sim/check/search.h"

namespace mneme::check {

struct BuiltInModel {
  std::string name;
  std::string consistency = {};       // If empty, the model's default applies.
  std::optional<int64_t> total = {};  // For bank: the sum of all balances. Defaults to the sum that most reads have.
  bool overdrafts = false;            // For bank: balances may be negative.
};

// Returns "register" and "kv", which are the models of sim/check/checker.h, and then the six names above.
std::vector<std::string_view> model_names();
bool is_register_model(std::string_view name);

// Fills in the default consistency. Fails with kInvalid if the name is unknown, or the other fields do not fit the
// model.
Result<BuiltInModel> resolve(BuiltInModel model);

// Fails with kInvalid if resolve() fails, or if an operation does not fit the model; the message names that operation.
Result<ModelVerdict> check_built_in(const ModelHistory& history, const BuiltInModel& model, const Budget& budget = {});

}  // namespace mneme::check
