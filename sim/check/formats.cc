#include "sim/check/formats.h"

#include <fmt/format.h>

#include <charconv>
#include <optional>
#include <unordered_map>

#include "sim/check/events.h"
#include "sim/check/file_text.h"

namespace mneme::check {
namespace {

enum class EventType : uint8_t { kInvoke, kOk, kFail, kInfo };

// The three operations of a format.
struct Functions {
  std::string_view read;
  std::string_view write;
  std::string_view third;
  Kind third_kind;

  std::optional<Kind> kind_of(std::string_view f) const {
    if (f == read) return Kind::kGet;
    if (f == write) return Kind::kSet;
    return f == third ? std::optional(third_kind) : std::nullopt;
  }
};
constexpr Functions kRegisterFunctions{"read", "write", "cas", Kind::kCas};
constexpr Functions kKvFunctions{"get", "put", "append", Kind::kAppend};

// An event of a client, with the fields that all formats share.
struct ClientEvent {
  size_t line = 0;
  uint32_t client = 0;
  EventType type = EventType::kInvoke;
  Kind kind = Kind::kGet;
  int64_t time_ns = kNoTime;
};

template <class Number>
std::optional<Number> number_of(const std::optional<EdnForm>& form) {
  if (!form) return std::nullopt;
  const std::string_view text = form->type == EdnType::kString ? bare_name(*form) : form->text;
  Number number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size() ? std::optional(number) : std::nullopt;
}

std::optional<EventType> event_type_of(std::string_view name) {
  if (name == "invoke") return EventType::kInvoke;
  if (name == "ok") return EventType::kOk;
  if (name == "fail") return EventType::kFail;
  return name == "info" ? std::optional(EventType::kInfo) : std::nullopt;
}

// For error messages: ":ok :read".
std::string type_and_f(const JepsenEvent& event) {
  return fmt::format(":{} :{}", bare_name(event.type.value_or(EdnForm())), bare_name(event.f.value_or(EdnForm())));
}

// The end of an error message, if `f` is an operation of one of Jepsen's other workloads.
std::string other_workload(std::string_view f) {
  std::string_view workload;
  if (f == "acquire" || f == "release") workload = "a mutex";
  if (f == "add") workload = "a counter or set";
  if (f == "transfer") workload = "a bank";
  if (f == "enqueue" || f == "dequeue" || f == "drain") workload = "a queue";
  if (f == "txn") workload = "transactions";
  return workload.empty() ? "" : fmt::format("; there is no model for histories of {}", workload);
}

// Adds the events of clients to a history, and remembers the open operation of each client.
class Recorder {
 public:
  Recorder(History& history, const Functions& functions) : history_(history), functions_(functions) {}

  // Nothing: the event is not a client's.
  Result<std::optional<ClientEvent>> classify(const JepsenEvent& event) {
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
    const std::optional<Kind> kind = functions_.kind_of(bare_name(*event.f));
    if (!client && !kind && type == EventType::kInfo) return std::nullopt;  // a nemesis with another name
    if (!client || *client == kNoClient) {
      return wrong(fmt::format("{} is not the number of a process", in_quotes(event.process->text)));
    }
    if (!kind) {
      return wrong(fmt::format("{} is not :{}, :{} or :{}{}", in_quotes(event.f->text), functions_.read,
                               functions_.write, functions_.third, other_workload(bare_name(*event.f))));
    }
    if (!type) return wrong(fmt::format("{} is not :invoke, :ok, :fail or :info", in_quotes(event.type->text)));
    if (const std::optional<uint64_t> index = number_of<uint64_t>(event.index)) {
      if (*index < last_index_) {
        return wrong(fmt::format(":index {} follows :index {}; the events must be those of one test, in their order",
                                 *index, last_index_));
      }
      last_index_ = *index;
    }
    return ClientEvent{event.line, *client, *type, *kind,
                       std::max(number_of<int64_t>(event.time).value_or(-1), kNoTime)};
  }

  Result<void> invoke(const ClientEvent& event, const Operation& what) {
    const auto [at, added] = open_.try_emplace(event.client, OpenCall{0, event.kind});
    if (!added) {
      return error_in_line(event.line, fmt::format("process {} has an unfinished operation already", event.client));
    }
    at->second.id = history_.invoke(what, event.time_ns);
    return {};
  }

