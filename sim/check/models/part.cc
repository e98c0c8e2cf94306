#include "sim/check/models/part.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "sim/check/file_text.h"

namespace mneme::check {

std::vector<OpId> HistoryPart::succeeded(std::string_view op) const {
  std::vector<OpId> found;
  std::ranges::copy_if(ids, std::back_inserter(found),
                       [&](OpId id) { return history[id].ok() && history[id].op == op; });
  return found;
}

Result<ModelVerdict> check_parts(const ModelHistory& history, const Budget& budget,
                                 const std::function<std::string(const ModelOperation&)>& partition,
                                 const std::function<Result<ModelVerdict>(const HistoryPart&)>& check_one) {
  std::map<std::string, std::vector<OpId>> parts;
  for (OpId id = 0; id < history.operations.size(); ++id) parts[partition(history[id])].push_back(id);
  ModelVerdict all;
  for (const auto& [key, ids] : parts) {
    ModelVerdict one = TRY(check_one({history, ids, budget}));
    one.key = key;
    one.judged = all.judged += one.judged;
    one.steps = all.steps += one.steps;
    if (one.validity == Validity::kViolation) return one;
    if (all.validity == Validity::kValid && !one.summary.empty()) all = std::move(one);
  }
  if (all.validity != Validity::kValid || all.judged > 0) return all;
  return ModelVerdict{.validity = Validity::kNothingJudged, .summary = "no operation succeeded"};
}

ModelVerdict violation_of(std::string anomaly, std::string summary, std::vector<Witness> witnesses) {
  std::map<OpId, Witness> by_call;
  for (Witness& witness : witnesses) by_call.try_emplace(witness.id, witness);
  witnesses.clear();
  for (auto& [id, witness] : by_call) witnesses.push_back(std::move(witness));
  return {Validity::kViolation, std::move(anomaly), std::move(summary), std::move(witnesses)};
}

std::optional<ModelVerdict> find_unexpected(const ModelHistory& history, OpId reader, const Data& element,
                                            std::optional<OpId> added) {
  if (added && !history[*added].failed() && history[*added].call < history[reader].ret) return std::nullopt;
  std::string why = "which nobody added";
  if (added) why = fmt::format("whose {} {}", history[*added].op, history[*added].failed() ? "failed" : "began later");
  return violation_of("unexpected element", fmt::format("c{} got {}, {}", history[reader].client, element.brief(), why),
                      {{reader, "has " + element.brief()}, {added.value_or(reader)}});
}

std::unexpected<Error> misfit(const ModelOperation& op, std::string_view what) {
  const std::string text = fmt::format("c{} {}: {}", op.client, describe_call(op), what);
  return op.line == 0 ? fail(ErrorCode::kInvalid, text) : error_in_line(op.line, text);
}

}  // namespace mneme::check
