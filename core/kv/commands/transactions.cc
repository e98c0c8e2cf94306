// The commands that a node puts into transactions or around reads: those behind WATCH, and PUBLISH.
//
//   mneme.watch key ...           replies with a token: slots epoch u64, log index u64, and for each key a u8 that
//                                 says whether it exists
//   mneme.unchanged key token     precedes all other commands of a transaction; aborts it if the key has changed
//   mneme.steady token key ...    replies 1 if none of the keys has changed
//
// A shard keeps nothing for a watching client, so a change of leader does not disturb it. A split child has a log of
// its own, so a token from before a split counts as changed.
#include "core/kv/commands/transactions.h"

#include "core/kv/commands/rows.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/table/reading.h"

namespace mneme::kv {

namespace {

void give_token(Args args, Reading& reading, std::string& out) {
  std::string token;
  Writer writer(token);
  writer.id(reading.store.shard->slots_epoch);
  writer.id(reading.store.last_index());
  for (const std::string_view key : args.subspan(1)) writer.u8(reading.head(key) ? 1 : 0);
  protocol::put_bulk(out, token);
}

bool has_any_changed(Store& store, Args keys, std::string_view bytes) {
  Reader token(bytes);
  const auto epoch = token.id<Epoch>();
  const auto index = token.id<LogIndex>();
  if (!token.ok() || token.remaining() < keys.size() || epoch != store.shard->slots_epoch) return true;
  if (index == store.last_index() && !store.clock.in_entry()) return false;
  bool has_changed = false;
  for (const std::string_view key : keys) has_changed |= store.has_changed(key, index, token.u8() != 0);
  return has_changed;
}

void is_steady(Args args, Reading& reading, std::string& out) {
  protocol::put_integer(out, has_any_changed(reading.store, args.subspan(2), args[1]) ? 0 : 1);
}

void check_token(Args args, RunningUnit& unit, std::string& out) {
  // The time of a cross-shard transaction may be later than that of the key's lock, so the key may have expired since.
  const bool has_changed = unit.copies != nullptr ? unit.copies->has_watched_key_changed() ||
                                                        (args[2].ends_with('\1') && !unit.table.head(args[1]))
                                                  : has_changed_since(unit.table, args[1], args[2]);
  // If a key must be loaded first, the later commands still run, to find the keys that they need as well.
  unit.is_aborted = has_changed && !unit.must_wait();
  protocol::put_ok(out);
}

// The client's node replaces the reply by the number of receivers. Scripts take theirs from the entry (audience.h).
template <bool is_sharded>
void publish_at_commit(Args args, RunningUnit& unit, std::string& out) {
  unit.publish({std::string(args[1]), std::string(args[2]), is_sharded});
  protocol::put_integer(out, 0);
}

}  // namespace

bool has_changed_since(Store& store, std::string_view key, std::string_view token) {
  return has_any_changed(store, {&key, 1}, token);
}

std::span<const CommandSpec> watch_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.steady", -3, kRead | kInternal | kVersion4, 2, -1, 1, "mneme", "0.2.0", "Tells whether keys are as they were", is_steady},
    {"mneme.unchanged", 3, kWriteFast | kInternal, 1, 1, 1, "mneme", "0.2.0", "Aborts its transaction if a watched key has changed", check_token},
    {"mneme.watch", -2, kReadFast | kInternal, 1, -1, 1, "mneme", "0.2.0", "Returns a token for the state of keys", give_token},
  };
  // clang-format on
  return kRows;
}

std::span<const CommandSpec> unit_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"publish", 3, kWriteFast, 0, 0, 0, "pubsub", "2.0.0", "Sends a message to a channel", publish_at_commit<false>, {.channels = ChannelUse::kPublishes}},
    {"spublish", 3, kWriteFast, 0, 0, 0, "pubsub", "7.0.0", "Sends a message to a shard channel", publish_at_commit<true>, {.channels = ChannelUse::kPublishesSharded}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
