// The commands that change and list the definitions of search indexes. Every shard has all of them.
#include "core/kv/commands/indexes/schema.h"
#include "core/kv/commands/indexes/versions.h"
#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/stored/listing.h"
#include "core/kv/table/table.h"
#include "core/storage/entry.h"

namespace mneme::kv::indexes {

using namespace protocol;

namespace {

std::unexpected<Error> too_long() {
  return rejected(fmt::format("ERR the definition of an index has at most {} bytes", limits::kMaxDefinitionBytes));
}

// COMMAND name word ...; `rules` as for parse_schema().
Result<void> add_definition(Args args, RunningUnit& unit, const Rules* rules) {
  if (unit.table.database != 0) return rejected("ERR Cannot create index on db != 0");
  if (args[1].size() > limits::kMaxDefinitionBytes) return too_long();
  std::string encoded;
  for (const std::string_view word : args.subspan(2)) {
    if (word.size() > limits::kMaxDefinitionBytes) return too_long();
    storage::append_entry(encoded, {encoded.empty() ? args[1] : "", word});
    if (encoded.size() > limits::kMaxDefinitionBytes) return too_long();
  }
  unit.table.meter.spend(kWorkOfPathByte * encoded.size() + kWorkOfMember * unit.scripts.all().size());
  json::Charges(unit.table.meter, *unit.table.rules).reserve(json::kBytesOfPathByte * encoded.size());
  TRY(parse_schema(args.subspan(2), rules));
  std::string entry = std::string(kEntryPrefix).append(args[1]);
  if (unit.scripts.all().contains(entry)) return rejected("Index already exists");
  if (all_definitions(unit.scripts.all()).size() >= limits::kMaxIndexes ||
      unit.scripts.library_bytes() + ScriptTable::bytes_of_script(encoded) > unit.table.tuning->loaded_script_bytes)
    return rejected(
        fmt::format("ERR there are at most {} indexes, and with the libraries of functions their "
                    "definitions have at most {} bytes; remove some with FT.DROPINDEX",
                    limits::kMaxIndexes, unit.table.tuning->loaded_script_bytes));
  unit.scripts.set(std::move(entry), encoded);
  return {};
}

void put_outcome(const Result<void>& added, std::string& out) {
  if (!added) return put_error(out, added.error().message);
  put_ok(out);
}

void create_index(Args args, RunningUnit& unit, std::string& out) {
  put_outcome(add_definition(args, unit, unit.table.rules), out);
}

// MNEME.RESTORE INDEX name word ...: also takes a definition that only an earlier release admits.
void restore_index(Args args, RunningUnit& unit, std::string& out) {
  put_outcome(add_definition(args.subspan(1), unit, /*rules=*/nullptr), out);
}

uint32_t version_of_restored_index(Args /*args*/) { return first_version_with(&Rules::portable_patterns); }

void erase_index(Args args, RunningUnit& unit, std::string& out) {
  std::string entry = std::string(kEntryPrefix).append(args[1]);
  // Redis OM compares the whole error message.
  if (!unit.scripts.all().contains(entry)) return put_error(out, "Unknown Index name");
  unit.scripts.erase(std::move(entry));
  put_ok(out);
}

void list_indexes(Args /*args*/, RunningUnit& unit, std::string& out) {
  const std::vector<Definition> all = all_definitions(unit.scripts.all());
  put_set(out, all.size());
  json::Charges charges(unit.table.meter, *unit.table.rules);
  for (const Definition& definition : all) {
    charges.reserve(kBytesOfMember + bytes_of_replying(definition.name.size()));
    put_bulk(out, definition.name);
  }
}

// A placeholder. A node answers with its search indexes instead of this function (Cache::begin_search).
void lack_indexes(Args /*args*/, Listing& /*listing*/, std::string& out) {
  put_error(out, "ERR indexes are searched only outside the log");
}

constexpr CommandFlags kDefines = kWrite | kNoScript | kNoMulti | kAllKeys | kOrdered | kVersion6;
// clang-format off
constexpr CommandSpec kDefinitionRows[] = {
  {"ft._list", 1, kNoScript | kLongReply | kVersion6, 0, 0, 0, "search", "2.0.0", "Lists the indexes", list_indexes},
  {"ft.create", -2, kDefines | kDenyOom, 0, 0, 0, "search", "1.0.0", "Defines an index on hashes or documents", create_index, {.gather = Gather::kAllOk, .find_version = version_of_definition}},
  {"mneme.dropindex", 2, kDefines | kDangerous, 0, 0, 0, "search", "0.4.0", "FT.DROPINDEX without options", erase_index, {.gather = Gather::kAllOk}},
  {"mneme.restore|index", -3, kDefines | kAdmin | kDenyOom, 0, 0, 0, "mneme", "0.4.0", "Defines an index from a backup", restore_index, {.gather = Gather::kAllOk, .find_version = version_of_restored_index}},
  {"mneme.search", -3, kRead | kInternal | kNoMulti | kAllKeys | kSearches | kReturnsAnyValue | kLongReply | kVersion6, 0, 0, 0, "mneme", "0.4.0", "Asks the index of each shard", lack_indexes, {.gather = Gather::kConcatenated}},
  {"mneme.searchround", -5, kRead | kInternal | kNoMulti | kAllKeys | kSearches | kReturnsAnyValue | kLongReply | kLongArgument | kVersion6, 0, 0, 0, "mneme", "0.5.0", "One round of a search", lack_indexes, {.gather = Gather::kConcatenated}},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::indexes

std::span<const mneme::kv::CommandSpec> mneme::kv::index_commands() { return indexes::kDefinitionRows; }
