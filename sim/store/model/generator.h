// Draws commands from the forms of the rows (call.h). A form is text with these signs:
//
//   a|b     one of the alternatives; ( ) groups them      <1..9>   a number in that range
//   [a]     a, or nothing                                 <name>   a rule of generator.cc
//   {a}     a, one to three times                         ''       the empty word
//   {+a}    the same, but sometimes very often            \(       the sign itself
//   `a`     a as it stands, for a script; its words need tabs between them
//
// For example, "LPOP <key> [<1..4>]" may give LPOP {d2.1}list1 3. A generator keeps to two families of commands and to
// one size of collections, so its commands meet the same few keys and members again and again.
#pragma once

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

struct Command {
  Words words;
  const Row* row;
};
using Commands = std::vector<Command>;

class Generator {
 public:
  // All keys begin with `tag`. `seed` decides the families and the size.
  Generator(std::string tag, uint64_t seed);

  // Turns to one of the two families. All further draws follow from `seed`.
  void begin_turn(uint64_t seed);
  // Some commands that need at most this access.
  Commands draw(Access most);
  // `key`: replaces the rule <key>, unless empty.
  Command draw(const Row& row, std::string_view key = {});
  Words words_of(std::string_view form);

  const std::string& tag() const { return tag_; }
  Set main_keys() const;  // a few forms name further ones

 private:
  uint64_t below(uint64_t count);
  const Row& draw_row(Access most);
  Commands draw_repeated(const Row& row);
  Commands draw_observed(const Row& row);
  // These append to `out`, with blanks between the words.
  void expand(std::string_view form, std::string& out);
  void expand_repeatedly(std::string_view form, std::string& out);
  void expand_rule(std::string_view name, std::string& out);

  std::string tag_;
  uint64_t bits_;                 // the state of below()
  std::vector<size_t> families_;  // places in the table of families; the first is that of this turn
  uint64_t size_;                 // about so many members are in use
  uint64_t counter_;              // rises with each <next>; for ids of streams, and for unique elements
  std::string_view fixed_key_;
};

}  // namespace mneme::sim::types
