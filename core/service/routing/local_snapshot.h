// Reads keys of several shards from the replicas on this node, all without suspending. The replicas may lag, so the
// replies count only if holds() is true after each replica has applied a read index that was asked for later.
//
// No function suspends.
#pragma once

#include <forward_list>
#include <vector>

#include "core/cluster/map_cache.h"
#include "core/kv/executor/key_reader.h"
#include "core/kv/machine/read_set.h"
#include "core/replica/replica_table.h"
#include "core/replica/storage.h"
#include "core/transport/dispatcher.h"

namespace mneme::node {

class LocalSnapshot final : private kv::KeyReader {
 public:
  struct Parts {
    Env& env;
    const MapCache& map;
    const replica::ReplicaTable& replicas;
    replica::Storage& storage;
    Dispatcher& dispatcher;
  };
  struct Shard {  // NOLINT(bugprone-exception-escape): see kv::ReadSet
    GroupId group;
    ReplicaId replica;
    kv::GroupState* state;  // Valid only until the fiber first suspends.
    int64_t now_ms;
    kv::ReadSet keys;
  };

  explicit LocalSnapshot(const Parts& node) : node_(node), begun_(node.env.clock.now()) {}

  // Takes a script, or a command with kv::reads_named_keys(). Sets the request's text. Returns false if the request
  // must be executed in another way.
  bool execute(replica::Request& request);
  const std::vector<Shard>& shards() const { return shards_; }
  bool holds() const;
  void announce(uint64_t connection);  // for statistics and MONITOR

 private:
  Shard* shard_of(GroupId group);  // Returns null if the group has no usable replica here.
  bool run_script(replica::Request& script);
  bool read(const kv::CommandSpec& spec, kv::Args args, uint8_t database, std::string& out) override;
  bool read_key_by_key(const kv::CommandSpec& spec, kv::Args keys, uint8_t database, std::string& out);
  bool read_in_one_shard(const kv::CommandSpec& spec, kv::Args args, uint8_t database, std::string& out);

  const Parts& node_;
  const Instant begun_;
  std::vector<Shard> shards_;
  std::vector<kv::Effects> effects_;
  std::forward_list<std::string> keys_of_scripts_;
  bool is_in_script_ = false;
  bool is_untouching_ = false;  // The flag of the current request.
  kv::Lookups lookups_;
  uint64_t work_ = 0;
};

}  // namespace mneme::node
