// The part of Snapshots that sends and receives the log entries after a snapshot.
#include <deque>

#include "core/base/check.h"
#include "core/raft/codec.h"
#include "core/store/limits.h"
#include "core/store/probes.h"
#include "core/transport/snapshots.h"

namespace mneme::node {

using protocol::FrameType;

namespace {

constexpr int kPollsPerHeartbeat = 50;

// True if the follower needs nothing after `sent` but what Raft sends by itself.
bool is_rest_in_memory(const replica::Replica& leader, const raft::Progress& follower, LogIndex sent) {
  return sent >= leader.checkpointer().index() ||
         (follower.flow == raft::Flow::kReplicate && follower.match >= leader.raft().log().base().index);
}

// Each transfer has a buffer for the longest entry, and a copy of that entry.
size_t max_entry_transfers(size_t budget) {
  return budget == 0 ? SIZE_MAX : std::max<size_t>(2, budget / (8 * limits::kMaxPeerFrameBytes));
}

// Entries come as fast as the link allows, and stay in memory until a checkpoint, which a slow disk delays. If they
// take too much memory, asks for that checkpoint and returns true. A replica that cannot take one now must go on.
bool waits_for_checkpoint(replica::Replica& replica, const replica::Storage& storage) {
  const size_t budget = storage.pressure.budget;
  replica::Checkpointer& checkpointer = replica.checkpointer();
  if (budget == 0 || checkpointer.is_pinned() || replica.machine().staged_bytes() > 0) return false;
  if (checkpointer.log_bytes() - checkpointer.covered_bytes() <= std::max(budget / 32, limits::kMaxAppendBytes) ||
      storage.account.bytes(replica::Consumer::kLogs) <= budget / 4)
    return false;
  if (!checkpointer.taking()) checkpointer.ask();
  return true;
}

}  // namespace

// Polls `is_done`, at most for the time after which a transfer without progress is given up.
Result<void> Snapshots::wait_until(const std::function<Result<bool>()>& is_done) {
  const Instant until = env_.clock.now() + env_.tuning.snapshot_timeout;
  while (!TRY(is_done())) {
    if (env_.clock.now() >= until) return fail(ErrorCode::kTimeout, "the follower takes no entries");
    env_.clock.sleep_for(env_.scheduler, config_.heartbeat_interval / kPollsPerHeartbeat);
  }
  return {};
}

// The follower acknowledges these entries like any others, on the control connection.
Result<void> Snapshots::send_entries(const Transfer& transfer, LogIndex sent) {
  std::unique_ptr<env::Stream> stream;
  std::optional<FrameStream> bulk;
  std::deque<LogIndex> unanswered;  // the last entry of each message
  std::string body;
  for (;;) {
    TRY(wait_until([&]() -> Result<bool> {
      const replica::Replica& leader = *TRY(leader_of(transfer));
      const LogIndex match = leader.raft().match_index(transfer.to);
      while (!unanswered.empty() && unanswered.front() <= match) unanswered.pop_front();
      // On a slow link, a checkpoint may drop the rest before these have arrived. A second transfer would be refused.
      if (sent >= leader.checkpointer().index()) return unanswered.empty();
      return unanswered.size() < config_.max_inflight_appends;
    }));
    replica::Replica* leader = TRY(leader_of(transfer));
    if (is_rest_in_memory(*leader, *leader->raft().progress_of(transfer.to), sent)) return {};
    const bool is_first = !bulk;
    if (is_first) {
      auto made = TRY(connections_.connect(transfer.to.node(), protocol::Purpose::kBulk));
      stream = std::move(made.stream);
      bulk.emplace(*stream, made.keys.connecting, made.keys.accepting);
      leader = TRY(leader_of(transfer));
      if (is_rest_in_memory(*leader, *leader->raft().progress_of(transfer.to), sent)) return {};
    }
    const raft::Message append = TRY(replicas_.hold(transfer.group)->append_for_repair(transfer.to, sent));
    body.clear();
    Writer(body).id(transfer.group);
    raft::encode(append, body);
    TRY(in_time(transfer, [&] { return bulk->put(FrameType::kSnapshotEntries, body); }));
    if (is_first) {
      const SnapshotStatus status = TRY(in_time(transfer, [&] { return take_ack(*bulk); })).status;
      transfer.repair->needs_files = status == SnapshotStatus::kLogDiffers;
      if (status != SnapshotStatus::kGoOn) return fail(ErrorCode::kRefused, "the receiver refused the entries");
    }
    sent = unanswered.emplace_back(append.entries.back().index);
    note_sent(transfer, body.size());
    env_.scheduler.yield();
  }
}

// Reads the next frame only when the replica has room for it, so TCP slows the sender and nothing is sent twice.
Result<void> Snapshots::take_entries(FrameStream& bulk, NodeId from, std::string_view body) {
  std::shared_ptr<replica::Replica> replica;
  std::optional<Receiving> receiving;
  struct Counted {
    size_t& transfers;
    ~Counted() { --transfers; }
  } counted{++entry_transfers_};
  if (entry_transfers_ > max_entry_transfers(storage_.pressure.budget)) return put_ack(bulk, SnapshotStatus::kRefused);
  for (;;) {
    Reader in(body);
    const auto group = in.id<GroupId>();
    raft::Message append = TRY(raft::decode(as_text(in.raw(in.remaining()))));
    if (append.type != raft::MessageType::kAppend || append.from.node() != from || append.entries.empty())
      return fail(ErrorCode::kCorrupt, "a transfer of entries has another kind of message");
    const bool is_first = !receiving;
    if (is_first) {
      replica = replicas_.hold(group);
      if (!replica || replica->id() != append.to || !can_receive(*replica))
        return put_ack(bulk, SnapshotStatus::kRefused);
      receiving.emplace(*replica, receiving_);
    }
    TRY(wait_until([&]() -> Result<bool> {
      if (replica->is_retired() || group != replica->group() || replica->raft().status().term > append.term)
        return fail(ErrorCode::kRefused, "the replica was removed, or has another leader");
      return replica->has_room_for(append);
    }));
    const raft::LogPosition last{append.entries.back().index, append.entries.back().term};
    replica->step(std::move(append));
    if (last.index > replica->raft().status().commit && !replica->raft().log().holds(last))
      return put_ack(bulk, SnapshotStatus::kLogDiffers);
    if (is_first) TRY(put_ack(bulk, SnapshotStatus::kGoOn));
    env_.scheduler.yield();
    TRY(wait_until(
        [&]() -> Result<bool> { return replica->is_retired() || !waits_for_checkpoint(*replica, storage_); }));
    const auto [type, next] = TRY(take_frame(bulk));  // the sender ends by closing the connection
    if (type != FrameType::kSnapshotEntries) return fail(ErrorCode::kCorrupt, "a frame has no entries");
    body = next;
  }
}

}  // namespace mneme::node
