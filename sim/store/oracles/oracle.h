// Observes all replicas of a kv run, and judges the clients' replies by the order in which replicas executed commands.
//
// For each group:
//   after every step      Raft's invariants of one replica and of all together (core/raft/invariants.h), then the
//                         specification of Raft (raft_spec.h)
//   at each restart       a replica is suspect only after damage, and keeps its term and vote even then
//   at each index         all replicas have the same digest
//   at the end of a run   judge() replays the agreed log into KvModel, a split child's after its parent's. Every
//                         acknowledged write is in a log, every reply is the model's, and the order respects the times
//                         of calls and returns. Log time never goes back from one entry to the next, and that of the
//                         meta group does not run ahead of true time.
// This is independent of the linearizability checker, which knows only the clients' history. shape.h judges slots,
// epochs and configurations; leases.h judges leases.
//
// A KvOracle is the Observer of all nodes (node::Config::observer), so core/replica/observer.h says when its overrides
// are called.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "core/raft/invariants.h"
#include "core/replica/observer.h"
#include "sim/store/clients/history.h"
#include "sim/store/oracles/cause.h"
#include "sim/store/oracles/leases.h"
#include "sim/store/oracles/lifetimes.h"
#include "sim/store/oracles/model.h"
#include "sim/store/oracles/shape.h"

namespace mneme::sim {

struct Finding {
  std::string property;                   // short name of the violated property, such as "durability"
  std::string summary;                    // one sentence
  std::vector<OpRecord> operations = {};  // the ones involved
  std::string account = {};               // what the nodes were doing, a line each
  GroupId group = {};                     // in which the violation was found; 0: in none, or unknown
};

class KvOracle final : public replica::Observer {
 public:
  // `violated` is called at the first violation only; the caller then ends the run. If `violated` is empty, the oracle
  // judges nothing, and only keeps the last view of each replica and the cluster's shape. `shards`: data shards that
  // the cluster begins with.
  KvOracle(std::function<void(Finding)> violated, uint32_t shards) : violated_(std::move(violated)), shape_(shards) {}

  void sending(uint64_t stream, uint64_t nth, const kv::Origin& origin, size_t position) override;
  void started(NodeId node, GroupId group, const raft::Raft& raft, LogIndex applied, uint64_t digest) override;
  void opened(const std::weak_ptr<const replica::Replica>& replica) override;
  std::unique_ptr<replica::RaftObserver> observe_raft(GroupId group, const raft::Config& config,
                                                      const raft::Raft& raft) override;
  void raft_changed(NodeId node, GroupId group, const raft::Raft& raft) override;
  void applied(NodeId node, GroupId group, const raft::Entry& entry, uint64_t digest) override;
  void installed(NodeId node, GroupId group, LogIndex index, uint64_t digest) override;
  void replica_removed(NodeId node, GroupId group) override;
  void shard_changed(NodeId node, GroupId group, LogIndex applied, const kv::ShardState& shard) override;
  void frame_refused(NodeId node, NodeId peer, const Error& why) override;
  void read_served(NodeId node, GroupId group, const kv::Origin& origin, LogIndex applied) override;
  // Called after each step of a replica without a violation, and for each entry that a replica applies.
  std::function<void()> after_step;
  std::function<void(GroupId, const raft::Entry&)> after_apply;
  // Called for each configuration, and each entry of the meta group, that a leader has just appended. Returns a
  // sentence about a violation, if there is one.
  std::function<std::optional<std::string>(NodeId leader, const raft::Entry&)> judge_proposal;

  bool uses_specification = true;              // set before the first node starts
  size_t max_sessions = limits::kMaxSessions;  // as in the nodes' Tuning; set before judge()
  // Has leases.h judge the leases. Call before the first node starts, and only if nodes use leases.
  void watch_leases(KvLeases::Clock clock) { leases_.emplace(std::move(clock)); }

  // Returns the world's time, by which times to live are judged. Set before the first node starts.
  std::function<WorldTime()> world_time = [] { return WorldTime(0); };
  KvLifetimes& lifetimes() { return lifetimes_; }

  // The node's process has ended. The next one may begin with an earlier commit and applied index.
  void stopped(NodeId node);
  // The node's disk has returned to an earlier state without its knowledge, so its former promises no longer count.
  void rolled_back(NodeId node);

  // The node's log is, or may be, damaged, so its replicas may be suspect from the next start on.
  void damaged(NodeId node) { damaged_.insert(node.value); }
  // The only other reason for which a replica may be suspect.
  std::function<bool(NodeId, GroupId)> has_damaged_checkpoint = [](NodeId, GroupId) { return false; };
  // How often any node has found its log damaged so far.
  std::function<uint64_t()> damaged_logs_found = [] { return 0; };

  // The last view of the node's replica; null: the process has ended, or the replica has not started.
  const raft::View* last_seen(NodeId node, GroupId group) const;
  // The replicas that the node has now, by group. None while its process does not run.
  std::vector<std::shared_ptr<const replica::Replica>> replicas_on(NodeId node) const;
  // All groups that have existed, by id.
  std::vector<GroupId> groups() const { return shape_.groups(); }
  KvShape& shape() { return shape_; }
  const KvShape& shape() const { return shape_; }

