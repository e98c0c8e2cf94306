#include "sim/run/models.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/check/formats.h"
#include "sim/check/models/files.h"
#include "sim/check/models/report.h"

namespace mneme::sim {
namespace {

Verdict verdict_on(const check::ModelHistory& history, const check::ModelVerdict& checked, const std::string& property,
                   const check::BuiltInModel& model) {
  Verdict verdict;
  if (checked.validity != check::Validity::kValid) {
    verdict = Verdict::violated(property, check::headline(checked), check::witness_lines(history, checked));
    if (checked.validity != check::Validity::kViolation) verdict.verdict = RunVerdict::kInconclusive;
    if (checked.validity == check::Validity::kNothingJudged) verdict.summary += ", so nothing was checked";
  }
  for (const check::Witness& witness : checked.witnesses) {
    const check::ModelOperation& op = history[witness.id];
    verdict.evidence.push_back({.key = op.key,
                                .called = op.call_ns,
                                .returned = op.return_ns,
                                .text = fmt::format("c{} {}", op.client, check::describe_call(op)),
                                .reply = check::describe_reply(op),
                                .note = witness.note,
                                .dependency = witness.dependency});
  }
  verdict.operations = history.operations.size();
  verdict.unknown = std::ranges::count(history.operations, check::Outcome::kUnknown, &check::ModelOperation::outcome);
  verdict.jsonl = check::write_jsonl(history, model);
  return verdict;
}

}  // namespace

Verdict satisfies(const check::ModelHistory& history, const check::BuiltInModel& model) {
  Result<check::ModelVerdict> checked = check::check_built_in(history, model);
  if (!checked)
    checked = check::ModelVerdict{.validity = check::Validity::kNothingJudged, .summary = checked.error().message};
  return verdict_on(history, *checked, model.name, model);
}

Result<Verdict> satisfies(std::string_view jsonl, const check::BuiltInModel& model) {
  TRY(check::resolve(model));
  if (check::is_register_model(model.name)) return linearizable(TRY(check::parse_jsonl(jsonl)));
  check::ModelHistory history = TRY(check::parse_model_jsonl(jsonl)).history;
  for (check::ModelOperation& op : history.operations) op.line = 0;  // nobody has these lines as a file
  return verdict_on(history, TRY(check::check_built_in(history, model)), model.name, model);
}

Verdict linearizable(const check::ModelHistory& history, check::NumberedStates& states) {
  return verdict_on(history, check::linearize(history, states, {}), "linearizable", {"custom"});
}

std::string cycle_figure(std::span<const Evidence> evidence) {
  std::vector<check::CycleLink> links;
  for (const Evidence& one : evidence) {
    if (!one.dependency.empty()) links.push_back({one.text, one.reply, one.dependency, one.note});
  }
  return links.empty() ? "" : check::cycle_figure(links);
}

}  // namespace mneme::sim