  // Returns the operation that `event` ends, and records the outcome unless it is ok.
  Result<OpId> close(const ClientEvent& event) {
    const auto at = open_.find(event.client);
    if (at == open_.end()) {
      return error_in_line(event.line, fmt::format("process {} has no unfinished operation", event.client));
    }
    const OpenCall call = at->second;
    open_.erase(at);
    if (call.kind != event.kind) return another_operation(event);
    if (event.type == EventType::kFail) history_.did_not_happen(call.id, event.time_ns);
    return call.id;
  }

  static std::unexpected<Error> another_operation(const ClientEvent& event) {
    return error_in_line(event.line, fmt::format("process {} invoked another operation", event.client));
  }

 private:
  struct OpenCall {
    OpId id;
    Kind kind;  // of the event; a write of nil is a kDelete in the history
  };

  History& history_;
  const Functions& functions_;
  std::unordered_map<uint32_t, OpenCall> open_;
  uint64_t last_index_ = 0;
};

// Builds the history of a register test.
class RegisterBuilder {
 public:
  // `keyed_line`: the line that shows that values are `[key value]`; 0: there is one register.
  explicit RegisterBuilder(size_t keyed_line) : keyed_line_(keyed_line) {
    if (keyed_line == 0) history.key(kRegisterKey);
  }

  // Fails and sets `found_keyed_line` if the event shows that the history has independent keys after all.
  Result<void> add(const JepsenEvent& raw) {
    const std::optional<ClientEvent> event = TRY(recorder_.classify(raw));
    if (!event) return {};
    if (event->type == EventType::kFail || event->type == EventType::kInfo) {
      TRY(recorder_.close(*event));  // the value is often an error, such as :timed-out
      return {};
    }
    const bool invokes = event->type == EventType::kInvoke;
    const bool reads = event->kind == Kind::kGet;
    if (!raw.value && (invokes ? !reads : raw.is_line)) return wrong_value(raw);
    const EdnForm value = raw.value.value_or(EdnForm());
    if (!invokes) return complete(raw, *event, value);
    if (keyed_line_ == 0 && shows_key(event->kind, value)) {
      found_keyed_line = raw.line;
      return error_in_line(raw.line, "the history has independent keys");
    }
    TRY(refuse_second_key_field(raw));
    return recorder_.invoke(*event, TRY(operation_of(raw, *event, value)));
  }

  History history;
  size_t found_keyed_line = 0;

 private:
  // Whether the value of an invocation is `[key nil]` of a read, or `[key [expected new]]` of a cas.
  static bool shows_key(Kind kind, const EdnForm& value) {
    const auto pair = edn_pair(value);
    if (!pair) return false;
    if (kind == Kind::kGet) return pair->second.is_nil();
    const bool may_be_expected = pair->first.is_nil() || pair->first.type == EdnType::kSequence;
    return kind == Kind::kCas && !may_be_expected && edn_pair(pair->second).has_value();
  }

  std::unexpected<Error> wrong_value(const JepsenEvent& raw) const {
    const std::string why =
        keyed_line_ == 0 ? "" : fmt::format("; line {} has an independent key, so every value needs one", keyed_line_);
    return error_in_line(raw.line, fmt::format("{} does not go with this value{}", type_and_f(raw), why));
  }

  // A field :key that changes may name the register or something else, and the verdict depends on which.
  Result<void> refuse_second_key_field(const JepsenEvent& raw) {
    if (!raw.key || keyed_line_ != 0) return {};
    const std::string key = EdnReader::canonical(*raw.key);
    if (key_field_.empty()) key_field_ = key;
    if (key == key_field_) return {};
    return error_in_line(raw.line, fmt::format(":key is {} here and {} before; for several registers, write each "
                                               ":value as [key value]",
                                               in_quotes(key), in_quotes(key_field_)));
  }

  ValueId value_id(const EdnForm& form) { return form.is_nil() ? kAbsent : history.value(EdnReader::canonical(form)); }

