#include "core/backup/take.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <map>
#include <set>
#include <tuple>

#include "core/backup/folder.h"
#include "core/backup/retention.h"
#include "core/shard/import_user.h"
#include "core/store/probes.h"

namespace mneme::backup {

namespace {

constexpr uint64_t kChunksInFlight = 4;  // A node answers them without a pause, while its clients wait.
constexpr Duration kCheckpointPoll = 2ms;
// A pause that ends before all checkpoints are complete is repeated for twice as long.
constexpr Duration kFirstPause = 1s;
constexpr Duration kLongestPause = 8s;

// A replica whose checkpoint is pinned by this connection.
struct Source {
  uint16_t slot;  // The slot for which the replica was chosen.
  NodeId node;
  client::Connection connection;
  GroupId group = {};
  std::string index = {};  // The log index that the checkpoint must cover.
  kv::Manifest manifest = {};
  bool is_usable = true;  // False once the connection has failed to keep the pin.
};

class Copier {
 public:
  Copier(Env& env, const Access& access, const CopyOptions& options, const Progress& progress, Destination& to)
      : env_(env), access_(access), options_(options), progress_(progress), to_(to), cluster_(env, access) {}

  Result<Taken> run();

 private:
  const shard::Shard& shard_of(uint16_t slot) const { return *cluster_.map().shard(cluster_.map().owner_of(slot)); }
  NodeId choose_source(uint16_t slot) const;
  Result<void> blame(uint16_t slot, NodeId node, Result<void> result);
  Result<void> advance();
  Result<void> add_source(uint16_t slot, NodeId node);
  Result<void> pin_together();
  Result<void> pin_all(Instant deadline);
  Result<void> ask_for_checkpoint(Source& source);
  Result<void> note_checkpoint(Source& source);
  Result<void> pin(Source& source, Instant deadline);
  Result<void> copy_sources();
  Result<void> copy_shard(Source& source);
  Result<void> copy_file(client::Connection& connection, size_t place, storage::FileInfo& file,
                         const std::function<void(uint64_t)>& count);
  Result<void> choose_retention(Catalogue& catalogue) const;
  Result<void> commit(Catalogue& catalogue);
  void tell_cluster(Instant begun);
  void keep_pins();
  void limit_rate(uint64_t bytes);

