// The requests that nodes send each other for eviction and for OBJECT, and their answers. Numbers are little-endian,
// and key hashes are those of kv::AccessTimes.
//
//   request                       answer
//   'E' 's' DataVerdict           node u64, crowding u32; for each shard that it leads: group, term, bytes, keys and
//                                 expiring keys, u64 each
//   'E' 'u' key hashes, u64 each  for each key: idle ticks u32, count u16
//   'E' 'i' key hashes, u64 each  node u64; for each key: the same, and the least idle ticks u32 if it has no note
//
// Followers serve reads, so only all nodes together know when a key was last used. But while writers are about to
// wait for eviction, a census does not wait for distant nodes, unless it needs the sizes of the shards that they lead.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "core/service/clients/clients.h"
#include "core/service/upkeep/eviction/distant_nodes.h"
#include "core/service/upkeep/eviction/excess.h"

namespace mneme::node {

class DataCensus {
 public:
  static constexpr char kRequestTag = 'E';  // The tag of the Broadcast request.

  // `clients` outlives this object.
  explicit DataCensus(Clients& clients)
      : clients_(clients),
        local_(clients.local),
        distant_(local_.config.election_timeout),
        capacity_(local_.config.election_timeout) {}

  // Until this time, a census does not wait for distant nodes.
  Instant hurries_until{INT64_MIN};

  // Both suspend. measure() also gives each node the verdict.
  DataSizes measure(const DataVerdict& verdict);
  std::vector<kv::KeyUse> ask_for_uses(std::span<const uint64_t> key_hashes);
  struct Key {
    uint64_t hash;
    GroupId shard;
  };
  // Like ask_for_uses(), but a use that a replica has forgotten never makes an idle time longer than the true one.
  // Suspends.
  std::vector<kv::KeyUse> ask_for_idle_times(std::span<const Key> keys);

  std::string answer(std::string_view request);
  DiskUse disk_use() const;  // Describes this node's disk.

 private:
  std::vector<std::string> ask_all(const std::string& request, bool needs_leaders);
  uint32_t own_crowding();
  std::string answer_about_sizes(Reader& in);
  std::string answer_about_uses(Reader& in, bool with_bounds) const;

  Clients& clients_;
  const LocalNode& local_;
  DistantNodes distant_;
  LastingCapacity capacity_;
};

}  // namespace mneme::node
