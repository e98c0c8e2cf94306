#include "core/cluster/map_cache.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/bytes.h"
#include "core/base/hash.h"
#include "core/store/limits.h"
#include "core/store/probes.h"
#include "core/store/tuning.h"

namespace mneme::node {

namespace {

constexpr std::string_view kMapCacheMagic = "MNEMEMAP";
constexpr uint32_t kMapCacheVersion = 1;
constexpr char kMapCacheFile[] = "map";
constexpr size_t kHeaderBytes = 16;
// Bounds the rate at which maps are written: after saving a large map, run() waits longer.
constexpr size_t kSavedBytesPerSecond = 16 * limits::kKiB;
constexpr int64_t kFirstSaveTimes = 16;  // the nodes' first saves are spread over so many points of time
constexpr Duration kSettleTime = 1s;     // see settled_version()

std::unexpected<Error> damaged_map_cache(std::string_view why) {
  return fail(ErrorCode::kCorrupt, fmt::format("file {}: {}", kMapCacheFile, why));
}

}  // namespace

Result<void> MapCache::load() {
  const Bytes bytes = TRY(env::read_file(env_.disk, kMapCacheFile, limits::kMaxMapBytes + kHeaderBytes + 8));
  if (bytes.size() < kHeaderBytes + 8) return damaged_map_cache("it is too short");
  Reader whole{ByteView(bytes)};
  const ByteView body = whole.raw(bytes.size() - 8);
  if (whole.u64() != xxh3(body)) return damaged_map_cache("its checksum does not match");
  Reader reader(body);
  if (as_text(reader.raw(8)) != kMapCacheMagic) return damaged_map_cache("its magic number is wrong");
  if (const uint32_t version = reader.u32(); version != kMapCacheVersion)
    return fail(ErrorCode::kUnsupported, fmt::format("file {} has format version {}, this build reads version {}",
                                                     kMapCacheFile, version, kMapCacheVersion));
  const uint32_t length = reader.u32();
  if (length != reader.remaining()) return damaged_map_cache("its length does not match");
  map_ = std::make_shared<const shard::Map>(TRY(shard::Map::decode(as_text(reader.raw(length)))));
  saved_version_ = map_->version();
  saved_users_ = map_->users().revision;
  saved_bytes_ = bytes.size();
  return {};
}

Result<void> MapCache::save() {
  const uint64_t version = map_->version();
  const uint64_t users = map_->users().revision;
  std::string bytes;
  bytes.reserve(saved_bytes_ + saved_bytes_ / 4 + limits::kKiB);
  Writer writer(bytes);
  writer.raw(kMapCacheMagic);
  writer.u32(kMapCacheVersion);
  writer.u32(0);
  map_->encode(bytes);
  store_le(reinterpret_cast<uint8_t*>(bytes.data()) + kHeaderBytes - 4,
           static_cast<uint32_t>(bytes.size() - kHeaderBytes));
  writer.u64(xxh3(bytes));
  TRY(env::replace_file(env_.disk, "", kMapCacheFile, as_bytes(bytes)));
  saved_bytes_ = bytes.size();
  saved_version_ = version;
  saved_users_ = users;
  return {};
}

Result<void> MapCache::run(NodeId node) {
  auto turn = static_cast<int64_t>(node.value % kFirstSaveTimes);
  for (;;) {
    unsaved_.wait_until([this] { return saved_version_ != map_->version() || is_file_wrong_; });
    const Duration pause = 1s * (saved_bytes_ / kSavedBytesPerSecond);
    if (turn > 0) pause_saving(pause * std::exchange(turn, 0) / kFirstSaveTimes, saved_users_);
    const uint64_t users = map_->users().revision;
    const bool was_file_wrong = std::exchange(is_file_wrong_, false);
    if (auto saved = save(); !saved) {
      is_file_wrong_ |= was_file_wrong;
      if (saved.error().code != ErrorCode::kNoSpace) return saved;
      env_.trace.reached(Probe::disk_full_met);
    }
    pause_saving(env_.tuning.map_save_pause + pause, users);
  }
}

// Ends early if the users have another revision.
void MapCache::pause_saving(Duration duration, uint64_t users_revision) {
  users_changed_.wait_until(env_.clock.timers(), env_.clock.now() + duration,
                            [&] { return map_->users().revision != users_revision; });
}

void MapCache::note_users_of_peer(uint64_t revision) {
  has_heard_of_users_ = true;
  newest_users_ = std::max(newest_users_, revision);
}

bool MapCache::is_newer(const shard::Map& map) const {
  return map.version() > map_->version() && (!map_->cluster() || map.cluster() == map_->cluster());
}

void MapCache::adopt(std::shared_ptr<const shard::Map> map) {
  CHECK(received_.empty() ? received_bytes_ == 0 : received_.back().version_before == map_->version());
  if (map->users().revision != map_->users().revision) users_changed_.notify_all();
  newest_users_ = std::max(newest_users_, map->users().revision);
  map_ = std::move(map);
  computed_changes_.clear();
  (void)settled_version();
  changed_.notify_all();
  unsaved_.notify_all();
}

uint64_t MapCache::settled_version() {
  const Instant now = env_.clock.now();
  if (now >= recent_since_ + kSettleTime) {
    settled_version_ = std::exchange(recent_version_, map_->version());
    recent_since_ = now;
  }
  return settled_version_;
}

bool MapCache::adopt_if_newer(std::shared_ptr<const shard::Map> map) {
  if (!is_newer(*map)) return false;
  forget_old_maps();
  if (map_->cluster()) earlier_.push_back({map_, env_.clock.now()});
  received_.clear();
  received_bytes_ = 0;
  adopt(std::move(map));
  return true;
}

void MapCache::forget_old_maps() {
  const Instant now = env_.clock.now();
  while (!earlier_.empty() &&
         (earlier_.size() >= env_.tuning.earlier_maps || earlier_.front().replaced_at + env_.tuning.map_history < now))
    earlier_.pop_front();
}

void MapCache::adopt_whole_if_newer(shard::Map map) {
  if (is_newer(map)) adopt_whole(std::move(map));
}

void MapCache::correct(shard::Map map) {
  CHECK(map.version() == map_->version());
  is_file_wrong_ = is_corrected_ = true;
  adopt_whole(std::move(map));
  users_changed_.notify_all();
}

void MapCache::adopt_whole(shard::Map map) {
  earlier_.clear();
  received_.clear();
  received_bytes_ = 0;
  adopt(std::make_shared<const shard::Map>(std::move(map)));
}

MapCache::Changes MapCache::changes_since(uint64_t version) {
  if (const auto known = computed_changes_.find(version); known != computed_changes_.end()) return {known->second};
  const auto before =
      std::lower_bound(earlier_.begin(), earlier_.end(), version,
                       [](const EarlierMap& one, uint64_t wanted) { return one.map->version() < wanted; });
  if (before != earlier_.end() && before->map->version() == version) {
    std::string change;
    map_->encode_change_since(*before->map, change);
    return {computed_changes_[version] = std::make_shared<const std::string>(std::move(change))};
  }
  Changes changes;
  auto received =
      std::lower_bound(received_.begin(), received_.end(), version,
                       [](const ReceivedChange& one, uint64_t wanted) { return one.version_before < wanted; });
  for (; received != received_.end() && (!changes.empty() || received->version_before == version); ++received)
    changes.push_back(received->change);
  return changes;
}

Result<void> MapCache::apply_change(std::string_view change) {
  const uint64_t from = map_->version();
  auto changed = map_->with_change(change);
  if (!changed && changed.error().code == ErrorCode::kRefused) return {};
  if (!changed) return std::unexpected(std::move(changed).error());
  // A node with a replica of the meta group may learn of a change from another node first. Then remember the earlier
  // map, as adopt_if_newer() does.
  const bool remembers_maps = !earlier_.empty();
  forget_old_maps();
  if (remembers_maps) earlier_.push_back({map_, env_.clock.now()});
  received_.push_back({from, std::make_shared<const std::string>(change)});
  received_bytes_ += change.size();
  while (received_bytes_ > env_.tuning.map_change_bytes) {
    received_bytes_ -= received_.front().change->size();
    received_.pop_front();
  }
  adopt(std::make_shared<const shard::Map>(std::move(*changed)));
  return {};
}

}  // namespace mneme::node
