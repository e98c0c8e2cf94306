// Replays the log of one group with the model of the commands (model.h), and says what each reply must be. Keeps all
// versions of every key, so for a read it says what the state was at an index:
//
//   for each entry: model.apply(index, payload, times);  // or skip(); returns the replies
//   model.read(index, 0, {"GET", "k1"});                 // the reply to a read served at that index
//
// Keys: the model follows the strings k0, k1, ... of database 0, and all keys with kSharedPrefix. A command on one of
// them that the model does not know gets the error kUnknownCommand, which fails the run. Other keys belong to clients
// that have a Model of their own. No client flushes or swaps database 0.
//
// Shard: the group's log alone decides which slots the group has, and since which epoch. A batch that was routed before
// the slots last changed is not executed, nor is a command on a slot of another group. A split child begins with the
// parent's data of its slots. A transaction is executed whole or not at all. A transaction with keys of
// another shard is refused, and before cluster version 4 any over several slots unless the group has all slots; but if
// its session has a reply from an earlier time, the reply is repeated. A barrier may refuse writes, and a shard lock
// all. After a refusal for another shard or a barrier, and after a blocking pop that finds nothing, the client's later
// commands in the entry are not executed.
//
// Reshard: a sealed group executes nothing for clients. A staged group begins with the last values that the old groups
// have of its keys, whatever was copied. Only their deadlines are taken from its log, because it has its own log time.
//
// Expiry: a key that an entry of log time t sets with a time to live of d exists while the greatest log time applied so
// far is below t + d. A time of day is converted by the proposers' wall clocks, which the entries carry; errors up to
// 250 ms are not corrected.
//
// Sessions: a session exists until it was unused for an hour of log time. The meta group opens sessions; an id is 2^20
// times the entry's index plus the position in the entry. In another group a session exists from its first use there,
// unless that group has already forgotten it or a session with a higher id. A group whose session table is full
// forgets the least recently used session to make room, ties by id.
#pragma once

#include "core/kv/transactions/messages.h"
#include "sim/store/model/commands/call.h"
#include "sim/store/model/lifetimes.h"
#include "sim/store/model/shape.h"

namespace mneme::sim {

class KvModel {
 public:
  static constexpr const char* kSharedPrefix = "model:";
  static constexpr const char* kUnknownCommand = "the model does not know the command";

  struct Answer {
    types::Expected reply;
    bool executed = false;  // by this entry; false: refused, or repeated from the session
  };
  // When the commands of an entry were executed. Times are the world's.
  struct Times {
    WorldTime applied = 0;          // by the first replica that applied the entry
    std::vector<WorldTime> called;  // by position: when the client called the command; 0 or missing: not known
    bool has_locks = false;         // the shard has locked keys, which the model does not follow
    std::optional<kv::Lock> shard_lock = {};  // after the entry; oracles/commit_spec.h judges it
    size_t deferred = 0;                      // the last units, for their cost, which the model does not compute
  };
  // A key with a time to live that expired or was found. `at`: when its expiry was applied, or when the client called
  // the command that found it.
  struct LifetimeSighting {
    std::string key;
    Lifetime life;
    WorldTime at = 0;
  };
  size_t max_sessions = SIZE_MAX;  // set it before the first apply()
  // The groups that this one replaces, if it is staged. They have applied their whole logs, and outlive this model.
  std::vector<const KvModel*> replaced;
  uint64_t sealed_by() const { return seal_.attempt; }
  bool has_begun() const { return shard_.begun(); }
  uint64_t layout() const { return shard::layout_of(shard_.epoch); }
  // For the meta group: whether, by `time`, it has told a node that it does not know this session.
  bool has_denied_session(SessionId id, WorldTime time) const {
    return denied_.contains(id.value) && denied_.at(id.value) <= time;
  }

  // Applies the entry at last() + 1. Returns one answer for each command, valid until the next apply().
  const std::vector<Answer>& apply(LogIndex index, std::string_view payload, const Times& times);
  // The keys that expired by the last apply(), and the keys with a time to live that its commands found.
  const std::vector<LifetimeSighting>& expired() const { return expired_; }
  const std::vector<LifetimeSighting>& found() const { return found_; }
  // Removes a key that the last entry has evicted.
  void evict(uint8_t database, const std::string& key);
  // Passes an entry without commands. A new configuration raises the epoch.
  void skip(LogIndex index, raft::EntryKind kind);
  LogIndex last() const { return last_; }
  int64_t log_time_ms() const { return times_.back(); }
  // Moves out the models of the split children that entries have made since the last call, by group.
  std::vector<std::pair<GroupId, KvModel>> take_children() { return std::exchange(children_, {}); }

