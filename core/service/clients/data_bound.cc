#include "core/service/clients/data_bound.h"

#include "core/kv/table/table.h"
#include "core/store/probes.h"

namespace mneme::node {

void DataBound::take(const DataVerdict& verdict) {
  if (verdict.bytes < verdict_.bytes) gives_up_at_ = kNever;
  verdict_ = verdict;
  stale_at_ = env_.clock.now() + 3 * config_.election_timeout;
  summed_at_ = Instant{INT64_MIN};
  changed_.notify_all();
}

DataVerdict DataBound::current() const {
  const shard::Eviction& settings = map_.map().eviction();
  if (env_.clock.now() < stale_at_ && verdict_.revision == settings.revision) return verdict_;
  if (settings.max_data == 0) return {};
  return {.ceiling = settings.evicts() ? ceiling_above(settings.max_data) : settings.max_data,
          .can_evict = settings.evicts()};
}

// Leaves out replicas that lag, because they may still have keys that were evicted since.
uint64_t DataBound::own_bytes() const {
  if (env_.clock.now() < summed_at_ + 1ms) return own_bytes_;
  summed_at_ = env_.clock.now();
  own_bytes_ = 0;
  for (const auto& [group, replica] : replicas_.all()) {
    const raft::Status& status = replica->raft().status();
    if (replica->machine().seal() != 0 || map_.map().is_retired(group)) continue;
    if (status.leader && replica->machine().applied().value + env_.tuning.caught_up_entries >= status.commit.value)
      own_bytes_ += replica->machine().table().totals().bytes;
  }
  return own_bytes_;
}

uint64_t DataBound::bytes() const { return std::max(current().bytes, own_bytes()); }

bool DataBound::refuses_writes() const {
  if (!map_.map().eviction().is_on() || !is_exceeded()) return false;
  return !current().can_evict || env_.clock.now() < refused_at_ + 3 * config_.election_timeout;
}

bool DataBound::wait_for_room() {
  const Instant last = env_.clock.now() + 4 * config_.request_timeout;
  while (is_exceeded()) {
    gives_up_at_ = std::min(gives_up_at_, env_.clock.now() + config_.request_timeout);
    const Instant until = std::min(gives_up_at_, last);
    if (!current().can_evict || env_.clock.now() >= until) {
      refused_at_ = env_.clock.now();
      return false;
    }
    env_.trace.reached(Probe::write_waited_for_eviction);
    changed_.wait_until(env_.clock.timers(), std::min(until, env_.clock.now() + config_.heartbeat_interval),
                        [this] { return !is_exceeded() || !current().can_evict; });
  }
  gives_up_at_ = kNever;
  return true;
}

}  // namespace mneme::node
