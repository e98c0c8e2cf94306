// What the files of the data types share. Each has a table of rows. A row says how to draw a command, and has the
// function that executes the command in the model:
//
//   {kReads, 1, "LLEN <key>", [](Call& c) -> Expected { return c.open<List>(1).size(); }},
//
// A function gets only commands of its row's form, so it checks no syntax; scripts have the syntax errors. All rows
// of one command have the same function. A function that changes a key calls notify().
#pragma once

#include <memory>
#include <span>

#include "sim/store/model/commands/expected.h"
#include "sim/store/model/commands/values.h"

namespace mneme::sim::types {

// One command while the model executes it. `at` is the position of a word; the name has position 0.
class Call {
 public:
  Call(State& all, const Words& words, const protocol::Reply& reply)
      : state(all), keys(all.databases[all.selected]), seen(reply), words_(words) {}

  const std::string& operator[](size_t at) const { return words_[at]; }
  size_t size() const { return words_.size(); }
  std::span<const std::string> from(size_t at) const { return std::span(words_).subspan(at); }
  int64_t number(size_t at) const { return std::stoll(words_[at]); }
  bool name_has(std::string_view part) const { return words_[0].contains(part); }
  // Options are upper case and all data is not, so an option is found anywhere.
  bool has(std::string_view option) const { return after(option) != 0; }
  size_t after(std::string_view option) const;  // the position of the next word; 0: the command lacks the option
  int64_t option(std::string_view name, int64_t otherwise) const { return has(name) ? number(after(name)) : otherwise; }
  // An option that sets no bound if it is 0 or missing.
  int64_t bound(std::string_view name) const { return option(name, 0) == 0 ? INT64_MAX : option(name, 0); }

  // Null if the key is missing.
  Stored* stored(size_t at) { return keys.contains(words_[at]) ? &keys[words_[at]] : nullptr; }
  // Null if the key is missing or has another type; the latter sets `wrong_type`.
  template <class T>
  T* find(size_t at) {
    Stored* found = stored(at);
    if (found == nullptr) return nullptr;
    wrong_type |= !std::holds_alternative<T>(found->value);
    return std::get_if<T>(&found->value);
  }
  // Creates a missing key; the model removes empty collections afterwards. For a key of another type, returns an empty
  // value that belongs to no key.
  template <class T>
  T& open(size_t at) {
    if (stored(at) == nullptr) create(at).value.emplace<T>();
    T* found = find<T>(at);
    return found != nullptr ? *found : discarded_.emplace_back(std::make_unique<Stored>())->value.emplace<T>();
  }
  std::string text(size_t at) { return find<std::string>(at) != nullptr ? open<std::string>(at) : ""; }
  // Replaces a key of any type, unless `wrong_type` is set.
  void store(size_t at, Stored::Value value, Deadline deadline = {});
  // Like store(), with the event of a command such as SINTERSTORE, for which an empty result deletes the key.
  void store_result(size_t at, Stored::Value value, std::string event);
  bool erase(size_t at, std::string event = "del");  // Returns false if the key is missing.

  // Adds an event, after `new` if this command has created the key. execute() adds `del` for an emptied collection.
  Effect& notify(size_t at, std::string event);
  // For a value that arrives from another key. Even if it replaces one, its key counts as new.
  void receive(int64_t database, size_t at, Stored stored, std::string event);
  std::string lower_name() const;

  State& state;
  Keys& keys;                   // The keys of the selected database.
  const protocol::Reply& seen;  // the store's reply, only for commands that may choose; null if the reply was lost
  bool wrong_type = false;      // the reply must be WRONGTYPE, whatever the function returns

 private:
  Stored& create(size_t at);

