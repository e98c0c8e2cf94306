#include "core/kv/machine/state_machine.h"

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/base/store_probes.h"
#include "core/kv/errors.h"
#include "core/kv/machine/admission.h"
#include "core/kv/session_id.h"
#include "core/kv/work.h"

namespace mneme::kv {

using namespace protocol;

namespace {

// Capacities that a state machine keeps between entries. A node may have thousands of state machines.
constexpr size_t kKeptReplyBufferBytes = 32 * limits::kKiB;
constexpr size_t kKeptCommandArgs = 1024;

constexpr uint64_t kStateSeed = 0x6d6e656d652e6d31;
constexpr uint64_t kShardSeed = 0x6d6e656d652e6431;

static_assert(limits::kMaxEntryBytes / (kBatchCommandBytes + 4) < kOwnedSession);
static_assert(limits::kMaxLargeTransactionCommands + limits::kMaxBatchCommands < kOwnedSession);

constexpr std::string_view kNotKept = "EXPIRED the reply was too long to be kept for a retry; the command was executed";

// Stored in a session instead of replies that are too long. Real replies are never empty.
constexpr std::string_view kNoReplies = {};

constexpr std::string_view kFewerKept = "ERR the transaction that first used this number had fewer commands";

void put_overrun(std::string& out, const Meter& meter) {
  const Meter::Budget allowed = meter.allowed();
  if (meter.exceeded() == Meter::Limit::kWork)
    return put_error(
        out, fmt::format("{}{} units of work, and had no effect; ask for less at once", kOverBudget, allowed.work));
  put_error(
      out,
      fmt::format("{}{} bytes of memory, and had no effect; ask for less at once, or raise --max-memory on all nodes",
                  kOverBudget, allowed.bytes));
}

// A unit in a lane is overtaken by those of other shards, so it gathers its events apart from theirs.
class LaneScope {
 public:
  explicit LaneScope(Table& table) : table_(table), shared_(table.events), own_(table.tuning->event_bytes) {
    table.contents.runs.seal();
    if (shared_ == nullptr) return;
    own_.filter = shared_->filter;
    table.events = &own_;
  }
  ~LaneScope() {
    table_.journal.undo();  // of a cancelled unit
    table_.events = shared_;
    if (shared_ != nullptr) shared_->commit_from(own_);
  }
  LaneScope(const LaneScope&) = delete;
  LaneScope& operator=(const LaneScope&) = delete;

