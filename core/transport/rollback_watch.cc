#include "core/transport/rollback_watch.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/store/limits.h"
#include "core/store/probes.h"

namespace mneme::node {

namespace {

constexpr std::string_view kEndsMagic = "MNEMEEND";
constexpr char kEndsFile[] = "peers";
constexpr size_t kEndBytes = 32;

void put_end(Writer<std::string>& writer, const LogEnd& end) {
  writer.u64(end.segment);
  writer.u64(end.sequence);
}

LogEnd take_end(Reader& reader) { return {.segment = reader.u64(), .sequence = reader.u64()}; }

}  // namespace

void RollbackWatch::open(std::function<LogEnd()> own_end) {
  own_end_ = std::move(own_end);
  end_at_start_ = own_end_();
  const auto bytes = env::read_file(env_.disk, kEndsFile, (limits::kMaxClusterNodesEver + 1) * kEndBytes);
  if (!bytes || bytes->size() < kEndsMagic.size() + sizeof(uint64_t)) return;
  const ByteView body = ByteView(*bytes).first(bytes->size() - sizeof(uint64_t));
  Reader reader(body);
  if (load_le<uint64_t>(body.data() + body.size()) != xxh3(body)) return;
  if (as_text(reader.raw(kEndsMagic.size())) != kEndsMagic) return;
  while (reader.remaining() >= kEndBytes) {
    Peer& peer = peers_[reader.id<NodeId>()];
    peer.last = {.process = reader.u64(), .end = take_end(reader)};
  }
}

void RollbackWatch::run() {
  for (;;) {
    save_wanted_.wait_until([this] { return saves_done_ != saves_wanted_; });
    const uint64_t wanted = saves_wanted_;
    std::string bytes;
    Writer writer(bytes);
    writer.raw(kEndsMagic);
    for (auto& [id, peer] : peers_) {
      writer.id(id);
      writer.u64(peer.last.process);
      put_end(writer, peer.last.end);
      peer.unsaved = false;
    }
    writer.u64(xxh3(bytes));
    // No promise depends on the file, so the node goes on without it.
    if (auto saved = env::replace_file(env_.disk, "", kEndsFile, as_bytes(bytes)); !saved)
      env::log(env_.trace, env::Level::kWarn, "peers", "{}", saved.error().message);
    saves_done_ = wanted;
    saved_.notify_all();
  }
}

void RollbackWatch::put(NodeId to, Writer<std::string>& ping) const {
  const auto peer = peers_.find(to);
  const Heard previous = peer == peers_.end() ? Heard() : peer->second.previous;
  put_end(ping, own_end_ ? own_end_() : LogEnd());
  ping.u8(rolled_back_ ? 1 : 0);
  ping.u64(previous.process);
  put_end(ping, previous.end);
}

void RollbackWatch::take(NodeId from, uint64_t its_process, uint64_t own_process, Reader& ping) {
  CHECK(own_end_ != nullptr);  // before open(), any end would look like a rollback
  const LogEnd its_end = take_end(ping);
  const bool was_rolled_back = ping.u8() != 0;
  const Heard own{.process = ping.u64(), .end = take_end(ping)};
  if (!ping.ok() || its_end == LogEnd()) return;

  Peer& peer = peers_[from];
  if (peer.last.process != its_process) peer.previous = std::exchange(peer.last, {.process = its_process});
  peer.unsaved |= its_end > peer.last.end;
  peer.last.end = std::max(peer.last.end, its_end);
  if (was_rolled_back && peer.reported_process != its_process) {
    peer.reported_process = its_process;
    env::log(env_.trace, env::Level::kWarn, "peers",
             "n{} has started with an older copy of its data directory, or its disk has lost synced writes; "
             "acknowledged writes may be lost unless a majority without n{} had them",
             from.value, from.value);
  }

  if (rolled_back_ || own.process == own_process || own.end <= end_at_start_) return;
  rolled_back_ = true;
  env_.trace.reached(Probe::older_copy_noticed);
  env::log(env_.trace, env::Level::kError, "peers",
           "this node has started with an older copy of its data directory, or its disk has lost synced writes: its "
           "log ended at frame {}, but n{} has heard of frame {}; acknowledged writes may be lost unless a majority "
           "without this node had them",
           end_at_start_.sequence, from.value, own.end.sequence);
}

void RollbackWatch::peer_left(NodeId peer) {
  const auto found = peers_.find(peer);
  if (found == peers_.end() || !found->second.unsaved) return;
  found->second.unsaved = false;
  ++saves_wanted_;
  save_wanted_.notify_one();
}

void RollbackWatch::wait_until_saved() {
  for (const auto& [id, peer] : peers_) peer_left(id);
  saved_.wait_until([this, wanted = saves_wanted_] { return saves_done_ >= wanted; });
}

}  // namespace mneme::node