  const Words& words_;
  Set created_;  // keys that lack their event `new`
  std::vector<std::unique_ptr<Stored>> discarded_;
};

// Each permits less than the next.
enum Access : uint8_t {
  kReads,
  kWrites,
  kChooses,  // only the reply tells what the command has written
  kBlocks,   // Blocks, unless it is in a transaction.
};

// The servers that have a row. Each has more commands than the one before.
enum Release : uint8_t { kVersion3, kRedis70, kCurrent };

struct Row {
  Access access;
  uint32_t weight;        // among the rows of its family
  std::string_view form;  // see generator.h
  Expected (*execute)(Call&);
  Release since = kVersion3;
};
using Rows = std::span<const Row>;

// In each of these tables, the first row reads the whole value.
Rows string_rows();
Rows bit_rows();
Rows hash_rows();
Rows field_expiry_rows();
Rows list_rows();
Rows set_rows();
Rows sorted_set_rows();
Rows geo_rows();
Rows stream_rows();
Rows document_rows();

Rows stream_group_rows();
Rows key_rows();  // for every type; the first row reads the time to live, and the second sets it
Rows database_rows();
Rows server_rows();  // about all keys, so only for the sole client of a server with one shard
Rows script_rows();
Rows sketch_rows();
Rows message_rows();

inline bool is_sketch(std::string_view key) { return key.contains("sketch"); }  // see sketches.cc

// The first row of each command, by name.
const std::map<std::string, const Row*, std::less<>>& rows_by_name();
// Executes a command of these rows, and returns the reply that it must get. See Call for `seen`.
Expected execute(State& state, const Words& command, const protocol::Reply& seen = {});
// Removes the keys and fields that have certainly expired at `ms`.
void expire(State& state, int64_t ms);
// Whether the limited user lacks the permission for a key of the command.
bool is_forbidden(const Words& command);

// Lua that runs any commands. Its first argument says how it then ends: "returns" their replies, "fails" and keeps
// their writes, or is "greedy" and is undone. Each command follows the number of its words.
inline constexpr char kRunCommandsLua[] =
    "local r, i = {}, 2 while ARGV[i] do r[#r + 1] = redis.pcall(unpack(ARGV, i + 1, i + ARGV[i])) i = i + ARGV[i] + 1 "
    "end "
    "if ARGV[1] == 'fails' then redis.call('nonsense') elseif ARGV[1] == 'greedy' then ('x'):rep(2^30) end return r";

// Returns the commands of a call of kRunCommandsLua, and none for any other command.
std::vector<Words> commands_in(std::span<const std::string> script);

// Whether `position` lies between two indexes into `size` elements. Negative indexes count from the end.
bool is_between(int64_t position, int64_t size, int64_t first, int64_t last);
// Like is_between(), but for strings, in which a last index before the beginning counts as 0. Returns the part [begin,
// end).
std::pair<size_t, size_t> part_of_string(int64_t size, int64_t first, int64_t last);
// Applies the option LIMIT offset count.
List limited(const Call& c, const List& all);
inline Array array_of(const List& list) { return {list.begin(), list.end()}; }
Pairs pairs_of(const Stored::Value& value);  // Takes a hash, set or sorted set.
std::string number_text(double number);

// Both add to the number in `text` and return the reply.
Expected add_integer(std::string& text, int64_t amount, const char* error_if_no_integer);
Expected add_decimal(std::string& text, const std::string& amount);
Expected get_part(Call& c);                       // GETRANGE
Expected add_members(Call& c);                    // SADD
Expected random_members(Call& c, Pairs members);  // HRANDFIELD, SRANDMEMBER and ZRANDMEMBER

// HDEL, SREM and ZREM
template <class T>
Expected remove_members(Call& c) {
  size_t removed = 0;
  for (const std::string& member : c.from(2)) removed += c.open<T>(1).erase(member);
  if (removed > 0) c.notify(1, c.lower_name());
  return removed;
}

// The position of the key from which a command such as BLPOP or ZMPOP pops, or 0 if there is none.
template <class T>
size_t key_to_pop(Call& c) {
  for (size_t at = 1; at < c.size() && !c.wrong_type; ++at)
    if (c.find<T>(at) != nullptr) return at;
  return 0;
}

}  // namespace mneme::sim::types
