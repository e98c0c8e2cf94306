#include "core/replica/proposer.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/kv/entries/internal.h"
#include "core/kv/table/table.h"
#include "core/replica/long_requests.h"
#include "core/replica/unit_budget.h"
#include "core/store/busy_leader.h"
#include "core/store/probes.h"

namespace mneme::replica {

Result<raft::LogPosition> Proposer::append_batch(std::string payload, bool is_staged) {
  const size_t memory = storage_.budgets.smallest_of(raft_.memberships().now());
  kv::EntryLimits stamped = entry_limits(storage_.collection_limit_kib, memory, env_.tuning);
  stamped.is_cached = !is_staged && machine().has_cached(payload, stamped.unit_kib * limits::kKiB);
  kv::set_limits(payload, stamped);
  payload = time_.stamp(std::move(payload));
  std::vector<std::shared_ptr<const std::string>> parts;
  if (is_staged) parts = kv::staged_entries(payload, env_.tuning.staged_bytes);
  auto position = is_staged ? raft_.propose_all(parts, env_.clock.now())
                            : raft_.propose(std::make_shared<const std::string>(std::move(payload)), env_.clock.now());
  owner_.raft_changed();
  return position;
}

bool Proposer::has_room_for_long(const Call& call) const {
  const auto adds_record = [](const Request* request) { return request->spec->is(kv::kAddsRecord); };
  if (storage_.pressure.is_too_high_to_commit(env_.tuning) && std::ranges::any_of(call.requests, adds_record)) {
    env_.trace.reached(Probe::commit_waited_for_records);
    return false;
  }
  return !storage_.pressure.is_too_high_to_lead(log_.waiting_bytes());
}

void Proposer::propose(Call& call) {
  CHECK(call.writes);
  if (owner_.is_retired()) return call.settle(Outcome::kNotDone, kReplicaGone);
  // Refuse here: the state machine would answer with an error reply, but parts of a multi-slot command need kNotDone.
  if (!machine().shard().begun()) return refuse_call(call, raft_, "the shard is not ready yet");
  // The entry would be refused, too, but its outcome is lost if the group is retired first.
  const auto passes_seal = [](const Request* request) { return request->spec->is(kv::kPassesSeal); };
  if (machine().seal() != 0 && !std::ranges::all_of(call.requests, passes_seal))
    return refuse_call(call, raft_, "the shard is sealed for a reshard");
  // A leader that has removed itself steps down when that is committed, and would never hear of later entries.
  if (raft_.status().role == raft::Role::kLeader && !raft_.memberships().now().votes(config_.raft.id))
    return refuse_call(call, raft_, "the leader is leaving the shard");
  // Internal commands go on, because the steps of a commit hold locks.
  const auto is_internal = [](const Request* request) { return request->spec->is(kv::kInternal); };
  if (followers_.pauses_writers() && std::ranges::none_of(call.requests, is_internal)) {
    env_.trace.reached(Probe::writer_paused_for_repair);
    return refuse_call(call, raft_, kWritesOutrunRepair);
  }
  std::string payload = call.payload.empty() ? call.encoded() : std::string(call.payload);
  if (payload.size() > env_.tuning.long_request_bytes && !has_room_for_long(call))
    return refuse_call(call, raft_, kTooManyLongWrites);
  // The shard map is read from entries that are not applied yet, so its changes stay whole.
  const auto changes_map = [](const Request* request) { return kv::map_command_of(request->args()).has_value(); };
  const bool is_staged =
      kv::needs_staging(payload.size(), call.rules(), env_.tuning) && std::ranges::none_of(call.requests, changes_map);
  const int timeouts = timeouts_to_apply(call.requests, payload.size());
  const Result<raft::LogPosition> position = append_batch(std::move(payload), is_staged);
  if (!position) return refuse_call(call, raft_, position.error().message);
  if (timeouts > 0)
    backlog_.lag.excuse(position->index, env_.clock.now() + (1 + timeouts) * config_.raft.election_timeout);
  calls_.add_proposal(call, *position);
  backlog_.note_pressure();
  owner_.wake();
}

bool Proposer::has_change_pending() const {
  return raft_.memberships().index() > machine().applied() || raft_.memberships().now().joint() ||
         internal_entry_ > machine().applied();
}

void Proposer::propose_internal(const std::vector<std::string>& words) {
  const std::vector<std::string_view> args(words.begin(), words.end());
  kv::BatchBuilder builder({.epoch = machine().shard().epoch});
  builder.add({}, args);
  auto position =
      raft_.propose(std::make_shared<const std::string>(time_.stamp(std::move(builder).finish())), env_.clock.now());
  owner_.raft_changed();
  if (!position) return;
  internal_entry_ = position->index;
  owner_.wake();
}

Result<void> Proposer::change(const raft::Change& change) {
  auto begun = raft_.propose_change(change, env_.clock.now());
  owner_.raft_changed();
  owner_.wake();
  if (!begun) return std::unexpected(std::move(begun).error());
  return {};
}

void Proposer::propose_time() {
  CHECK(raft_.status().role == raft::Role::kLeader);
  if (time_entry_) return;
  kv::BatchBuilder builder(kv::BatchHeader{});
  auto position =
      raft_.propose(std::make_shared<const std::string>(time_.stamp(std::move(builder).finish())), env_.clock.now());
  if (position) time_entry_ = position->index;
}

// A collection that is never written would otherwise stay flat, and be loaded whole again and again.
void Proposer::propose_conversion(uint32_t cluster_version) {
  kv::Table& table = applier_.machine().table();
  const kv::Miss flat = *std::exchange(table.loaded_flat, std::nullopt);
  const kv::Generation generation =
      generation_of(table.contents.keys.record_of(kv::HashedKey(flat.key, flat.space, table.slot_rules)));
  if (!rules_of(cluster_version).paged_values || generation == kv::Generation() || generation.is_paged() ||
      storage_.is_short_of_space)
    return;
  kv::BatchBuilder batch({.cluster_version = cluster_version, .epoch = machine().shard().epoch});
  batch.add({.database = table.contents.keys.spaces.database_of(flat.space)},
            std::array<std::string_view, 2>{"mneme.convert", flat.key});
  if (append_batch(std::move(batch).finish(), /*is_staged=*/false)) owner_.wake();
}

}  // namespace mneme::replica
