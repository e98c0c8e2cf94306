#include "core/service/upkeep/reshard/reshard_driver.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/store/probes.h"
#include "core/store/sites.h"
#include "core/transport/backoff.h"

namespace mneme::node {

namespace {

using Step = CopyStatus::Step;

// Passes get shorter while the copy catches up. After this many, no further gain is expected.
constexpr uint64_t kMaxPasses = 20;
constexpr int kTimeoutsWithoutProgress = 24;
constexpr Duration kPollInPause = 2ms;

template <class... Args>
std::unexpected<Error> interrupt_reshard(fmt::format_string<Args...> reason, Args&&... args) {
  return fail(ErrorCode::kUnavailable, fmt::format(reason, std::forward<Args>(args)...));
}

}  // namespace

ReshardDriver::ReshardDriver(const LocalNode& local, Router& router, Reconciler& reconciler, Ask ask)
    : local_(local),
      router_(router),
      reconciler_(reconciler),
      ask_(std::move(ask)),
      attempt_(local.map.map().layout().attempts),
      plan_(local.map.map().layout().staged->plan) {
  for (const auto& [group, shard] : local.map.map().staged_shards()) staged_.push_back(group);
  for (const auto& [group, node] : plan_.sources) {
    copiers_.insert(node);
    progress_[node] = {.advanced_at = now(), .answered_at = now()};
  }
}

void ReshardDriver::run() {
  const Duration max_pause = 1ms * plan_.max_pause_ms;
  ClusterBarrier barrier = router_.make_barrier(max_pause, /*stops_writes=*/false);
  shard::ReshardEnd how{.outcome = shard::ReshardOutcome::kCommitted};
  Result<void> copied = await_copiers();
  const bool has_paused = copied.has_value();
  if (has_paused) {
    const Instant begun = now();
    // The last quarter of the pause is for the decision, and for the clients' next attempts.
    copied = finish_copy(barrier, begun + max_pause * 3 / 4);
    how.pause_ms = static_cast<uint64_t>((now() - begun) / 1ms);
  }
  if (!copied) {
    const bool may_repeat = copied.error().code == ErrorCode::kUnavailable;
    how.outcome = may_repeat ? shard::ReshardOutcome::kInterrupted : shard::ReshardOutcome::kGivenUp;
    how.reason = copied.error().message.substr(0, shard::kMaxReasonBytes);
  }
  end(how);
  if (has_paused && local_.map.map().layout().number < attempt_) barrier.lift(now() + max_pause);
}

Result<void> ReshardDriver::await_copiers() {
  for (bool starts = true;; starts = false) {
    const Statuses statuses = ask_(starts, nullptr);
    TRY(check_copiers(statuses));
    for (const auto& [node, status] : statuses)
      if (status.free_bytes == 0 && std::ranges::count(plan_.nodes, node) > 0)
        return fail(ErrorCode::kNoSpace,
                    fmt::format("the disk of n{} has no room for a second copy of the data", node.value));
    if (TRY(can_pause(statuses))) break;
    local_.env.clock.sleep_for(local_.env.scheduler, local_.config.heartbeat_interval / 4);
  }
  // Only the meta group can end the pause. The read also waits for the commands for all shards that are under way.
  const replica::Request read = router_.calls().send(
      shard::kMetaGroup, replica::Request(std::vector<std::string>{"mneme.turn", std::to_string(INT64_MAX)}),
      now() + local_.config.request_timeout);
  if (!read.succeeded()) return interrupt_reshard("the shard map has no leader");
  return {};
}

Result<void> ReshardDriver::check_copiers(const Statuses& statuses) {
  if (!is_under_way()) return interrupt_reshard("the attempt has ended");
  for (auto& [node, progress] : progress_) {
    const auto found = statuses.find(node);
    if (found == statuses.end()) {
      if (now() < progress.answered_at + 2 * local_.config.election_timeout) continue;
      return interrupt_reshard("n{} has stopped answering while it copied", node.value);
    }
    const CopyStatus& status = found->second;
    progress.answered_at = now();
    if (status.rounds != progress.rounds) {
      progress.rounds = status.rounds;
      progress.advanced_at = now();
    }
    if (status.step == Step::kNone) return interrupt_reshard("n{} has restarted while it copied", node.value);
    if (status.step >= Step::kFailed)
      return fail(status.step == Step::kFailed ? ErrorCode::kUnavailable : ErrorCode::kTooLarge,
                  fmt::format("the copy on n{} has failed: {}", node.value, status.note));
    if (now() > progress.advanced_at + kTimeoutsWithoutProgress * local_.config.request_timeout)
      return interrupt_reshard("the copy on n{} makes no progress", node.value);
  }
  return {};
}

// The pause must cover the rest of one pass, and the whole of the next.
Result<bool> ReshardDriver::can_pause(const Statuses& statuses) const {
  bool all_are_quick = true;
  for (const NodeId node : copiers_) {
    const auto found = statuses.find(node);
    if (found == statuses.end() || found->second.passes == 0) return false;
  }
  for (const NodeId node : copiers_) {
    const CopyStatus& status = statuses.at(node);
    if (status.last_pass_ms <= plan_.max_pause_ms / (status.passes < kMaxPasses / 2 ? 16 : 3)) continue;
    all_are_quick = false;
    if (status.passes >= kMaxPasses)
      return fail(ErrorCode::kTimeout,
                  fmt::format("the pause would exceed {} ms: copying the keys that keep changing takes {} ms each "
                              "time, and the largest are {}; raise --max-pause, or wait until they are smaller",
                              plan_.max_pause_ms, status.last_pass_ms, status.note));
  }
  return all_are_quick;
}

// The barrier only makes success likely: it may expire at any time, and a shard with locks refuses its seal.
Result<void> ReshardDriver::finish_copy(ClusterBarrier& barrier, Instant deadline) {
  // Skip the barrier only in odd attempts: beside steady transactions, no attempt without it would succeed.
  const bool skips_barrier = attempt_ % 2 == 1 && local_.env.random.rarely(Site::kNoReshardBarrier, attempt_);
  if (!skips_barrier && !barrier.raise(deadline))
    return interrupt_reshard("a shard has not answered, or a transaction has not ended");
  TRY(seal(deadline));
  return settle(TRY(await_last_passes(deadline)), deadline);
}

Result<void> ReshardDriver::seal(Instant deadline) {
  ShardBatches batches;
  for (const auto& [group, node] : plan_.sources)
    batches[group].emplace_back(std::vector<std::string>{"mneme.seal", std::to_string(attempt_)});
  router_.calls().send(batches, deadline);
  for (const auto& [group, requests] : batches)
    if (requests.front().text != ":1\r\n")
      return interrupt_reshard("shard {} could not be sealed in time", group.value);
  return {};
}

Result<kv::Remainder> ReshardDriver::await_last_passes(Instant deadline) {
  for (;; local_.env.clock.sleep_for(local_.env.scheduler, kPollInPause)) {
    const Statuses statuses = ask_(/*starts=*/false, &copiers_);
    TRY(check_copiers(statuses));
    const auto late = std::ranges::find_if(
        copiers_, [&](NodeId node) { return !statuses.contains(node) || statuses.at(node).step != Step::kDone; });
    if (late != copiers_.end()) {
      if (now() < deadline) continue;
      return interrupt_reshard("the pause has reached its limit of {} ms before n{} had copied the last changes",
                               plan_.max_pause_ms, late->value);
    }
    kv::Remainder all = statuses.at(*copiers_.begin()).remainder;
    for (const NodeId node : copiers_)
      if (!all.merge(statuses.at(node).remainder))
        return interrupt_reshard("a command such as FLUSHDB or FUNCTION LOAD has reached only some shards");
    return all;
  }
}

Result<void> ReshardDriver::settle(const kv::Remainder& remainder, Instant deadline) {
  ShardBatches batches;
  for (const GroupId group : staged_)
    batches[group].emplace_back(
        std::vector<std::string>{"mneme.settle", std::to_string(attempt_), remainder.encoded()});
  router_.calls().send(batches, deadline);
  for (const auto& [group, requests] : batches)
    if (!requests.front().succeeded())
      return interrupt_reshard("the new shard {} has not answered in time", group.value);
  return {};
}

// The map takes the first decision that reaches it, which may be another node's.
void ReshardDriver::end(const shard::ReshardEnd& how) {
  while (is_under_way()) {
    const uint64_t version = local_.map.version();
    (void)reconciler_.tell({shard::EndReshard{attempt_, how}}, now() + local_.config.request_timeout);
    local_.map.wait_for_change(version, now() + local_.config.heartbeat_interval);
  }
  const bool has_committed = local_.map.map().layout().number == attempt_;
  local_.env.trace.reached(has_committed ? Probe::reshard_committed : Probe::reshard_aborted);
  if (has_committed)
    env::log(local_.env.trace, env::Level::kNotice, "shard",
             "reshard {} is complete: the cluster has {} shards, after a pause of {} ms", attempt_, plan_.shards,
             how.pause_ms);
  else
    env::log(local_.env.trace, env::Level::kNotice, "shard", "reshard {} has ended without effect: {}", attempt_,
             local_.map.map().layout().last_end.reason);
}

}  // namespace mneme::node
