#include "core/service/frontend/reply_size.h"

#include <algorithm>

#include "core/base/hash.h"
#include "core/kv/table/keyspaces.h"
#include "core/kv/table/table.h"

namespace mneme::node {

namespace {

// Nothing predicts the reply of a script. Most are short, so this many may share a batch.
constexpr size_t kScriptsPerBatch = 64;
constexpr size_t kBytesAroundValue = 32;  // its header, and a score or an id

// The max bytes that a reply can take from a string, or from `elements` elements of a collection.
size_t bytes_of_record(const kv::Record& record, size_t elements, size_t longest_in_node) {
  const size_t size = record.head().size;
  if (kv::is_string(record.kind())) return size;
  const kv::Fields* fields = record.fields();
  return std::min(size, elements * (fields != nullptr ? fields->longest_field : longest_in_node + kBytesAroundValue));
}

// Sums bytes_of_record() over all keys of the command. A key that is not in memory counts as `unknown` bytes.
size_t bytes_of_keys(const LocalNode& local, const kv::CommandSpec& spec, kv::Args args, uint8_t database,
                     size_t elements, size_t unknown) {
  size_t bytes = 0;
  kv::for_each_key(spec, args, [&](std::string_view key) {
    const replica::Replica* here = local.replicas.find(local.map.map().owner_of_key(key));
    if (here == nullptr) return;
    const kv::Table& table = here->machine().table();
    const kv::Keyspaces& keys = table.contents.keys;
    if (const kv::Record* record = keys.record_of(kv::HashedKey(key, keys.spaces[database], table.slot_rules));
        kv::is_key(record))
      bytes += bytes_of_record(*record, elements, local.storage.cache->longest.entry);
    else if (!keys.is_resident())
      bytes += unknown;
  });
  return bytes;
}

// For a command that replies with any number of elements.
size_t bytes_of_elements(const LocalNode& local, const kv::CommandSpec& spec, kv::Args args, uint8_t database) {
  if (spec.traits.max_values == nullptr) return local.env.tuning.batch_reply_bytes;
  const size_t values = std::min(spec.traits.max_values(args), local.env.tuning.batch_reply_bytes);
  const size_t max_bytes = values * (local.storage.cache->longest.entry + kBytesAroundValue);
  if (max_bytes <= local.env.tuning.batch_reply_bytes / kScriptsPerBatch) return max_bytes;
  const uint16_t slot = kv::slot_of_command(spec, args, local.map.map().slot_rules());
  if (slot == kv::kNoSlot || local.replicas.find(local.map.map().owner_of(slot)) == nullptr) return max_bytes;
  return local.env.tuning.batch_reply_bytes / kScriptsPerBatch +
         bytes_of_keys(local, spec, args, database, values, max_bytes);
}

}  // namespace

size_t expected_reply_bytes(const LocalNode& local, const kv::CommandSpec& spec, kv::Args args, uint8_t database) {
  if (spec.is(kv::kScript)) return local.env.tuning.batch_reply_bytes / kScriptsPerBatch;
  if (spec.is(kv::kLongReply)) return bytes_of_elements(local, spec, args, database);
  if (!spec.is(kv::kReturnsValues) && !(spec.is(kv::kOptionReturnsValue) && args.size() > 3)) return 0;
  // A lookup costs several cache misses, so it is made only if values may be long.
  const size_t longest = local.storage.cache->longest.value;
  if (longest <= local.env.tuning.batch_reply_bytes / limits::kMaxBatchCommands) return longest * (args.size() - 1);
  const size_t unknown = longest / 16;  // few values are the longest
  return bytes_of_keys(local, spec, args, database, args.size() - 2, unknown);
}

}  // namespace mneme::node
