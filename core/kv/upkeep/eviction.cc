#include "core/kv/upkeep/eviction.h"

#include "core/base/check.h"
#include "core/kv/commands/rows.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/replies/errors.h"
#include "core/kv/stored/listing.h"
#include "core/store/probes.h"

namespace mneme::kv {

namespace {

uint64_t number_in_eviction(std::string_view word) {
  return static_cast<uint64_t>(std::max<int64_t>(parse_integer(word).value_or(0), 0));
}

class Sampler {
 public:
  Sampler(Listing& listing, SampleChoice choice, uint64_t max_keys)
      : listing_(listing), choice_(choice), keys_left_(max_keys) {
    Writer(bytes_).id(listing.index);
    Writer(bytes_).u64(listing.shard_bytes);
  }

  Result<void> add_range(uint32_t from, uint64_t to) {
    for (const Space space : listing_.used_spaces)
      TRY(visit(scan_prefix(space), scan_key(space, from), [&](const KeyEntry& entry) { return entry.position < to; }));
    return {};
  }
  Result<void> add_soonest() {
    return visit(kExpiryEntries, expiry_key(0, listing_.first_expiry_ms, {}), [](const KeyEntry&) { return true; });
  }
  const std::string& encoded() const { return bytes_; }

 private:
  Result<void> visit(std::string_view prefix, std::string_view from, const Listing::Visitor& is_in_range) {
    Result<void> added;
    const auto visitor = [&](const KeyEntry& entry) {
      return keys_left_ > 0 && bytes_.size() < limits::kMiB && is_in_range(entry) && (added = add(entry)).has_value();
    };
    TRY(visit_key_entries(listing_.layers, listing_.ownership, prefix, from, listing_.pace, visitor,
                          &listing_.excess_tombstones));
    return added;
  }

  // The scan and expiry entries also show an expiry for a hash of which only fields expire. Only the head tells whether
  // the key itself has a time to live.
  Result<int64_t> expiry_of(const KeyEntry& entry) {
    const bool may_be_of_fields = choice_ == SampleChoice::kSoonest || is_timed(entry.value.kind);
    if (choice_ == SampleChoice::kAny || !may_be_of_fields) return entry.value.expire_at_ms;
    const HeadKey head(entry.space, entry.key);
    int64_t expire_at_ms = 0;
    TRY(visit_key_entries(listing_.layers, listing_.ownership, head.view(), head.view(), listing_.pace,
                          [&](const KeyEntry& found) {
                            expire_at_ms = found.value.expire_at_ms;
                            return false;
                          }));
    return expire_at_ms;
  }

  Result<void> add(const KeyEntry& entry) {
    if (entry.key.starts_with(kImportPrefix) || entry.key.starts_with(kRestorePrefix)) return {};
    const int64_t expire_at_ms = TRY(expiry_of(entry));
    if (expire_at_ms == 0 ? choice_ != SampleChoice::kAny : expire_at_ms <= listing_.log_time_ms) return {};
    CHECK(keys_left_ > 0);
    --keys_left_;
    Writer out(bytes_);
    out.u8(listing_.ownership.spaces.database_of(entry.space));
    out.i64(expire_at_ms != 0 ? expire_at_ms - listing_.now_ms : INT64_MAX);
    out.blob(entry.key);
    return {};
  }

  Listing& listing_;
  const SampleChoice choice_;
  uint64_t keys_left_;
  std::string bytes_;
};

void sample_keys(Args args, Listing& listing, std::string& out) {
  const uint64_t choice = number_in_eviction(args[1]);
  const uint64_t from = number_in_eviction(args[2]);
  if (choice > static_cast<uint64_t>(SampleChoice::kSoonest) || from >= kScanPositions)
    return protocol::put_error(out, kNotAnInteger);
  Sampler sampler(listing, static_cast<SampleChoice>(choice), number_in_eviction(args[4]));
  Result<void> added = choice == static_cast<uint64_t>(SampleChoice::kSoonest)
                           ? sampler.add_soonest()
                           : sampler.add_range(static_cast<uint32_t>(from), number_in_eviction(args[3]));
  if (!added) listing.error = std::move(added).error();
  protocol::put_bulk(out, sampler.encoded());
}

void evict_keys(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  const LogIndex sampled(number_in_eviction(args[1]));
  const bool needs_expiry = number_in_eviction(args[2]) != static_cast<uint64_t>(SampleChoice::kAny);
  const bool is_paused = table.commits.locks.stops_writes(table.log_time_ms()) || table.restore_mark.is_open;
  const uint64_t wanted_bytes = is_paused ? 0 : number_in_eviction(args[3]);
  Evicted evicted;
  for (Args rest = args.subspan(4); rest.size() >= 2 && evicted.bytes < wanted_bytes; rest = rest.subspan(2)) {
    const std::string_view key = rest[1];
    if (!table.serves(key) || table.commits.locks.find(key) != nullptr) continue;
    table.database = static_cast<uint8_t>(number_in_eviction(rest[0]) % limits::kMaxDatabases);
    const std::optional<Head> head = table.head(key);
    if (!head || (needs_expiry && head->expire_at_ms == 0)) continue;
    if (table.has_changed(key, sampled, /*existed=*/true)) continue;
    evicted = {evicted.keys + 1, evicted.bytes + bytes_of(key.size(), head->size)};
    table.uses.note_eviction(AccessTimes::hash_of(hash_of_key(key), table.database));
    table.erase(key);
    table.notify(EventClass::kEvicted, "evicted", key);
  }
  table.expired.evicted_keys += evicted.keys;
  if (evicted.keys > 0) table.cache()->reached(Probe::key_evicted_by_policy);
  std::string reply;
  Writer(reply).u64(evicted.keys);
  Writer(reply).u64(evicted.bytes);
  protocol::put_bulk(out, reply);
}

}  // namespace

std::optional<Sample> Sample::decode(std::string_view bytes) {
  Reader in(bytes);
  Sample sample{in.id<LogIndex>(), in.u64()};
  while (in.ok() && !in.at_end()) sample.keys.push_back({in.u8(), in.i64(), in.blob()});
  return in.ok() ? std::optional(std::move(sample)) : std::nullopt;
}

Evicted Evicted::decode(std::string_view bytes) {
  Reader in(bytes);
  const Evicted evicted{in.u64(), in.u64()};
  return in.ok() ? evicted : Evicted();
}

std::span<const CommandSpec> eviction_commands() {
  constexpr CommandFlags kOfNodes = kInternal | kNoScript | kNoMulti | kVersion4;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.evict", -4, kOfNodes | kWrite, 0, 0, 0, "mneme", "0.3.0", "Deletes unchanged keys to make room", evict_keys},
    {"mneme.sample", 5, kOfNodes | kRead | kCommitStep | kDuringRestore, 0, 0, 0, "mneme", "0.3.0", "Lists candidates for eviction", sample_keys},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
