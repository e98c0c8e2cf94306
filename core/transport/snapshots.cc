#include "core/transport/snapshots.h"

#include <fmt/format.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/base/store_probes.h"
#include "core/base/tuning.h"
#include "core/raft/codec.h"
#include "core/transport/frame_stream.h"

namespace mneme::node {

using protocol::FrameType;

namespace {

enum class AckStatus : uint8_t { kGoOn = 0, kRefused = 1, kDamaged = 2 };

struct StreamHash {
  StreamHash() : state(XXH3_createState()) { XXH3_64bits_reset(state); }
  ~StreamHash() { XXH3_freeState(state); }
  StreamHash(const StreamHash&) = delete;
  StreamHash& operator=(const StreamHash&) = delete;
  void add(std::string_view bytes) { XXH3_64bits_update(state, bytes.data(), bytes.size()); }
  uint64_t digest() const { return XXH3_64bits_digest(state); }
  XXH3_state_t* state;
};

std::string ack(AckStatus status, uint64_t offset) {
  std::string body;
  Writer writer(body);
  writer.u8(static_cast<uint8_t>(status));
  writer.u64(offset);
  return body;
}

// Writes the chunks of a snapshot to `file` until kSnapshotEnd, and checks their total size and hash. get() returns the
// next frame. Suspends.
template <class Get>
Result<void> receive_file(Get& get, replica::CheckpointStore::Part& file, uint64_t size) {
  StreamHash hash;
  for (;;) {
    auto [next, bytes] = TRY(get());
    Reader chunk(bytes);
    const uint64_t word = chunk.u64();
    if (!chunk.ok()) return fail(ErrorCode::kCorrupt, "a snapshot's chunk is malformed");
    if (next == FrameType::kSnapshotEnd) {
      if (file.bytes() != size || word != hash.digest())
        return fail(ErrorCode::kCorrupt, "a snapshot's end does not match what came before");
      return {};
    }
    if (next != FrameType::kSnapshotChunk || word != file.bytes() || file.bytes() + chunk.remaining() > size)
      return fail(ErrorCode::kCorrupt, "a snapshot's chunk has the wrong offset");
    std::string_view content = as_text(chunk.raw(chunk.remaining()));
    hash.add(content);
    TRY(file.write(content));
  }
}

}  // namespace

void Snapshots::send(GroupId group, const raft::Message& message, uint64_t checkpoint_id) {
  const NodeId to = message.to.node();
  if (!connections_.use(to) || !scope_) return;  // Raft tries again if no snapshot arrives
  if (!sending_.emplace(to, group).second) return;
  scope_->spawn("snapshot", [this, group, message, checkpoint_id, to] {
    struct Done {
      Snapshots& snapshots;
      std::pair<NodeId, GroupId> what;
      ~Done() { snapshots.sending_.erase(what); }
    } done{*this, {to, group}};
    // Bounded, because each transfer takes descriptors and memory on both nodes.
    places_.acquire();
    struct Release {
      fiber::Semaphore& places;
      ~Release() { places.release(); }
    } release{places_};
    // A transfer to a dead node keeps its place until it times out. Many such transfers in a row would delay snapshots
    // for live nodes, and a group may have no majority until its snapshot arrives.
    const bool others_wait = sending_.size() > env_.tuning.snapshot_transfers;
    if (others_wait && !liveness_.seems_alive(to)) return report_failure(group, message.to);
    env_.trace.reached(Probe::snapshot_sent);
    bool damaged = false;
    auto sent = transfer(group, message, checkpoint_id, damaged);
    if (sent) return;
    env::log(env_.trace, env::Level::kInfo, "peers", "sending a snapshot of group {} to n{} failed: {}", group.value,
             message.to.node().value, sent.error().message);
    if (replica::Replica* replica = replicas_.find(group); replica && damaged)
      replica->checkpointer().renew(checkpoint_id);
    // A pause, so that a peer that refuses is not asked again at once.
    env_.clock.sleep_for(env_.scheduler, 100ms);
    report_failure(group, message.to);
  });
}

// Raft sends the snapshot again only after the follower has answered a heartbeat.
void Snapshots::report_failure(GroupId group, ReplicaId to) {
  if (replica::Replica* replica = replicas_.find(group))
    replica->notify_raft([&](raft::Raft& raft, Instant) { raft.snapshot_failed(to); });
}

// Sets `damaged` if the checkpoint file cannot be read here or loaded by the receiver.
Result<void> Snapshots::transfer(GroupId group, const raft::Message& message, uint64_t checkpoint_id, bool& damaged) {
  replica::Replica* replica = replicas_.find(group);
  if (!replica) return fail(ErrorCode::kNotFound, "the replica was removed");
  const auto keep = replica->checkpointer().store().keep(checkpoint_id);
  auto file = TRY(env_.disk.open(replica->checkpointer().store().path(checkpoint_id), env::OpenMode::kRead));
  const uint64_t size = TRY(file->size());
  const auto made = TRY(connections_.connect(message.to.node(), protocol::Purpose::kBulk));
  FrameStream bulk(*made.stream, made.keys.connecting, made.keys.accepting);
  auto in_time = [&](auto&& fn) {
    return fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + env_.tuning.snapshot_timeout,
                                fn);
  };
  auto expect_ack = [&]() -> Result<uint64_t> {
    auto [type, body] = TRY(bulk.get());
    Reader reader(body);
    const auto status = static_cast<AckStatus>(reader.u8());
    const uint64_t offset = reader.u64();
    if (type != FrameType::kSnapshotAck || !reader.ok())
      return fail(ErrorCode::kCorrupt, "an acknowledgement was expected");
    if (status == AckStatus::kDamaged) {
      damaged = true;
      return fail(ErrorCode::kRefused, "the receiver could not load the snapshot");
    }
    if (status != AckStatus::kGoOn) return fail(ErrorCode::kRefused, "the receiver refused the snapshot");
    return offset;
  };

