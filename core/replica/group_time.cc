#include "core/replica/group_time.h"

#include <algorithm>
#include <cstdlib>

#include "core/kv/table/table.h"

namespace mneme::replica {

// Estimates log time from the last entry that has a wall time or, without one, from the state.
LogClock GroupTime::after_start(Env& env, const kv::StateMachine& machine, const std::vector<raft::Entry>& entries) {
  int64_t log_ms = machine.store().log_time_ms();
  int64_t wall_ms = machine.store().log_time_ms() + machine.store().wall_minus_log_ms();
  for (auto entry = entries.rbegin(); entry != entries.rend(); ++entry) {
    if (entry->kind != raft::EntryKind::kData) continue;
    if (auto batch = kv::BatchReader::open(*entry->payload); batch && batch->header().wall_time_ms > 0) {
      log_ms = std::clamp<int64_t>(batch->header().log_time_ms, 0, limits::kMaxTimeMs);
      wall_ms = batch->header().wall_time_ms;
      break;
    }
  }
  return LogClock(LogClock::reckon(log_ms, wall_ms, env.clock.wall()), env.clock.now(), env.tuning.fresh_log_time);
}

bool GroupTime::is_leading() const {
  return raft_.status().role == raft::Role::kLeader && raft_.status().term == led_term_;
}

// A leader's estimate is fresh however long its group was quiescent.
void GroupTime::refresh_if_leading() {
  if (is_leading()) clock_.refresh(env_.clock.now());
}

void GroupTime::hear(LogTime time) {
  refresh_if_leading();
  if (is_leading()) return clock_.hear_as_leader(led_term_, time, env_.clock.now());
  clock_.hear(time, env_.clock.now());
}

int64_t GroupTime::now() {
  refresh_if_leading();
  const Instant now = env_.clock.now();
  if (raft_.status().role == raft::Role::kLeader && led_term_ != raft_.status().term) {
    led_term_ = raft_.status().term;
    int64_t latest = applier_.machine().store().log_time_ms();
    // The log of a new leader may have entries that are not applied yet.
    for (LogIndex index = raft_.log().last(); index >= raft_.log().first() && index > applier_.machine().applied();
         index = index.prev()) {
      const raft::Entry& entry = raft_.log().at(index);
      if (entry.kind != raft::EntryKind::kData) continue;
      if (auto batch = kv::BatchReader::open(*entry.payload)) latest = std::max(latest, batch->header().log_time_ms);
      break;
    }
    clock_.lead(led_term_, std::min(latest, limits::kMaxTimeMs), now);
  }
  return clock_.read(now);
}

LogTime GroupTime::known() {
  (void)now();  // a new leader knows log time from here on
  return clock_.known(env_.clock.now());
}

int64_t GroupTime::wall_ms() const { return std::clamp(env_.clock.wall().ms, int64_t{1}, limits::kMaxTimeMs); }

std::string GroupTime::stamp(std::string payload) {
  kv::set_times(payload, now(), wall_ms());
  return payload;
}

bool GroupTime::wall_has_moved() {
  const kv::StateMachine& machine = applier_.machine();
  return machine.table().totals().has_expiries() &&
         std::abs(wall_ms() - now() - machine.store().wall_minus_log_ms()) > kv::kMaxWallDeviationMs;
}

}  // namespace mneme::replica
