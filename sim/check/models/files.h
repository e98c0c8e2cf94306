// Reads and writes a ModelHistory in the formats of sim/check/formats.h, with these differences:
//
// **jepsen**: f is an operation of built_in.h; an event without f is a txn. The value of the invocation is the
// argument, and the value of ok is the result. If an operation without an argument is invoked with `[key nil]`, then
// every value must be `[key value]`.
//
// **jsonl**: "op" is any name, "value" and "result" are any JSON, and "key" may be left out. The first line can name
// the model, with the fields of BuiltInModel:
//
//   {"mneme_history": 1, "model": "queue", "consistency": "exactly-once"}
//   {"client": 1, "op": "enqueue", "value": 17, "call": 0, "return": 1}
//   {"client": 2, "op": "dequeue", "call": 2, "return": 3, "result": 17}
//
// Errors are as in formats.h.
#pragma once

#include <string>
#include <string_view>

#include "sim/check/models/built_in.h"

namespace mneme::check {

struct ModelFile {
  ModelHistory history;
  BuiltInModel model = {};  // the name is empty unless the file has one
};

Result<ModelFile> parse_model_jepsen(std::string_view text);
Result<ModelFile> parse_model_jsonl(std::string_view text);

// Whether the first operations of the text belong to a model other than register and kv.
bool is_model_jepsen(std::string_view text);
bool is_model_jsonl(std::string_view text);

std::string write_jsonl(const ModelHistory& history, const BuiltInModel& model);

}  // namespace mneme::check
