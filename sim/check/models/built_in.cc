#include "sim/check/models/built_in.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/check/file_text.h"
#include "sim/check/models/catalog.h"

namespace mneme::check {
namespace {

// Returns what `data` should have been; empty if it has the type.
std::string_view missed_type(const Data& data, DataType type) {
  switch (type) {
    case DataType::kNone:
    case DataType::kAny: break;
    case DataType::kNotNull: return data.is_null() ? "an element" : "";
    case DataType::kNumber: return data.number() ? "" : "a whole number of 64 bits";
    case DataType::kList: return data.is_list() ? "" : "a list";
    case DataType::kCollection: return data.is_list() || data.is_map() ? "" : "a map or a list";
  }
  return "";
}

Result<void> check_fit(const ModelOperation& op, const ModelSpec& model) {
  const auto spec = std::ranges::find(model.operations, op.op, &OperationSpec::name);
  if (spec == model.operations.end()) {
    std::vector<std::string_view> names(model.operations.size());
    std::ranges::transform(model.operations, names.begin(), &OperationSpec::name);
    return misfit(op, fmt::format("an operation of model {} is {}", model.name, either_of(names)));
  }
  if (const std::string_view type = missed_type(op.value, spec->value); !type.empty()) {
    return misfit(op, fmt::format("model {} needs {} as the value", model.name, type));
  }
  if (const std::string_view type = missed_type(op.result, spec->result); op.ok() && !type.empty()) {
    return misfit(op, fmt::format("model {} needs {} as the result, not {}", model.name, type, op.result.brief()));
  }
  return {};
}

}  // namespace

std::vector<std::string_view> model_names() {
  std::vector<std::string_view> names = {"register", "kv"};
  std::ranges::transform(model_specs(), std::back_inserter(names), &ModelSpec::name);
  return names;
}

bool is_register_model(std::string_view name) { return name == "register" || name == "kv"; }

Result<BuiltInModel> resolve(BuiltInModel model) {
  std::vector<std::string_view> consistencies = {"linearizable"};
  if (const auto spec = std::ranges::find(model_specs(), model.name, &ModelSpec::name); spec != model_specs().end()) {
    consistencies = spec->consistencies;
  } else if (!is_register_model(model.name)) {
    return fail(ErrorCode::kInvalid,
                fmt::format("model {} is not built in; use {}", in_quotes(model.name), either_of(model_names())));
  }
  if (model.consistency.empty()) model.consistency = consistencies.front();
  if (std::ranges::count(consistencies, model.consistency) == 0) {
    return fail(ErrorCode::kInvalid, fmt::format("model {} has no consistency {}; use {}", model.name,
                                                 in_quotes(model.consistency), either_of(consistencies)));
  }
  if (model.name != "bank" && (model.total || model.overdrafts)) {
    return fail(ErrorCode::kInvalid, fmt::format("total and overdrafts are for model bank, not for {}", model.name));
  }
  return model;
}

Result<ModelVerdict> check_built_in(const ModelHistory& history, const BuiltInModel& model, const Budget& budget) {
  const BuiltInModel resolved = TRY(resolve(model));
  if (is_register_model(model.name)) {
    return fail(ErrorCode::kInvalid, fmt::format("model {} needs a check::History, not a ModelHistory", model.name));
  }
  const ModelSpec& spec = *std::ranges::find(model_specs(), model.name, &ModelSpec::name);
  for (const ModelOperation& op : history.operations) TRY(check_fit(op, spec));
  const auto check_one = [&](const HistoryPart& part) { return spec.check(part, resolved); };
  ModelVerdict verdict = TRY(check_parts(history, budget, &ModelOperation::key, check_one));
  if (verdict.validity == Validity::kNothingJudged) verdict.summary = spec.unjudged;
  return verdict;
}

}  // namespace mneme::check
