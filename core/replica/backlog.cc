#include "core/replica/backlog.h"

#include "core/base/check.h"
#include "core/kv/table/demand.h"
#include "core/store/probes.h"

namespace mneme::replica {

namespace {

// A follower accepts a backlog of this many long requests, however much the other shards of its node have to apply.
constexpr size_t kHarmlessRequests = 16;

}  // namespace

// Call before work that takes much memory. Any replica's flush makes room.
bool Backlog::waits_for_flush() {
  if (!checkpointer_.taking() && storage_.flush_queue.take_grant(config_.group)) return false;
  const bool has_long_logs = storage_.account.bytes(Consumer::kLogs) > storage_.read_budget.bytes / 3;
  return (storage_.cache->has_too_many_runs() || has_long_logs) &&
         storage_.flush_queue.wait(config_.group, owner_.wake_if_alive());
}

bool Backlog::may_begin(const raft::Entry& entry) {
  if (in_lane_) return false;
  if (machine().waiting()) return machine().waiting()->running == 0 && !checkpointer_.is_spilling();
  if (look_ahead_.is_loading(entry.index)) return false;
  const bool is_long = entry.payload_bytes() > env_.tuning.long_request_bytes;
  if (!checkpointer_.is_behind() && !(is_long && waits_for_flush()))
    return guard_ == nullptr || guard_->allows(config_.group, entry.index);
  env_.trace.reached(Probe::applying_waited_for_flush);
  return false;
}

Result<void> Backlog::apply(bool stops_at_unlock) {
  if (!entries_.empty()) {
    CHECK(entries_.back().index <= raft_.status().commit);
    CHECK(entries_.back().index <= raft_.log().persisted());
  }
  look_ahead_.advance(raft_.log(), applier_.shared_machine(), owner_.wake_if_alive());
  size_t entries = 0;
  size_t bytes = 0;
  const uint64_t work_before = machine().store().meter.total();
  for (size_t prefetched = 0; !entries_.empty() && may_begin(entries_.front());) {
    const raft::Entry& entry = entries_.front();
    const bool has_waited = machine().waiting() != nullptr;
    const size_t locks = machine().store().commits.locks.count();
    if (entries == prefetched) prefetched += applier_.prefetch(entries_);
    CHECK(machine().store().meter.lane() == nullptr);  // a slow read sees one state
    applier_.leads = leads();
    if (!machine().waits_for(kv::StateMachine::Wait::kLane)) TRY(applier_.apply(entry));
    if (machine().waiting()) {
      wait_in_entry();
      break;
    }
    CHECK(machine().applied() == entry.index);
    if (guard_ != nullptr) guard_->applied(config_.group);
    checkpointer_.applied(entry);
    owner_.entry_applied(entry);
    ++entries;
    bytes += entry.payload_bytes();
    bytes_ -= entry.payload_bytes();
    entries_.pop_front();
    // Reads and flushes need a moment between two entries. They would get none if the next entry began and had to wait.
    const bool has_worked = machine().store().meter.total() - work_before > env_.tuning.turn_work;
    const bool may_have_unlocked = stops_at_unlock && machine().store().commits.locks.count() < locks;
    if ((has_waited || has_worked || may_have_unlocked || bytes >= env_.tuning.turn_bytes) && !entries_.empty()) {
      owner_.take_another_time_slice();
      break;
    }
  }
  if (entries == 0) return {};
  CHECK(!entries_.empty() || bytes_ == 0);
  owner_.raft_changed();
  checkpointer_.entries_applied();
  look_ahead_.advance(raft_.log(), applier_.shared_machine(), owner_.wake_if_alive());
  storage_.tidy();
  return {};
}

// Gets what the first entry of the backlog waits for.
void Backlog::wait_in_entry() {
  using Wait = kv::StateMachine::Wait;
  if (machine().waits_for(Wait::kJobs)) {
    env_.trace.reached(Probe::entry_waited_for_files);
    return storage_.loader.load(machine().waiting(), applier_.shared_machine(), owner_.wake_if_alive());
  }
  storage_.tidy();
  if (machine().waits_for(Wait::kTurn)) return owner_.take_another_time_slice();
  if (machine().waits_for(Wait::kSpill)) return checkpointer_.ask_for_spill();
  CHECK(machine().waits_for(Wait::kLane));
  if (waits_for_flush()) return;
  const raft::Entry entry = entries_.front();  // a snapshot may empty the backlog meanwhile
  run_in_lane({
      .machine = applier_.shared_machine(),
      .is_wanted = [this, begun = &machine()] { return !owner_.is_retired() && &machine() == begun; },
      .run =
          [this, entry](kv::Lane& lane) {
            env_.trace.reached(Probe::slow_unit_run);
            return applier_.apply(entry, &lane);
          },
      .suspending = [this] { applier_.leave_call(); },
      .resumed = [this, entry] { applier_.find_call(entry); },
  });
}

void Backlog::run_in_lane(SlowLane::Task task) {
  CHECK(!in_lane_);
  in_lane_ = true;
  task.ended = [this, held = owner_.hold(), ended = std::move(task.ended)] {
    if (ended) ended();
    in_lane_ = false;
    held->wake();
  };
  storage_.slow_lane.add(std::move(task));
}

void Backlog::drop_through(LogIndex index) {
  for (; !entries_.empty() && entries_.front().index <= index; entries_.pop_front())
    bytes_ -= entries_.front().payload_bytes();
  CHECK(entries_.empty() || entries_.front().index == machine().applied().next());
  CHECK(!entries_.empty() || bytes_ == 0);
  look_ahead_.forget_from(LogIndex());
}

// A follower that applies more slowly than its leader would gather entries without bound. The leader sends them again.
bool Backlog::has_room_for(const raft::Message& append) const {
  if (storage_.pressure.is_too_high_to_follow() &&
      bytes_ + append.payload_bytes() > kHarmlessRequests * env_.tuning.long_request_bytes)
    return false;
  return bytes_ <= std::min(env_.tuning.backlog_bytes, std::max(storage_.cache->limit / 8, limits::kMaxAppendBytes));
}

bool Backlog::is_behind() const {
  // Raft elects by the log alone, and a new leader serves nothing until it has applied the entries of earlier terms.
  if (!leads()) return raft_.status().committed_in_term;
  if (in_lane_ && !machine().waiting()) return false;  // a slow read would begin again at the next leader
  if (lag.is_excused(env_.clock.now())) return false;
  // A flush or a load takes many calls to the disk, each of which may be too quick to count as sickness.
  return lag.lag(env_.clock.now()) > config_.raft.election_timeout;
}

void Backlog::note_lag(Instant now) {
  lag.note(now, machine().applied(), raft_.status().commit);
  // This threshold is below that of is_behind(), so a leader stays leader if an entry is slow on all replicas.
  if (lag.lag(now) > config_.raft.election_timeout / 2) storage_.lagged_at = now;
  const raft::Status& status = raft_.status();
  applier_.review_forwards(status.leader ? status.term : Term(), entries_, config_.raft.election_timeout);
}

// The backlog of a halted replica may stay for good, and must not stop the others.
void Backlog::note_pressure() {
  const WritePressure::Load load{raft_.status().uncommitted_bytes, bytes_, machine().store().commits.record_bytes()};
  storage_.pressure.change(load_, owner_.is_retired() || halt() != nullptr ? WritePressure::Load() : load);
}

}  // namespace mneme::replica
