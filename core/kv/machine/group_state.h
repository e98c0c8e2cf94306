// The replicated state of a group: keys, sessions, scripts, slots and, in the meta group, the shard map.
//
// StateMachine changes it by log entries, StateReader reads it without one, and StateSaver puts it into checkpoints.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "core/kv/state/script_table.h"
#include "core/kv/state/session.h"
#include "core/kv/state/shard_state.h"
#include "core/kv/table/store.h"
#include "core/shard/map.h"

namespace mneme::kv {

class Cache;
class Table;

class GroupState {
 public:
  GroupState(std::shared_ptr<Cache> cache, ShardState shard);
  ~GroupState();
  GroupState(const GroupState&) = delete;
  GroupState& operator=(const GroupState&) = delete;

  LogIndex applied() const { return applied_; }
  // A hash of the state: equal states have equal digests. Takes constant time, except after a change of the shard map,
  // whose encoding is then hashed.
  uint64_t digest() const;
  size_t bytes_used() const;  // the same on all replicas
  // The Raft configuration. Empty until an entry sets it.
  const std::string& configuration() const { return configuration_; }
  const ShardState& shard() const { return shard_; }
  bool has_all_slots() const { return all_slots_; }
  // The reshard attempt that has sealed the shard, or 0 (core/kv/upkeep/reshard.h).
  uint64_t seal() const { return store_.commits.locks.seal(); }
  // Whether the shard serves a request that was routed at this epoch.
  bool accepts(Epoch routed) const { return seal() == 0 && shard_.accepts(routed); }
  const shard::Map& map() const { return map_; }  // empty outside the meta group, and until the cluster is founded

  const Store& store() const { return store_; }  // the table, for callers that need only its time, locks or meter
  const Table& table() const { return *table_; }
  const SessionTable& sessions() const { return sessions_; }
  const ScriptTable& scripts() const { return scripts_; }

  // Only log entries and checkpoints may change the content.
  Table& table() { return *table_; }
  SessionTable& sessions() { return sessions_; }
  ScriptTable& scripts() { return scripts_; }
  void set_applied(LogIndex index) { applied_ = index; }
  void set_configuration(std::string_view configuration);
  void set_shard(ShardState shard);
  void open_session(SessionId id);
  Result<shard::Answer> alter_map(const shard::Command& command);

 private:
  friend class StateSaver;

  uint64_t map_digest() const;

  const std::unique_ptr<Table> table_;
  const Store& store_;
  SessionTable sessions_;
  ScriptTable scripts_;
  LogIndex applied_;
  std::string configuration_;
  uint64_t configuration_digest_ = 0;
  ShardState shard_;
  uint64_t shard_digest_ = 0;
  bool all_slots_ = false;
  shard::Map map_;
  mutable std::optional<uint64_t> map_digest_;  // cached; nullopt after a change of the map
  bool is_map_unsaved_ = false;
};

}  // namespace mneme::kv
