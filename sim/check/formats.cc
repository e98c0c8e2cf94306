#include "sim/check/formats.h"

#include <fmt/format.h>

#include <optional>

#include "sim/check/client_events.h"
#include "sim/check/file_text.h"

namespace mneme::check {
namespace {

// Of a register or a map of keys. A write of nil is a kSet here, and a kDelete in the history.
Kind kind_of(const ClientEvent& event) {
  if (event.f == "read" || event.f == "get") return Kind::kGet;
  if (event.f == "write" || event.f == "put") return Kind::kSet;
  return event.f == "cas" ? Kind::kCas : Kind::kAppend;
}

// For error messages: ":ok :read".
std::string type_and_f(const JepsenEvent& event) {
  return fmt::format(":{} :{}", bare_name(event.type.value_or(EdnForm())), bare_name(event.f.value_or(EdnForm())));
}

// Returns the operation that `event` ends, and records the outcome unless it is ok.
Result<OpId> close_operation(const ClientEvent& event, ClientEvents& events, History& history) {
  const OpId id = TRY(events.close(event));
  if (event.type == EventType::kFail) history.did_not_happen(id, event.time_ns);
  return id;
}

// Builds the history of a register test.
class RegisterBuilder {
 public:
  // `keyed_line`: the line that shows that values are `[key value]`; 0: there is one register.
  explicit RegisterBuilder(size_t keyed_line) : keyed_line_(keyed_line) {
    if (keyed_line == 0) history.key(kRegisterKey);
  }

  // Fails and sets `found_keyed_line` if the event shows that the history has independent keys after all.
  Result<void> add(const JepsenEvent& raw) {
    const std::optional<ClientEvent> event = TRY(events_.classify(raw));
    if (!event) return {};
    if (event->type == EventType::kFail || event->type == EventType::kInfo) {
      TRY(close_operation(*event, events_, history));  // the value is often an error, such as :timed-out
      return {};
    }
    const bool invokes = event->type == EventType::kInvoke;
    const bool reads = kind_of(*event) == Kind::kGet;
    if (!raw.value && (invokes ? !reads : raw.is_line)) return wrong_value(raw);
    const EdnForm value = raw.value.value_or(EdnForm());
    if (!invokes) return complete(raw, *event, value);
    if (keyed_line_ == 0 && shows_key(kind_of(*event), value)) {
      found_keyed_line = raw.line;
      return error_in_line(raw.line, "the history has independent keys");
    }
    TRY(refuse_second_key_field(raw));
    return events_.open(*event, history.invoke(TRY(operation_of(raw, *event, value)), event->time_ns));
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
    if (kind_of(event) == Kind::kSet)
      return value.is_nil() ? del(event.client, key) : set(event.client, key, value_id(value));
    if (kind_of(event) == Kind::kGet) {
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
    const OpId id = TRY(close_operation(event, events_, history));
    Reply reply = kind_of(event) == Kind::kCas ? Reply::yes() : Reply::nothing();
    if (kind_of(event) == Kind::kGet || !value.is_nil()) {  // a write or cas need not repeat its arguments
      const Operation told = TRY(operation_of(raw, event, value));
      const Operation& invoked = history.operations[id];
      if (told.key != invoked.key || told.a != invoked.a || told.b != invoked.b) {
        return error_in_line(raw.line, fmt::format("process {} invoked this operation with another value than {}",
                                                   event.client, in_quotes(value.text)));
      }
      if (kind_of(event) == Kind::kGet) reply = Reply::of(told.reply_value);
    }
    history.complete(id, reply, event.time_ns);
    return {};
  }

  ClientEvents events_{{"read", "write", "cas"}};
  const size_t keyed_line_;
  std::string key_field_;  // the first :key, in canonical form
};

Result<void> add_kv_event(const JepsenEvent& raw, ClientEvents& events, History& history) {
  const std::optional<ClientEvent> event = TRY(events.classify(raw));
  if (!event) return {};
  if (!raw.key) return error_in_line(raw.line, ":key is missing");
  if (raw.key->type != EdnType::kString) return error_in_line(raw.line, ":key must be a string");
  const KeyId key = history.key(edn_string(*raw.key));
  const bool reads = kind_of(*event) == Kind::kGet;
  ValueId value = kAbsent;
  if (event->type == (reads ? EventType::kOk : EventType::kInvoke)) {
    if (!raw.value || raw.value->type != EdnType::kString) {
      return error_in_line(raw.line, fmt::format("the value of {} must be a string", type_and_f(raw)));
    }
    value = history.value(edn_string(*raw.value));
  }
  if (event->type == EventType::kInvoke) {
    const Operation what{.client = event->client, .key = key, .kind = kind_of(*event), .a = value};
    return events.open(*event, history.invoke(what, event->time_ns));
  }
  const OpId id = TRY(close_operation(*event, events, history));
  if (history.operations[id].key != key) return ClientEvents::another_operation(*event);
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
  ClientEvents events({"get", "put", "append"});
  const Syntax syntax = syntax_of(text) == Syntax::kJson ? Syntax::kJson : Syntax::kEdn;
  TRY(read_events(text, syntax, [&](const JepsenEvent& event) { return add_kv_event(event, events, history); }));
  return history;
}

}  // namespace mneme::check
