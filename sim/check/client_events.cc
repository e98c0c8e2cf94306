#include "sim/check/client_events.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "sim/check/file_text.h"

namespace mneme::check {
namespace {

template <class Number>
std::optional<Number> number_of(const std::optional<EdnForm>& form) {
  if (!form) return std::nullopt;
  return whole_number<Number>(form->type == EdnType::kString ? bare_name(*form) : form->text);
}

std::optional<EventType> event_type_of(std::string_view name) {
  if (name == "invoke") return EventType::kInvoke;
  if (name == "ok") return EventType::kOk;
  if (name == "fail") return EventType::kFail;
  return name == "info" ? std::optional(EventType::kInfo) : std::nullopt;
}

// Returns a suffix for an error message if `f` is an operation of one of Jepsen's other workloads.
std::string other_workload(std::string_view f) {
  std::string_view workload;
  if (f == "acquire" || f == "release") workload = "a mutex";
  if (f == "add") workload = "a counter or set";
  if (f == "transfer") workload = "a bank";
  if (f == "enqueue" || f == "dequeue" || f == "drain") workload = "a queue";
  if (f == "txn") workload = "transactions";
  return workload.empty() ? "" : fmt::format("; it belongs to a history of {}", workload);
}

}  // namespace

Result<std::optional<ClientEvent>> ClientEvents::classify(const JepsenEvent& event) {
  auto wrong = [&](std::string_view what) { return error_in_line(event.line, what); };
  if (!event.process) return wrong(":process is missing");
  if (bare_name(*event.process) == "nemesis") return std::nullopt;
  if (!event.type) return wrong(":type is missing");
  if (!event.f) {
    const bool has_steps = event.value && event.value->type == EdnType::kSequence && !edn_pair(*event.value);
    return wrong(":f is missing" + other_workload(has_steps ? "txn" : ""));
  }
  const std::optional<uint32_t> client = number_of<uint32_t>(event.process);
  const std::optional<EventType> type = event_type_of(bare_name(*event.type));
  const auto f = std::ranges::find(functions_, bare_name(*event.f));
  if (!client && f == functions_.end() && type == EventType::kInfo) return std::nullopt;  // a nemesis with another name
  if (!client || *client == kNoClient) {
    return wrong(fmt::format("{} is not the number of a process", in_quotes(event.process->text)));
  }
  if (f == functions_.end()) {
    return wrong(fmt::format("{} is not {}{}", in_quotes(event.f->text), either_of(functions_, ":"),
                             other_workload(bare_name(*event.f))));
  }
  if (!type) return wrong(fmt::format("{} is not :invoke, :ok, :fail or :info", in_quotes(event.type->text)));
  if (const std::optional<uint64_t> index = number_of<uint64_t>(event.index)) {
    if (*index < last_index_) {
      return wrong(fmt::format(":index {} follows :index {}; the events must be those of one test, in their order",
                               *index, last_index_));
    }
    last_index_ = *index;
  }
  return ClientEvent{event.line, *client, *type, *f, std::max(number_of<int64_t>(event.time).value_or(-1), kNoTime)};
}

Result<void> ClientEvents::open(const ClientEvent& event, OpId id) {
  if (open_.try_emplace(event.client, OpenCall{id, event.f}).second) return {};
  return error_in_line(event.line, fmt::format("process {} has an unfinished operation already", event.client));
}

Result<OpId> ClientEvents::close(const ClientEvent& event) {
  const auto call = open_.extract(event.client);
  if (!call) return error_in_line(event.line, fmt::format("process {} has no unfinished operation", event.client));
  if (call.mapped().f != event.f) return another_operation(event);
  return call.mapped().id;
}

std::unexpected<Error> ClientEvents::another_operation(const ClientEvent& event) {
  return error_in_line(event.line, fmt::format("process {} invoked another operation", event.client));
}

}  // namespace mneme::check
