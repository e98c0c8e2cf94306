// The reads by which a node follows the log of a shard, whether or not it has a replica. Any slot of the shard routes
// them.
//
//   mneme.index 0 slot         the index of the last applied entry
//   mneme.changes index slot   the encoded ChangeList of the later entries (core/kv/table/recent_changes.h);
//                              a further word asks for their databases
//
// Both wait for the locks that the shard has, so they follow every cross-shard transaction that has been acknowledged.
#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"

namespace mneme::kv {

namespace {

void put_last_index(Args /*args*/, Reading& reading, std::string& out) {
  put_number(out, reading.store.last_index().value);
}

Result<void> list_recent_changes(Args args, Reading& reading, std::string& out) {
  Store& store = reading.store;
  ChangeList list = store.recent_changes.after(LogIndex(TRY(checked_integer(args[1]))), store.clock);
  list.slots = static_cast<uint32_t>(store.shard->slots.size());
  protocol::put_bulk(out, list.encode(/*with_databases=*/args.size() > 3));
  return {};
}

}  // namespace

std::span<const CommandSpec> position_commands() {
  constexpr CommandFlags kFollows = kRead | kInternal | kNoMulti | kNamesSlot | kVersion4;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.changes", -3, kFollows, 0, 0, 0, "mneme", "0.2.0", "Lists the keys that have changed since an index", replying<list_recent_changes>},
    {"mneme.index", 3, kFollows, 0, 0, 0, "mneme", "0.2.0", "Returns the index of the last applied entry", put_last_index},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
