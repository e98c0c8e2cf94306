// The table's walk over its keys by scan position.
//
// The walk needs no index, because it uses the idea of Redis's dictScan(). The lowest bits of a key's hash select its
// bucket. The key's rank is the lowest 32 bits of the hash in reverse order, so each bucket holds one interval of
// ranks, whatever the size of the table. The scan position is the highest bits of the rank.
//
//   4 buckets:   | 00        | 10        | 01        | 11        |    lowest bits of the hash
//   5 buckets:   | 000 | 100 | 10        | 01        | 11        |
//   rank:        0 ------------------------------------------> 2^32
#include <algorithm>
#include <bit>
#include <tuple>

#include "core/base/limits.h"
#include "core/kv/table.h"

namespace mneme::kv {

namespace {

constexpr uint64_t kRanks = uint64_t{1} << 32;
constexpr uint64_t kRanksPerPosition = kRanks / kScanPositions;
// Buckets that one walk looks at. A table keeps its buckets when keys are removed, so nearly all may be empty.
constexpr size_t kMaxWalkedBuckets = 128 * limits::kKiB;

// The lowest 32 bits in reverse order.
uint32_t reversed(uint64_t word) {
  uint32_t bits = std::byteswap(static_cast<uint32_t>(word));
  bits = (bits & 0x0f0f0f0f) << 4 | (bits >> 4 & 0x0f0f0f0f);
  bits = (bits & 0x33333333) << 2 | (bits >> 2 & 0x33333333);
  return (bits & 0x55555555) << 1 | (bits >> 1 & 0x55555555);
}

struct PlacedRecord {
  uint32_t position;
  const Record* record;

  bool operator<(const PlacedRecord& other) const {
    return std::tuple(position, record->key()) < std::tuple(other.position, other.record->key());
  }
};

}  // namespace

uint32_t Table::visit_positions(uint32_t from, const Visitor& visitor) const {
  if (count_ == 0) return kScanPositions;
  std::vector<PlacedRecord> found;
  std::optional<uint32_t> last;  // the position at which the visitor has returned false
  uint64_t rank = from * kRanksPerPosition;
  for (size_t walked = 0; rank < kRanks && walked < kMaxWalkedBuckets;) {
    found.clear();
    do {  // in a table with more buckets than positions, one position has several buckets
      const size_t bucket = bucket_of(reversed(rank));
      for (const Record* record = buckets_[bucket]; record != nullptr; record = record->next_in_bucket) {
        const auto position = static_cast<uint32_t>(reversed(hash_key(record->key())) / kRanksPerPosition);
        if (position >= from && !expired(*record)) found.push_back({position, record});
      }
      const bool is_split = bucket >= level_ || bucket + level_ < buckets_.size();
      const uint64_t ranks_of_bucket = std::max<uint64_t>(kRanks / (is_split ? 2 * level_ : level_), 1);
      rank = (rank | (ranks_of_bucket - 1)) + 1;
      ++walked;
    } while (rank % kRanksPerPosition != 0);
    std::sort(found.begin(), found.end());
    for (const auto& [position, record] : found) {
      if (last && position != *last) return position;
      if (!visitor(record->key(), record->view())) last = position;
    }
  }
  return static_cast<uint32_t>(rank / kRanksPerPosition);
}

}  // namespace mneme::kv
