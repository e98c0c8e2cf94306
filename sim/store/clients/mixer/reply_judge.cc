#include "sim/store/clients/mixer/reply_judge.h"

#include "core/kv/table/entry_clock.h"
#include "core/store/probes.h"
#include "sim/world/machine.h"

namespace mneme::sim {

namespace {

constexpr int64_t kRoundingMs = 2;        // The rounding error of log time at each start of a node.
constexpr int64_t kBetweenShardsMs = 20;  // A transaction treats two shards' clocks as equal within this margin.

types::Access access_of(const types::Words& command) { return types::rows_by_name().at(command[0])->access; }

bool has_refusal_for_memory(const protocol::Reply& reply) {
  return (reply.kind == protocol::Reply::Kind::kError && reply.text.contains("OOM ")) ||
         std::ranges::any_of(reply.elements, has_refusal_for_memory);
}

}  // namespace

int64_t ReplyJudge::now_ms() const { return kEpochMs + world_->now() / kMillisecond; }

// In a cluster, clocks may stand still for the whole run, and two wall clocks measure each time without a majority.
int64_t ReplyJudge::clock_error_ms() const {
  ClockErrors errors;
  int64_t starts = 0;
  for (uint32_t m = 1; m <= world_->machine_count(); ++m) {
    errors.add(world_->machine(m).clock_errors());
    starts += static_cast<int64_t>(world_->machine(m).boots());
  }
  if (server_.is_private) return kRoundingMs * starts + (server_.is_sharded ? kBetweenShardsMs : 0);
  return std::min(1000 + world_->now() / kMillisecond + 2 * starts * errors.wall_ms, types::kLargestClockErrorMs);
}

bool ReplyJudge::has_new_eviction() {
  for (; evicted != nullptr && taken_evictions_ < evicted->size(); ++taken_evictions_)
    if ((*evicted)[taken_evictions_].key.starts_with(tag_)) return true;
  return false;
}

void ReplyJudge::take_evictions() {
  for (; has_new_eviction(); ++taken_evictions_)
    model.evict((*evicted)[taken_evictions_].database, (*evicted)[taken_evictions_].key);
}

void ReplyJudge::ran_since(int64_t sent_ms, bool is_transaction) {
  is_blind_ |= has_new_eviction();
  const int64_t error_ms = clock_error_ms();
  clock_ = {.now = {types::Range{sent_ms, now_ms()}.widened(error_ms), is_transaction ? ++transactions_ : 0},
            .wall_error_ms = error_ms + kv::kMaxWallDeviationMs,
            .move_error_ms = server_.is_sharded ? now_ms() - sent_ms + kBetweenShardsMs : 0};
  if (!model.set_clock(clock_) && !is_blind_) {
    is_blind_ = true;
    world_->trace().note(Probe::excused_ambiguous_replies);
  }
}

Result<void> ReplyJudge::record(const types::Words& command, const protocol::Reply& reply) {
  const size_t effects = model.effects().all.size();
  Result<void> verdict = model.check(command, reply);
  // The first rows of SCRIPT and SELECT are reads, but only the latter leaves the store as it is.
  if (command[0] != "SELECT" && (!verdict || access_of(command) != types::kReads || command[0] == "SCRIPT"))
    sent_.push_back({command, model.selected(), now_ms() - kEpochMs, model.effects().all.size() > effects});
  return verdict;
}

Result<void> ReplyJudge::check(const types::Words& command, const protocol::Reply& reply) {
  is_blind_ |= server_.has_memory_limit && has_refusal_for_memory(reply);
  if (is_blind_) return {};
  Result<void> verdict = record(command, reply);
  if (!verdict && command[0] != "SELECT")
    verdict.error().message += '\n' + explain_wrong_reply(sent_, tag_, tuning_, server_.release);
  return verdict;
}

void ReplyJudge::execute(const types::Words& command) {
  is_blind_ |=
      access_of(command) == types::kChooses || std::ranges::count(command, "~") > 0 || server_.has_memory_limit;
  if (!is_blind_) (void)record(command, {});
}

void ReplyJudge::set_release(types::Release release) {
  server_.release = release;
  model.set_release(release);
}

}  // namespace mneme::sim
