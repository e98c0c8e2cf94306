// The commands with which `mneme backup` copies checkpoints from this node (core/backup/take.h).
//
//   MNEME.BACKUP MAP                   this node's id, and the encoded shard map
//   MNEME.BACKUP BEGIN cluster slot    the group of the replica here that has the slot, and an index that covers all
//                                      writes which were acknowledged before the command. The replica begins a
//                                      checkpoint, unless its last one covers the index
//   MNEME.BACKUP PIN group index       the manifest of a checkpoint that covers the index; null: there is none yet
//   MNEME.BACKUP READ file offset n    n bytes of a file of that manifest; `file` is its place there, from 0
//   MNEME.BACKUP PAUSE ms              stops the writes of all shards for at most so long, and waits for all locks
//   MNEME.BACKUP RESUME                ends this connection's pause; an error if it has already ended
//   MNEME.BACKUP DONE ms               notes in the shard map that a backup, which began so long ago, is complete
//
// A connection pins one checkpoint: its files stay on disk until the next PIN, the end of the connection, or
// Tuning::backup_pin without a READ. TRYAGAIN means that another replica, or this one later, may succeed.
#include <fmt/format.h>

#include "core/control/reconciler.h"
#include "core/kv/replies/errors.h"
#include "core/protocol/reply.h"
#include "core/service/admin/commands.h"

namespace mneme::node {

struct BackupPin : fiber::Timer {
  BackupPin(const storage::Version& version, const replica::Replica& source)
      : Timer([](Timer& timer) { static_cast<BackupPin&>(timer).files.clear(); }),
        files(version.files()),
        is_source_set_aside(source.is_set_aside()) {}
  // Without a timeout, a stopped tool would keep files that compaction has replaced for ever.
  void renew(const Env& env) { env.clock.timers().arm(*this, env.clock.now() + env.tuning.backup_pin); }

