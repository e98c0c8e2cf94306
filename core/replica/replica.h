// One replica of a Raft group: its Raft, its part of the node's shared write-ahead log, and its state machine.
//
// Raft and the state machine are pure. Replica moves messages and entries between them, the log and the other replicas.
// Its parts: Applier gives entries to the state machine, PendingCalls has the calls that wait for them, GroupTime keeps
// log time, LookAhead has the keys of entries loaded, and Checkpointer saves the state.
//
// Committed entries wait in a backlog while the next one needs keys from files, a flush or the slow lane. Raft goes on
// meanwhile, and so do all other replicas.
//
//   auto replica = Replica::open(shared, config, recovered);   // `recovered`: from wal::Log::take_recovered()
//   replica->step(message, time);                              // a message from another replica
//   Call call(scheduler, group, origin, requests);
//   replica->propose(call);                                    // or read(call), if it only reads
//   call.wait();
//
// All calls are made on one reactor. step(), propose() and read() do not suspend; their work is done in the replica's
// next turn (replica_scheduler.h). Methods that suspend say so. Their caller holds a shared_ptr, because the node may
// remove the replica meanwhile.
//
// Reads are linearizable. The replica answers a batch of reads from its state machine after it has applied every entry
// that was committed before the reads arrived. A leader finds the index of the last such entry by a round of heartbeats
// (Ongaro's thesis, 6.4), or knows it at once under a lease; a follower asks the leader (raft::Raft::read_index()). If
// a leader reads a key that is due to expire, it first commits an entry that moves log time.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/base/recount.h"
#include "core/base/store_probes.h"
#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"
#include "core/kv/machine/state_machine.h"
#include "core/kv/machine/state_reader.h"
#include "core/raft/raft.h"
#include "core/replica/applier.h"
#include "core/replica/call.h"
#include "core/replica/checkpointer.h"
#include "core/replica/digest_marks.h"
#include "core/replica/group_time.h"
#include "core/replica/lag_meter.h"
#include "core/replica/log_writer.h"
#include "core/replica/look_ahead.h"
#include "core/replica/observer.h"
#include "core/replica/pending_calls.h"
#include "core/replica/pending_forwards.h"
#include "core/replica/replay_guard.h"
#include "core/replica/replica_scheduler.h"
#include "core/storage/file_writer.h"

namespace mneme::replica {

struct ReplicaConfig {
  GroupId group;
  raft::Config raft;
  kv::ShardState shard;             // initial state, equal on all replicas; empty: set by mneme.begin in the log
  std::string directory;            // for the group's checkpoints
  size_t checkpoint_log_bytes = 0;  // bytes of applied entries after which a checkpoint is taken
  uint64_t keep_entries = 0;        // kept in memory although a checkpoint covers them, for slow followers
};

// Sends messages to other replicas. The calls do not suspend, and messages may be lost.
class Transport {
 public:
  virtual ~Transport() = default;
  // `time`: the sender's LogClock::known().
  virtual void send(GroupId group, const raft::Message& message, LogTime time) = 0;
  // Sends the files of the checkpoint to message.to, followed by the message, a kSnapshot. Calls
  // raft::Raft::snapshot_failed() if that fails.
  virtual void send_snapshot(GroupId group, const raft::Message& message, kv::Checkpoint checkpoint) = 0;
};

class Replica;

// The callbacks from a replica to its node. They do not suspend.
class Host {
 public:
  virtual ~Host() = default;
  // The replica knows another leader than before, or none.
  virtual void leader_changed(Replica& replica) = 0;
  // Applied entries or a snapshot have changed the shard's epoch or, in the meta group, the shard map.
  virtual void shard_changed(Replica& replica) = 0;
  // The replica has applied `entry`, which splits its shard. `child`: the state that the new group begins with.
  virtual void split(Replica& parent, const raft::LogPosition& entry, const kv::SplitRequest& request,
                     std::unique_ptr<kv::StateMachine> child) = 0;
};

// The objects that all replicas of a reactor share. They outlive the replicas.
struct Shared {
  Env& env;
  LogWriter& log;
  Storage& storage;
  ReplicaScheduler& replica_scheduler;
  Transport& transport;
  PendingForwards& forwarded;
  Host& host;
  Observer* observer = nullptr;  // may be null
  KeyListener* keys = nullptr;   // may be null
  ReplayGuard* guard = nullptr;  // may be null
};

// Pins a replica's log: while a LogPin exists, the replica takes no checkpoint and keeps its entries where they are in
// the log, so a restart can replay them. Check Checkpointer::is_pinned() before you give the replica a snapshot or
// remove it.
class LogPin {
 public:
  explicit LogPin(std::shared_ptr<Replica> replica);
  ~LogPin();
  LogPin(const LogPin&) = delete;
  LogPin& operator=(const LogPin&) = delete;
  const Replica& replica() const { return *replica_; }

