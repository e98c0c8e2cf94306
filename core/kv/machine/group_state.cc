#include "core/kv/machine/group_state.h"

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/table/table.h"
#include "core/store/probes.h"

namespace mneme::kv {

namespace {

constexpr uint64_t kStateSeed = 0x6d6e656d652e6d31;
constexpr uint64_t kShardSeed = 0x6d6e656d652e6431;

}  // namespace

GroupState::GroupState(std::shared_ptr<Cache> cache, ShardState shard)
    : table_(std::make_unique<Table>(std::move(cache))), store_(*table_), sessions_(*table_->tuning) {
  CHECK(shard.valid());
  table_->shard = &shard_;
  table_->scripts = &scripts_;
  scripts_.sources = &table_->cache()->script_sources;
  set_shard(std::move(shard));
}

GroupState::~GroupState() = default;

uint64_t GroupState::digest() const {
  uint64_t words[] = {table_->digest(), table_->totals().keys, sessions_.digest(), sessions_.size(),
                      static_cast<uint64_t>(table_->log_time_ms())};
  uint64_t digest = xxh3(ByteView(reinterpret_cast<const uint8_t*>(words), sizeof words), kStateSeed);
  if (!configuration_.empty()) digest = fold(digest, configuration_digest_);
  if (shard_.begun()) digest = fold(digest, shard_digest_);
  if (map_.cluster()) digest = fold(digest, map_digest());
  if (table_->wall_minus_log_ms() != 0) digest = fold(digest, static_cast<uint64_t>(table_->wall_minus_log_ms()));
  if (sessions_.forgotten()) digest = fold(digest, sessions_.forgotten().value);
  if (scripts_.digest() != 0) digest = fold(digest, scripts_.digest());
  if (scripts_.last_time_us != 0) digest = fold(digest, static_cast<uint64_t>(scripts_.last_time_us));
  if (const uint64_t commits = table_->commits.digest(); commits != 0) digest = fold(digest, commits);
  return digest;
}

uint64_t GroupState::map_digest() const {
  if (!map_digest_) map_digest_ = map_.digest();
  return *map_digest_;
}

size_t GroupState::bytes_used() const { return table_->totals().bytes + sessions_.bytes_used(); }

void GroupState::set_configuration(std::string_view configuration) {
  configuration_ = configuration;
  configuration_digest_ = configuration.empty() ? 0 : xxh3(configuration, kStateSeed);
}

void GroupState::set_shard(ShardState shard) {
  shard_ = std::move(shard);
  table_->slot_rules = shard_.rules;
  all_slots_ = shard_.slots.size() == kSlots;
  std::string bytes;
  Writer out(bytes);
  out.id(shard_.epoch);
  out.id(shard_.slots_epoch);
  shard_.slots.encode(bytes);
  bytes += shard_.rules.text();
  shard_digest_ = shard_.begun() ? xxh3(bytes, kShardSeed) : 0;
}

void GroupState::open_session(SessionId id) {
  if (sessions_.open(id, table_->log_time_ms()) > 0) table_->cache()->reached(Probe::session_expired);
}

Result<shard::Answer> GroupState::alter_map(const shard::Command& command) {
  const shard::Answer answer = TRY(map_.apply(command));
  map_digest_.reset();
  is_map_unsaved_ = true;
  return answer;
}

}  // namespace mneme::kv
