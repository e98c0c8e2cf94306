#include "core/kv/stored/listing.h"

#include "core/kv/costs/work.h"
#include "core/kv/state/held_time.h"
#include "core/kv/stored/value_reader.h"

namespace mneme::kv {

Result<void> visit_key_entries(const storage::Layers& layers, const Ownership& ownership, std::string_view prefix,
                               std::string_view from, storage::Pace& pace, const Listing::Visitor& visitor,
                               int64_t* excess_tombstones) {
  const bool owns_all = ownership.is_everything();
  storage::MergeCursor cursor = layers.cursor();
  TRY(cursor.seek(from));
  while (cursor.valid() && cursor.entry().key.starts_with(prefix)) {
    const storage::Entry& entry = cursor.entry();
    if (excess_tombstones != nullptr) *excess_tombstones += entry.kind == storage::EntryKind::kValue ? -4 : 1;
    if (entry.kind == storage::EntryKind::kValue && (owns_all || !is_foreign(entry.key, ownership))) {
      const std::optional<KeyEntry> decoded = decode_key_entry(entry);
      if (!decoded) return fail(ErrorCode::kInvalid, "a sorted file has a malformed entry");
      if (!visitor(*decoded)) return {};
    }
    pace.spend(entry.key.size() + entry.value.size());
    TRY(cursor.next());
  }
  return {};
}

namespace {

void list_entries(Listing& listing, std::string_view prefix, std::string_view from, const Listing::Visitor& visitor) {
  if (listing.error) return;
  auto visited = visit_key_entries(listing.layers, listing.ownership, prefix, from, listing.pace, visitor,
                                   &listing.excess_tombstones);
  if (!visited) listing.error = std::move(visited).error();
}

Listing::Visitor without_expired(Listing& listing, const Listing::Visitor& visitor) {
  return [&listing, &visitor](const KeyEntry& entry) {
    listing.work += work_of_listing_key(entry.key.size() + entry.value.bytes.size());
    if (listing.work > listing.max_work) return false;
    const int64_t end_ms = entry.value.end_ms();
    if (listing.reads_true_times && is_held(end_ms) && released_time(end_ms) <= listing.now_ms) return true;
    return (end_ms != 0 && end_ms <= listing.log_time_ms) || visitor(entry);
  };
}

}  // namespace

void Listing::visit(std::string_view from, const Visitor& visitor) {
  from = from.substr(0, limits::kMaxKeyBytes + 1);  // further bytes do not change its place among keys
  list_entries(*this, HeadKey(space, {}).view(), HeadKey(space, from).view(), without_expired(*this, visitor));
}

void Listing::visit_positions(uint32_t from, const Visitor& visitor) {
  list_entries(*this, scan_prefix(space), scan_key(space, from), without_expired(*this, visitor));
}

std::string Listing::large_string(const KeyEntry& entry) {
  Result<std::string> bytes =
      ValueReader(entry.space, ownership.rules.slot_of(entry.key), entry.value).read_string(layers, pace);
  if (!bytes) {
    error = std::move(bytes).error();
    return {};
  }
  work += work_of_listing_key(bytes->size());
  return std::move(*bytes);
}

bool Listing::matches(std::string_view pattern, std::string_view key, GlobBudget& glob) {
  const uint64_t before = glob.steps;
  const bool is_match = glob_matches(pattern, key, &glob);
  work += 4 * (glob.steps - before);
  pace.spend(glob.steps - before);
  return is_match;
}

uint64_t Listing::count(std::optional<uint16_t> slot) {
  uint64_t expired = 0;
  if (first_expiry_ms > now_ms) return keys;
  list_entries(*this, kExpiryEntries, expiry_key(0, first_expiry_ms, {}), [&](const KeyEntry& entry) {
    if (entry.due_ms > log_time_ms) {
      expiry_due |= entry.due_ms <= now_ms;
      return false;
    }
    work += work_of_listing_key(entry.key.size());
    if (entry.value.expire_at_ms == 0 || entry.value.expire_at_ms > log_time_ms) {  // only some fields have expired
      note(entry);
      return true;
    }
    if (entry.space == space && (!slot || ownership.rules.slot_of(entry.key) == *slot)) ++expired;
    return true;
  });
  return keys - expired;
}

}  // namespace mneme::kv