  std::string begin;
  Writer writer(begin);
  writer.id(group);
  writer.u64(size);
  raft::encode(message, begin);
  TRY(in_time([&] { return bulk.put(FrameType::kSnapshotBegin, begin); }));
  const uint64_t from = TRY(in_time(expect_ack));
  if (from > size) return fail(ErrorCode::kCorrupt, "the receiver asked for bytes after the end of the checkpoint");

  StreamHash hash;
  Bytes chunk(config_.snapshot_chunk_bytes);
  std::string body;
  for (uint64_t offset = 0; offset < size;) {
    auto read = env::read_up_to(*file, offset, chunk);
    damaged = !read || *read == 0;
    const size_t got = TRY(std::move(read));
    if (got == 0) return fail(ErrorCode::kCorrupt, "the checkpoint's file is shorter than it was");
    hash.add(as_text(ByteView(chunk).first(got)));
    if (offset + got > from) {
      const size_t skip = offset < from ? from - offset : 0;
      body.clear();
      Writer chunk_writer(body);
      chunk_writer.u64(offset + skip);
      chunk_writer.raw(ByteView(chunk).subspan(skip, got - skip));
      TRY(in_time([&] { return bulk.put(FrameType::kSnapshotChunk, body); }));
    }
    offset += got;
  }
  body.clear();
  Writer(body).u64(hash.digest());
  TRY(in_time([&] { return bulk.put(FrameType::kSnapshotEnd, body); }));
  TRY(in_time(expect_ack));
  return {};
}

Result<void> Snapshots::serve(env::Stream& stream, const Handshakes::Accepted& peer) {
  connections_.note(peer.hello);
  const NodeId from = peer.hello.sender;
  FrameStream bulk(stream, peer.keys.accepting, peer.keys.connecting);
  auto in_time = [&](auto&& fn) {
    return fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + env_.tuning.snapshot_timeout,
                                fn);
  };
  auto get = [&] { return in_time([&] { return bulk.get(); }); };

  auto [type, body] = TRY(get());
  if (type != FrameType::kSnapshotBegin) return fail(ErrorCode::kCorrupt, "the first frame does not begin a snapshot");
  Reader reader(body);
  const GroupId group = reader.id<GroupId>();
  const uint64_t size = reader.u64();
  if (!reader.ok()) return fail(ErrorCode::kCorrupt, "a snapshot's beginning is malformed");
  raft::Message message = TRY(raft::decode(as_text(reader.raw(reader.remaining()))));
  if (message.type != raft::MessageType::kSnapshot || message.from.node() != from || message.entries.size() != 1)
    return fail(ErrorCode::kCorrupt, "a snapshot's message is of another kind");
  // Receives one snapshot of a group at a time, and none that is older than the replica's state. The replica may be
  // removed during the transfer, so this fiber keeps it alive.
  const std::shared_ptr<replica::Replica> replica = replicas_.hold(group);
  if (!replica || replica->id() != message.to || replica->receiving_snapshot || replica->checkpointer().is_pinned() ||
      message.log.index <= replica->machine().applied() || receiving_ >= env_.tuning.snapshot_transfers)
    return bulk.put(FrameType::kSnapshotAck, ack(AckStatus::kRefused, 0));
  struct Receiving {
    bool& flag;
    size_t& all;
    Receiving(bool& f, size_t& a) : flag(f), all(a) {
      flag = true;
      ++all;
    }
    ~Receiving() {
      flag = false;
      --all;
    }
  } receiving(replica->receiving_snapshot, receiving_);

  replica->wait_until_recorded();
  auto& store = replica->checkpointer().store();
  TRY(store.remove_others());  // files of earlier attempts
  const auto checkpoint = store.keep_next();
  const uint64_t id = checkpoint->id();
  auto part = TRY(store.create(id));
  TRY(bulk.put(FrameType::kSnapshotAck, ack(AckStatus::kGoOn, 0)));
  TRY(receive_file(get, *part, size));
  TRY(part->finish());
  auto loaded = store.load(id, message.log);
  if (!loaded && loaded.error().code == ErrorCode::kCorrupt)
    TRY(bulk.put(FrameType::kSnapshotAck, ack(AckStatus::kDamaged, 0)));
  std::shared_ptr<kv::StateMachine> machine = TRY(std::move(loaded));
  const auto& configuration = message.entries.front().payload;
  if (!configuration || machine->configuration() != *configuration)
    return fail(ErrorCode::kCorrupt, "a snapshot and its message have different configurations");
  if (replica->checkpointer().is_pinned()) return bulk.put(FrameType::kSnapshotAck, ack(AckStatus::kRefused, 0));
  replica->snapshot_received(std::move(message), checkpoint, std::move(machine));
  return bulk.put(FrameType::kSnapshotAck, ack(AckStatus::kGoOn, size));
}

}  // namespace mneme::node