  // The reply that a read command must get at that index.
  types::Expected read(LogIndex at, uint8_t database, const Words& args,
                       uint32_t cluster_version = kClusterVersion) const;
  // The command that gave the key the time to live that it has at that index, as far as it is known.
  Lifetime lifetime(LogIndex at, std::string_view key) const;

 private:
  // The values of a key by database, from `index` on. Their deadlines are exact log times.
  struct Version {
    LogIndex index;
    std::map<int64_t, types::Stored> values;
    Lifetime life;  // of the value in database 0
    int64_t expiry() const {
      return values.contains(0) ? values.at(0).deadline.value_or(types::Moment()).ms.max_value : 0;
    }
  };

  using Command = std::vector<std::string_view>;  // the name and its arguments
  // Applies a command, or all commands of a transaction, which share one session number. Each has its database.
  void apply_unit(const std::vector<Command>& commands, const std::vector<uint8_t>& databases,
                  const kv::CommandMeta& meta, const Times& times);
  // Whether the slots have changed since the batch was routed.
  bool is_stale(kv::BatchReader reader) const;
  void split(GroupId id, const kv::ShardState& state);
  void note_deadlines(const Command& take, uint8_t database);
  void take_over(const KvModel& old, WorldTime now);
  bool is_barred(const std::vector<Command>& commands, const Times& times) const;
  void change_barrier(std::string_view word);
  void unlock_shard(std::string_view word, size_t position, const Times& times);
  bool owns(const std::vector<std::string_view>& args) const;
  const Version& version_at(std::string_view key, LogIndex at) const;
  void put(const std::string& key, Version version);
  // The keys that the command names, as they are at that index.
  types::State state_for(const types::Words& command, uint8_t database, LogIndex at) const;
  // Returns the time to live that a planned command gives its key, and turns a time of day into a duration.
  std::optional<Lifetime> begin_lifetime(types::Words& command, WorldTime called, WorldTime applied) const;
  types::Expected execute(const Command& args, uint8_t database, size_t position, const Times& times);
  types::Expected execute_on_keys(types::Words command, uint8_t database, size_t position, const Times& times);

  LogIndex last_;
  bool is_old_entry_ = false;         // the one that is applied has a cluster version below 4
  bool has_lock_escalation_ = false;  // that entry
  std::vector<int64_t> times_{0};     // by index: log time after the entry
  int64_t wall_ahead_ = 0;            // the wall clock's lead over log time, in milliseconds
  std::map<std::string, std::vector<Version>, std::less<>> keys_;
  struct Session {
    int64_t used_ms = 0;                       // log time of the last use
    uint64_t acknowledged = 0;                 // the client has all replies up to this sequence number
    std::map<uint64_t, types::Array> replies;  // by sequence number, for each command
  };
  // Finds the session, or begins it where that is allowed. Null: it is unknown or has expired.
  Session* use_session(uint64_t id);
  Session& add_session(uint64_t id);
  void forget_session(std::map<uint64_t, Session>::iterator session);
  void forget_idle_sessions();
  // The commands of the meta group: SESSION OPEN, SESSION CLOSE, and the one by which a node asks for a session.
  types::Expected manage_sessions(const Command& args, size_t position, WorldTime applied);
  std::map<uint64_t, Session> sessions_;
  std::map<uint64_t, WorldTime> denied_;  // by session: when it was first asked for in vain
  uint64_t forgotten_ = 0;                // the highest id of a session that was removed
  kv::ShardState shard_;
  Seal seal_;
  std::map<std::pair<std::string, int64_t>, types::Stored> copied_;  // by key and database; only the deadlines
  std::map<uint64_t, kv::Barrier> barriers_;
  std::optional<kv::Lock> shard_lock_;
  uint64_t last_flush_ = 0;  // its number among the commands for all shards
  bool defers_client_ = false;
  std::vector<std::pair<GroupId, KvModel>> children_;
  std::vector<Answer> answers_;
  std::multimap<int64_t, std::string> deadlines_;  // by expiry; includes keys whose expiry has changed since
  std::vector<LifetimeSighting> expired_;
  std::vector<LifetimeSighting> found_;
};

}  // namespace mneme::sim
