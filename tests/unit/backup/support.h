// A small backup in memory, with every type in its packed and its large form.
#pragma once

#include "core/backup/reader.h"
#include "tests/unit/kv/support.h"

namespace mneme::backup::testing {

struct Sample {
  explicit Sample(bool has_timed_fields = false) {
    kv::testing::Driver shard(kv::testing::tiny_tuning());
    if (has_timed_fields) shard.cluster_version = first_version_with(&Rules::paged_values);
    for (const std::string n : {"1", "2", "3", "4", "5", "6"}) {
      const std::string form = n == "1" ? "packed" : "large";
      shard.run({"SET", "string" + n, n, "EX", n});
      shard.run({"HSET", "hash" + form, n, n}, {.database = 3});
      if (has_timed_fields) shard.run({"HEXPIRE", "hash" + form, "100", "FIELDS", "1", n}, {.database = 3});
      shard.run({"RPUSH", "list" + form, n});
      shard.run({"SADD", "set" + form, n});
      shard.run({"ZADD", "zset" + form, n, n});
      shard.run({"XADD", "stream" + form, n, n, n});
      if (n == "3") shard.flush();
    }
    shard.run({"SCRIPT", "LOAD", "return 1"});
    const kv::testing::Saved saved = kv::testing::checkpoint_of(shard.machine());
    catalogue.shards.push_back({GroupId(2), NodeId(1), kv::decode_manifest(saved.manifest).value()});
    disk.contents = saved.files;
    store(catalogue.encode());
  }

  void store(std::string bytes) { disk.contents[kCatalogueFile] = std::make_shared<std::string>(std::move(bytes)); }
  Result<Catalogue> verified() { return verify(disk, storage::testing::idle_scheduler(), {}); }

  Catalogue catalogue{.cluster = ClusterId(7), .began = {1000}, .users = {"user default on nopass ~* &* +@all"}};
  storage::testing::InstantDisk disk;
};

// Gives a changed catalogue, and the manifest of its first shard, their right checksums.
inline std::string with_checksums(std::string bytes) {
  constexpr size_t kBodyAt = 16;
  constexpr size_t kManifestAt = 60;
  if (bytes.size() < kManifestAt + kv::kBlockHeadBytes) return bytes;
  auto* data = reinterpret_cast<uint8_t*>(bytes.data());
  const std::string_view manifest = std::string_view(bytes).substr(kManifestAt);
  const std::string_view payload = manifest.substr(kv::kBlockHeadBytes, Reader(manifest).u32());
  store_le(data + kManifestAt + 8, kv::block_checksum(0, 0, manifest, payload));
  store_le(data + 8, xxh3(std::string_view(bytes).substr(kBodyAt)));
  return bytes;
}

}  // namespace mneme::backup::testing
