// What the leader of the shard map asks all nodes for eviction, and their answers. Numbers are little-endian.
//
//   question                      answer
//   'E' 's' DataVerdict           node u64, crowding u32; for each shard that it leads: group, term, bytes, keys and
//                                 expiring keys, u64 each
//   'E' 'u' key hashes, u64 each  for each key: idle ticks u32, count u16
//
// Followers serve reads, so only all nodes together know when a key was last used.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "core/service/clients/clients.h"
#include "core/service/upkeep/eviction/excess.h"

namespace mneme::node {

class DataCensus {
 public:
  static constexpr char kQuestion = 'E';  // for Broadcast

  // `clients` outlives this object.
  explicit DataCensus(Clients& clients) : clients_(clients), local_(clients.local) {}

  // Both suspend. measure() also gives each node the verdict.
  DataSizes measure(const DataVerdict& verdict);
  std::vector<kv::KeyUse> ask_for_uses(std::span<const uint64_t> key_hashes);

  std::string answer(std::string_view question);
  // Fits this node's access times to the policy, the keys and the clock.
  void review_access_times();
  DiskUse disk_use() const;  // of this node

 private:
  std::vector<std::string> ask_all(const std::string& question);
  std::string answer_about_sizes(Reader& in);

  Clients& clients_;
  const LocalNode& local_;
};

}  // namespace mneme::node
