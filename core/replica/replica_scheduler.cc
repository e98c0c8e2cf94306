#include "core/replica/replica_scheduler.h"

#include <algorithm>

#include "core/base/store_probes.h"
#include "core/replica/replica.h"

namespace mneme::replica {

namespace {
constexpr Duration kNoSpaceRetryPause = 1s;

void add(std::deque<Replica*>& queue, Replica& replica, bool& listed, fiber::Condition& waiting) {
  if (listed) return;
  listed = true;
  queue.push_back(&replica);
  waiting.notify_one();
}
}  // namespace

void ReplicaScheduler::wants_turn(Replica& replica) { add(turns_, replica, replica.listed_for_turn_, work_); }

void ReplicaScheduler::wants_checkpoint(Replica& replica) {
  if (replica.checkpointer_.taking()) {
    replica.checkpoint_again_ = true;
    return;
  }
  add(checkpoints_, replica, replica.listed_for_checkpoint_, checkpoint_due_);
}

void ReplicaScheduler::forget(Replica& replica) {
  if (std::exchange(replica.listed_for_turn_, false)) std::erase(turns_, &replica);
  if (std::exchange(replica.listed_for_checkpoint_, false)) std::erase(checkpoints_, &replica);
}

Result<void> ReplicaScheduler::run() {
  for (;;) {
    work_.wait_until([this] { return !turns_.empty(); });
    Replica& replica = *turns_.front();
    turns_.pop_front();
    replica.listed_for_turn_ = false;
    TRY(replica.turn());
  }
}

Result<void> ReplicaScheduler::run_checkpoints() {
  for (;;) {
    checkpoint_due_.wait_until([this] { return !checkpoints_.empty(); });
    // A shared_ptr, because the node may remove the replica meanwhile.
    const std::shared_ptr<Replica> replica = checkpoints_.front()->shared_from_this();
    checkpoints_.pop_front();
    replica->listed_for_checkpoint_ = false;
    auto taken = replica->checkpointer_.take(replica);
    if (std::exchange(replica->checkpoint_again_, false) && !replica->retired_) wants_checkpoint(*replica);
    if (taken) continue;
    env::log(env_.trace, env::Level::kWarn, "replica", "taking a checkpoint failed: {}", taken.error().message);
    // A full disk may get room again. After any other error the disk cannot be trusted, so the node ends.
    if (taken.error().code != ErrorCode::kNoSpace) return taken;
    env_.trace.reached(Probe::disk_full_met);
    TRY(replica->checkpointer_.store().remove_others());  // the unfinished file, so that others can use its room
    env_.clock.sleep_for(env_.scheduler, kNoSpaceRetryPause);
    if (!replica->retired_) wants_checkpoint(*replica);
  }
}

}  // namespace mneme::replica
