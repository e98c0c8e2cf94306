#include "sim/check/models/catalog.h"

#include <algorithm>
#include <set>

namespace mneme::check {

std::span<const ModelSpec> model_specs() {
  using enum DataType;
  static const std::vector<ModelSpec> kAll = {
      {"mutex", {{"acquire"}, {"release"}}, {"linearizable"}, "no acquire succeeded", check_mutex},
      {"counter",
       {{"add", kNumber}, {"read", kNone, kNumber}},
       {"bounded", "linearizable"},
       "no read succeeded",
       check_counter},
      {"set",
       {{"add", kNotNull}, {"read", kNone, kList}},
       {"linearizable", "eventual"},
       "no read succeeded",
       check_set},
      {"queue",
       {{"enqueue", kNotNull}, {"dequeue", kNone, kAny}, {"drain", kNone, kList}},
       {"at-least-once", "exactly-once", "linearizable"},
       "no dequeue or drain succeeded",
       check_queue},
      {"bank",
       {{"transfer", kAny}, {"read", kNone, kCollection}},
       {"constant-total"},
       "no read can be compared with another or with a given total",
       check_bank},
      {"list-append",
       {{"txn", kList, kAny}},
       {"strict-serializable", "serializable", "snapshot-isolation", "read-committed"},
       "no transaction with a read succeeded",
       check_list_append}};
  return kAll;
}

const OperationSpec* operation_named(std::string_view name) {
  for (const ModelSpec& model : model_specs()) {
    const auto found = std::ranges::find(model.operations, name, &OperationSpec::name);
    if (found != model.operations.end()) return &*found;
  }
  return nullptr;
}

Result<std::string> model_of(const ModelHistory& history) {
  for (const ModelOperation& op : history.operations) {
    if (op.op == "add" || op.op == "read") continue;  // several models have these
    for (const ModelSpec& model : model_specs()) {
      if (std::ranges::count(model.operations, op.op, &OperationSpec::name) > 0) return std::string(model.name);
    }
  }
  std::set<std::pair<std::string, Data>> added;
  bool repeats = false;
  for (const ModelOperation& op : history.operations) {
    if (op.op == "add") repeats |= !added.emplace(op.key, op.value).second;
    if (op.op != "read") continue;
    if (op.result.number()) return "counter";
    if (op.result.is_list()) return "set";
    if (op.result.is_map()) return "bank";
  }
  if (repeats) return "counter";
  return fail(ErrorCode::kInvalid, "no reply tells which model the operations belong to; name it with --model");
}

}  // namespace mneme::check
