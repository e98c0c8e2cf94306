// What a replica does while it is halted before a fatal entry (replay_guard.h).
#include <algorithm>

#include "core/replica/replica.h"
#include "core/wal/record.h"

namespace mneme::replica {

const FatalEntry* Replica::halt() const { return guard_ != nullptr ? guard_->halt_of(config_.group) : nullptr; }

void Replica::review_halt() {
  raft_.abstain(halt() != nullptr);
  wake();
}

// Raft ignores a snapshot whose last entry is in the log. Here it takes the place of the entries up to there, like a
// checkpoint of this replica, so the later entries stay.
void Replica::pass_fatal_entry() {
  const auto staged = std::ranges::find_if(staged_, [this](const Staged& one) {
    return halt() != nullptr && one.position.index >= halt()->index && !backlog_.empty() &&
           one.position.index >= backlog_.front().index && one.position.index <= backlog_.back().index;
  });
  if (staged == staged_.end()) return;
  const raft::LogPosition position = staged->position;
  log_.batch().checkpoint(config_.group, position, staged->checkpoint->id());
  log_.when_durable([this, self = shared_from_this(), position, checkpoint = staged->checkpoint] {
    if (retired_) return;
    checkpointer_.recorded(checkpoint);
    log_.log().covered(config_.group, position.index);
  });
  std::deque<raft::Entry> later = std::move(backlog_);
  install(position);
  raft_.compact(position.index);
  raft_changed();
  for (raft::Entry& entry : later) {
    if (entry.index <= position.index) continue;
    backlog_bytes_ += entry.payload_bytes();
    backlog_.push_back(std::move(entry));
  }
  wake();
}

}  // namespace mneme::replica
