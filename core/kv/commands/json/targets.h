// What the commands on JSON documents share. Their replies and errors are those of RedisJSON 8.
#pragma once

#include "core/kv/commands/json/versions.h"
#include "core/kv/commands/replying.h"
#include "core/kv/json/editor.h"
#include "core/kv/json/path.h"

namespace mneme::kv::json {

inline constexpr CommandFlags kReadsDocument = kRead | kVersion6;
inline constexpr CommandFlags kGrowsDocument = kGrow | kVersion6;
inline constexpr CommandFlags kShrinksDocument = kWrite | kVersion6;

inline constexpr std::string_view kNoDocument = "ERR could not perform this operation on a key that doesn't exist";
inline constexpr std::string_view kNoPath = "ERR Path does not exist";
[[nodiscard]] std::unexpected<Error> no_path_or(std::string_view defect);  // `defect` is, for example, "not an array".
[[nodiscard]] std::unexpected<Error> wrong_form(std::string_view expected);

void put_json_number(std::string& out, const Number& number, const Rules& rules);  // Appends an integer or a double.

inline constexpr uint64_t kWorkOfPathTree = 3 * kWorkOfPathByte;  // for each byte of a path, beside its scan

inline Charges charges_of(Store& store) { return {store.meter, *store.rules}; }

// Parses args[at]. If that argument is missing, returns the root as an old path (Path::is_old).
Result<Path> path_at(Args args, size_t at, Store& store);
// For a command with many paths, which holds one at a time: call reserve_path() for the longest, then read_path() for
// each.
void reserve_path(size_t bytes, Store& store);
Result<Path> read_path(std::string_view text, Store& store);
// Like select(), but returns an error instead of throwing UnsupportedSelection.
Result<Matches> matches_of(const Path& path, const Document& document);

Result<Parsed> parse_argument(std::string_view source, Store& store);

// Returns the stored chunks of a document. They have no bytes if the key does not exist.
template <class Source>
Result<CollectionView> chunks_of(Source& source, std::string_view key) {
  if (const std::optional<CollectionView> chunks = source.collection(key, Type::kDocument)) return *chunks;
  return rejected(kWrongType);
}

// How a command reads the values of one form: COMMAND key [path]
struct Inspection {
  Form form;
  std::function<void(const Document& document, Text value, std::string& out)> put;
  // The errors for an old path that selects nothing, or a value of another form. An empty `if_absent` gives a null.
  std::string_view if_absent;
  std::string_view if_other;
};
// Replies with a list that has a null for each match of another form. For an old path, replies only about its first
// match.
Result<void> inspect(Args args, Reading& reading, const Inspection& how, std::string& out);

// How a command changes the values of one form: COMMAND key path ...
struct Update {
  Form form;
  std::string_view event;
  std::string_view defect;  // The argument of no_path_or().
  // Returns the new value, and appends one reply. `depth` is the number of containers around the value.
  std::function<Result<Text>(Editor& editor, Text value, size_t depth, std::string& reply)> change;
  bool moves_elements = false;  // If true, Redis sorts the matches before it changes them (redis_order.h).
};
// Returns a reply for each match, which is empty if the value has another form. Fails if an old path selects no value
// of the form.
Result<std::vector<std::string>> update(Store& store, std::string_view key, const Path& path, const Update& how);
// Appends the usual reply: the list of `replies`, or for an old path the last one that is not empty.
void put_updates(std::span<const std::string> replies, const Path& path, std::string& out);

Result<void> finish(Editor& editor, Store& store, std::string_view key, std::string_view event);

}  // namespace mneme::kv::json