 private:
  Table& table_;
  EventQueue* shared_;
  EventQueue own_;
};

}  // namespace

StateMachine::StateMachine(std::shared_ptr<Cache> cache, ShardState shard)
    : table_(std::move(cache)), sessions_(table_.cache()->tuning()) {
  CHECK(shard.valid());
  table_.shard = &shard_;
  table_.scripts = &scripts_;
  set_shard(std::move(shard));
}

void StateMachine::set_shard(ShardState shard) {
  shard_ = std::move(shard);
  table_.slot_rules = shard_.rules;
  all_slots_ = shard_.slots.size() == kSlots;
  std::string bytes;
  Writer out(bytes);
  out.id(shard_.epoch);
  out.id(shard_.slots_epoch);
  shard_.slots.encode(bytes);
  bytes += shard_.rules.text();
  shard_digest_ = shard_.begun() ? xxh3(bytes, kShardSeed) : 0;
}

SessionId StateMachine::id_at(size_t position) const {
  return SessionId(applied_.next().value << kSessionPositionBits | position);
}

uint64_t StateMachine::digest() const {
  uint64_t words[] = {table_.digest(), table_.totals().keys, sessions_.digest(), sessions_.size(),
                      static_cast<uint64_t>(log_time_ms())};
  uint64_t digest = xxh3(ByteView(reinterpret_cast<const uint8_t*>(words), sizeof words), kStateSeed);
  if (!configuration_.empty()) digest = fold(digest, configuration_digest_);
  if (shard_.begun()) digest = fold(digest, shard_digest_);
  if (map_.cluster()) digest = fold(digest, map_digest());
  if (table_.wall_minus_log_ms() != 0) digest = fold(digest, static_cast<uint64_t>(table_.wall_minus_log_ms()));
  if (sessions_.forgotten()) digest = fold(digest, sessions_.forgotten().value);
  if (scripts_.digest() != 0) digest = fold(digest, scripts_.digest());
  if (unit_.last_script_time_us != 0) digest = fold(digest, static_cast<uint64_t>(unit_.last_script_time_us));
  if (const uint64_t loans = table_.loans.digest(); loans != 0) digest = fold(digest, loans);
  return digest;
}

void StateMachine::skip(LogIndex index) {
  CHECK(index == applied_.next() && !progress_);
  drop_staged();
  applied_ = index;
}

void StateMachine::drop_staged() {
  if (staged_.is_empty()) return;
  reached(Probe::staged_request_dropped);
  staged_.take();
}

// `part`: empty for any other entry.
Result<void> StateMachine::stage(std::string_view part) {
  if (part.empty())
    drop_staged();
  else if (!staged_.add(part))
    return fail(ErrorCode::kCorrupt, "it is a part of a batch whose earlier parts are missing");
  if (staged_.is_complete()) reached(Probe::request_staged);
  return {};
}

void StateMachine::configure(LogIndex index, std::string_view configuration) {
  skip(index);
  set_configuration(configuration);
  if (!shard_.begun()) return;
  ShardState raised = shard_;
  raised.epoch = raised.epoch.next();
  set_shard(std::move(raised));
}

void StateMachine::set_configuration(std::string_view configuration) {
  configuration_ = configuration;
  configuration_digest_ = configuration.empty() ? 0 : xxh3(configuration, kStateSeed);
}

Result<void> StateMachine::apply(LogIndex index, std::string_view payload, ReplySink& sink, Lane* lane) {
  BatchReader reader = TRY(BatchReader::open(payload));
  CHECK(index == applied_.next());
  if (!progress_) TRY(stage(reader.part()));
  if (staged_.is_complete()) {
    payload = staged_.bytes();
    reader = TRY(BatchReader::open(payload));
  }
  if (!progress_) {
    // The digest of a shard map takes long, and its group has no keys for which an entry could wait.
    progress_ = {.digest = map_.cluster() ? 0 : digest(),
                 .keys_to_sweep = table_.tuning->swept_keys + 2 * reader.commands(),
                 .budget = EntryBudget(reader.header(), table_)};
    table_.begin_entry(index, reader.header().log_time_ms);
    table_.rules = &reader.header().rules();
    table_.may_have_pages |= table_.rules->paged_values;
    table_.collection_limit = table_.rules->paged_values ? 0 : reader.header().limits.collection_kib * limits::kKiB;
    if (!table_.loans.locks.is_idle()) table_.loans.locks.expire(log_time_ms());
    unit_.begin_entry();
  }
  unit_.audience = reader.header().audience;
  if (waits_for(Wait::kTurn) || waits_for(Wait::kSpill)) waiting_ = nullptr;
  wait_ = Wait::kJobs;
  if (!progress_->has_begun) {
    if (!sweep_keys()) return {};
    progress_->has_begun = true;
    if (sessions_.sweep(log_time_ms(), table_.tuning->swept_sessions + 2 * reader.commands()) > 0)
      reached(Probe::session_expired);
    if (reader.header().wall_time_ms > 0) table_.clock.note_wall(reader.header().wall_time_ms);
    if (is_stale(reader)) {
      end_entry();
      sink.stale(reader.header(), reader.commands());
      return {};
    }
    sink.begin(reader.header(), reader.commands());
  }
  for (size_t done = 0; done < progress_->position; ++done) reader.next(command_.meta, command_.args);
  const uint64_t turn_begun = table_.meter.total();
  for (size_t prefetched = Prefetcher::is_long(table_, reader, payload) ? 0 : SIZE_MAX;;) {
    if (progress_->position >= prefetched) prefetched = progress_->position + prefetcher_.fetch_next(table_, reader);
    if (!reader.next(command_.meta, command_.args)) break;
    if (!waiting_ && pauses(turn_begun)) return {};
    const size_t commands = apply_unit(reader, progress_->position, sink, lane);
    if (commands == 0) return {};
    progress_->position += commands;
    progress_->wasted_work = 0;
    progress_->is_slow = false;
    waiting_ = nullptr;
    if (lane == nullptr) continue;
    wait(Wait::kTurn);
    return {};
  }
  end_entry();
  return {};
}

void StateMachine::wait(Wait reason) {
  demand_in(waiting_);
  wait_ = reason;
}

bool StateMachine::pauses(uint64_t turn_begun) {
  const Cache& cache = *table_.cache();
  if (progress_->unspilled_bytes > cache.tuning().spill_bytes && cache.has_too_many_runs()) {
    progress_->unspilled_bytes = 0;
    wait(Wait::kSpill);
  } else if (table_.meter.total() - turn_begun > cache.tuning().turn_work) {
    reached(Probe::entry_yielded);
    wait(Wait::kTurn);
  }
  return waiting_ != nullptr;
}

void StateMachine::end_entry() {
  table_.end_entry();
  table_.recent_changes.writer = 0;
  if (table_.recent_changes.bytes() > 0 && table_.cache()->on_recent_changes) table_.cache()->on_recent_changes();
  if (progress_->budget.has_many_values()) had_values_cached_ = progress_->budget.has_loaded_little();
  progress_.reset();
  if (staged_.is_complete()) staged_.take();
  applied_ = applied_.next();
  reuse(reply_, kKeptReplyBufferBytes);
  reuse(reply_ends_, kKeptCommandArgs);
  reuse(command_.args, kKeptCommandArgs);
}

Demand& StateMachine::demand_in(std::shared_ptr<Demand>& demand) const {
  if (!demand) demand = std::make_shared<Demand>(table_.cache());
  return *demand;
}

bool StateMachine::take_misses(std::shared_ptr<Demand>& demand) {
  if (!table_.residency.has_missed()) return false;
  for (Miss& miss : table_.residency.take_misses()) demand_in(demand).want(std::move(miss));
  return true;
}

std::shared_ptr<Demand> StateMachine::look_ahead(std::string_view payload) const {
  std::shared_ptr<Demand> demand;
  auto reader = BatchReader::open(payload);
  for (Command command; reader && reader->next(command.meta, command.args);) {
    const CommandSpec* spec = find_spec(command.args);
    if (spec == nullptr) continue;
    const Space space = table_.contents.keys.spaces[command.meta.database];
    for_each_key(*spec, command.args, [&](std::string_view key) {
      if (!table_.residency.has(HashedKey(key, space, table_.slot_rules), Need::kHead))
        demand_in(demand).want(Miss{std::string(key), Need::kHead, space});
    });
  }
  return demand;
}

bool StateMachine::has_cached(std::string_view payload, uint64_t memory) const {
  return had_values_cached_ && EntryBudget::names_cached_values(payload, table_, memory);
}

bool StateMachine::is_stale(BatchReader reader) {
  if (!shard_.begun() || shard_.accepts(reader.header().epoch)) return false;
  while (reader.next(command_.meta, command_.args)) {
    const CommandSpec* spec = find_spec(command_.args);
    if (spec == nullptr || !spec->is(kInternal) || spec->is(kRead)) return true;
  }
  return false;
}

bool StateMachine::sweep_keys() {
  while (progress_->keys_to_sweep > 0 && table_.next_sweep_ms() <= log_time_ms()) {
    if (table_.contents.expiries.is_used_up(log_time_ms())) {
      demand_in(waiting_).want(Demand::Expiries());
      return false;
    }
    table_.expired = {};
    const size_t removed = table_.sweep(progress_->keys_to_sweep);
    progress_->keys_to_sweep -= removed;
    expired_ += table_.expired;
    if (table_.expired.keys > 0) reached(Probe::key_expired);
    if (take_misses(waiting_)) return false;
    if (waiting_ && waiting_->has_pinned_enough()) waiting_ = nullptr;
  }
  waiting_ = nullptr;
  return true;
}

void StateMachine::open_session(SessionId id) {
  if (sessions_.open(id, log_time_ms()) > 0) reached(Probe::session_expired);
}

size_t StateMachine::apply_unit(BatchReader& reader, size_t position, ReplySink& sink, Lane* lane) {
  CommandMeta meta = command_.meta;
  auto refuse = [&](std::string_view text) {
    return answer_unit(reader, position, sink, Execution::kRefused, kNoReplies, text);
  };
  if (meta.flags & kNextClient) progress_->defers_client = false;
  if (progress_->defers_client) return refuse(kDeferred);
  if (progress_->budget.is_used_up()) {
    reached(Probe::units_deferred);
    return refuse(kDeferred);
  }
  const Admission admission(table_, reader, meta, command_.args);
  auto [refusal, obstacle] = all_slots_ ? Admission::Verdict() : admission.check_slots();
  // A unit that crosses slots now may have been executed before the shard was split, so look in the session first.
  if (!refusal.empty() && !(meta.session && refusal == kCrossSlot)) return refuse(refusal);
  if (refusal.empty() && !obstacle && !table_.loans.locks.is_idle()) obstacle = admission.check_locks();
  if (obstacle && !meta.session) return refuse(note_obstacle(*obstacle));
  if (!meta.session) return execute_unit(reader, position, sink, lane, nullptr);
  if (shard_.begun() && sessions_.never_seen(meta.session)) open_session(meta.session);
  const uint16_t slot = admission.slots().first_key();
  auto [verdict, kept] = sessions_.admit(meta.session, meta.sequence, slot, meta.ack, log_time_ms());
  switch (verdict) {
    case SessionTable::Verdict::kUnknown: return refuse(unknown_session(meta.session));
    case SessionTable::Verdict::kAcknowledged:
      return refuse(fmt::format("EXPIRED the reply to number {} of session {} was acknowledged", meta.sequence,
                                meta.session.value));
    case SessionTable::Verdict::kFull:
      if (!refusal.empty()) return refuse(refusal);
      return refuse(fmt::format("ERR session {} holds too many replies, acknowledge some with SESSION SEQ n ACK m",
                                meta.session.value));
    case SessionTable::Verdict::kRepeat: {
      reached(Probe::session_retry_answered);
      return answer_unit(reader, position, sink, Execution::kRepeated, kept->replies,
                         kept->replies.empty() ? kNotKept : kFewerKept);
    }
    case SessionTable::Verdict::kExecute:
      if (!refusal.empty()) return refuse(refusal);
      if (obstacle) return refuse(note_obstacle(*obstacle));
      break;
  }
  const CommandSpec* first = find_spec(command_.args);
  unit_.replies_of_loan.reset();
  std::string replies;
  size_t commands = execute_unit(reader, position, sink, lane, &replies);
  if (commands == 0) return 0;  // admit() has changed nothing that it would not change again
  if (progress_->defers_client) return commands;
  if (first != nullptr && first->is(kLoanStep)) {
    if (!unit_.replies_of_loan) return commands;
    replies = *unit_.replies_of_loan;
  }
  if (replies.size() > table_.tuning->kept_reply_bytes) replies = kNoReplies;
  sessions_.keep(meta.session, meta.sequence, slot, std::move(replies));
  return commands;
}

std::string StateMachine::note_obstacle(const Obstacle& obstacle) {
  progress_->defers_client = true;
  if (obstacle.grant != 0) reached(Probe::command_met_lock);
  return obstacle.error();
}

bool StateMachine::execute_commands(BatchReader& reader, Attempt& attempt, ReplySink& sink) {
  reply_.clear();
  reply_ends_.clear();
  for (bool is_stopped = false;;) {
    try {
      if (!is_stopped) execute(attempt, {id_at(attempt.position + reply_ends_.size()), sink, reply_});
    } catch (const Meter::Stop&) {
      is_stopped = true;
    }
    reply_ends_.push_back(reply_.size());
    if (ends_unit(command_.meta)) return !is_stopped;
    CHECK(reader.next(command_.meta, command_.args));
  }
}

// `work`: of the attempt that has failed.
void StateMachine::plan_next_attempt(bool was_stopped, uint64_t work) {
  take_misses(waiting_);
  progress_->wasted_work += work;
  if (progress_->is_slow) return;  // the caller has no lane
  if (!was_stopped && progress_->wasted_work <= table_.tuning->slow_work && !waiting_->has_pinned_enough()) return;
  progress_->is_slow = true;
  wait(Wait::kLane);
  waiting_->release();
}

void StateMachine::replace_replies(std::string_view reply) {
  reply_.clear();
  for (size_t& end : reply_ends_) end = (reply_ += reply).size();
}

size_t StateMachine::execute_unit(BatchReader& reader, size_t position, ReplySink& sink, Lane* lane,
                                  std::string* kept) {
  Meter& meter = table_.meter;
  const Tuning& tuning = *table_.tuning;
  const uint64_t total_before = meter.total();
  const size_t overruns_before = unit_.overruns;
  std::optional<LaneScope> in_lane;
  if (lane != nullptr) in_lane.emplace(table_);
  const Meter::Attempt metered(
      meter,
      {progress_->budget.of_unit(), progress_->is_slow ? Meter::kNoLimit : tuning.slow_work, lane, tuning.turn_work});
  Attempt attempt{position, kept != nullptr, kept != nullptr || sink.listens(),
                  kept ? 0 : progress_->budget.read_work()};
  table_.lookups = {};
  table_.expired = {};
  table_.recent_changes.writer = command_.meta.writer();
  const bool has_ended = execute_commands(reader, attempt, sink);
  const Meter::Limit exceeded = meter.exceeded();
  const bool must_repeat = unit_.must_wait() || (!has_ended && exceeded == Meter::Limit::kNone);
  if (must_repeat) {
    unit_.undo();
    plan_next_attempt(!has_ended && (meter.needs_lane() || exceeded != Meter::Limit::kNone),
                      meter.total() - total_before);
    return 0;
  }
  if (sink.counts_lookups()) table_.cache()->counts.add(table_.lookups);
  if (kept == nullptr) progress_->budget.note_reads(attempt.read_work);
  // Where a unit is stopped depends on the pauses, so only its budget counts.
  if (exceeded == Meter::Limit::kNone && unit_.obstacle) {
    progress_->budget.add_unit(meter, true);
    std::string error;
    put_error(error, note_obstacle(*unit_.obstacle));
    unit_.undo();
    replace_replies(error);
  } else if (exceeded != Meter::Limit::kNone) {
    progress_->budget.add_overrun();
    std::string error;
    put_overrun(error, meter);
    unit_.undo();
    reached(Probe::unit_overran);
    replace_replies(error);
  } else {
    // After a few endless scripts the later ones are refused, which is better than running each in a later entry.
    progress_->budget.add_unit(meter, unit_.overruns == overruns_before);
    progress_->unspilled_bytes += meter.written();
    expired_ += table_.expired;
    if (unit_.is_aborted) {
      std::string null;
      put_null_array(null);
      replace_replies(null);
    }
  }
  unit_.commit(sink);

  size_t begin = 0;
  for (const size_t end : reply_ends_) {
    const std::string_view reply = std::string_view(reply_).substr(begin, end - begin);
    if (kept != nullptr && kept->size() <= table_.tuning->kept_reply_bytes) Writer(*kept).blob(reply);
    sink.reply(position++, progress_->defers_client ? Execution::kRefused : Execution::kExecuted, reply);
    begin = end;
  }
  return reply_ends_.size();
}

size_t StateMachine::answer_unit(BatchReader& reader, size_t position, ReplySink& sink, Execution outcome,
                                 std::string_view kept, std::string_view error) {
  Reader replies(kept);
  size_t commands = 0;
  for (;;) {
    reply_ = replies.at_end() ? std::string_view() : replies.blob();
    if (reply_.empty()) put_error(reply_, error);
    sink.reply(position + commands, outcome, reply_);
    ++commands;
    if (ends_unit(command_.meta)) return commands;
    CHECK(reader.next(command_.meta, command_.args));
  }
}

void StateMachine::execute(Attempt& attempt, const MachineCall& call) {
  const Args args = command_.args;
  const Tuning& tuning = *table_.tuning;
  const CommandSpec* spec = store_commands().check(args, call.out, Sender::kNode);
  if (spec == nullptr || unit_.is_aborted || unit_.obstacle) return;
  if ((command_.meta.flags & kInTransaction) && spec->is(kNoMulti)) return put_error(call.out, kNotInTransaction);
  if (const auto* function = std::get_if<MachineFunction>(&spec->execute)) return (this->**function)(args, call);
  const size_t begin = call.out.size();
  unit_.begin_command(command_.meta.database, attempt.position + reply_ends_.size(), mix(call.own_id.value));
  unit_.permissions = command_.meta.permissions;
  unit_.is_on_full_disk = (command_.meta.flags & kOnFullDisk) != 0;
  if (!spec->is(kRead))
    execute_write(*spec, attempt, call.out);
  else if (attempt.is_heard && begin <= tuning.reply_bytes)
    execute_read(*spec, attempt, call.out);
  else
    return put_error(call.out, kReplyTooLong);
  // A session keeps no replies of that size, so it does not matter that replicas differ in their limits.
  const size_t bytes = call.out.size() - begin;
  const bool lacks_room =
      spec->is(kScript) && begin > tuning.kept_reply_bytes && call.out.size() > table_.cache()->reply_limit;
  if (!drops_reply(begin, bytes, tuning.reply_bytes) && (bytes <= limits::kKiB || (attempt.is_heard && !lacks_room)))
    return;
  call.out.resize(begin);
  put_error(call.out, spec->is(kRead) ? kReplyTooLong : kReplyDropped);
}

// The reply of a write should not be dropped, so it counts against the budget of the commands after it. Those of
// scripts have a local bound.
void StateMachine::execute_write(const CommandSpec& spec, Attempt& attempt, std::string& out) {
  const size_t begin = out.size();
  if (attempt.reply_bytes > 0) table_.meter.reserve(bytes_of_replying(attempt.reply_bytes));
  unit_.execute(spec, command_.args, out);
  if (!spec.is(kScript)) attempt.reply_bytes += out.size() - begin;
}

// Not all replicas execute a read, so it cannot undo its unit. All reads of an entry share one budget.
void StateMachine::execute_read(const CommandSpec& spec, Attempt& attempt, std::string& out) {
  Meter& meter = table_.meter;
  const size_t begin = out.size();
  meter.check();
  const Meter::Aside aside(meter, attempt.read_work);
  try {
    unit_.execute(spec, command_.args, out);
  } catch (const Meter::Stop&) {
    if (meter.exceeded() == Meter::Limit::kNone) throw;
  }
  if (meter.exceeded() == Meter::Limit::kNone) {
    attempt.read_work = meter.work();
    return;
  }
  attempt.read_work = Meter::kNoLimit + 1;
  out.resize(begin);
  put_overrun(out, meter);
}

StateMachine::Read StateMachine::read(const CommandSpec& spec, Args args, const ReadOptions& options,
                                      std::shared_ptr<Demand>& demand, std::string& out) {
  CHECK(!progress_);
  if (!all_slots_ && !serves(table_, spec, args)) {
    put_error(out, kNotServed);
    return Read::kDone;
  }
  if (options.heeds_locks && !table_.loans.locks.all().empty()) {
    if (const auto obstacle = lock_before(table_, spec, args, options.last_grant)) {
      put_error(out, obstacle->error());
      return Read::kLocked;
    }
  }
  table_.database = options.database;
  table_.rules = &rules_for_reads(options.cluster_version);
  if (const auto* read = std::get_if<ReadFunction>(&spec.execute)) {
    Reading reading{.store = table_, .now_ms = std::max(options.now_ms, log_time_ms()), .pick = options.pick};
    const size_t begin = out.size();
    table_.lookups = options.lookups != nullptr ? *options.lookups : Lookups();
    bool has_ended = true;
    try {
      (*read)(args, reading, out);
      // Each turn repeats the reads that wait for a lock. If they used up its work, the replica would never rest.
      if (!reading.is_locked)
        table_.meter.spend_unpriced(work_of_command(args.size()) + work_of_reading(out.size() - begin));
    } catch (const Meter::Stop&) {
      has_ended = false;
      out.resize(begin);
    }
    table_.meter.end_command();
    if (reading.is_locked) return Read::kLocked;
    const bool has_missed = take_misses(demand);
    const Meter::Limit exceeded = has_missed ? Meter::Limit::kNone : table_.meter.exceeded();
    const bool has_met_gap = has_missed && !table_.meter.needs_lane();
    const Read result = !has_ended && exceeded == Meter::Limit::kNone && !has_met_gap ? Read::kTooSlow
                        : has_missed                                                  ? Read::kWaiting
                        : reading.expiry_due                                          ? Read::kExpiryDue
                                                                                      : Read::kDone;
    if (options.lookups != nullptr && !spec.is(kInternal)) *options.lookups = table_.lookups;
    if (!has_ended && exceeded != Meter::Limit::kNone) put_overrun(out, table_.meter);
    return result;
  }
  const auto listed = demand_in(demand).listed.extract(options.position);
  if (!listed) {
    demand->want(Demand::ListCommand::of(table_, spec, args, options.position, options.now_ms, options.pick));
    return Read::kWaiting;
  }
  out += listed.mapped().reply;
  return listed.mapped().expiry_due ? Read::kExpiryDue : Read::kDone;
}

}  // namespace mneme::kv
