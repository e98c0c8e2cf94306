// The table of the built-in models.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "sim/check/models/part.h"

namespace mneme::check {

// What a value or result must be. kNone: the operation has none, and any is ignored.
enum class DataType : uint8_t { kNone, kAny, kNotNull, kNumber, kList, kCollection };

struct OperationSpec {
  std::string_view name;
  DataType value = DataType::kNone;
  DataType result = DataType::kNone;
};

struct ModelSpec {
  std::string_view name;
  std::vector<OperationSpec> operations;
  std::vector<std::string_view> consistencies;  // the first is the default
  std::string_view unjudged;                    // the summary of Validity::kNothingJudged
  Result<ModelVerdict> (*check)(const HistoryPart&, const BuiltInModel&);
};

std::span<const ModelSpec> model_specs();

// The operation of this name in the first model that has one; null if there is none.
const OperationSpec* operation_named(std::string_view name);

// Returns the name of the model that the operations belong to. Fails with kInvalid if they do not identify one.
Result<std::string> model_of(const ModelHistory& history);

}  // namespace mneme::check
