// Reads a ModelHistory from the events of a Jepsen test; see files.h.
#include <fmt/format.h>

#include <algorithm>

#include "sim/check/client_events.h"
#include "sim/check/file_text.h"
#include "sim/check/models/catalog.h"
#include "sim/check/models/files.h"

namespace mneme::check {
namespace {

// Elle needs no :f, so some of its histories have none.
JepsenEvent with_function(JepsenEvent event) {
  if (event.f || !event.value || event.value->type != EdnType::kSequence) return event;
  const Result<EdnForm> first = EdnReader(event.value->text.substr(1)).read();
  if (first && first->type == EdnType::kSequence) event.f = EdnForm{.text = ":txn"};
  return event;
}

std::vector<std::string_view> all_operation_names() {
  std::vector<std::string_view> names;
  for (const ModelSpec& model : model_specs()) {
    for (const OperationSpec& op : model.operations) {
      if (std::ranges::count(names, op.name) == 0) names.push_back(op.name);
    }
  }
  return names;
}

Result<void> add_model_event(const JepsenEvent& raw, ClientEvents& events, ModelHistory& history) {
  const std::optional<ClientEvent> event = TRY(events.classify(raw));
  if (!event) return {};
  const auto value = [&] { return Data::from_edn(raw.value.value_or(EdnForm())); };
  if (event->type == EventType::kInvoke) {
    return events.open(*event, history.invoke({.client = event->client,
                                               .op = std::string(event->f),
                                               .value = value(),
                                               .key = raw.key ? Data::from_edn(*raw.key).text() : "",
                                               .line = raw.line},
                                              event->time_ns));
  }
  const OpId id = TRY(events.close(*event));
  if (event->type == EventType::kFail) history.did_not_happen(id, event->time_ns);
  if (event->type != EventType::kOk) return {};
  const bool has_result = operation_named(event->f)->result != DataType::kNone;
  if (has_result && raw.is_line && !raw.value) return error_in_line(raw.line, "the value is missing");
  history.complete(id, has_result ? value() : Data(), event->time_ns);
  return {};
}

bool shows_independent_key(const ModelOperation& op) {
  if (operation_named(op.op)->value != DataType::kNone) return false;
  const std::vector<Data> pair = op.value.elements();
  return pair.size() == 2 && pair[1].is_null();
}

Result<void> split_independent_keys(ModelHistory& history) {
  const auto keyed = std::ranges::find_if(history.operations, shows_independent_key);
  if (keyed == history.operations.end()) return {};
  for (ModelOperation& op : history.operations) {
    const std::vector<Data> value = op.value.elements();
    const std::vector<Data> result = op.result.elements();
    if (value.size() != 2 || (!op.result.is_null() && (result.size() != 2 || result[0] != value[0]))) {
      return misfit(op,
                    fmt::format("line {} has an independent key, so each call and its reply need one", keyed->line));
    }
    op.key = value[0].text();
    op.value = value[1];
    if (!result.empty()) op.result = result[1];
  }
  return {};
}

}  // namespace

Result<ModelFile> parse_model_jepsen(std::string_view text) {
  ModelFile file;
  ClientEvents events(all_operation_names());
  TRY(read_events(text, syntax_of(text), [&](const JepsenEvent& event) {
    return add_model_event(with_function(event), events, file.history);
  }));
  TRY(split_independent_keys(file.history));
  return file;
}

bool is_model_jepsen(std::string_view text) {
  bool is_model = false;
  (void)read_events(text, syntax_of(text), [&](const JepsenEvent& event) -> Result<void> {
    const std::string_view f = bare_name(with_function(event).f.value_or(EdnForm()));
    const bool is_call = bare_name(event.type.value_or(EdnForm())) == "invoke";
    if (!is_call || f == "read" || bare_name(event.process.value_or(EdnForm())) == "nemesis") return {};
    is_model = operation_named(f) != nullptr;
    return fail(ErrorCode::kClosed, "the first call that is no read decides");
  });
  return is_model;
}

}  // namespace mneme::check
