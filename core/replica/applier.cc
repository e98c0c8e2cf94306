#include "core/replica/applier.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/base/check.h"
#include "core/kv/replies/errors.h"
#include "core/kv/replies/refusal_messages.h"
#include "core/kv/table/table.h"
#include "core/replica/unit_budget.h"
#include "core/store/limits.h"
#include "core/store/probes.h"

namespace mneme::replica {

Result<void> apply_entry(kv::StateMachine& machine, const raft::Entry& entry, kv::ReplySink& sink, kv::Lane* lane) {
  switch (entry.kind) {
    case raft::EntryKind::kData:
      if (auto applied = machine.apply(entry.index, *entry.payload, sink, lane); !applied)
        return fail(ErrorCode::kCorrupt,
                    fmt::format("log entry {} cannot be applied: {}", entry.index.value, applied.error().message));
      return {};
    case raft::EntryKind::kConfig: machine.configure(entry.index, *entry.payload); return {};
    case raft::EntryKind::kNoop: machine.skip(entry.index); return {};
  }
  return {};
}

size_t Applier::prefetch(const std::deque<raft::Entry>& entries) {
  size_t count = 0;
  for (bool room = true; count < std::min(entries.size(), env_.tuning.prefetched_keys) && room; ++count)
    if (entries[count].kind == raft::EntryKind::kData)
      room = prefetcher_.add(machine_->table(), *entries[count].payload);
  prefetcher_.finish();
  return count;
}

size_t Applier::prefetch(std::span<Request* const> reads) {
  size_t count = 0;
  for (bool room = true; count < reads.size() && room; ++count)
    room = prefetcher_.add(machine_->table(), reads[count]->args(), reads[count]->meta.database);
  prefetcher_.finish();
  return count;
}

void Applier::leave_call() {
  if (const Call* call = std::exchange(replying_, nullptr)) interrupted_ = call->origin;
}

void Applier::find_call(const raft::Entry& entry) {
  replying_ = calls_.find_proposal({entry.index, entry.term});
  if (const auto origin = std::exchange(interrupted_, std::nullopt); origin && !replying_)
    replying_ = forwards_.find(*origin);
}

void Applier::start_at(Term term, raft::LogPosition recovered) {
  term_ = term;
  recovered_ = recovered;
  entry_.unbroken_after = machine_->applied();
}

Result<void> Applier::apply(const raft::Entry& entry, kv::Lane* lane) {
  CHECK(replying_ == nullptr);  // a call may go while its entry waits
  if (!machine_->waiting()) work_before_entry_ = machine_->work();
  find_call(entry);  // it may have gone while the entry waited
  entry_ = {.group = group_,
            .index = entry.index,
            .unbroken_after = entry_.unbroken_after,
            .leads = leads,
            .is_replayed = entry.index <= recovered_.index && entry.term <= recovered_.term};
  machine_->table().cache()->access_times.set_time(env_.clock.now());
  TRY(apply_entry(*machine_, entry, *this, lane));
  if (machine_->waiting()) {
    leave_call();
    return {};
  }
  CHECK(published_.empty());  // otherwise the next call would get these messages
  CHECK(!receipt_);
  const bool new_term = std::exchange(term_, entry.term) < entry.term;
  ++entries_;
  if (announcer_.entry_watcher != nullptr) announcer_.entry_watcher->applied(entry_);
  if (machine_->store().recent_changes.bytes() > 0 && announcer_.on_recent_changes) announcer_.on_recent_changes();
  if (wants_changed_keys()) keys_->entry_applied();
  if (Call* call = std::exchange(replying_, nullptr)) {
    call->was_costly = is_costly(machine_->work() - work_before_entry_, env_.tuning);
    call->settle(Outcome::kDone);
  }
  // Entries of other terms took the places of these proposals in the log, so they were not executed and never will be.
  // Nor can an entry of an earlier term follow this one.
  while (Call* call = calls_.first_proposal(LogIndex(UINT64_MAX))) {
    if (call->key_a > entry.index.value && call->key_b >= entry.term.value) break;
    CHECK(call->key_a >= entry.index.value);  // no proposal outlives the entry at its index
    CHECK(call->key_b != entry.term.value);
    env_.trace.reached(Probe::outcome_certain_after_overwrite);
    call->settle(Outcome::kNotDone, "an entry of another leader replaced it");
  }
  if (new_term) forwards_.later_term_applied(group_, entry.term);
  return {};
}

void Applier::review_forwards(Term led, const std::deque<raft::Entry>& backlog, Duration timeout) {
  const Term term = backlog.empty() ? term_ : backlog.back().term;
  led = std::max(led, term);
  if (led == term_) return;
  if (std::exchange(reviewed_term_, led) != led) settle_forwards_at_ = env_.clock.now() + timeout;
  if (env_.clock.now() < settle_forwards_at_) return;
  settle_forwards_at_ = env_.clock.now() + timeout / 4;
  if (term < led) forwards_.give_up_lost(group_, led);
  if (term == term_) return;
  // These will be executed, so they must not be sent again.
  for (const raft::Entry& entry : backlog) {
    if (entry.kind != raft::EntryKind::kData || entry.term == term) continue;
    const auto batch = kv::BatchReader::open(*entry.payload);
    if (Call* call = batch ? forwards_.find(batch->header().origin) : nullptr) call->bound_to_term = false;
  }
  forwards_.later_term_applied(group_, term);
}

void Applier::replace(std::shared_ptr<kv::StateMachine> machine, Term term) {
  CHECK(replying_ == nullptr);
  CHECK(machine->applied() > machine_->applied());
  CHECK(!machine->is_busy());
  machine_ = std::move(machine);
  interrupted_.reset();
  entry_.unbroken_after = machine_->applied();
  forwards_.entries_skipped(group_);
  term_ = term;
}

void Applier::begin(const kv::BatchHeader& header, size_t commands) {
  reply_bytes_ = 0;
  published_bytes_ = 0;
  if (replying_) {
    CHECK(commands <= replying_->requests.size());
    return;
  }
  replying_ = forwards_.find(header.origin);
  // The origin is another node's claim. A batch of another size is not the one that was forwarded.
  if (replying_ && replying_->requests.size() != commands) replying_ = nullptr;
}

void Applier::stale(const kv::BatchHeader& header, size_t commands) {
  begin(header, commands);
  env_.trace.reached(Probe::stale_epoch_refused);
  if (Call* call = std::exchange(replying_, nullptr)) call->settle(Outcome::kNotDone, kSlotsChanged);
}

void Applier::split(const kv::SplitRequest& request, std::unique_ptr<kv::StateMachine> child) {
  if (announcer_.entry_watcher != nullptr) announcer_.entry_watcher->splits(entry_);
  on_split_(request, std::move(child));
}

bool Applier::has_watched_events() const {
  return announcer_.entry_watcher != nullptr && announcer_.events.filter.is_on();
}

kv::WantedEffects Applier::wanted_effects() const { return announcer_.wanted(leads || has_watched_events()); }

void Applier::announce(kv::Effects& effects, std::optional<size_t> position) {
  for (const uint64_t key_hash : effects.changed_keys) keys_->changed(key_hash);
  if (effects.has_changed_all) keys_->changed_all();
  EntryWatcher* const watcher = announcer_.entry_watcher;
  if (effects.events.size() > 0 && watcher != nullptr) watcher->add_events(entry_, effects.events);
  if (!effects.messages.empty() && watcher != nullptr) {
    const auto last_command = static_cast<uint32_t>(position.value_or(0));
    watcher->add_pending_delivery(entry_, last_command);
    if (replying_) receipt_ = {group_, {entry_.index, last_command}};
  }
  for (kv::Publication& publication : effects.messages) keep_message(publication);
  announcer_.announce(effects, leads, replying_ && position ? replying_->requests[*position]->connection : 0);
}

void Applier::keep_message(kv::Publication& publication) {
  if (!replying_) return;
  const bool had_room = published_bytes_ <= env_.tuning.published_bytes;
  published_bytes_ += sizeof(kv::Publication) + publication.channel.size() + publication.message.size();
  if (published_bytes_ <= env_.tuning.published_bytes) return published_.push_back(std::move(publication));
  receipt_.is_lost = true;
  if (had_room)
    env::log(env_.trace, env::Level::kWarn, "replica",
             "dropped messages: the scripts of one batch published more than {} bytes", env_.tuning.published_bytes);
}

void Applier::reply(size_t position, kv::Execution /*outcome*/, std::string_view reply) {
  if (!replying_) return;
  Request& request = *replying_->requests[position];
  ReplyMemory& memory = forwards_.reply_memory;
  request.held = {};
  request.text.clear();
  request.refusal.reason = kv::Refusal::kNone;
  // A read changes nothing, so an error may replace its oversized reply. The reply of a write must be delivered while
  // the node has room, but scripts can make up replies of any size.
  if (reply_bytes_ > env_.tuning.reply_bytes && request.spec->is(kv::kRead)) {
    protocol::put_error(request.text, kv::kReplyTooLong);
  } else if (request.spec->is(kv::kScript) && kv::drops_reply(reply_bytes_, reply.size(), env_.tuning.reply_bytes)) {
    protocol::put_error(request.text, kv::kReplyDropped);
  } else if (!memory.has_room(*request.spec, reply.size(), reply_bytes_)) {
    memory.refuse(*request.spec, request.text);
  } else {
    request.text += reply;
    if (request.spec->is(kv::kScript)) kv::mark_script_error(request.text);
    request.held = memory.hold(reply.size());
  }
  reply_bytes_ += request.text.size();
  if (!published_.empty() || receipt_) attach_messages(request);
}

void Applier::refused(size_t position, kv::Execution /*outcome*/, const kv::Refusal& refusal) {
  if (!replying_) return;
  Request& request = *replying_->requests[position];
  request.held = {};
  request.refuse(refusal);
  reply_bytes_ += request.text.size();
  if (!published_.empty() || receipt_) attach_messages(request);
}

void Applier::attach_messages(Request& request) {
  ReplyMemory& memory = forwards_.reply_memory;
  std::vector<kv::Publication> messages = std::exchange(published_, {});
  size_t bytes = 0;
  for (const kv::Publication& one : messages) bytes += sizeof one + one.channel.size() + one.message.size();
  request.receipt = std::exchange(receipt_, {});
  if (!memory.has_room_for_messages(bytes, published_bytes_ - bytes)) {
    request.receipt.is_lost = true;
    return env::log(env_.trace, env::Level::kWarn, "replica", "dropped messages: replies take {} bytes on this node",
                    memory.bytes());
  }
  request.published = std::move(messages);
  request.held.add(memory.hold(bytes));
}

}  // namespace mneme::replica