  // The operation with its arguments. A read has its value in `reply_value`.
  Result<Operation> operation_of(const JepsenEvent& raw, const ClientEvent& event, EdnForm value) {
    KeyId key = 1;
    if (keyed_line_ != 0) {
      const auto tuple = edn_pair(value);
      if (!tuple) return wrong_value(raw);
      key = history.key(EdnReader::canonical(tuple->first));
      value = tuple->second;
    }
    if (event.kind == Kind::kSet)
      return value.is_nil() ? del(event.client, key) : set(event.client, key, value_id(value));
    if (event.kind == Kind::kGet) {
      Operation read = get(event.client, key);
      if (event.type == EventType::kOk) read.reply_value = value_id(value);
      return read;
    }
    const auto pair = edn_pair(value);
    if (!pair) return wrong_value(raw);
    const ValueId expected = value_id(pair->first);
    return cas(event.client, key, expected, value_id(pair->second));
  }

  Result<void> complete(const JepsenEvent& raw, const ClientEvent& event, const EdnForm& value) {
    const OpId id = TRY(recorder_.close(event));
    Reply reply = event.kind == Kind::kCas ? Reply::yes() : Reply::nothing();
    if (event.kind == Kind::kGet || !value.is_nil()) {  // a write or cas need not repeat its arguments
      const Operation told = TRY(operation_of(raw, event, value));
      const Operation& invoked = history.operations[id];
      if (told.key != invoked.key || told.a != invoked.a || told.b != invoked.b) {
        return error_in_line(raw.line, fmt::format("process {} invoked this operation with another value than {}",
                                                   event.client, in_quotes(value.text)));
      }
      if (event.kind == Kind::kGet) reply = Reply::of(told.reply_value);
    }
    history.complete(id, reply, event.time_ns);
    return {};
  }

  Recorder recorder_{history, kRegisterFunctions};
  const size_t keyed_line_;
  std::string key_field_;  // the first :key, in canonical form
};

Result<void> add_kv_event(const JepsenEvent& raw, Recorder& recorder, History& history) {
  const std::optional<ClientEvent> event = TRY(recorder.classify(raw));
  if (!event) return {};
  if (!raw.key) return error_in_line(raw.line, ":key is missing");
  if (raw.key->type != EdnType::kString) return error_in_line(raw.line, ":key must be a string");
  const KeyId key = history.key(edn_string(*raw.key));
  const bool reads = event->kind == Kind::kGet;
  ValueId value = kAbsent;
  if (event->type == (reads ? EventType::kOk : EventType::kInvoke)) {
    if (!raw.value || raw.value->type != EdnType::kString) {
      return error_in_line(raw.line, fmt::format("the value of {} must be a string", type_and_f(raw)));
    }
    value = history.value(edn_string(*raw.value));
  }
  if (event->type == EventType::kInvoke) {
    return recorder.invoke(*event, {.client = event->client, .key = key, .kind = event->kind, .a = value});
  }
  const OpId id = TRY(recorder.close(*event));
  if (history.operations[id].key != key) return Recorder::another_operation(*event);
  if (event->type == EventType::kOk) history.complete(id, reads ? Reply::of(value) : Reply::nothing(), event->time_ns);
  return {};
}

}  // namespace

Result<History> parse_jepsen(std::string_view text) {
  // The first pass assumes one register. If it meets an independent key, a second pass begins at the first line.
  for (size_t keyed_line = 0;;) {
    RegisterBuilder builder(keyed_line);
    Result<void> read =
        read_events(text, syntax_of(text), [&](const JepsenEvent& event) { return builder.add(event); });
    keyed_line = builder.found_keyed_line;
    if (keyed_line != 0) continue;
    TRY(std::move(read));
    return std::move(builder.history);
  }
}

Result<History> parse_kv(std::string_view text) {
  History history;
  history.initial = history.value("");
  Recorder recorder(history, kKvFunctions);
  const Syntax syntax = syntax_of(text) == Syntax::kJson ? Syntax::kJson : Syntax::kEdn;
  TRY(read_events(text, syntax, [&](const JepsenEvent& event) { return add_kv_event(event, recorder, history); }));
  return history;
}

}  // namespace mneme::check