 private:
  std::shared_ptr<Replica> replica_;
};

// The part of a replica's initial state that the log does not have.
struct Beginning {
  // The state where the group's log begins, from its checkpoint or from a split; null: empty.
  std::shared_ptr<kv::StateMachine> machine = nullptr;
  // Of a split child without a checkpoint: pins the parent's log, from which a restart recreates the child's state.
  std::unique_ptr<LogPin> parent = nullptr;
  bool first_start = false;  // this replica has never run before (see raft::Durable)
  // The log is known to be committed up to here. open() applies these entries first, and reports the splits among them
  // to the host. 0: not known.
  LogIndex committed = {};
};

class Replica final : public std::enable_shared_from_this<Replica> {
 public:
  // Opens a replica from the state that the log recovered for its group. If `recovered` names a checkpoint,
  // `beginning.machine` must have its state. The replica asks for its first turn itself. Suspends.
  static Result<std::shared_ptr<Replica>> open(const Shared& shared, ReplicaConfig config, wal::GroupState recovered,
                                               Beginning beginning = {});
  ~Replica();

  // Stops the replica while the node goes on: settles all waiting calls and ignores later messages. Its files and its
  // records in the log stay.
  void retire();
  bool is_retired() const { return retired_; }

  // `time`: the sender's log time, which came with the message.
  void step(raft::Message message, LogTime time = {});
  // Calls fn(raft, now), which tells Raft of an event: unreachable(), snapshot_failed(), leader_gone(), campaign() or
  // wake() (core/raft/raft.h). The replica's next turn does what follows from it.
  //
  //   replica->notify_raft(&raft::Raft::campaign);
  //   replica->notify_raft([&](raft::Raft& raft, Instant) { raft.unreachable(to); });
  template <class Fn>
  void notify_raft(Fn fn) {
    std::invoke(fn, raft_, env_.clock.now());
    raft_changed();
    wake();
  }
  void wake_member(ReplicaId member) { send(raft_.wake_request(member), {}); }

  // Proposes a batch. Settles `call` with kNotDone at once if this replica does not lead or has too much uncommitted;
  // otherwise when the outcome is known.
  void propose(Call& call);
  // The same for a batch that only reads. A follower accepts it, too.
  void read(Call& call);
  // Settles the calls that wait here, reads with kNotDone and proposals with kUnknown. For a replica that does not lead
  // and cannot apply entries.
  void give_up_calls();
  // Answers a read of keys at once from the applied state, so the reply is only a hint. Nothing: a key is not in
  // memory, or is due to expire. Only if can_peek().
  std::optional<std::string> peek(kv::Args args, uint8_t database);
  bool can_peek() const { return leads() && !machine().is_busy(); }
  // The keys that the applied entries after `index` have changed. See kv::RecentChanges.
  kv::ChangeList changes_after(LogIndex index);

  // Offers a snapshot whose files are durable and loaded. It replaces the state if Raft accepts `message`.
  void snapshot_received(raft::Message message, std::shared_ptr<CheckpointStore::Keep> checkpoint,
                         std::shared_ptr<kv::StateMachine> machine);

  // Suspends until the log has a durable record of this replica. Create no file of the replica earlier: after a restart
  // the node would not know the replica, so the file would never be deleted.
  void wait_until_recorded() { log_.wait_until_durable(); }