  Env& env_;
  const Access& access_;
  const CopyOptions& options_;
  const Progress& progress_;
  Destination& to_;
  RemoteCluster cluster_;
  Taken taken_;
  shard::SlotSet missing_ = shard::SlotSet::all();  // neither copied nor in a source
  std::deque<Source> sources_;                      // The sources that are not copied yet.
  std::vector<NodeId> failed_;                      // the nodes of all failed attempts; the latest is the last
  // The nodes that refuse to give a slot, or whose copy of it is damaged.
  std::set<std::pair<uint16_t, NodeId>> unusable_;
  Duration pause_ = kFirstPause;
  Instant pins_kept_at_;
  Instant paid_until_;  // The time at which the rate limit allows the bytes copied so far.
};

Result<Taken> Copier::run() {
  Catalogue& catalogue = taken_.catalogue;
  catalogue.began = {std::clamp<int64_t>(env_.clock.wall().ms, 0, limits::kMaxTimeMs)};
  const Instant begun = env_.clock.now();
  TRY(choose_retention(catalogue));
  TRY(cluster_.open());
  catalogue.cluster = cluster_.map().cluster();
  if (to_.earlier() && to_.earlier()->cluster != catalogue.cluster)
    return fail(ErrorCode::kInvalid, "the folder has a backup of another cluster; choose an empty folder");
  while (!missing_.empty()) {
    Result<void> copied = cluster_.retry([this] { return advance(); });
    // After other errors the files stay, so that the next backup need not copy them.
    if (!copied && copied.error().code == ErrorCode::kNoSpace) (void)to_.remove_unfinished();
    TRY(std::move(copied));
  }
  TRY(commit(catalogue));
  if (options_.tells_cluster) tell_cluster(begun);
  for (const auto& [id, node] : cluster_.map().nodes())
    if (auto address = env::parse_address(node.client_address); address && node.state != shard::NodeState::kRemoved)
      taken_.nodes.push_back(std::move(*address));
  return std::move(taken_);
}

// --keep must never apply to frequent backups: seven nightly generations would become seven minutes' worth.
Result<void> Copier::choose_retention(Catalogue& catalogue) const {
  const std::optional<Catalogue>& earlier = to_.earlier();
  const bool is_thinned = options_.keep_for_ms != 0 || (earlier && earlier->keep_for_ms != 0);
  catalogue.keep = options_.keep;
  catalogue.keep_for_ms = options_.keep_for_ms;
  if (options_.keep != 0 && (is_thinned || options_.is_frequent))
    return fail(ErrorCode::kInvalid,
                "with --every or --keep-for, a place keeps its generations by their age; leave out --keep, or use "
                "another place");
  if (is_thinned || !options_.is_frequent) return {};
  if (earlier && earlier->keep != 0)
    return fail(ErrorCode::kInvalid,
                fmt::format("this place has --keep {}, so --every would soon replace all its generations; say how long "
                            "to keep them, such as --keep-for 30d, or use another place",
                            earlier->keep));
  catalogue.keep_for_ms = kDefaultKeepForMs;
  return {};
}

Result<void> Copier::commit(Catalogue& catalogue) {
  const std::optional<Catalogue>& earlier = to_.earlier();
  if (earlier) TRY(catalogue.follow(*earlier));
  if (catalogue.encode().size() > kMaxCatalogueBytes)
    return fail(ErrorCode::kInvalid, "the catalogue has no room for so many generations; lower --keep or --keep-for");
  TRY(to_.commit(catalogue));
  if (earlier && 2 * catalogue.keys() < earlier->keys())
    progress_.warn(
        fmt::format("the number of keys has fallen by over half, from {} to {}; {}", earlier->keys(), catalogue.keys(),
                    catalogue.earlier.empty() ? "the earlier backup is replaced, because of --keep 1"
                                              : fmt::format("generation {} still has them", earlier->generation)));
  return {};
}

// The backup is complete anyway, so a failure is only a warning.
void Copier::tell_cluster(Instant begun) {
  if (const auto told = cluster_.call({"MNEME.BACKUP", "DONE", fmt::to_string((env_.clock.now() - begun) / 1ms)});
      !told)
    progress_.warn("the backup is complete, but the cluster does not know that: " + told.error().message);
}

// Each replica writes files of its own, so only the source of the earlier backup has the files in the folder. Otherwise
// a follower is best, because no client waits for it. Returns 0 if all replicas are unusable.
NodeId Copier::choose_source(uint16_t slot) const {
  const shard::Shard& shard = shard_of(slot);
  const NodeId earlier = to_.earlier() ? to_.earlier()->shard_of(slot).node : NodeId();
  auto cost = [&](NodeId node) {
    const auto last_failure = failed_.rend() - std::find(failed_.rbegin(), failed_.rend(), node);
    return std::tuple(last_failure, node != earlier, node == shard.last_report.leader);
  };
  NodeId best;
  for (const shard::Member& member : shard.configuration())
    if (const NodeId node = member.replica.node;
        !unusable_.contains({slot, node}) && (!best || cost(node) < cost(best)))
      best = node;
  return best;
}

// After a failure, makes the next attempt prefer another replica, and says which shard has failed.
Result<void> Copier::blame(uint16_t slot, NodeId node, Result<void> result) {
  if (result) return {};
  const auto& [code, message] = result.error();
  if (code != ErrorCode::kUnavailable && code != ErrorCode::kRefused) return result;  // no replica can help
  std::erase(failed_, node);
  failed_.push_back(node);
  if (code == ErrorCode::kRefused) unusable_.insert({slot, node});
  (void)cluster_.renew_map();  // the old map may do, too
  std::string error_message = fmt::format("shard {} cannot be copied: {}", shard_of(slot).group().value, message);
  if (!choose_source(slot)) return fail(ErrorCode::kRefused, std::move(error_message));
  if (code == ErrorCode::kRefused) progress_.warn("trying another replica, because " + message);
  return fail(ErrorCode::kUnavailable, error_message + "; see `mneme cluster status`");
}

Result<void> Copier::advance() {
  do {
    const uint16_t slot = missing_.nth(0);
    const NodeId node = choose_source(slot);
    if (!node)
      return fail(ErrorCode::kRefused,
                  fmt::format("no replica of shard {} can be copied", shard_of(slot).group().value));
    TRY(blame(slot, node, add_source(slot, node)));
  } while (!missing_.empty());
  Result<void> copied = sources_.size() > 1 ? pin_together() : Result<void>();
  if (copied) copied = copy_sources();
  if (!copied) missing_ = shard::SlotSet::all();
  sources_.clear();
  return copied;
}

Result<void> Copier::add_source(uint16_t slot, NodeId node) {
  Source source{slot, node, TRY(cluster_.connect(node))};
  TRY(ask_for_checkpoint(source));
  TRY(note_checkpoint(source));
  TRY(pin(source, env_.clock.now() + access_.retry.timeout));
  if (source.manifest.summary.restore_mark.is_open)
    return fail(ErrorCode::kBusy,
                fmt::format("shard {} has only a part of a backup; let `mneme restore` finish, or repeat it; to keep "
                            "the cluster as it is, run `mneme restore --abort`",
                            source.group.value));
  if (!sources_.empty() && shard::layout_of(sources_.front().manifest.summary.shard.epoch) !=
                               shard::layout_of(source.manifest.summary.shard.epoch)) {
    sources_.clear();
    missing_ = shard::SlotSet::all();
    return fail(ErrorCode::kUnavailable, "the cluster was resharded meanwhile");
  }
  shard::SlotSet still_missing = missing_;
  if (!cover_slots(still_missing, source.manifest.summary.shard.slots))
    return fail(ErrorCode::kUnavailable, fmt::format("node {} has not made the shard's last split", node.value));
  // This node has just reached a majority. Access::node may be cut off, and know only old users.
  if (taken_.catalogue.shards.empty() && sources_.empty())
    taken_.catalogue.users = texts_of(TRY(source.connection.call({"ACL", "LIST"})));
  const std::string import_user = fmt::format("user {} ", shard::kImportUser);
  if (std::ranges::any_of(taken_.catalogue.users, [&](const auto& line) { return line.starts_with(import_user); }))
    return fail(ErrorCode::kBusy,
                "an import is not finished; let `mneme import` end, or run `mneme import --finish` if it was killed");
  missing_ = std::move(still_missing);
  sources_.push_back(std::move(source));
  return {};
}

Result<void> Copier::ask_for_checkpoint(Source& source) {
  client::Commands command;
  command.add(
      {"MNEME.BACKUP", "BEGIN", fmt::format("{:016x}", cluster_.map().cluster().value), fmt::to_string(source.slot)});
  return source.connection.send(command);
}

Result<void> Copier::note_checkpoint(Source& source) {
  const protocol::Reply begun = TRY(source.connection.receive());
  if (begun.elements.size() != 2) return source.connection.wrong_reply();
  source.group = GroupId(static_cast<uint64_t>(begun.elements[0].integer));
  source.index = fmt::to_string(begun.elements[1].integer);
  return {};
}

Result<void> Copier::pin(Source& source, Instant deadline) {
  do {
    const protocol::Reply pinned =
        TRY(source.connection.call({"MNEME.BACKUP", "PIN", fmt::to_string(source.group.value), source.index}));
    if (pinned.kind != protocol::Reply::Kind::kNull) {
      auto manifest = kv::decode_manifest(pinned.text);
      if (!manifest) return source.connection.wrong_reply();
      source.manifest = std::move(*manifest);
      source.manifest.summary.watch_history = {};
      return {};
    }
    progress_.advanced(Phase::kCheckpoint, source.group, 0, 0);
    env_.clock.sleep_for(env_.scheduler, kCheckpointPoll);
  } while (env_.clock.now() < deadline);
  return fail(ErrorCode::kUnavailable, fmt::format("node {} completes no checkpoint", source.node.value));
}

// The pause has a connection of its own, so a source that fails cannot keep it from ending.
Result<void> Copier::pin_together() {
  const Source& first = sources_.front();
  std::optional<client::Connection> control;
  const auto tell = [&](std::initializer_list<std::string_view> words) -> Result<void> {
    if (!control) control = TRY(cluster_.connect(first.node));
    TRY(control->call(words));
    return {};
  };
  const Instant begun = env_.clock.now();
  TRY(blame(first.slot, first.node, tell({"MNEME.BACKUP", "PAUSE", fmt::to_string(pause_ / 1ms)})));
  Result<void> pinned = pin_all(begun + pause_);
  if (env_.clock.now() >= begun + pause_) pause_ = std::min(2 * pause_, kLongestPause);
  Result<void> resumed = tell({"MNEME.BACKUP", "RESUME"});
  taken_.paused = env_.clock.now() - begun;
  return pinned ? blame(first.slot, first.node, std::move(resumed)) : pinned;
}

Result<void> Copier::pin_all(Instant deadline) {
  for (Source& source : sources_) TRY(blame(source.slot, source.node, ask_for_checkpoint(source)));
  for (Source& source : sources_) TRY(blame(source.slot, source.node, note_checkpoint(source)));
  for (Source& source : sources_) {
    const shard::SlotSet slots = source.manifest.summary.shard.slots;
    TRY(blame(source.slot, source.node, pin(source, deadline)));
    if (source.manifest.summary.shard.slots != slots)
      return fail(ErrorCode::kUnavailable, fmt::format("shard {} was split meanwhile", source.group.value));
  }
  return {};
}

Result<void> Copier::copy_sources() {
  std::vector<SavedShard> saved;
  for (pins_kept_at_ = env_.clock.now(); !sources_.empty();) {
    Source source = std::move(sources_.front());
    sources_.pop_front();
    TRY(blame(source.slot, source.node, copy_shard(source)));
    saved.push_back({source.group, source.node, std::move(source.manifest)});
  }
  std::ranges::move(saved, std::back_inserter(taken_.catalogue.shards));
  return {};
}

Result<void> Copier::copy_shard(Source& source) {
  if (!source.is_usable)
    return fail(ErrorCode::kUnavailable, fmt::format("node {} has lost its checkpoint", source.node.value));
  std::vector<storage::FileInfo*> files;
  for (storage::RunInfo& run : source.manifest.runs)
    for (storage::FileInfo& file : run.files) files.push_back(&file);
  uint64_t done = 0;
  uint64_t total = 0;
  for (const storage::FileInfo* file : files) total += file->bytes;
  auto count = [&](uint64_t bytes) {
    progress_.advanced(Phase::kCopying, source.group, done += bytes, total);
    keep_pins();
  };
  for (size_t place = 0; place < files.size(); ++place) {
    storage::FileInfo& file = *files[place];
    const std::string path_on_node = file.path();
    Result<void> copied = copy_file(source.connection, place, file, count);
    if (!copied && copied.error().code == ErrorCode::kCorrupt)
      return fail(ErrorCode::kRefused, fmt::format("{} of node {} is damaged; stop that node, and run `mneme verify`",
                                                   path_on_node, source.node.value));
    TRY(std::move(copied));
  }
  return {};
}

// Renews the pins of the sources that wait to be copied.
void Copier::keep_pins() {
  if (env_.clock.now() < pins_kept_at_ + std::min<Duration>(env_.tuning.backup_pin / 4, 5s)) return;
  for (Source& source : sources_)
    if (!source.manifest.runs.empty() && source.is_usable)
      source.is_usable = source.connection.call({"MNEME.BACKUP", "READ", "0", "0", "0"}).has_value();
  pins_kept_at_ = env_.clock.now();
}

Result<void> Copier::copy_file(client::Connection& connection, size_t place, storage::FileInfo& file,
                               const std::function<void(uint64_t)>& count) {
  const std::string place_text = fmt::to_string(place);
  if (to_.has(file)) {
    env_.trace.reached(Probe::backup_file_reused);
    count(file.bytes);
    TRY(connection.call({"MNEME.BACKUP", "READ", place_text, "0", "0"}));  // keeps the pin
    return {};
  }
  auto size_at = [&](uint64_t offset) { return std::min(options_.chunk_bytes, file.bytes - offset); };
  // With a rate limit, several chunks in flight would look to a node like a client that leaves its replies unread.
  const uint64_t window = options_.chunk_bytes * (options_.bytes_per_second == 0 ? kChunksInFlight : 1);
  uint64_t asked = 0;
  uint64_t received = 0;
  TRY(to_.add(file, [&]() -> Result<std::string> {
    client::Commands reads;
    for (; asked < std::min(file.bytes, received + window); asked += size_at(asked))
      reads.add({"MNEME.BACKUP", "READ", place_text, fmt::to_string(asked), fmt::to_string(size_at(asked))});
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

Result<Taken> take(Env& env, const Access& access, const CopyOptions& options, const Progress& progress,
                   Destination& to) {
  if (options.trusts_last_generation) to.trust_last_generation();
  Result<Taken> taken = Copier(env, access, options, progress, to).run();
  if (taken || taken.error().code != ErrorCode::kNoSpace || !to.earlier()) return taken;
  // The generations that the new one would have left, if it had as many keys as the last.
  Catalogue next = TRY(to.earlier()->only_generation(0));
  next.began = {std::clamp<int64_t>(env.clock.wall().ms, 0, limits::kMaxTimeMs)};
  next.keep = options.keep;
  next.keep_for_ms = options.keep_for_ms;
  TRY(next.follow(*to.earlier()));
  const size_t removed = TRY(to.thin(next.earlier));
  if (removed == 0) return taken;
  progress.warn(fmt::format("the place is full, so the generations that are due were removed first: {}", removed));
  return Copier(env, access, options, progress, to).run();
}

Result<Taken> take(Env& env, const Access& access, const CopyOptions& options, const Progress& progress) {
  Folder folder = TRY(Folder::open(env));
  return take(env, access, options, progress, folder);
}

}  // namespace mneme::backup
