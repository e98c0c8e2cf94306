#include "sim/check/events.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/check/event_lines.h"
#include "sim/check/file_text.h"
#include "sim/check/json_text.h"

namespace mneme::check {
namespace {

constexpr std::string_view kBetweenEntries = " ,\t\r\n\f\v";

// Removes blanks, commas, and the comments of EDN, JavaScript and the shell from the start of `text`.
std::string_view without_separators(std::string_view text) {
  while (true) {
    text.remove_prefix(std::min(text.size(), text.find_first_not_of(kBetweenEntries)));
    if (begins_with_comment(text)) {
      take_line(text);
    } else if (const size_t end = text.starts_with("/*") ? text.find("*/", 2) : text.npos; end != text.npos) {
      text.remove_prefix(end + 2);
    } else {
      return text;
    }
  }
}

// The map of an event, or of a line in Jepsen's JSON log (--logging-json).
struct EntryFields {
  JepsenEvent event;
  std::optional<EdnForm> logger_name;
  std::optional<EdnForm> message;

  // Returns null if the field has no meaning for a history.
  std::optional<EdnForm>* field(std::string_view name) {
    if (name == "process") return &event.process;
    if (name == "type") return &event.type;
    if (name == "f") return &event.f;
    if (name == "value") return &event.value;
    if (name == "key") return &event.key;
    if (name == "time") return &event.time;
    if (name == "index") return &event.index;
    if (name == "logger_name") return &logger_name;
    if (name == "message") return &message;
    return nullptr;
  }
};

// Reads a map. `reader` must be at its opening brace. Errors name no line.
Result<EntryFields> read_fields(EdnReader& reader) {
  EntryFields fields;
  const size_t before = reader.rest().size();
  reader.begin_entry();
  reader.skip(1);
  while (true) {
    TRY(reader.skip_blanks());
    if (before - reader.rest().size() > kMaxEntryBytes) return entry_too_large();
    // A brace in the place of a key begins the next event.
    if (reader.rest().empty() || reader.rest().front() == '{')
      return fail(ErrorCode::kInvalid, "the map is not closed");
    if (reader.rest().front() == '}') break;
    const EdnForm key = TRY(reader.read());
    const char first = key.text.front();
    if (first >= 'a' && first <= 'z') return fail(ErrorCode::kInvalid, "a map's keys must be keywords");
    const Result<EdnForm> value = reader.read();
    if (!value) {
      return fail(value.error().code,
                  fmt::format("the value of {} cannot be read: {}", in_quotes(key.text), value.error().message));
    }
    std::optional<EdnForm>* field = fields.field(bare_name(key));
    if (field == nullptr) continue;
    if (*field) return fail(ErrorCode::kInvalid, fmt::format("{} is given twice", in_quotes(key.text)));
    *field = *value;
  }
  reader.skip(1);
  return fields;
}

// Reads a history of EDN maps or JSON objects.
class EntryReader {
 public:
  EntryReader(std::string_view text, Syntax syntax, const EventSink& sink)
      : reader_(text), uncounted_(text), json_(syntax == Syntax::kJson), sink_(sink), log_(sink) {}

  Result<void> run() {
    TRY(skip_to_entry());
    const size_t first_line = line_;
    const char open = reader_.rest().empty() ? '\0' : reader_.rest().front();
    const std::string_view close = open == '[' ? "]" : open == '(' ? ")" : "";
    reader_.skip(close.size());
    while (true) {
      TRY(skip_to_entry());
      if (reader_.rest().empty() || reader_.rest().substr(0, 1) == close) break;
      TRY(json_ ? read_object() : read_map());
      last_entry_line_ = line_;
    }
    if (close.empty()) return {};
    if (reader_.rest().empty()) {
      return error_in_line(first_line, fmt::format("'{}' is never closed, so the file is cut off", open));
    }
    reader_.skip(1);
    TRY(skip_to_entry());
    if (!reader_.rest().empty()) return error_in_line(line_, fmt::format("{} follows the history", rest_of_line()));
    return {};
  }

