// Finds the events among the lines of Jepsen's history.txt or of a log. event_lines.cc has the rules.
//
//   EventLineReader reader(sink);
//   TRY(reader.read(line, number));   // for each line
//   TRY(reader.finish());
#pragma once

#include <string>
#include <string_view>

#include "sim/check/events.h"

namespace mneme::check {

class EventLineReader {
 public:
  // `sink` must outlive the reader.
  explicit EventLineReader(const EventSink& sink) : sink_(sink) {}

  // Passes the line to the sink if it is an event. Fails if it looks like an event and cannot be read.
  Result<void> read(std::string_view line, size_t number);
  // Fails if there was no event, and the text looks like a history in another layout.
  Result<void> finish() const;

 private:
  Result<void> read_event(std::string_view text, size_t number);
  Result<void> read_other(std::string_view line, size_t number);

  const EventSink& sink_;
  std::string cleaned_;           // the current line, if characters had to be removed from it
  bool has_events_ = false;       // an event has been read
  bool is_log_ = false;           // an event had a prefix
  bool in_error_text_ = false;    // the last event ended with an error, whose text may have more lines
  size_t second_test_line_ = 0;   // The line at which the log says that another test begins, or 0.
  size_t first_text_line_ = 0;    // the first line that is neither blank, a comment nor an event
  size_t first_map_line_ = 0;     // The first line of other text that begins with a map.
  size_t first_invoke_line_ = 0;  // The first line of other text that contains :invoke.
};

}  // namespace mneme::check
