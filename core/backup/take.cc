#include "core/backup/take.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "core/backup/folder.h"
#include "core/base/store_probes.h"
#include "core/protocol/request.h"

namespace mneme::backup {

namespace {

constexpr uint64_t kChunksInFlight = 4;  // a node answers them in one turn, while its clients wait
constexpr Duration kCheckpointPoll = 10ms;

class Copier {
 public:
  Copier(Env& env, const Access& access, const CopyOptions& options, const Progress& progress, Folder& folder)
      : env_(env), access_(access), options_(options), progress_(progress), folder_(folder), cluster_(env, access) {}

  Result<Taken> run();

 private:
  const shard::Shard& next_shard() const { return *cluster_.map().shard(cluster_.map().owner_of(missing_.nth(0))); }
  NodeId choose_source() const;
  Result<void> try_next_shard();
  Result<void> copy_shard(NodeId node);
  Result<SavedShard> pin(NodeConnection& connection, NodeId node);
  Result<void> copy_file(NodeConnection& connection, size_t place, const storage::FileInfo& file,
                         const std::function<void(uint64_t)>& count);
  void limit_rate(uint64_t bytes);

  Env& env_;
  const Access& access_;
  const CopyOptions& options_;
  const Progress& progress_;
  Folder& folder_;
  RemoteCluster cluster_;
  Taken taken_;
  shard::SlotSet missing_ = shard::SlotSet::all();
  std::vector<NodeId> failed_;  // the nodes of all failed attempts; the latest is the last
  std::set<NodeId> unusable_;   // for the next shard: they refuse, or their copy is damaged
  Instant paid_until_;          // when the bytes so far are due at the rate
};

Result<Taken> Copier::run() {
  Catalogue& catalogue = taken_.catalogue;
  catalogue.began = {std::clamp<int64_t>(env_.clock.wall().ms, 0, limits::kMaxTimeMs)};
  TRY(cluster_.open());
  catalogue.cluster = cluster_.map().cluster();
  if (folder_.earlier() && folder_.earlier()->cluster != catalogue.cluster)
    return fail(ErrorCode::kInvalid, "the folder has a backup of another cluster; choose an empty folder");
  for (; !missing_.empty(); unusable_.clear()) {
    Result<void> copied = cluster_.retry([this] { return try_next_shard(); });
    // After other errors the files stay, so that the next backup need not copy them.
    if (!copied && copied.error().code == ErrorCode::kNoSpace) (void)folder_.remove_unfinished();
    TRY(std::move(copied));
  }
  TRY(folder_.commit(catalogue));
  return std::move(taken_);
}

// Each replica writes files of its own, so only the source of the earlier backup has the files in the folder. Otherwise
// a follower is best, because no client waits for it. 0: all are unusable.
NodeId Copier::choose_source() const {
  const shard::Shard& shard = next_shard();
  const NodeId earlier = folder_.earlier() ? folder_.earlier()->shard_of(missing_.nth(0)).node : NodeId();
  auto cost = [&](NodeId node) {
    const auto last_failure = failed_.rend() - std::find(failed_.rbegin(), failed_.rend(), node);
    return std::tuple(last_failure, node != earlier, node == shard.last_report.leader);
  };
  NodeId best;
  for (const shard::Member& member : shard.configuration())
    if (const NodeId node = member.replica.node; !unusable_.contains(node) && (!best || cost(node) < cost(best)))
      best = node;
  return best;
}

Result<void> Copier::try_next_shard() {
  const NodeId node = choose_source();
  Result<void> copied = copy_shard(node);
  if (copied) return {};
  const auto& [code, message] = copied.error();
  if (code != ErrorCode::kUnavailable && code != ErrorCode::kRefused) return copied;  // no replica can help
  std::erase(failed_, node);
  failed_.push_back(node);
  if (code == ErrorCode::kRefused) unusable_.insert(node);
  (void)cluster_.renew_map();  // the old map may do, too
  std::string sentence = fmt::format("shard {} cannot be copied: {}", next_shard().group().value, message);
  if (!choose_source()) return fail(ErrorCode::kRefused, std::move(sentence));
  if (code == ErrorCode::kRefused) progress_.warn("trying another replica, because " + message);
  return fail(ErrorCode::kUnavailable, sentence + "; see `mneme cluster status`");
}

Result<SavedShard> Copier::pin(NodeConnection& connection, NodeId node) {
  const std::string cluster = fmt::format("{:016x}", cluster_.map().cluster().value);
  const protocol::Reply begun =
      TRY(connection.call({"MNEME.BACKUP", "BEGIN", cluster, fmt::to_string(missing_.nth(0))}));
  if (begun.elements.size() != 2) return connection.wrong_reply();
  const GroupId group(static_cast<uint64_t>(begun.elements[0].integer));
  const std::string index = fmt::to_string(begun.elements[1].integer);
  for (const Instant deadline = env_.clock.now() + access_.retry_timeout; env_.clock.now() < deadline;) {
    const protocol::Reply pinned = TRY(connection.call({"MNEME.BACKUP", "PIN", fmt::to_string(group.value), index}));
    if (pinned.kind != protocol::Reply::Kind::kNull) {
      auto manifest = kv::decode_manifest(pinned.text);
      if (!manifest) return connection.wrong_reply();
      manifest->summary.watch_history = {};
      return SavedShard{group, node, std::move(*manifest)};
    }
    progress_.advanced(Phase::kCheckpoint, group, 0, 0);
    env_.clock.sleep_for(env_.scheduler, kCheckpointPoll);
  }
  return fail(ErrorCode::kUnavailable, fmt::format("node {} completes no checkpoint", node.value));
}

Result<void> Copier::copy_shard(NodeId node) {
  NodeConnection connection = TRY(cluster_.connect(node));
  SavedShard saved = TRY(pin(connection, node));
  if (const kv::RestoreMark& mark = saved.manifest.summary.restore_mark; mark.is_open)
    return fail(ErrorCode::kBusy,
                fmt::format("shard {} has only a part of a backup; let `mneme restore` finish, or repeat it; to keep "
                            "the cluster as it is, send MNEME.RESTORE END {}",
                            saved.group.value, mark.attempt));
  shard::SlotSet still_missing = missing_;
  if (!cover_slots(still_missing, saved.manifest.summary.shard.slots))
    return fail(ErrorCode::kUnavailable, fmt::format("node {} has not made the shard's last split", node.value));
  // This node has just reached a majority. Access::node may be cut off, and know only old users.
  if (taken_.catalogue.shards.empty()) taken_.catalogue.users = texts_of(TRY(connection.call({"ACL", "LIST"})));

  std::vector<storage::FileInfo*> files;
  for (storage::RunInfo& run : saved.manifest.runs)
    for (storage::FileInfo& file : run.files) files.push_back(&file);
  uint64_t done = 0;
  uint64_t total = 0;
  for (const storage::FileInfo* file : files) total += file->bytes;
  auto count = [&](uint64_t bytes) { progress_.advanced(Phase::kCopying, saved.group, done += bytes, total); };
  for (size_t place = 0; place < files.size(); ++place) {
    storage::FileInfo& file = *files[place];
    const std::string path_on_node = file.path();
    file.number = fold(fold(file.identity, file.hash), file.group.value) | 1;
    Result<void> copied = copy_file(connection, place, file, count);
    if (!copied && copied.error().code == ErrorCode::kCorrupt)
      return fail(ErrorCode::kRefused, fmt::format("{} of node {} is damaged; stop that node, and run `mneme verify`",
                                                   path_on_node, node.value));
    TRY(std::move(copied));
  }
  missing_ = std::move(still_missing);
  taken_.catalogue.shards.push_back(std::move(saved));
  return {};
}

Result<void> Copier::copy_file(NodeConnection& connection, size_t place, const storage::FileInfo& file,
                               const std::function<void(uint64_t)>& count) {
  const std::string place_text = fmt::to_string(place);
  if (folder_.has(file)) {
    env_.trace.reached(Probe::backup_file_reused);
    count(file.bytes);
    TRY(connection.call({"MNEME.BACKUP", "READ", place_text, "0", "0"}));  // keeps the pin
    return {};
  }
  auto size_at = [&](uint64_t offset) { return std::min(options_.chunk_bytes, file.bytes - offset); };
  // Under a limit, nodes would see a client that leaves its replies unread.
  const uint64_t window = options_.chunk_bytes * (options_.bytes_per_second == 0 ? kChunksInFlight : 1);
  uint64_t asked = 0;
  uint64_t received = 0;
  TRY(folder_.add(file, [&]() -> Result<std::string> {
    std::string reads;
    for (; asked < std::min(file.bytes, received + window); asked += size_at(asked))
      protocol::put_command(
          reads, {"MNEME.BACKUP", "READ", place_text, fmt::to_string(asked), fmt::to_string(size_at(asked))});
    TRY(connection.send(reads));
    std::string chunk = TRY(connection.receive()).text;
    if (chunk.size() != size_at(received)) return connection.wrong_reply();
    received += chunk.size();
    count(chunk.size());
    limit_rate(chunk.size());
    return chunk;
  }));
  ++taken_.copied_files;
  taken_.copied_bytes += file.bytes;
  return {};
}

void Copier::limit_rate(uint64_t bytes) {
  constexpr Duration kLongestBurst = 10ms;
  if (options_.bytes_per_second == 0) return;
  const Duration cost = Duration(1s) * static_cast<int64_t>(bytes) / static_cast<int64_t>(options_.bytes_per_second);
  paid_until_ = std::max(paid_until_, env_.clock.now() - kLongestBurst) + cost;
  env_.clock.sleep_until(env_.scheduler, paid_until_);
}

}  // namespace

Result<Taken> take(Env& env, const Access& access, const CopyOptions& options, const Progress& progress) {
  Folder folder = TRY(Folder::open(env));
  return Copier(env, access, options, progress, folder).run();
}

}  // namespace mneme::backup
