// The commands that a node puts into transactions: those behind WATCH, and PUBLISH.
//
//   mneme.watch key             at WATCH; replies with a token: slots epoch u64, log index u64, whether the key exists
//   u8 mneme.unchanged key token   before all other commands of the transaction; aborts it if the key has changed
//
// A shard keeps nothing for a watching client, so a change of leader does not disturb it. A split child has a log of
// its own, so a token from before a split counts as changed.
#include "core/kv/commands/rows.h"
#include "core/kv/execute.h"
#include "core/kv/running_unit.h"

namespace mneme::kv {

namespace {

void give_token(Args args, Reading& reading, std::string& out) {
  std::string token;
  Writer writer(token);
  writer.id(reading.store.shard->slots_epoch);
  writer.id(reading.store.last_index());
  writer.u8(reading.head(args[1]) ? 1 : 0);
  protocol::put_bulk(out, token);
}

void check_token(Args args, RunningUnit& unit, std::string& out) {
  Reader token(args[2]);
  const auto epoch = token.id<Epoch>();
  const auto index = token.id<LogIndex>();
  const bool existed = token.u8() != 0;
  const bool has_changed =
      !token.ok() || epoch != unit.table.shard->slots_epoch || unit.table.has_changed(args[1], index, existed);
  // After a miss, the later commands run to gather their own misses.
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

std::span<const CommandSpec> watch_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.unchanged", 3, kWriteFast | kInternal | kVersion2, 1, 1, 1, "mneme", "0.2.0", "Aborts its transaction if a watched key has changed", check_token},
    {"mneme.watch", 2, kReadFast | kInternal | kVersion2, 1, 1, 1, "mneme", "0.2.0", "Returns a token for the state of a key", give_token},
  };
  // clang-format on
  return kRows;
}

std::span<const CommandSpec> unit_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"publish", 3, kWriteFast | kVersion2, 0, 0, 0, "pubsub", "2.0.0", "Sends a message to a channel", publish_at_commit<false>, {.channels = ChannelUse::kPublishes}},
    {"spublish", 3, kWriteFast | kVersion2, 0, 0, 0, "pubsub", "7.0.0", "Sends a message to a shard channel", publish_at_commit<true>, {.channels = ChannelUse::kPublishesSharded}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
