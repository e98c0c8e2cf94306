#include "core/service/upkeep/reshard/resharding.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"

namespace mneme::node {

shard::BeginReshard Resharding::plan(uint32_t shards, const shard::SlotRules& rules, uint64_t max_pause_ms) const {
  const shard::Map& map = local_.map.map();
  const auto works = [this](NodeId node) {
    return local_.peers.liveness.is_heard(node) && local_.peers.liveness.symptoms_of(node).severity() == 0;
  };
  shard::ReshardPlan plan{shards, rules, max_pause_ms, local_.identity.node};
  for (const bool wanted : {true, false})
    for (const auto& [id, node] : map.nodes())
      if (node.state == shard::NodeState::kUp && works(id) == wanted &&
          (wanted || plan.nodes.size() < map.replication_factor()))
        plan.nodes.push_back(id);
  std::ranges::sort(plan.nodes);
  std::map<NodeId, size_t> sources_of;
  for (const auto& [group, shard] : map.shards()) {
    if (group == shard::kMetaGroup) continue;
    const NodeId leader = shard.last_report.leader;
    const auto cost = [&](const shard::Member& member) {
      const NodeId node = member.replica.node;
      return std::tuple(!works(node), member.role == shard::Role::kLearner, sources_of[node], node == leader);
    };
    plan.sources.push_back({group, std::ranges::min(shard.configuration(), {}, cost).replica.node});
    ++sources_of[plan.sources.back().node];
  }
  return {map.layout().attempts, std::move(plan)};
}

Result<void> Resharding::tell(const shard::Command& command) {
  auto answers = TRY(reconciler_.tell({command}, local_.env.clock.now() + local_.config.request_timeout));
  TRY(std::move(answers.front()));
  return {};
}

Result<uint64_t> Resharding::begin(const shard::BeginReshard& command) {
  const uint64_t attempt = command.attempts + 1;
  driven_.insert(attempt);
  const fiber::Finally end(local_.env.scheduler, [&] { driven_.erase(driven_.find(attempt)); });
  TRY(tell(command));
  if (!await_staged_shards(attempt) || scope_ == nullptr) return attempt;
  driven_.insert(attempt);
  scope_->spawn("reshard", [this, attempt] { drive(attempt); });
  return attempt;
}

Result<void> Resharding::abort() {
  const uint64_t attempt = local_.map.map().layout().attempts;
  if (!local_.map.map().layout().staged) return fail(ErrorCode::kRefused, "no reshard is under way");
  TRY(tell(shard::EndReshard{attempt,
                             {.outcome = shard::ReshardOutcome::kGivenUp, .reason = "an operator has aborted it"}}));
  const Instant deadline = local_.env.clock.now() + local_.config.request_timeout;
  while (local_.map.map().layout().is_under_way(attempt) && local_.env.clock.now() < deadline)
    local_.map.wait_for_change(local_.map.version(), deadline);
  return {};
}

// Returns false if this node's map has not shown the attempt in time, or shows its end.
bool Resharding::await_staged_shards(uint64_t attempt) {
  const Instant deadline =
      local_.env.clock.now() + 2 * local_.config.election_timeout + 2 * local_.env.tuning.map_repeat;
  while (local_.map.map().layout().attempts < attempt && local_.env.clock.now() < deadline)
    local_.map.wait_for_change(local_.map.version(), deadline);
  return local_.map.map().layout().is_under_way(attempt);
}

void Resharding::drive(uint64_t attempt) {
  CHECK(driven_.contains(attempt));
  if (local_.map.map().layout().is_under_way(attempt))
    ReshardDriver(local_, router_, reconciler_, std::bind_front(&Resharding::ask, this, attempt)).run();
  driven_.erase(driven_.find(attempt));
}

void Resharding::copy(uint64_t attempt, const std::shared_ptr<CopyStatus>& status) {
  CHECK(status->step == CopyStatus::Step::kFirstPass);  // each copier starts once
  if (!await_staged_shards(attempt)) {
    *status = {.step = CopyStatus::Step::kFailed, .note = "its shard map is out of date"};
    return;
  }
  CHECK(local_.map.map().layout().attempts == attempt);  // the copier takes its attempt from the map
  ShardCopier copier(local_, router_.calls(), *status);
  copier_ = &copier;
  const fiber::Finally end(local_.env.scheduler, [&] { copier_ = copier_ == &copier ? nullptr : copier_; });
  copier.run();
}

void Resharding::watch() {
  Instant confirmed_at = local_.env.clock.now();
  for (uint64_t attempt = 0; local_.map.map().layout().staged;) {
    if (attempt != local_.map.map().layout().attempts) {
      attempt = local_.map.map().layout().attempts;
      confirmed_at = local_.env.clock.now();
    }
    const NodeId driver = local_.map.map().layout().staged->plan.driver;
    if (local_.replicas.has_leader_of(shard::kMetaGroup)) {
      const std::set<NodeId> asked{driver};
      const ReshardDriver::Statuses statuses = ask(attempt, /*starts=*/false, &asked);
      const auto told = statuses.find(driver);
      if (told != statuses.end() && told->second.drives)
        confirmed_at = local_.env.clock.now();
      else if (told != statuses.end() || local_.env.clock.now() > confirmed_at + local_.config.election_timeout)
        (void)tell(
            shard::EndReshard{attempt, {.reason = fmt::format("n{}, which has begun it, has failed", driver.value)}});
    } else if (local_.peers.liveness.is_heard(driver)) {
      confirmed_at = local_.env.clock.now();
    }
    local_.env.clock.sleep_for(local_.env.scheduler, local_.config.heartbeat_interval);
  }
}

ReshardDriver::Statuses Resharding::ask(uint64_t attempt, bool starts, const std::set<NodeId>* only) {
  std::string request(1, kRequestTag);
  Writer(request).u64(attempt);
  Writer(request).u8(starts ? 1 : 0);
  std::vector<std::string> answers = local_.peers.broadcast.ask(request, only);
  answers.push_back(answer(request));
  ReshardDriver::Statuses statuses;
  for (const std::string& bytes : answers)
    if (const std::optional<CopyStatus> status = CopyStatus::decode(bytes)) statuses[status->node] = *status;
  return statuses;
}

std::string Resharding::answer(std::string_view request) {
  Reader in(request.substr(1));
  const uint64_t attempt = in.u64();
  if (in.u8() != 0 && in.ok() && scope_ != nullptr && attempt > copied_attempt_) {
    copied_attempt_ = attempt;
    copy_status_ = std::make_shared<CopyStatus>(CopyStatus{.step = CopyStatus::Step::kFirstPass});
    scope_->spawn("copier", [this, attempt, status = copy_status_] { copy(attempt, status); });
  }
  if (!local_.ready) return {};
  CopyStatus status = attempt != 0 && attempt == copied_attempt_ ? *copy_status_ : CopyStatus();
  status.node = local_.identity.node;
  status.drives = driven_.contains(attempt);
  status.live_bytes = census_.disk_use().live;
  // The attempt ends before the node would refuse the writes of clients.
  const uint64_t kept_free = clients_.memory.disk.needed_bytes() + clients_.memory.disk.working_bytes() / 2;
  const uint64_t free_bytes = local_.env.disk.free_bytes();
  status.free_bytes = free_bytes - std::min(free_bytes, kept_free);
  return status.encoded();
}

}  // namespace mneme::node
