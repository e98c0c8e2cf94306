// One replica of a Raft group: its Raft, its part of the node's shared write-ahead log, and its state machine.
//
// Raft and the state machine are pure. Replica moves messages and entries between them, the log and the other replicas.
// Each part knows only those above it:
//
//   PendingCalls   the calls that wait for an entry or a read index
//   Applier        the state machine; gives the replies of an entry to its call
//   GroupTime      log time
//   Followers      on a leader: their lag, and the entries that it retains for them
//   Checkpointer   saves the state
//   Backlog        the committed entries, until they can be applied
//   Proposer       new entries
//   ReadServer     answers reads without an entry
//   Leadership     changes of leader
//
//   auto replica = Replica::open(shared, config, recovered);   // `recovered`: from wal::Log::take_recovered()
//   replica->step(message, time);                              // a message from another replica
//   Call call(scheduler, group, origin, requests);
//   replica->proposer().propose(call);                         // or read(call), if it only reads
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

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"
#include "core/kv/machine/state_machine.h"
#include "core/raft/raft.h"
#include "core/replica/applier.h"
#include "core/replica/call.h"
#include "core/replica/catch_up/followers.h"
#include "core/replica/checkpointer.h"
#include "core/replica/digest_marks.h"
#include "core/replica/group_time.h"
#include "core/replica/leadership.h"
#include "core/replica/log_writer.h"
#include "core/replica/observer.h"
#include "core/replica/pending_calls.h"
#include "core/replica/pending_forwards.h"
#include "core/replica/read_server.h"
#include "core/replica/replay_guard.h"
#include "core/replica/replica_scheduler.h"
#include "core/replica/set_aside.h"
#include "core/storage/file_writer.h"
#include "core/store/probes.h"

namespace mneme::replica {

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
  // Applied entries or a snapshot have changed the shard's epoch or seal or, in the meta group, the shard map.
  virtual void shard_changed(Replica& replica) = 0;
  // The replica has applied `entry`, which splits its shard. `child`: the state that the new group begins with.
  virtual void split(Replica& parent, const raft::LogPosition& entry, const kv::SplitRequest& request,
                     std::unique_ptr<kv::StateMachine> child) = 0;
  // The disk has room for the snapshot at `snapshot` only without the replica's present state.
  virtual void lacks_room(Replica& replica, const raft::LogPosition& snapshot) = 0;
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

class Replica final : public ReplicaOwner, public std::enable_shared_from_this<Replica> {
 public:
  // Opens a replica from the state that the log recovered for its group. If `recovered` names a checkpoint,
  // `beginning.machine` must have its state. The replica asks for its first turn itself. Suspends.
  static Result<std::shared_ptr<Replica>> open(const Shared& shared, ReplicaConfig config, wal::GroupState recovered,
                                               Beginning beginning = {});
  ~Replica();

  // Stops the replica while the node goes on: settles all waiting calls and ignores later messages. Its files and its
  // records in the log stay.
  void retire();
  // Retires a replica whose state differs from that of the majority. A leader first hands over to a follower that has
  // its whole log, if there is one.
  Remains set_aside();
  // Becomes true at set_aside(), and outlives the replica. Code that sends the files of a checkpoint checks it.
  std::shared_ptr<const bool> is_set_aside() const { return is_set_aside_; }

  // `time`: the sender's log time, which came with the message.
  void step(raft::Message message, LogTime time = {});
  // False: step() would drop this message, because the replica has enough entries to store or to apply.
  bool has_room_for(const raft::Message& message) const;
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

  // Asks for the read index of a batch that only reads; `call` is settled later. A follower accepts it, too.
  void read(Call& call);
  // Settles the calls that wait here, reads with kNotDone and proposals with kUnknown. For a replica that does not lead
  // and cannot apply entries.
  void give_up_calls();

  // Offers a snapshot whose files are durable and loaded. It replaces the state if Raft accepts `message`.
  void snapshot_received(raft::Message message, std::shared_ptr<CheckpointStore::Keep> checkpoint,
                         std::shared_ptr<kv::StateMachine> machine);

  // On a leader: a kAppend with committed entries after `after`, which the caller must deliver. kUnavailable: the
  // replica no longer leads. Also the errors of Followers::read(). Suspends.
  Result<raft::Message> append_for_repair(ReplicaId to, LogIndex after);
  // True if the replica may drop its log and state for this snapshot (core/raft/raft.h).
  bool may_drop_state_for(const raft::LogPosition& snapshot) const;
  void ask_to_drop_state(const raft::LogPosition& snapshot) { host_.lacks_room(*this, snapshot); }