  GroupId group() const { return config_.group; }
  ReplicaId id() const { return config_.raft.id; }
  const raft::Raft& raft() const { return raft_; }
  const kv::StateMachine& machine() const { return applier_.machine(); }
  Digests digests() const { return digest_marks_.with_current(machine()); }
  const LogClock& clock() const { return time_.clock(); }
  const wal::Log& shared_log() const { return log_.log(); }
  const LogWriter& log_writer() const { return log_; }
  Checkpointer& checkpointer() { return checkpointer_; }
  const Checkpointer& checkpointer() const { return checkpointer_; }
  // Starts to transfer leadership to the voter on node `to`; 0: to the most suitable voter (raft::Raft::transfer()).
  // kUnavailable: this replica does not lead, or a transfer is under way. kInvalid: no such voter.
  Result<void> hand_over(NodeId to = {});
  // This follower takes its leader for dead, and drops its entries and heartbeats for a few election timeouts.
  void ignore_leader();
  // A transfer that fails has stopped writes for an election timeout, so the next one should not follow at once.
  bool has_just_tried_transfer() const;
  // True if this replica leads and has applied all entries of earlier leaders. Its machine then has the current state
  // of the shard, except for changes that has_change_pending() reports.
  bool leads() const;
  // True if clients of this leader wait for entries that other replicas may have applied long ago.
  bool is_behind() const;
  // True if the log may have an entry that changes the shard's epoch and is not applied yet.
  bool has_change_pending() const;
  // Proposes a command of core/kv/internal.h without waiting for the outcome. The caller looks at the state machine
  // later to see whether the command was applied.
  void propose_internal(const std::vector<std::string>& words);
  // Starts a change of the group's members (raft::Raft::propose_change()).
  Result<void> change(const raft::Change& change);
  bool has_proposals() const { return calls_.has_proposals(); }  // that are not settled
  // True if the outcome of a proposal is known as soon as the backlog is applied. A snapshot would leave it unknown.
  bool has_committed_proposals() const { return calls_.first_proposal(raft_.status().commit) != nullptr; }
  // Suspends until every call that was proposed here is settled.
  void wait_for_proposals() { calls_.wait_for_proposals(); }
  // Suspends until the known leader changes. May also return without a change.
  void wait_for_leader_change() { leader_changed_.wait(); }
  // The entry before which this replica is halted (replay_guard.h); null: none. Such a replica does not lead or read.
  const FatalEntry* halt() const;
  void review_halt();  // halt() has changed, or the guard allows the next entry
  uint64_t applied_entries() const { return applier_.entries(); }

  // For Snapshots: whether it is receiving one for this replica; and by their identity, the files of transfers that
  // broke off, which a later one continues.
  bool receiving_snapshot = false;
  struct ReceivedFile {
    std::unique_ptr<storage::FileSink> sink;    // null when the file is complete
    std::shared_ptr<storage::SortedFile> file;  // null until then
  };
  std::map<uint64_t, ReceivedFile> received_files;

 private:
  // A received snapshot that Raft has not accepted yet.
  struct Staged {
    raft::LogPosition position;
    std::shared_ptr<CheckpointStore::Keep> checkpoint;
    std::shared_ptr<kv::StateMachine> machine;
  };

  friend Recount;
  friend class ReplicaScheduler;
  friend class LogPin;

  Replica(const Shared& shared, ReplicaConfig config, const raft::Durable& durable, uint64_t checkpoint_id,
          kv::Checkpoint checkpoint, Beginning beginning);

