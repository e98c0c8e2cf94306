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

using Commands = std::vector<Words>;

class Generator {
 public:
  struct Server {
    bool is_private = false;        // has no other client, so commands may concern all keys
    bool is_sharded = false;        // refuses these commands in transactions and scripts
    bool is_redis = false;          // does not undo scripts
    bool has_memory_limit = false;  // The server may refuse any command.
    bool has_documents = false;     // from the first command on
    Release release = kVersion3;
  };
  // Which times to live are drawn besides those of years.
  struct Lifetimes {
    static constexpr int64_t kLongestBriefMs = 60;
    bool has_seconds = false;  // These outlast some steps and restarts.
    bool has_brief = false;    // these may end before the reply arrives
  };
  // A blocking command, and a write of one element that ends its wait.
  struct Wait {
    Words blocks;
    Words feeds;
  };

  // All keys begin with `tag`. `seed` decides the families, the size and the databases.
  Generator(std::string tag, uint64_t seed, Server server);
  Generator(std::string tag, std::array<std::string_view, 2> families, uint64_t size);

  // Begins a step with one of the two families. All further draws follow from `seed`.
  void begin_step(uint64_t seed);
  uint64_t below(uint64_t count);
  // A SELECT, and some commands of any kind that need at most this access.
  Commands draw(Access max_access);
  // One command of the family.
  Words draw_one(Access max_access) { return words_of(draw_row(max_access, false).form); }
  // The result is empty if no command of the family blocks.
  Wait draw_wait(std::string_view key);
  Words read_whole(std::string_view key);  // for a key of the family
  Commands reads_of_own_keys();            // Covers both families.
  // Unless empty, `key` replaces the rule <key>.
  Words words_of(std::string_view form, std::string_view key = {});

  const std::string& tag() const { return tag_; }
  const Server& server() const { return server_; }
  void set_release(Release release) { server_.release = release; }
  Set main_keys() const;  // a few forms name further ones

  Lifetimes lifetimes;
  bool publishes = false;  // If set, some commands publish to <channel>.

 private:
  const Row& draw_row(Access max_access, bool is_generic);
  Words draw_script(Access max_access);
  Commands draw_repeated(const Row& row);
  Commands draw_observed(const Row& row);
  std::string expand_rule(std::string_view name);
  // These append to `out`, with blanks between the words.
  void expand(std::string_view form, std::string& out);
  void expand_repeatedly(std::string_view form, std::string& out);

  std::string tag_;
  uint64_t bits_;                 // the state of below()
  std::vector<size_t> families_;  // Indexes into the table of families; the first is the family of this step.
  uint64_t size_;                 // about so many members are in use
  uint64_t counter_;              // rises with each <next>; for ids of streams, and for unique elements
  bool prefers_generic_ = false;  // This step prefers commands about any key, the server or scripts.
  std::string_view fixed_key_;
  Server server_;
  std::array<std::string_view, 2> databases_{"0"};
  std::string_view home_;  // The database that has most of the keys.
};

// The first words that the form can give.
Set names_in(std::string_view form);

}  // namespace mneme::sim::types
