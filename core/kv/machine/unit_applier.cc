#include "core/kv/machine/unit_applier.h"

#include "core/base/check.h"
#include "core/kv/commands/blocking.h"
#include "core/kv/machine/admission.h"
#include "core/kv/machine/group_commands.h"
#include "core/kv/replies/errors.h"
#include "core/kv/replies/refusal_messages.h"
#include "core/store/probes.h"

namespace mneme::kv {

static_assert(limits::kMaxEntryBytes / (kBatchCommandBytes + 4) < kOwnedSession);
static_assert(limits::kMaxLargeTransactionCommands + limits::kMaxBatchCommands < kOwnedSession);

void UnitApplier::begin_entry(const BatchHeader& header) {
  entry_ = {.budget = EntryBudget(header, table_)};
  unspilled_bytes = 0;
  executor.begin_entry();
}

void UnitApplier::end_entry() {
  constexpr size_t kKeptCommandArgs = 1024;  // a node may have thousands of shards
  table_.recent_changes.writer = 0;
  if (entry_->budget.has_many_values()) had_values_cached = entry_->budget.has_loaded_little();
  entry_.reset();
  executor.end_entry();
  reuse(args_, kKeptCommandArgs);
}

void UnitApplier::skip_applied(BatchReader& reader) {
  for (size_t done = 0; done < entry_->position; ++done) reader.next(meta_, args_);
}

bool UnitApplier::next_of_unit(BatchReader& reader) {
  if (ends_unit(meta_)) return false;
  CHECK(reader.next(meta_, args_));
  return true;
}

UnitApplier::Step UnitApplier::apply_next(BatchReader& reader, ReplySink& sink, Lane* lane) {
  reader.next(meta_, args_);
  const Step step = admit(reader, sink, lane);
  if (step != Step::kApplied) return step;
  entry_->wasted_work = 0;
  entry_->is_slow = false;
  demand_ = nullptr;
  return step;
}

UnitApplier::Step UnitApplier::admit(BatchReader& reader, ReplySink& sink, Lane* lane) {
  if (meta_.flags & kNextClient) {
    entry_->defers_client = false;
    entry_->budget.begin_next_client();
  }
  if (entry_->defers_client) return refuse(reader, sink, {Refusal::kDeferred});
  if (entry_->budget.is_used_up()) {
    reached(Probe::units_deferred);
    return refuse(reader, sink, {Refusal::kDeferred});
  }
  const Admission admission(table_, reader, meta_, args_);
  Refusal refusal = machine_.has_all_slots() ? Refusal() : admission.check_slots();
  if (!refusal && table_.restore_mark.is_loading) refusal = admission.check_restore();
  if (!refusal && !table_.commits.locks.is_idle()) refusal = admission.check_locks();
  // A unit that crosses slots or is locked now may have been executed before, so look in the session first.
  if (meta_.session && !refusal.is(Refusal::kWrongShard))
    return admit_to_session(reader, sink, lane, admission.slots().first_key(), refusal);
  return refusal ? refuse(reader, sink, refusal) : execute(reader, sink, lane, nullptr);
}

UnitApplier::Step UnitApplier::admit_to_session(BatchReader& reader, ReplySink& sink, Lane* lane, uint16_t slot,
                                                const Refusal& refusal) {
  const CommandMeta meta = meta_;
  SessionTable& sessions = machine_.sessions();
  if (machine_.shard().begun() && sessions.never_seen(meta.session)) machine_.open_session(meta.session);
  const auto [verdict, kept] = sessions.admit(meta.session, meta.sequence, slot, meta.ack, table_.log_time_ms());
  switch (verdict) {
    case SessionTable::Verdict::kUnknown: return refuse(reader, sink, {Refusal::kUnknownSession, meta.session.value});
    case SessionTable::Verdict::kAcknowledged:
      return refuse(reader, sink, {Refusal::kAcknowledged, meta.sequence, meta.session.value});
    case SessionTable::Verdict::kFull:
      return refuse(reader, sink,
                    refusal.is(Refusal::kCrossSlot) ? refusal : Refusal{Refusal::kSessionFull, meta.session.value});
    case SessionTable::Verdict::kRepeat: return repeat(reader, sink, kept->replies);
    case SessionTable::Verdict::kExecute: break;
  }
  if (refusal) return refuse(reader, sink, refusal);
  // If the unit must be repeated, so is sessions.admit(). That is harmless, because the call is idempotent.
  std::optional<std::string> replies;
  const Step step = execute(reader, sink, lane, &replies);
  if (replies) sessions.keep(meta.session, meta.sequence, slot, std::move(*replies));
  return step;
}

UnitApplier::Step UnitApplier::execute(BatchReader& reader, ReplySink& sink, Lane* lane,
                                       std::optional<std::string>* kept) {
  using Ending = Executor::Ending;
  const Tuning& tuning = *table_.tuning;
  const Meter& meter = table_.meter;
  const uint64_t total_before = meter.total();
  const CommandSpec* const first = kept != nullptr ? find_spec(args_) : nullptr;
  const MachineCall call{machine_, sink, entry_->position};
  // All replicas need the replies that a session keeps, so their reads cannot share the local budget.
  Executor::Attempt attempt(
      executor,
      {entry_->budget.of_unit(), entry_->is_slow ? Meter::kNoLimit : tuning.slow_work, lane, tuning.turn_work},
      {.position = call.position,
       .seed = call.own_id().value,
       .is_heard = kept != nullptr || sink.listens(),
       .counts_uses = sink.counts_uses(),
       .read_work = kept != nullptr ? 0 : entry_->budget.read_work(),
       .group = &call});
  table_.recent_changes.writer = meta_.writer();
  do {
    attempt.execute(args_, meta_);
  } while (next_of_unit(reader));

  const Ending ending = attempt.end();
  if (ending == Ending::kRepeat) {
    const bool is_exceeded = meter.exceeded() != Meter::Limit::kNone;
    attempt.finish(/*wants_changed_keys=*/false);
    return plan_next_attempt(attempt.was_stopped() && (meter.needs_lane() || is_exceeded),
                             meter.total() - total_before);
  }
  if (kept == nullptr) entry_->budget.note_reads(attempt.read_work());
  charge(attempt, ending);
  attempt.finish(sink.wants_changed_keys());
  if (demand_) demand_->listed.clear();  // The unit's replies have these, and the sink copies them once more.

  const UnitReplies& replies = attempt.replies();
  if (ending == Ending::kBlocked) note_blocker(replies.refusal(0));
  if (must_block(replies.text(0))) entry_->defers_client = true;
  if (!attempt.effects().is_empty()) sink.announce(attempt.effects(), call.position + replies.size() - 1);
  for (size_t nth = 0; nth < replies.size(); ++nth, ++entry_->position) {
    if (replies.has_refusal() && replies.refusal(nth))
      sink.refused(entry_->position, ending == Ending::kBlocked ? Execution::kRefused : Execution::kExecuted,
                   replies.refusal(nth));
    else
      sink.reply(entry_->position, Execution::kExecuted, replies.text(nth));
  }
  if (kept == nullptr || ending == Ending::kBlocked) return Step::kApplied;
  if (first == nullptr || !first->is(kCommitStep))
    *kept = encode_for_session(replies, *table_.rules, tuning.kept_reply_bytes);
  else if (const auto committed = attempt.committed_replies())
    *kept = committed->size() <= tuning.kept_reply_bytes ? *committed : std::string_view();
  return Step::kApplied;
}

// True for a blocking pop whose client now waits for an element, and so must its later commands.
bool UnitApplier::must_block(std::string_view reply) const {
  if (!is_null_reply(reply) || (meta_.flags & kInTransaction) || meta_.session) return false;
  const CommandSpec* spec = table_.rules->pops_in_batches ? find_spec(args_) : nullptr;
  return spec != nullptr && spec->is(kBlocking) && !spec->is(kBlockOption);
}

void UnitApplier::charge(const Executor::Attempt& attempt, Executor::Ending ending) {
  if (ending == Executor::Ending::kOverBudget) {
    reached(Probe::unit_overran);
    return entry_->budget.add_overrun();
  }
  if (ending == Executor::Ending::kBlocked) return entry_->budget.add_unit(table_.meter, true);
  // After a few endless scripts the later ones are refused, which is better than running each in a later entry.
  entry_->budget.add_unit(table_.meter, !attempt.has_script_overrun());
  entry_->budget.add_replies(attempt.replicated_reply_bytes());
  if (attempt.has_script_overrun() || !attempt.effects().messages.empty()) entry_->budget.exclude_other_clients();
  unspilled_bytes += table_.meter.written();
  expired += table_.expired;
}

// `work` is the work of the failed attempt.
UnitApplier::Step UnitApplier::plan_next_attempt(bool was_stopped, uint64_t work) {
  take_misses(table_, demand_);
  entry_->wasted_work += work;
  if (entry_->is_slow) return Step::kNeedsJobs;  // the caller has no lane
  if (!was_stopped && entry_->wasted_work <= table_.tuning->slow_work && !demand_->has_pinned_enough())
    return Step::kNeedsJobs;
  entry_->is_slow = true;
  demand_in(demand_, table_).release();
  return Step::kNeedsLane;
}

void UnitApplier::note_blocker(const Refusal& blocker) {
  entry_->defers_client = true;
  if (blocker.number != 0) reached(Probe::command_met_lock);
}

UnitApplier::Step UnitApplier::refuse(BatchReader& reader, ReplySink& sink, const Refusal& refusal, Execution outcome) {
  if (refusal.is_blocker()) note_blocker(refusal);
  do {
    sink.refused(entry_->position++, outcome, refusal);
  } while (next_of_unit(reader));
  return Step::kApplied;
}

UnitApplier::Step UnitApplier::repeat(BatchReader& reader, ReplySink& sink, std::string_view kept) {
  constexpr std::string_view kFewerKept = "-ERR the transaction that first used this number had fewer commands\r\n";
  reached(Probe::session_retry_answered);
  if (const Refusal refusal = refusal_in_session(kept)) return refuse(reader, sink, refusal, Execution::kRepeated);
  Reader replies(kept);
  do {
    const std::string_view reply = replies.at_end() ? std::string_view() : replies.blob();
    sink.reply(entry_->position++, Execution::kRepeated, reply.empty() ? kFewerKept : reply);
  } while (next_of_unit(reader));
  return Step::kApplied;
}

}  // namespace mneme::kv
