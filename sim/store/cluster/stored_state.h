// Reads the keys of a replica from its memory and its machine's files, without changing the run: no time passes, and
// the node's caches and descriptors are not used.
//
// The errors are those of files, as the machine's page cache shows them.
#pragma once

#include <memory>

#include "core/kv/machine/state_machine.h"
#include "core/kv/stored/listing.h"
#include "core/raft/types.h"
#include "sim/store/model/evicted_key.h"
#include "sim/world/machine.h"

namespace mneme::sim {

// Visits the keys of database 0 that exist, from `from` on, in byte order.
Result<void> visit_stored(Machine& machine, const kv::Table& table, std::string_view from,
                          const kv::Listing::Visitor& visitor);
// Compares all entries with the totals and the digest that the table has kept (kv::verify_entries()), and each record
// in memory with its entry. `root` comes before the paths of the node.
Result<void> verify_stored(Machine& machine, const kv::Table& table, const std::string& root = {});

// For each name and space: a hash of the value and its index entries, and the log time of the expiry, or INT64_MAX.
using KeyHashes = std::map<std::pair<std::string, kv::Space>, std::pair<uint64_t, int64_t>>;
Result<KeyHashes> hash_stored(Machine& machine, const kv::Table& table);

struct StoredHead {
  int64_t expiry_ms = 0;  // log time; 0: none
  uint64_t version = 0;
  uint64_t bytes = 0;  // The size that max-data counts.
  bool has_timed_fields = false;
};
using StoredHeads = std::map<std::pair<std::string, kv::Space>, StoredHead>;
Result<StoredHeads> stored_heads(Machine& machine, const kv::Table& table);

// If the entry evicts: the keys that it names and that the table lacks, after the entry.
std::vector<EvictedKey> evicted_by(const raft::Entry& entry, GroupId group, Machine& machine, const kv::Table& table);

}  // namespace mneme::sim