 private:
  template <class T>
  Result<T> located(Result<T> result) const {
    if (!result) result.error().message = fmt::format("line {}: {}", line_, result.error().message);
    return result;
  }

  std::string rest_of_line() const {
    std::string_view rest = reader_.rest();
    return in_quotes(take_line(rest));
  }

  // Skips to the next entry or bracket, and sets line_.
  Result<void> skip_to_entry() {
    while (true) {
      reader_.skip(reader_.rest().size() - without_separators(reader_.rest()).size());
      line_ += static_cast<size_t>(
          std::ranges::count(uncounted_.substr(0, uncounted_.size() - reader_.rest().size()), '\n'));
      uncounted_ = reader_.rest();
      if (!reader_.rest().starts_with("#_")) return {};
      reader_.begin_entry();
      TRY(located(reader_.skip_blanks()));
    }
  }

  std::unexpected<Error> no_entry() const {
    if (line_ == last_entry_line_) return error_in_line(line_, fmt::format("{} follows the map", rest_of_line()));
    return error_in_line(line_, json_ ? "not a JSON object" : "a line must be a map in braces");
  }

  Result<void> read_map() {
    const std::string_view rest = reader_.rest();
    if (rest.starts_with('#') && !rest.starts_with("#{")) {
      reader_.skip(std::min(rest.size(), rest.find_first_of("{[( \t\r\n")));  // the tag
      TRY(located(reader_.skip_blanks()));
    }
    if (!reader_.rest().starts_with('{')) return no_entry();
    return deliver(TRY(located(read_fields(reader_))));
  }

  Result<void> read_object() {
    if (!reader_.rest().starts_with('{')) return no_entry();
    const size_t bytes = TRY(located(measure_json(reader_.rest()))).bytes;
    const std::string edn = TRY(located(json_to_edn(reader_.rest().substr(0, bytes))));
    reader_.skip(bytes);
    EdnReader map(edn);
    return deliver(TRY(located(read_fields(map))));
  }

  Result<void> deliver(EntryFields fields) {
    if (!fields.event.process && fields.logger_name && fields.message && fields.message->type == EdnType::kString) {
      const std::string text = fmt::format("{} - {}", bare_name(*fields.logger_name), edn_string(*fields.message));
      std::string_view lines = text;
      return log_.read(take_line(lines), line_);
    }
    fields.event.line = line_;
    return sink_(fields.event);
  }

  EdnReader reader_;
  std::string_view uncounted_;  // The rest of the text. Its first byte is on line line_.
  size_t line_ = 1;
  size_t last_entry_line_ = 0;
  const bool json_;
  const EventSink& sink_;
  EventLineReader log_;
};

}  // namespace

bool begins_with_comment(std::string_view text) {
  const bool hash = text.starts_with('#') && (text.size() == 1 || std::string_view(" \t\r\n#!").contains(text[1]));
  return hash || text.starts_with(';') || text.starts_with("//");
}

Syntax syntax_of(std::string_view text) {
  text = without_separators(text);
  const bool bracket = text.starts_with('[') || text.starts_with('(');
  if (bracket) text = without_separators(text.substr(1));
  if (text.starts_with('{')) return without_separators(text.substr(1)).starts_with('"') ? Syntax::kJson : Syntax::kEdn;
  // A log may begin with a bracket, too: "[2020-06-18 19:56:27] INFO".
  if (text.empty() || text.starts_with('#') || (bracket && std::string_view("[]()").contains(text.front()))) {
    return Syntax::kEdn;
  }
  return Syntax::kLines;
}

Result<void> read_events(std::string_view text, Syntax syntax, const EventSink& sink) {
  if (syntax != Syntax::kLines) return EntryReader(text, syntax, sink).run();
  EventLineReader reader(sink);
  for (size_t number = 1; !text.empty(); ++number) TRY(reader.read(take_line(text), number));
  return reader.finish();
}

std::string_view bare_name(const EdnForm& form) {
  std::string_view name = form.type == EdnType::kString ? form.text.substr(1, form.text.size() - 2) : form.text;
  if (name.starts_with(':')) name.remove_prefix(1);
  return name;
}

}  // namespace mneme::check