  // Judges the clients' records at the end of the run. Returns the first violation.
  std::optional<Finding> judge(const std::vector<OpRecord>& records);
  // Valid if judge() found nothing: indices of the executed records, in the order that explains their replies.
  const std::vector<size_t>& order() const { return order_; }
  // Where replicas have executed the operation, by time. Reads all logs.
  std::vector<Execution> executions_of(const OpRecord& record) const;

 private:
  struct OriginHash {
    size_t operator()(const kv::Origin& o) const { return fold(fold(o.node.value, o.incarnation.value), o.request); }
  };
  struct StreamHash {
    size_t operator()(const std::pair<uint64_t, uint64_t>& command) const {
      return fold(command.first, command.second);
    }
  };
  // The entry at an index, as the first replica applied it.
  struct Applied {
    bool known = false;
    raft::EntryKind kind = raft::EntryKind::kNoop;
    std::shared_ptr<const std::string> payload;
    uint64_t digest = 0;  // of the state after the entry; 0: not known
    WorldTime at = 0;     // when the first replica applied it
    NodeId node = {};     // of that replica
    Term term = {};
  };
  // A replica at the end of its process.
  struct Stopped {
    raft::View view;
    uint64_t damaged_logs_found;
  };
  struct Group {
    std::map<uint64_t, Stopped> stopped;  // by node; until the replica starts again
    raft::ClusterInvariants cluster;
    std::map<uint64_t, raft::View> last_seen;  // by node
    std::map<uint64_t, ReplicaId> replica;     // by node: its last replica
    std::set<uint64_t> timed;  // nodes that run and have heard from a leader, so they know the group's time
    std::vector<Applied> log;  // by index - 1
  };
  // An operation's place in its group's order. Writes come before the reads that were served at the same index.
  struct Place {
    LogIndex index;  // the entry; of a read, the applied index at which it was served
    bool read = false;
    size_t position = 0;  // in its batch
    size_t record = 0;    // index of the OpRecord
  };
  // One execution of an operation, with the model's reply.
  struct Executed {
    GroupId group;
    Place place;
    std::string answer;
  };
  // The state of judge(). A record is an index into `records`.
  struct Judging {
    const std::vector<OpRecord>& records;
    std::map<std::pair<uint64_t, size_t>, size_t> asked;  // by request and position in its batch: the record
    std::vector<bool> placed;                             // records that have a place in an order
    std::vector<std::vector<std::string>> answers;  // by record: the model's reply for each execution or repetition
    std::map<GroupId, KvModel> models;
    std::map<size_t, std::vector<Executed>> repeated;  // by record, if OpRecord::repeats: its executions in logs
    std::set<size_t> uncertain;     // reads that were executed several times; the client got one of the replies
    std::optional<Finding> expiry;  // the first read that found a key after its expiry
  };
  // Reports the first violation; ignores later ones.
  void violate(GroupId group, std::string property, std::string summary);
  std::optional<std::string> check_suspect(NodeId node, GroupId group, const raft::Status& now);
  // All replicas must have the same digest at an index.
  void compare_digest(NodeId node, GroupId group, LogIndex index, uint64_t digest);
  Applied& at(GroupId group, LogIndex index);
  // Tells lifetimes_ whether a majority of the group's voters knows the group's time.
  void count_timed(GroupId group);
  std::optional<Finding> judge_expiry(GroupId group, const KvModel& model) const;
  std::optional<Finding> replay(Judging& judging, GroupId group, std::vector<Place>& places);
  std::vector<Executed> executions(Judging& judging, size_t record);
  std::optional<Finding> judge_answers(const Judging& judging) const;
  std::optional<Finding> judge_order(const Judging& judging, std::vector<Place> places);

  std::function<void(Finding)> violated_;
  KvShape shape_;
  KvLifetimes lifetimes_;
  std::optional<KvLeases> leases_;
  bool found_ = false;
  std::map<GroupId, Group> groups_;
  std::map<std::pair<NodeId, GroupId>, std::weak_ptr<const replica::Replica>> replicas_;  // the last of each
  std::set<uint64_t> running_;      // nodes with a running process
  std::set<uint64_t> damaged_;      // nodes, see damaged()
  std::set<uint64_t> rolled_back_;  // nodes, see rolled_back()
  std::vector<size_t> order_;       // see order()
  // By batch of reads: where it was answered.
  std::unordered_map<kv::Origin, std::vector<Execution>, OriginHash> reads_;
  // By stream and number of the command on it: each batch in which the command was proposed, and its position there.
  // There are several if a node proposed the command again after an earlier batch was reported as not executed; if that
  // report was wrong, the command is executed twice. Never iterated, since the order of an unordered map is arbitrary.
  std::unordered_map<std::pair<uint64_t, uint64_t>, std::vector<std::pair<kv::Origin, size_t>>, StreamHash> admitted_;
};

}  // namespace mneme::sim
