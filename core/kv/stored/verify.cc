// Each kind of entry is reduced to a sum of hashes, and the heads say which sums the other kinds must have; pages are
// read from their heads. So the check needs little memory however large the shard is.
#include "core/kv/stored/verify.h"

#include <fmt/format.h>

#include <map>

#include "core/kv/old/flat_collection.h"
#include "core/kv/stored/listing.h"
#include "core/kv/stored/value_reader.h"

namespace mneme::kv {

namespace {

struct Sums {
  uint64_t scan = 0;
  uint64_t expiries = 0;
  uint64_t page_entries = 0;
  std::vector<uint64_t> moved;
};

uint64_t scan_hash(const KeyEntry& entry, uint32_t position) {
  return fold(fold(fold(hash_of_key(entry.key) + entry.space, position), static_cast<uint64_t>(entry.value.kind)),
              static_cast<uint64_t>(entry.value.end_ms()));
}

uint64_t expiry_hash(const KeyEntry& entry, int64_t due_ms) {
  return fold(fold(hash_of_key(entry.key) + entry.space, static_cast<uint64_t>(due_ms)),
              static_cast<uint64_t>(entry.value.end_ms()));
}

// Visits the element or page entries that are neither deleted nor foreign.
Result<void> visit_live_entries(const storage::Layers& layers, const Ownership& ownership, std::string_view prefix,
                                storage::Pace& pace,
                                const std::function<Result<void>(const storage::Entry&)>& visitor) {
  std::string deleted;
  storage::MergeCursor cursor = layers.cursor();
  TRY(cursor.seek(prefix));
  while (cursor.valid() && cursor.entry().key.starts_with(prefix)) {
    const storage::Entry& entry = cursor.entry();
    if (deleted.empty() || !entry.key.starts_with(deleted)) {
      if (entry.kind == storage::EntryKind::kPrefixTombstone) deleted = entry.key;
      if (entry.kind == storage::EntryKind::kValue && !is_foreign(entry.key, ownership)) TRY(visitor(entry));
    }
    pace.spend(entry.key.size() + entry.value.size());
    TRY(cursor.next());
  }
  return {};
}

// `expected` has the sums that follow from the heads.
Result<void> check_page_entries(const storage::Layers& layers, const Ownership& ownership, Sums& expected,
                                storage::Pace& pace) {
  std::ranges::sort(expected.moved);
  if (expected.moved != ownership.moved)
    return fail(ErrorCode::kInvalid, "the list of moved values does not match the keys");
  uint64_t entries = 0;
  TRY(visit_live_entries(layers, ownership, kPageEntries, pace, [&](const storage::Entry&) -> Result<void> {
    ++entries;
    return {};
  }));
  if (entries == expected.page_entries) return {};
  return fail(ErrorCode::kInvalid,
              fmt::format("the runs keep {} parts of pages, but the keys have {}", entries, expected.page_entries));
}

}  // namespace

Result<void> verify_entries(const storage::Layers& layers, const Ownership& ownership,
                            const std::vector<SlotTotals>& slot_totals, storage::Pace& pace) {
  auto for_each = [&](std::string_view prefix, auto fn) {
    return visit_key_entries(layers, ownership, prefix, prefix, pace, [&](const KeyEntry& entry) {
      fn(entry);
      return true;
    });
  };
  std::map<std::pair<Space, uint16_t>, Totals> found;
  Sums expected;
  FlatCollectionCheck flat;
  Result<uint64_t> pages = 0;  // The number of entries of the last paged value, or the first error.
  TRY(for_each(kHeadEntries, [&](const KeyEntry& entry) {
    const uint64_t hash = hash_of_key(entry.key);
    const uint16_t slot = ownership.rules.slot_of(entry.key);
    const Value& value = entry.value;
    found[{entry.space, slot}] +=
        totals_of(entry.key.size(), hash, value.kind, content_of(value.kind, value.bytes), value.expire_at_ms);
    expected.scan += scan_hash(entry, scan_position(hash));
    if (value.due_ms() != 0) expected.expiries += expiry_hash(entry, value.due_ms());
    if (!is_large(value.kind)) return;
    const CollectionHead head = CollectionHead::decode(value.bytes);
    if (!head.generation.is_paged()) {
      flat.add_head(entry.space, slot, head);
    } else if (pages) {
      pages = ValueReader(entry.space, slot, value).verify(layers, pace);
      expected.page_entries += pages.value_or(0);
      if (head.generation.home() != slot) expected.moved.push_back(head.generation.bits);
    }
  }));
  TRY(std::move(pages));
  for (const auto& [database, slot, totals] : slot_totals) found[{ownership.spaces[database], slot}] -= totals;
  for (const auto& [place, difference] : found)
    if (difference != Totals())
      return fail(ErrorCode::kInvalid,
                  fmt::format("the keys of slot {} do not match their count and digest; the count differs by {}",
                              place.second, static_cast<int64_t>(difference.keys)));

  TRY(visit_live_entries(layers, ownership, kElementEntries, pace,
                         [&](const storage::Entry& entry) { return flat.add_element(entry); }));
  Sums sums;
  TRY(for_each(kScanEntries, [&](const KeyEntry& entry) { sums.scan += scan_hash(entry, entry.position); }));
  TRY(for_each(kExpiryEntries, [&](const KeyEntry& entry) { sums.expiries += expiry_hash(entry, entry.due_ms); }));
  if (sums.scan != expected.scan) return fail(ErrorCode::kInvalid, "the index for SCAN does not match the keys");
  if (sums.expiries != expected.expiries)
    return fail(ErrorCode::kInvalid, "the index of expiries does not match the keys");
  TRY(flat.finish());
  return check_page_entries(layers, ownership, expected, pace);
}

}  // namespace mneme::kv