  // Suspends until the log has a durable record of this replica. Create no file of the replica earlier: after a restart
  // the node would not know the replica, so the file would never be deleted.
  void wait_until_recorded() { log_.wait_until_durable(); }

  GroupId group() const { return config_.group; }
  ReplicaId id() const { return config_.raft.id; }
  const raft::Raft& raft() const { return raft_; }
  const kv::StateMachine& machine() const { return applier_.machine(); }
  Digests digests() const { return digest_marks_.with_current(machine()); }
  const LogClock& clock() const { return time_.clock(); }
  const LogWriter& log_writer() const { return log_; }
  Checkpointer& checkpointer() { return checkpointer_; }
  const Checkpointer& checkpointer() const { return checkpointer_; }
  Followers& followers() { return followers_; }
  const Followers& followers() const { return followers_; }
  Proposer& proposer() { return proposer_; }
  const Proposer& proposer() const { return proposer_; }
  ReadServer& reads() { return reads_; }
  Leadership& leadership() { return leadership_; }
  const Backlog& backlog() const { return backlog_; }
  bool leads() const { return leadership_.leads(); }
  // The entry before which this replica is halted (replay_guard.h); null: none. Such a replica does not lead or read.
  const FatalEntry* halt() const { return backlog_.halt(); }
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

  friend class ReplicaScheduler;
  friend class LogPin;

  Replica(const Shared& shared, ReplicaConfig config, const raft::Durable& durable, uint64_t checkpoint_id,
          kv::Checkpoint checkpoint, Beginning beginning);

  void wake() override {  // ReplicaOwner
    if (!retired_) replica_scheduler_.wants_turn(*this);
  }
  void take_another_time_slice() override;
  void entry_applied(const raft::Entry& entry) override;
  std::shared_ptr<ReplicaOwner> hold() override { return shared_from_this(); }
  void raft_changed() override {
    if (observer_ && !retired_) observer_->raft_changed(config_.raft.id.node(), config_.group, raft_);
    if (raft_observer_) raft_observer_->stepped();
  }

  ReplicaPart part() { return {*this, env_, config_, storage_, raft_, applier_}; }
  // Does all pending work. Does not suspend.
  Result<void> turn();
  void arm_timer();
  Result<void> process();
  void handle(raft::Ready ready);
  void send(const raft::Message& message, LogTime time);
  void persist(raft::Ready& ready);
  void install(const raft::LogPosition& position);
  void split(const kv::SplitRequest& request, std::unique_ptr<kv::StateMachine> child);
  void pass_fatal_entry();
  void note_leader();

  Env& env_;
  LogWriter& log_;
  Storage& storage_;
  ReplicaScheduler& replica_scheduler_;
  Transport& transport_;
  Host& host_;
  Observer* observer_;
  ReplicaConfig config_;
  PendingCalls calls_;
  Applier applier_;
  raft::Raft raft_;
  std::unique_ptr<RaftObserver> raft_observer_;  // may be null
  GroupTime time_;
  Followers followers_{part()};
  Checkpointer checkpointer_;
  Backlog backlog_;
  Proposer proposer_{part(), time_, log_, calls_, backlog_, followers_};
  ReadServer reads_{part(), time_, calls_, backlog_, proposer_, observer_};
  Leadership leadership_{part()};
  DigestMarks digest_marks_;
  const std::shared_ptr<bool> is_set_aside_ = std::make_shared<bool>(false);
  Epoch epoch_seen_;  // of the shard, and the version of the map, when host_ last heard of them
  uint64_t map_seen_ = 0;
  uint64_t seal_seen_ = 0;
  struct Tick : fiber::Timer {
    explicit Tick(Replica& r) : Timer([](Timer& t) { static_cast<Tick&>(t).replica.wake(); }), replica(r) {}
    Replica& replica;
  } tick_;

  std::vector<Staged> staged_;
  Term recovered_term_;  // when the process started; for Probe::election_during_recovery
  bool heard_leader_ = false;
  bool has_put_off_applying_ = false;
  ReplicaScheduler::Listed listed_;
};

// The shard map as it will be after the replica `meta` of the meta group has applied all entries in its log, including
// entries that are not committed yet.
[[nodiscard]] shard::Map map_ahead(const Replica& meta);

}  // namespace mneme::replica
