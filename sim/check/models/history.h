// A history of operations with any names, arguments and results. The input of built_in.h and own_model.h.
//
//   ModelHistory history;
//   const OpId id = history.invoke({.client = 1, .op = "dequeue", .key = "jobs"}, now_ns);
//   history.complete(id, 17, now_ns);   // or did_not_happen(id); neither: outcome unknown
//
// Positions and outcomes mean the same as in sim/check/history.h, whose History is for registers.
#pragma once

#include <string>
#include <vector>

#include "sim/check/history.h"
#include "sim/check/models/data.h"

namespace mneme::check {

struct ModelOperation {
  uint32_t client = 0;
  std::string op;        // "enqueue"
  Data value = {};       // the argument
  std::string key = {};  // names one of several independent objects; may be empty

  // ModelHistory sets the rest.
  Outcome outcome = Outcome::kUnknown;
  Data result = {};         // Set only with Outcome::kOk.
  Position call = 0;        // in the order of all calls and returns
  Position ret = kForever;  // kForever if the outcome is unknown
  int64_t call_ns = kNoTime;
  int64_t return_ns = kNoTime;
  size_t line = 0;  // The line of the call in its file, or 0 if there is no file.

  bool ok() const { return outcome == Outcome::kOk; }
  bool failed() const { return outcome == Outcome::kFailed; }
  // For the step of a model: true if the result is `expected`, or is unknown.
  bool may_return(const Data& expected) const { return !ok() || result == expected; }
};

struct ModelHistory {
  std::vector<ModelOperation> operations;  // in the order of their calls
  Position positions = 0;                  // one past the last position in use

  OpId invoke(ModelOperation what, int64_t now_ns = kNoTime);
  void complete(OpId id, Data result = {}, int64_t now_ns = kNoTime);
  void did_not_happen(OpId id, int64_t now_ns = kNoTime);

  const ModelOperation& operator[](OpId id) const { return operations[id]; }
};

// Text for people. The call: "enqueue jobs 17". The reply: "17", "ok", "failed", or "?" for an unknown outcome.
std::string describe_call(const ModelOperation& op);
std::string describe_reply(const ModelOperation& op);

}  // namespace mneme::check
