// Describes the arguments of every command that a client can send, and makes commands from those descriptions.
//
//   for (const Description& description : descriptions()) {   // commands.cc has their text
//     PlainChooser chooser(seed);                              // words.h
//     const std::vector<std::string> words = expand(description, chooser)->words;
//   }
//
// A description is a line such as `ZADD @zset [NX | XX] [CH] (<score> <member>)...`. It begins with the name of its
// row in upper case, such as CLIENT/ID, or with several names between commas. The notation:
//
//   WORD, 'a b'   stands for itself
//   @zset         a key of that type; @new is a key that does not exist
//   <score>       a word of that kind; words.cc lists the kinds and the types
//   (a | b c)     one of the alternatives
//   [a | b c]     one of the alternatives, or nothing
//   a...          once or more often
//   a..=          as often as the previous repeated part
//   # a...        the number of repetitions of the next part; ## is its number of words
//   { a b }       one word, joined from its parts: a path, a query, a pattern or a script
//   $name         the parts of an earlier line `$name = ...`
//   ! text        ends the line: a well-formed command may get an error with this text. There may be several
//
// A line that begins with spaces continues the previous one. Nothing here does I/O or has a source of chance.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"

namespace mneme::sim::grammar {

struct WordKind;

struct Part {
  enum class Form : uint8_t {
    kLiteral,
    kWord,      // A word of `kind`.
    kSequence,  // all of `parts`
    kJoined,    // the same, as one word
    kChoice,    // one of `parts`, which are sequences; an optional part has an empty one last
    kRepeated,  // parts[0]
    kRepeatedAlike,
    kRepetitionCount,
    kWordCount,
  };

  Form form = Form::kSequence;
  std::string text;  // kLiteral: the word; otherwise as the description writes the part
  const WordKind* kind = nullptr;
  std::vector<Part> parts;
  size_t id = 0;  // unique within the description
};

struct Description {
  std::string name;  // The name of the command's row, such as "client|id".
  Part syntax;       // includes the name
  std::vector<std::string> refusals;

  bool allows_error(std::string_view error) const;
};

// Decides what a description leaves open.
class Chooser {
 public:
  virtual size_t alternative(const Part& choice) = 0;    // an index of its parts
  virtual size_t repetitions(const Part& repeated) = 0;  // at least 1
  // `nth` counts from 0 in the innermost repetition around the part that has got past its first pass.
  virtual std::string word(const Part& part, size_t nth) = 0;

 protected:
  ~Chooser() = default;
};

struct DrawnCommand {
  std::vector<std::string> words;
  std::vector<size_t> keys;  // their positions in `words`
};

// Returns nullopt if the command would take more than about `max_bytes` on the wire.
[[nodiscard]] std::optional<DrawnCommand> expand(const Description& description, Chooser& chooser,
                                                 size_t max_bytes = SIZE_MAX);

// Returns kInvalid if the text breaks the notation; the message has the line.
[[nodiscard]] Result<std::vector<Description>> parse_descriptions(std::string_view text);
// The descriptions of all commands, in the order of commands.cc. Each row has one.
[[nodiscard]] const std::vector<Description>& descriptions();
// Takes the name of a row that clients may send.
[[nodiscard]] const Description& description_of(std::string_view name);

}  // namespace mneme::sim::grammar
