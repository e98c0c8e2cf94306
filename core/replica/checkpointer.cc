#include "core/replica/checkpointer.h"

#include <fmt/format.h>

#include "core/base/store_probes.h"
#include "core/base/store_sites.h"
#include "core/replica/replica.h"
#include "core/wal/record.h"

namespace mneme::replica {

namespace {

constexpr Duration kSlowestCheckpoint = 1s;  // upper bound of the pause that Site::kSlowCheckpoint draws

// About the size of the entry's record in the log.
size_t log_bytes(const raft::Entry& entry) { return entry.payload_bytes() + 64; }

// The last entry that may leave memory when a checkpoint covers the log up to `covered`. Before that index, at most
// `keep` entries stay, of at most `keep_bytes` together.
LogIndex last_to_forget(const raft::Raft& raft, LogIndex covered, uint64_t keep, size_t keep_bytes) {
  uint64_t last = covered.value;
  for (size_t bytes = 0; keep > 0 && last >= raft.log().first().value; --keep, --last) {
    bytes += log_bytes(raft.log().at(LogIndex(last)));
    if (bytes > keep_bytes) break;
  }
  return LogIndex(last);
}

}  // namespace

Checkpointer::Checkpointer(Env& env, const ReplicaConfig& config, LogWriter& log, raft::Raft& raft,
                           const Applier& applier, Requests requests, const raft::LogPosition& start, uint64_t id,
                           std::unique_ptr<LogPin> parent)
    : env_(env),
      config_(config),
      log_(log),
      raft_(raft),
      applier_(applier),
      requests_(std::move(requests)),
      store_(env_, config_.directory),
      start_(start),
      id_(id),
      parent_(std::move(parent)) {
  if (id_ == 0) return;
  raft_.checkpoint_available(start_);
  recorded_ = store_.keep(id_);
  // Format version 1 had no configuration. Followers cannot use such a checkpoint, so the next entry is followed by a
  // new one.
  if (applier_.machine().configuration().empty()) doubtful_ = id_;
}

Checkpointer::~Checkpointer() = default;

void Checkpointer::retire() {
  retired_ = true;
  if (auto asked = std::exchange(appending_again_, nullptr)) asked->done.set(false);
  parent_ = nullptr;
}

bool Checkpointer::is_due() const { return parent_ || applied_bytes_ >= config_.checkpoint_log_bytes; }

void Checkpointer::applied(const raft::Entry& entry) { applied_bytes_ += log_bytes(entry); }

void Checkpointer::entries_applied(bool any) {
  if (applied_bytes_ >= config_.checkpoint_log_bytes ||
      (any && (doubtful_ == id_ || env_.random.rarely(Site::kEarlyCheckpoint, applier_.machine().applied().value))))
    requests_.checkpoint();
}

void Checkpointer::renew(uint64_t id) {
  if (id != id_) return;
  doubtful_ = id;
  env_.trace.reached(Probe::checkpoint_renewed);
  if (applier_.machine().applied() > start_.index) requests_.checkpoint();
}

void Checkpointer::installed(const raft::LogPosition& position, uint64_t id) {
  start_ = position;
  id_ = id;
  applied_bytes_ = 0;
}

void Checkpointer::recorded(std::shared_ptr<CheckpointStore::Keep> checkpoint) {
  recorded_ = std::move(checkpoint);
  parent_ = nullptr;
}

void Checkpointer::unpin() {
  --pins_;
  if (!retired_ && !is_pinned() && is_due()) requests_.checkpoint();
}

// --- Old segments of the log

void Checkpointer::leave_old_segments(uint64_t most_bytes) {
  if (retired_) return;
  if (!appending_again_) appending_again_ = std::make_shared<Appending>(env_.scheduler, most_bytes);
  const std::shared_ptr<Appending> asked = appending_again_;  // this object may be destroyed during the wait
  requests_.turn();
  asked->done.wait();
}

// Appends the entries after the checkpoint again, at the end of the log. At the end of a turn Raft has handed out all
// of its entries, so each entry in memory equals the one that the log has, or will have when everything encoded so far
// is durable. The new records therefore replace each entry by itself. The old segments are needed, and stay, until the
// new records are durable.
void Checkpointer::append_again() {
  if (!appending_again_) return;
  if (raft_.has_ready()) return requests_.turn();
  const std::shared_ptr<Appending> asked = std::exchange(appending_again_, nullptr);
  // A checkpoint that is being taken may have its record in the log already, and no entry that it covers may follow
  // that record. Afterwards there are fewer entries to append again, or none.
  if (taking_ || is_pinned()) return asked->done.set(false);
  CHECK(raft_.log().first() <= start_.index.next());
  std::vector<raft::Entry> entries;
  uint64_t bytes = 0;
  for (LogIndex index = start_.index.next(); index <= raft_.log().last(); index = index.next()) {
    entries.push_back(raft_.log().at(index));
    bytes += wal::kEntryRecordBytes + entries.back().payload_bytes();
    if (bytes > asked->most_bytes) {
      if (applier_.machine().applied() > start_.index) requests_.checkpoint();
      return asked->done.set(false);
    }
  }
  if (entries.empty()) return asked->done.set(false);
  log_.batch_of_its_own().entries(config_.group, config_.raft.id.generation(), entries);
  env_.trace.reached(Probe::lagging_group_rewritten);
  log_.when_durable([asked] { asked->done.set(true); });
}

// --- Taking a checkpoint

bool Checkpointer::is_covered(LogIndex index) const {
  return index < start_.index || (index == start_.index && id_ != 0);
}

Result<void> Checkpointer::take(std::shared_ptr<void> owner) {
  if (retired_ || is_pinned()) return {};
  taking_ = true;
  auto taken = write(std::move(owner));
  taking_ = false;
  return taken;
}

Result<void> Checkpointer::write(std::shared_ptr<void> owner) {
  const std::shared_ptr<kv::StateMachine> machine = applier_.shared_machine();  // a snapshot may replace it meanwhile
  struct Interrupted {
    Env& env;
    bool completed = false;
    ~Interrupted() {
      if (!completed) env.trace.reached(Probe::checkpoint_interrupted);
    }
  } interrupted{env_};
  const std::shared_ptr<CheckpointStore::Keep> checkpoint = store_.keep_next();
  const uint64_t id = checkpoint->id();
  applied_bytes_ = 0;
  doubtful_ = UINT64_MAX;
  std::unique_ptr<CheckpointStore::Part> part;
  raft::LogPosition position;
  {
    // The writer preserves the state as it is now. From here on this fiber suspends.
    kv::CheckpointWriter writer(*machine, applier_.term(), config_.checkpoint_chunk_bytes);
    position = {writer.index(), writer.term()};
    part = TRY(store_.create(id));
    if (env_.random.rarely(Site::kSlowCheckpoint, position.index.value))
      env_.clock.sleep_for(env_.scheduler,
                           env_.random.draw_below(kSlowestCheckpoint, Site::kSlowCheckpoint, position.index.value, 0));
    for (;;) {
      std::string chunk = writer.next_chunk(config_.checkpoint_chunk_bytes);
      if (chunk.empty()) break;
      TRY(part->write(chunk));
    }
  }
  TRY(part->finish());
  // A newer snapshot was installed meanwhile. The next checkpoint removes this file.
  if (retired_ || is_covered(position.index)) return {};
  env_.trace.reached(Probe::checkpoint_written);
  log_.batch().checkpoint(config_.group, position, id);
  // Shared, because this fiber may be cancelled before the callback runs.
  auto durable = std::make_shared<fiber::Promise<bool>>(env_.scheduler);
  log_.when_durable([this, owner, checkpoint, durable] {
    recorded(checkpoint);
    durable->set(true);
  });
  durable->wait();
  if (retired_) return {};
  if (!is_covered(position.index)) {
    start_ = position;
    id_ = id;
    forget_covered(position);
  }
  TRY(store_.remove_others());
  TRY(log_.log().free_segments());
  interrupted.completed = true;
  env_.trace.reached(Probe::checkpoint_completed);
  env::log(env_.trace, env::Level::kInfo, "replica", "checkpoint {} of group {} at index {}, {} bytes", id,
           config_.group.value, position.index.value, part->bytes());
  return {};
}

void Checkpointer::forget_covered(const raft::LogPosition& position) {
  log_.log().covered(config_.group, position.index);
  raft_.checkpoint_available(position);
  const uint64_t keep = env_.random.rarely(Site::kEagerCompact, position.index.value) ? 0 : config_.keep_entries;
  raft_.compact(last_to_forget(raft_, position.index, keep, config_.checkpoint_log_bytes));
}

}  // namespace mneme::replica
