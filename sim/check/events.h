// Reads the events of a Jepsen history in any of its three syntaxes. formats.h gives the events their meaning.
//
//   EDN    {:process 0, :type :ok, :f :read, :value 3}          history.edn
//   JSON   {"process": 0, "type": "ok", "f": "read", "value": 3}
//   lines  0 :ok :read 3                                         history.txt; in logs, after a prefix
//
// Maps and objects stand one after the other, or in one vector, list or array. A map may span lines, carry a tag such
// as #jepsen.history.Op, and have further keys with any value. event_lines.cc has the rules for lines.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "core/base/error.h"
#include "sim/check/edn.h"

namespace mneme::check {

// The fields of an event as they are written. The texts are valid only during the call of the EventSink.
struct JepsenEvent {
  size_t line = 0;       // where the event begins, from 1
  bool is_line = false;  // a line always has a value, but a map may leave out nil
  std::optional<EdnForm> process;
  std::optional<EdnForm> type;
  std::optional<EdnForm> f;
  std::optional<EdnForm> value;
  std::optional<EdnForm> key;
  std::optional<EdnForm> time;
  std::optional<EdnForm> index;
};

// An error of the sink ends the reading, and is returned unchanged.
using EventSink = std::function<Result<void>(const JepsenEvent&)>;

enum class Syntax : uint8_t { kEdn, kJson, kLines };

// Whether `text` begins with a comment that ends with its line: ";", "//" or "# ".
bool begins_with_comment(std::string_view text);

// Detects the syntax from the first characters that are neither blank nor a comment.
Syntax syntax_of(std::string_view text);

// Passes all events to `sink` in the order of the text, also those of the nemesis. Errors name the line.
Result<void> read_events(std::string_view text, Syntax syntax, const EventSink& sink);

// The name of a keyword, symbol or string: `:ok`, `ok`, `"ok"` and `":ok"` all give ok.
std::string_view bare_name(const EdnForm& form);

}  // namespace mneme::check