  std::vector<std::shared_ptr<storage::SortedFile>> files;
  std::shared_ptr<const bool> is_source_set_aside;
};

namespace {

Result<uint64_t> backup_argument(std::string_view text, uint64_t highest = INT64_MAX) {
  const auto number = static_cast<uint64_t>(parse_integer(text).value_or(-1));
  if (number > highest) return fail(ErrorCode::kInvalid, "value is not an integer or out of range");
  return number;
}

Result<void> show_encoded_map(Server& server, Client& /*client*/, kv::Args /*args*/, std::string& out) {
  std::string map;
  server.local.map.map().encode(map);
  protocol::put_array(out, 2);
  protocol::put_integer(out, static_cast<int64_t>(server.local.identity.node.value));
  protocol::put_bulk(out, map);
  return {};
}

// Suspends until the replica has applied all entries that its group has committed by now.
Result<void> await_read_index(Server& server, replica::Replica& replica) {
  Env& env = server.local.env;
  replica::Call call(env.scheduler, replica.group(), {}, {});
  call.epoch = replica.machine().shard().epoch;
  replica.read(call);
  const Instant deadline = env.clock.now() + server.local.config.request_timeout;
  const auto settled = fiber::with_deadline(env.scheduler, env.clock.timers(), deadline, [&]() -> Result<void> {
    call.wait();
    return {};
  });
  if (call.outcome == replica::Outcome::kDone) return {};
  return fail(ErrorCode::kUnavailable, settled ? call.reason : "no majority of the shard answers");
}

// Uses the slots that the replicas report, because the map learns of a split only later.
Result<void> begin_backup_checkpoint(Server& server, Client& /*client*/, kv::Args args, std::string& out) {
  const auto slot = static_cast<uint16_t>(TRY(backup_argument(args[3], kSlots - 1)));
  if (args[2] != fmt::format("{:016x}", server.local.map.map().cluster().value))
    return fail(ErrorCode::kUnavailable, "this node belongs to another cluster");
  std::shared_ptr<replica::Replica> replica;
  // The last match wins: split children come later, and are right if a lagging parent still claims the slot.
  for (const auto& [group, one] : server.local.replicas.all())
    if (one->machine().seal() == 0 && one->machine().shard().slots.contains(slot)) replica = one;
  if (!replica) return fail(ErrorCode::kUnavailable, fmt::format("this node has no replica with slot {}", slot));
  TRY(await_read_index(server, *replica));
  const LogIndex index = replica->machine().applied();
  if (replica->checkpointer().index() < index) replica->checkpointer().ask();
  protocol::put_array(out, 2);
  protocol::put_integer(out, static_cast<int64_t>(replica->group().value));
  protocol::put_integer(out, static_cast<int64_t>(index.value));
  return {};
}

Result<void> pin_backup_checkpoint(Server& server, Client& client, kv::Args args, std::string& out) {
  const GroupId group(TRY(backup_argument(args[2])));
  const LogIndex index(TRY(backup_argument(args[3])));
  const replica::Replica* replica = server.local.replicas.find(group);
  if (replica == nullptr || replica->machine().applied() < index)
    return fail(ErrorCode::kUnavailable, "the replica was removed from this node");
  const kv::Checkpoint checkpoint = replica->checkpointer().content();
  if (!checkpoint.summary || checkpoint.summary->index < index) {
    protocol::put_null(out);
    return {};
  }
  client.backup_pin = std::make_shared<BackupPin>(*checkpoint.files, *replica);
  client.backup_pin->renew(server.local.env);
  protocol::put_bulk(out, checkpoint.manifest());
  return {};
}

Result<void> read_pinned_file(Server& server, Client& client, kv::Args args, std::string& out) {
  BackupPin* pin = client.backup_pin.get();
  if (pin == nullptr || pin->files.empty()) return fail(ErrorCode::kUnavailable, "this connection has pinned no files");
  if (*pin->is_source_set_aside) return fail(ErrorCode::kUnavailable, "the replica here differs from the majority");
  // A copy, because the pin may end while the read suspends.
  const auto file = pin->files[TRY(backup_argument(args[2], pin->files.size() - 1))]->shared_from_this();
  // A read beyond the end would mark the file as damaged.
  const uint64_t offset = TRY(backup_argument(args[3], file->info().bytes));
  const uint64_t max_bytes = std::min<uint64_t>(file->info().bytes - offset, limits::kSnapshotChunkBytes);
  const uint64_t size = TRY(backup_argument(args[4], max_bytes));
  pin->renew(server.local.env);
  std::string bytes;
  TRY(file->read({offset, size}, bytes));
  protocol::put_bulk(out, bytes);
  return {};
}

Result<void> pause_for_backup(Server& server, Client& client, kv::Args args, std::string& out) {
  constexpr uint64_t kLongestPauseMs = 10'000;
  const Duration duration = 1ms * std::max<uint64_t>(TRY(backup_argument(args[2], kLongestPauseMs)), 1);
  client.backup_pause = std::make_shared<ClusterBarrier>(server.router.make_barrier(duration, /*stops_writes=*/true));
  if (client.backup_pause->raise(server.local.env.clock.now() +
                                 std::min(duration, server.local.config.request_timeout) / 2)) {
    protocol::put_ok(out);
    return {};
  }
  std::exchange(client.backup_pause, nullptr)
      ->lift(server.local.env.clock.now() + server.local.config.request_timeout / 2);
  return fail(ErrorCode::kUnavailable, "a shard does not answer, or a transaction does not end");
}

Result<void> resume_after_backup(Server& server, Client& client, kv::Args /*args*/, std::string& out) {
  const std::shared_ptr<ClusterBarrier> pause = std::exchange(client.backup_pause, nullptr);
  if (!pause || !pause->lift(server.local.env.clock.now() + server.local.config.request_timeout))
    return fail(ErrorCode::kUnavailable, "the pause has ended early, or a shard was split");
  protocol::put_ok(out);
  return {};
}

Result<void> note_complete_backup(Server& server, Client& /*client*/, kv::Args args, std::string& out) {
  const auto age_ms = static_cast<int64_t>(TRY(backup_argument(args[2], limits::kMaxTimeMs)));
  const shard::NoteBackup note{server.local.map.map().last_backup_ms(), server.local.env.clock.wall().ms - age_ms};
  auto answers =
      TRY(server.reconciler.tell({note}, server.local.env.clock.now() + server.local.config.request_timeout));
  TRY(std::move(answers.front()));
  protocol::put_ok(out);
  return {};
}

template <auto function>
void answer_backup_command(Server& server, Client& client, kv::Args args, std::string& out) {
  if (!server.local.ready || server.local.map.version() == 0) return protocol::put_error(out, kStarting);
  const Result<void> done = function(server, client, args, out);
  if (done) return;
  const bool is_mistake = done.error().code == ErrorCode::kInvalid;
  protocol::put_error(out, fmt::format("{} {}", is_mistake ? "ERR" : "TRYAGAIN", done.error().message));
}

}  // namespace

std::span<const kv::CommandSpec> backup_commands() {
  using namespace kv;  // the flags
  constexpr CommandFlags kCopying = kLocal | kAdmin | kNoScript | kNoMulti;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.backup", -2, kLocal | kContainer, 0, 0, 0, "mneme", "0.2.0", "Commands that `mneme backup` sends"},
    {"mneme.backup|begin", 4, kCopying, 0, 0, 0, "mneme", "0.2.0", "Begins a checkpoint with all acknowledged writes of a shard", answer_backup_command<begin_backup_checkpoint>},
    {"mneme.backup|done", 3, kCopying, 0, 0, 0, "mneme", "0.2.0", "Notes that a backup is complete", answer_backup_command<note_complete_backup>},
    {"mneme.backup|map", 2, kCopying, 0, 0, 0, "mneme", "0.2.0", "Returns the encoded shard map", answer_backup_command<show_encoded_map>},
    {"mneme.backup|pause", 3, kCopying, 0, 0, 0, "mneme", "0.2.0", "Stops the writes of all shards for a moment", answer_backup_command<pause_for_backup>},
    {"mneme.backup|pin", 4, kCopying, 0, 0, 0, "mneme", "0.2.0", "Keeps the files of a checkpoint, and returns its manifest", answer_backup_command<pin_backup_checkpoint>},
    {"mneme.backup|read", 5, kCopying | kLongReply | kReturnsAnyValue, 0, 0, 0, "mneme", "0.2.0", "Returns a part of a pinned file", answer_backup_command<read_pinned_file>},
    {"mneme.backup|resume", 2, kCopying, 0, 0, 0, "mneme", "0.2.0", "Ends the pause of writes", answer_backup_command<resume_after_backup>},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