  // Asks for a turn.
  void wake() {
    if (!retired_) replica_scheduler_.wants_turn(*this);
  }
  // Tells the observer that raft_ may have changed.
  void raft_changed() {
    if (observer_ && !retired_) observer_->raft_changed(config_.raft.id.node(), config_.group, raft_);
    if (raft_observer_) raft_observer_->stepped();
  }
  // Does all pending work. Does not suspend.
  Result<void> turn();
  void note_lag(Instant now);
  void note_pressure();
  bool has_room_for(const raft::Message& append) const;
  void arm_timer();
  void refuse(Call& call, std::string_view why);
  Result<void> process();
  void handle(raft::Ready ready);
  void send(const raft::Message& message, LogTime time);
  void persist(raft::Ready& ready);
  Result<void> apply_backlog();
  // If these say that the replica must wait, it is woken later.
  bool waits_for_flush();
  bool may_begin(const raft::Entry& entry);
  void note_applied(const raft::Entry& entry);
  void install(const raft::LogPosition& position);
  void split(const kv::SplitRequest& request, std::unique_ptr<kv::StateMachine> child);
  void wait_in_entry();
  void take_another_turn();
  void serve_reads();
  // Settles the call. False: it waits for keys from files, an entry that moves log time, the lane or another turn.
  bool serve(Call& call, kv::Lane* lane = nullptr);
  kv::ReadResult answer_reads(Call& call, kv::Lane* lane);
  void answer_at_once(Call& call);
  void read_in_lane(Call& call);
  bool wait_for_lock(Call& call);
  void pass_fatal_entry();
  void propose_time();
  void propose_conversion(uint32_t cluster_version);
  Result<raft::LogPosition> append_batch(std::string payload, bool is_staged);
  void note_leader();

  Env& env_;
  LogWriter& log_;
  Storage& storage_;
  ReplicaScheduler& replica_scheduler_;
  Transport& transport_;
  Host& host_;
  Observer* observer_;
  ReplayGuard* guard_;
  ReplicaConfig config_;
  PendingCalls calls_;
  Applier applier_;
  raft::Raft raft_;
  std::unique_ptr<RaftObserver> raft_observer_;  // may be null
  GroupTime time_;
  Checkpointer checkpointer_;
  LookAhead look_ahead_;
  DigestMarks digest_marks_;
  std::function<void()> wake_if_alive_;  // for the loader, which may outlive the replica
  std::deque<raft::Entry> backlog_;      // committed, and not applied yet
  size_t backlog_bytes_ = 0;
  WritePressure::Load load_;
  LagMeter lag_;
  Term ignored_term_;
  Instant ignored_until_{INT64_MIN};
  Term transfer_term_;  // in which hand_over() last began a transfer
  Instant transfer_begun_;
  Epoch epoch_seen_;  // of the shard, and the version of the map, when host_ last heard of them
  uint64_t map_seen_ = 0;
  fiber::Condition leader_changed_;
  struct Tick : fiber::Timer {
    explicit Tick(Replica& r) : Timer([](Timer& t) { static_cast<Tick&>(t).replica.wake(); }), replica(r) {}
    Replica& replica;
  } tick_;

  LogIndex time_entry_;      // an entry that only moves log time, proposed and not applied yet; 0: none
  LogIndex internal_entry_;  // the last entry of propose_internal() since this replica began to lead
  ReplicaId leader_seen_;    // the leader that host_ was last told of
  std::vector<Staged> staged_;
  Term recovered_term_;        // when the process started; for Probe::election_during_recovery
  bool in_lane_ = false;       // the slow lane has a task of this replica, so no entry is applied here
  uint64_t turn_ends_at_ = 0;  // the total of the machine's meter at which entries or reads wait for another turn
  struct {
    LogIndex index;
    std::optional<Instant> at;
  } next_slow_read_;                      // waits until that entry is applied, and for that time
  Instant locked_reads_end_at_ = kNever;  // of the reads that wait for locks, the first gives up then
  bool heard_leader_ = false;
  bool retired_ = false;
  // The state of this replica in ReplicaScheduler.
  bool listed_for_turn_ = false;
  bool listed_for_checkpoint_ = false;
  bool listed_for_compaction_ = false;
  bool listed_for_warming_ = false;
  bool checkpoint_again_ = false;  // asked for while another checkpoint was being taken
};

// The shard map as it will be after the replica `meta` of the meta group has applied all entries in its log, including
// entries that are not committed yet.
[[nodiscard]] shard::Map map_ahead(const Replica& meta);

}  // namespace mneme::replica
