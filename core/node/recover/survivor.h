// Reads the data directory of a node that has survived. Changes no file.
//
// A log does not tell which of its entries are committed, and the last ones may have been acknowledged by a leader that
// is lost. So all entries are applied, as they would be if the replica had won an election.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "core/cluster/identity.h"
#include "core/kv/machine/state_machine.h"
#include "core/node/recover/recover.h"
#include "core/replica/storage.h"

namespace mneme::node::recover {

// Orders the replicas that have the same slot. Within a group, this is Raft's comparison of logs (section 5.4.1). A
// split child has a higher id than its parent, and gets a log only when the split is committed, so that log ranks above
// all of the parent's. A child without a log has the rank of its parent, whose split another log may have overwritten.
struct Rank {
  GroupId log;
  Term term;  // The term of the last entry.
  LogIndex index;

  auto operator<=>(const Rank&) const = default;
};

struct SurvivingReplica {
  GroupId group;
  ReplicaId id;
  Rank rank;
  bool is_intact = false;  // has a log of its own, with all entries that it has acknowledged
  std::shared_ptr<kv::StateMachine> machine;
  bool has_skipped = false;  // its state lacks the commands of an entry
  size_t passed = 0;         // entries that are to be skipped, but that its checkpoint covers
  std::vector<DroppedCommand> dropped;
};

// The combined contents of the directories that were read.
struct Remains {
  std::vector<SurvivingReplica> replicas;
  std::map<GroupId, std::string> damaged;  // why a replica of the group is unusable
  std::string damaged_log;                 // a warning about a log, whose unread part may hold any replica
  shard::Map map;                          // the newest, from a file `map` or a replica of the meta group
  std::vector<std::string> warnings;
  std::set<EntryName> found;  // The entries of Options::skipped that a survivor has.
};

// A Survivor must outlive the state machines of its replicas.
struct Survivor {
  Survivor(const DataDirectory& directory, const Identity& loaded);

  // Adds to `remains`. Verifies all bytes of the sorted files, because each replica may become the only one. Suspends.
  Result<void> read(Remains& remains, const Options& options);

  std::string name;
  Env env;
  Identity identity;
  replica::Storage storage;
};

using Survivors = std::map<NodeId, Survivor>;

}  // namespace mneme::node::recover
