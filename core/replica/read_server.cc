#include "core/replica/read_server.h"

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/machine/instant_reader.h"
#include "core/kv/replies/errors.h"
#include "core/kv/table/demand.h"
#include "core/replica/unit_budget.h"
#include "core/store/probes.h"

namespace mneme::replica {

namespace {

using Read = kv::ReadResult;

bool continues_transaction(const Request& request) {
  return (request.meta.flags & kv::kInTransaction) && !(request.meta.flags & kv::kLastOfTransaction);
}

Read read_one(kv::StateReader& reader, Request& request, size_t position, uint64_t seed,
              std::shared_ptr<kv::Demand>& demand) {
  request.text.clear();
  const Read read = reader.read(
      {*request.spec, request.args(), request.meta.database, position, mix(seed + position), request.meta.is_untouching,
       request.meta.has_shard_lock ? std::optional(request.meta.sequence) : std::nullopt},
      demand, request.text);
  request.refusal = reader.refusal();
  return read;
}

}  // namespace

// Answers as many requests as it can, or in the slow lane those of one unit, and returns why it has stopped.
Read ReadServer::answer_reads(Call& call, kv::Lane* lane) {
  CHECK(!call.answers_at_once);
  Call::Reads& reads = call.reads;
  storage_.cache->access_times.set_time(env_.clock.now());
  kv::Meter& meter = applier_.machine().table().meter;
  const kv::Meter::Terms terms{storage_.read_budget, env_.tuning.slow_work, lane, env_.tuning.turn_work};
  std::optional<kv::Meter::Attempt> unit;
  if (call.requests.size() - reads.answered > 1) applier_.prefetch(std::span(call.requests).subspan(reads.answered));
  Read stop = Read::kDone;
  size_t reply_bytes = reads.reply_bytes;
  uint64_t unit_begun = meter.total();
  kv::StateReader reader(
      applier_.machine(),
      {.now_ms = reads.now_ms, .cluster_version = call.cluster_version, .last_lock_id = reads.last_lock_id});
  for (size_t position = reads.answered; position < call.requests.size(); ++position) {
    Request& request = *call.requests[position];
    if (!unit) unit.emplace(meter, terms);
    // After a stop this only gathers the keys that the rest will need.
    if (stop != Read::kDone && (request.spec->lists() || meter.total() - unit_begun > env_.tuning.slow_work)) break;
    Read read = Read::kDone;
    if (reply_bytes > env_.tuning.reply_bytes) {
      request.settle(request.outcome, {});
      protocol::put_error(request.text, kv::kReplyTooLong);
    } else {
      read = read_one(reader, request, position, mix(calls_.contexts()), reads.demand);
    }
    applier_.reply_memory().keep(request, std::exchange(reply_bytes, reply_bytes + request.text.size()));
    if (stop == Read::kDone) stop = read;
    if (stop == Read::kTooSlow || stop == Read::kLocked) break;
    if (stop != Read::kDone || continues_transaction(request)) continue;
    reads.answered = position + 1;
    reads.reply_bytes = reply_bytes;
    reads.demand = nullptr;  // unpins, or a batch would hold all its keys; no key is evicted before this call ends
    reads.wasted_work = 0;
    reads.locked_until = kNever;
    storage_.announcer.lookups += reader.take_lookups();
    unit.reset();
    unit_begun = meter.total();
    if (lane != nullptr || meter.total() > time_slice_ends_at_) break;
  }
  reads.wasted_work += meter.total() - unit_begun;
  const bool has_tried_enough = stop == Read::kWaiting && !call.requests[reads.answered]->spec->lists() &&
                                (reads.wasted_work > 4 * env_.tuning.slow_work || reads.demand->has_pinned_enough());
  return has_tried_enough ? Read::kTooSlow : stop;
}

// `reply_bytes` is the size of the earlier requests' replies. Returns false if the script needs a log entry.
bool ReadServer::read_by_script(Request& script, int64_t now_ms, size_t reply_bytes) {
  kv::StateMachine& state = applier_.machine();
  if (state.store().commits.locks.of_shard() != nullptr) return false;  // its library may have been replaced
  kv::ScriptReader& reader = storage_.script_reader;
  const uint64_t work_before = reader.work();
  const uint64_t pick = fold(static_cast<uint64_t>(env_.clock.now().ns), work_before);
  uint64_t read_work = 0;
  kv::InstantReader keys(state, now_ms, pick, read_work, script.meta.is_untouching);
  std::optional<kv::Effects> effects =
      reader.run({*script.spec, script.args(), script.meta, pick, storage_.announcer.wanted(/*is_responsible=*/true)},
                 state.scripts(), keys, script.text);
  state.table().meter.spend_aside(reader.work() - work_before);
  const bool is_done = effects && applier_.reply_memory().has_room(*script.spec, script.text.size(), reply_bytes);
  env_.trace.reached(is_done ? Probe::script_read : Probe::script_read_declined);
  if (!is_done) return false;
  effects->lookups = keys.take_lookups();
  storage_.announcer.announce(*effects, /*is_responsible=*/true, script.connection);
  return true;
}

void ReadServer::answer_at_once(Call& call) {
  kv::Meter& meter = applier_.machine().table().meter;
  ReplyMemory& memory = applier_.reply_memory();
  const kv::Meter::Terms terms{storage_.read_budget, std::min(env_.tuning.turn_work, env_.tuning.slow_work)};
  const uint64_t last_work = meter.total() + env_.tuning.turn_work;
  storage_.cache->access_times.set_time(env_.clock.now());
  size_t reply_bytes = 0;
  for (size_t position = 0, prefetched = 0; position < call.requests.size(); ++position) {
    Request& request = *call.requests[position];
    if (meter.total() > last_work || reply_bytes > env_.tuning.batch_reply_bytes) {
      request.defer();
      continue;
    }
    if (position == prefetched && position + 1 < call.requests.size())
      prefetched += applier_.prefetch(std::span(call.requests).subspan(position));
    kv::StateReader reader(applier_.machine(), {call.reads.now_ms, call.cluster_version});
    std::shared_ptr<kv::Demand> demand;
    const auto read_by_command = [&] {
      const kv::Meter::Attempt attempt(meter, terms);
      return read_one(reader, request, position, mix(calls_.contexts()), demand) == Read::kDone &&
             memory.has_room(*request.spec, request.text.size(), reply_bytes);
    };
    if (!(request.spec->is(kv::kScript) ? read_by_script(request, call.reads.now_ms, reply_bytes)
                                        : read_by_command())) {
      request.defer();
      continue;
    }
    memory.keep(request, std::exchange(reply_bytes, reply_bytes + request.text.size()));
    storage_.announcer.lookups += reader.take_lookups();
    if (request.spec->is(kv::kWrite) && !request.spec->is(kv::kScript)) env_.trace.reached(Probe::idle_write_read);
    if (observer_)
      observer_->read_served(config_.raft.id.node(), config_.group, call.origin, call.rules(), machine().applied(),
                             position, position + 1);
  }
  call.settle(Outcome::kDone);
}

std::optional<std::string> ReadServer::peek(kv::Args args, uint8_t database) {
  CHECK(can_peek());
  std::shared_ptr<kv::Demand> demand;
  std::string reply;
  kv::StateReader reader(applier_.machine(), {.now_ms = time_.now(), .heeds_locks = false});
  const kv::Meter::Attempt attempt(applier_.machine().table().meter, {.slow_work = env_.tuning.slow_work});
  const Read read = reader.read(
      {.spec = *kv::store_commands().find(args[0]), .args = args, .database = database, .is_untouching = true}, demand,
      reply);
  return read == Read::kDone ? std::optional(std::move(reply)) : std::nullopt;
}

bool ReadServer::seems_idle(const Request& write) {
  kv::GroupState* state = applied_state();
  if (state == nullptr) return false;
  uint64_t work = 0;
  std::string ignored;
  return kv::InstantReader(*state, time_.now(), 0, work, /*is_untouching=*/true)
      .read(*write.spec, write.args(), write.meta.database, ignored);
}

void ReadServer::serve_reads() {
  const kv::Meter& meter = machine().table().meter;
  time_slice_ends_at_ = meter.total() + env_.tuning.turn_work;
  bool has_left_work = false;
  locked_reads_end_at_ = kNever;
  calls_.serve_reads(machine().applied(), [&](Call& call) {
    const bool is_settled = meter.total() <= time_slice_ends_at_ && serve(call);
    CHECK(is_settled == (call.outcome != Outcome::kPending));
    if (is_settled) return true;
    has_left_work |= meter.total() > time_slice_ends_at_;
    return false;
  });
  if (!has_left_work) return;
  calls_.rotate_reads();
  owner_.take_another_time_slice();
}

void ReadServer::read_in_lane(Call& call) {
  if (machine().applied() < next_slow_read_.index || next_slow_read_.at) return;
  if (backlog_.is_in_lane()) return;  // The time slice after that task comes here again.
  call.reads.in_lane = std::make_shared<Call*>(&call);
  const std::weak_ptr<Call*> waiting = call.reads.in_lane;
  backlog_.run_in_lane({
      .machine = applier_.shared_machine(),
      .is_wanted = [this, waiting, begun = &machine()] { return !waiting.expired() && &machine() == begun; },
      .run = [this, &call](kv::Lane& lane) -> Result<void> {
        CHECK(!machine().is_busy());
        env_.trace.reached(Probe::slow_read_run);
        call.reads.is_slow = false;
        const Instant begun = env_.clock.now();
        const fiber::Finally end(env_.scheduler, [&] {
          const Instant now = env_.clock.now();
          backlog_.lag = {};  // any other leader would have kept its entries waiting, too
          next_slow_read_ = {raft_.status().commit, now + pause_after(now - begun, config_.raft.election_timeout)};
        });
        const uint64_t work_before = machine().table().work();
        const kv::StateMachine& state = machine();
        const LogIndex applied = state.applied();
        serve(call, &lane);
        CHECK(state.applied() == applied);
        call.was_costly = is_costly(machine().table().work() - work_before, env_.tuning);
        return {};
      },
      .ended =
          [waiting] {
            if (const auto still = waiting.lock()) (*still)->reads.in_lane = nullptr;
          },
  });
}

// Returns whether the call is settled, like serve().
bool ReadServer::wait_for_lock(Call& call) {
  Call::Reads& reads = call.reads;
  const Instant now = env_.clock.now();
  env_.trace.reached(Probe::read_met_lock);
  reads.locked_until = std::min(reads.locked_until, now + config_.raft.heartbeat_interval);
  if (now < reads.locked_until) {
    locked_reads_end_at_ = std::min(locked_reads_end_at_, reads.locked_until);
    return false;
  }
  const std::span rest = std::span(call.requests).subspan(reads.answered);
  const auto locked = std::ranges::find_if(rest, [](const Request* one) { return one->refusal.is_blocker(); });
  const kv::Refusal conflict =
      locked != rest.end() ? (*locked)->refusal : kv::Refusal();  // mneme.await keeps its reply
  for (bool is_locked_unit = true; Request* request : rest) {
    if (!is_locked_unit)
      request->defer();
    else if (conflict)
      request->refuse(conflict);
    is_locked_unit = is_locked_unit && continues_transaction(*request);
  }
  call.settle(Outcome::kDone);
  return true;
}

bool ReadServer::serve(Call& call, kv::Lane* lane) {
  Call::Reads& reads = call.reads;
  if (reads.is_slow) {
    read_in_lane(call);
    return false;
  }
  if (reads.demand && reads.demand->running > 0) return false;
  if (!machine().accepts(call.epoch)) {
    env_.trace.reached(Probe::stale_epoch_refused);
    call.settle(Outcome::kNotDone, kSlotsChanged);
    return true;
  }
  // Any time after the call began is right. A fixed one ends the waiting for keys that expire meanwhile.
  if (reads.now_ms == 0) {
    reads.now_ms = time_.now();
    reads.last_lock_id = machine().store().commits.locks.last_lock_id();
  }
  if (call.answers_at_once) {
    answer_at_once(call);
    return true;
  }
  if (reads.awaits_time && proposer_.has_time_entry()) return false;
  const size_t first = reads.answered;
  const Read stop = answer_reads(call, lane);
  CHECK(reads.answered == 0 || !continues_transaction(*call.requests[reads.answered - 1]));
  CHECK(stop == Read::kDone || reads.answered < call.requests.size());
  if (observer_ && reads.answered > first)
    observer_->read_served(config_.raft.id.node(), config_.group, call.origin, call.rules(), machine().applied(), first,
                           reads.answered);
  if (stop == Read::kDone) {
    if (machine().table().loaded_flat) proposer_.propose_conversion(call.cluster_version);
    const bool is_answered = reads.answered == call.requests.size();
    if (is_answered) call.settle(Outcome::kDone);
    return is_answered;
  }
  if (stop == Read::kLocked) return wait_for_lock(call);
  if (stop == Read::kTooSlow) {
    reads.demand = nullptr;
    reads.is_slow = true;
    return serve(call);
  }
  if (reads.demand) storage_.loader.load(reads.demand, applier_.shared_machine(), owner_.wake_if_alive());
  reads.awaits_time = stop == Read::kExpiryDue;
  if (stop == Read::kWaiting) {
    CHECK(reads.demand != nullptr);  // its jobs wake the replica
    env_.trace.reached(Probe::read_waited_for_files);
    return false;
  }
  if (raft_.status().role == raft::Role::kLeader) {
    env_.trace.reached(Probe::expiry_committed_for_read);
    proposer_.propose_time();
    if (proposer_.has_time_entry()) return false;
  }
  call.settle(Outcome::kNotDone, "only the leader can expire keys");
  return true;
}

kv::ChangeList ReadServer::changes_after(LogIndex index) {
  kv::Table& table = applier_.machine().table();
  return table.recent_changes.after(index, table.clock);
}

void ReadServer::stop_leading() {
  calls_.serve_reads(machine().applied(), [](Call& call) {
    if (!call.reads.awaits_time) return false;
    call.settle(Outcome::kNotDone, "leadership was lost");
    return true;
  });
}

}  // namespace mneme::replica
