// verify_entries() of checkpoint.h. Each kind of entry is reduced to a sum of hashes, and the heads say which sums the
// other kinds must have. So it needs little memory however large the shard is.
#include <fmt/format.h>

#include <map>

#include "core/kv/stored/checkpoint.h"
#include "core/kv/stored/listing.h"

namespace mneme::kv {

namespace {

struct Sums {
  uint64_t scan = 0;
  uint64_t expiries = 0;
  uint64_t collections = 0;
};

uint64_t scan_hash(const KeyEntry& entry, uint32_t position) {
  return fold(fold(fold(hash_of_key(entry.key) + entry.space, position), static_cast<uint64_t>(entry.value.kind)),
              static_cast<uint64_t>(entry.value.expire_at_ms));
}

uint64_t expiry_hash(const KeyEntry& entry) {
  return fold(hash_of_key(entry.key) + entry.space, static_cast<uint64_t>(entry.value.expire_at_ms));
}

uint64_t collection_hash(std::string_view prefix, CollectionHead head) {
  head.generation = 0;  // the prefix has it
  return xxh3(head.encoded(), xxh3(prefix));
}

// The sum of collection_hash() over the generations that are not deleted.
Result<uint64_t> sum_of_elements(const storage::Layers& layers, const Ownership& ownership, storage::Pace& pace) {
  uint64_t sum = 0;
  std::string prefix;
  std::string deleted;
  CollectionHead head;
  auto end_collection = [&] {
    if (head.count > 0) sum += collection_hash(prefix, std::exchange(head, {}));
  };
  storage::MergeCursor cursor = layers.cursor();
  TRY(cursor.seek(kElementEntries));
  while (cursor.valid() && cursor.entry().key.starts_with(kElementEntries)) {
    const storage::Entry& entry = cursor.entry();
    if (entry.kind == storage::EntryKind::kPrefixTombstone) deleted = entry.key;
    if (entry.kind == storage::EntryKind::kValue && !is_foreign(entry.key, ownership) &&
        (deleted.empty() || !entry.key.starts_with(deleted))) {
      const std::optional<ElementKey> element = decode_element_key(entry.key);
      if (!element) return fail(ErrorCode::kInvalid, "an element has a malformed key");
      if (element->prefix != prefix) {
        end_collection();
        prefix = element->prefix;
      }
      head.add(element->name, entry.value);
    }
    pace.spend(entry.key.size() + entry.value.size());
    TRY(cursor.next());
  }
  end_collection();
  return sum;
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
  TRY(for_each(kHeadEntries, [&](const KeyEntry& entry) {
    const HashedKey key(entry.key);
    const Value& value = entry.value;
    found[{entry.space, key.slot}] +=
        totals_of(key.key.size(), key.hash, content_of(value.kind, value.bytes), value.expire_at_ms);
    expected.scan += scan_hash(entry, scan_position(key.hash));
    if (value.expire_at_ms != 0) expected.expiries += expiry_hash(entry);
    if (!is_large(value.kind)) return;
    const CollectionHead head = CollectionHead::decode(value.bytes);
    expected.collections += collection_hash(element_prefix(entry.space, key.slot, head.generation), head);
  }));
  for (const auto& [database, slot, totals] : slot_totals) found[{ownership.spaces[database], slot}] -= totals;
  for (const auto& [place, difference] : found)
    if (difference != Totals())
      return fail(ErrorCode::kInvalid,
                  fmt::format("the keys of slot {} do not match their count and digest; the count differs by {}",
                              place.second, static_cast<int64_t>(difference.keys)));

  Sums sums{.collections = TRY(sum_of_elements(layers, ownership, pace))};
  TRY(for_each(kScanEntries, [&](const KeyEntry& entry) { sums.scan += scan_hash(entry, entry.position); }));
  TRY(for_each(kExpiryEntries, [&](const KeyEntry& entry) { sums.expiries += expiry_hash(entry); }));
  if (sums.scan != expected.scan) return fail(ErrorCode::kInvalid, "the index for SCAN does not match the keys");
  if (sums.expiries != expected.expiries)
    return fail(ErrorCode::kInvalid, "the index of expiries does not match the keys");
  if (sums.collections != expected.collections)
    return fail(ErrorCode::kInvalid, "the fields of large collections do not match their heads");
  return {};
}

}  // namespace mneme::kv
