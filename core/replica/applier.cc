#include "core/replica/applier.h"

#include <fmt/format.h>

#include <utility>

#include "core/base/limits.h"
#include "core/base/store_probes.h"
#include "core/kv/errors.h"

namespace mneme::replica {

Result<void> apply_entry(kv::StateMachine& machine, const raft::Entry& entry, kv::ReplySink& sink) {
  switch (entry.kind) {
    case raft::EntryKind::kData:
      if (auto applied = machine.apply(entry.index, *entry.payload, sink); !applied)
        return fail(ErrorCode::kCorrupt,
                    fmt::format("log entry {} cannot be applied: {}", entry.index.value, applied.error().message));
      return {};
    case raft::EntryKind::kConfig: machine.configure(entry.index, *entry.payload); return {};
    case raft::EntryKind::kNoop: machine.skip(entry.index); return {};
  }
  return {};
}

size_t Applier::prefetch(const std::vector<raft::Entry>& entries, size_t first) {
  bool room = true;
  for (; first < entries.size() && room; ++first)
    if (entries[first].kind == raft::EntryKind::kData)
      room = prefetcher_.add(machine_->table(), *entries[first].payload);
  prefetcher_.finish(machine_->table());
  return first;
}

Result<void> Applier::apply(const raft::Entry& entry) {
  replying_ = calls_.find_proposal({entry.index, entry.term});
  TRY(apply_entry(*machine_, entry, *this));
  const bool new_term = std::exchange(term_, entry.term) < entry.term;
  ++entries_;
  if (Call* call = std::exchange(replying_, nullptr)) call->settle(Outcome::kDone);
  // Entries of other terms took the places of these proposals in the log, so they were not executed and never will be.
  while (Call* call = calls_.first_proposal(entry.index)) {
    env_.trace.reached(Probe::outcome_certain_after_overwrite);
    call->settle(Outcome::kNotDone, "an entry of another leader replaced it");
  }
  if (new_term) forwards_.later_term_applied(group_, entry.term);
  return {};
}

void Applier::replace(std::shared_ptr<kv::StateMachine> machine, Term term) {
  machine_ = std::move(machine);
  term_ = term;
}

void Applier::begin(const kv::BatchHeader& header, size_t commands) {
  reply_bytes_ = 0;
  if (replying_) return;
  replying_ = forwards_.find(header.origin);
  // The origin is another node's claim. A batch of another size is not the one that was forwarded.
  if (replying_ && replying_->requests.size() != commands) replying_ = nullptr;
}

void Applier::stale(const kv::BatchHeader& header, size_t commands) {
  begin(header, commands);
  env_.trace.reached(Probe::stale_epoch_refused);
  if (Call* call = std::exchange(replying_, nullptr)) call->settle(Outcome::kNotDone, kSlotsChanged);
}

void Applier::reply(size_t position, kv::Execution, std::string_view reply) {
  if (!replying_) return;
  Request& request = *replying_->requests[position];
  request.text.clear();
  // A read changes nothing, so an error may replace its oversized reply. The reply of a write must be delivered.
  if (reply_bytes_ > limits::kMaxReplyBytes && request.spec->is(kv::kRead))
    protocol::put_error(request.text, kv::kReplyTooLong);
  else
    request.text = reply;
  reply_bytes_ += request.text.size();
}

}  // namespace mneme::replica
