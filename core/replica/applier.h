// Applies committed entries to the state machine, and gives their replies to the calls that wait for them.
//
// A call waits either here (PendingCalls), or it was forwarded to the leader, and this node learns its outcome from its
// own replica before the leader's reply arrives (PendingForwards).
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "core/env/env.h"
#include "core/kv/machine/prefetcher.h"
#include "core/kv/machine/state_machine.h"
#include "core/raft/types.h"
#include "core/replica/announcer.h"
#include "core/replica/key_listener.h"
#include "core/replica/pending_calls.h"
#include "core/replica/pending_forwards.h"

namespace mneme::replica {

// The error of a batch whose shard has been split or moved since the batch was routed.
inline constexpr std::string_view kSlotsChanged = "the shard's slots have changed";

// Applies one entry of any kind. kCorrupt: the entry cannot be applied, so the log is damaged.
Result<void> apply_entry(kv::StateMachine& machine, const raft::Entry& entry, kv::ReplySink& sink,
                         kv::Lane* lane = nullptr);

class Applier final : private kv::ReplySink {
 public:
  // Called when an applied entry splits the shard, with the state that the new group begins with.
  using OnSplit = std::function<void(const kv::SplitRequest& request, std::unique_ptr<kv::StateMachine> child)>;

  Applier(Env& env, GroupId group, std::shared_ptr<kv::StateMachine> machine, PendingCalls& calls,
          PendingForwards& forwards, Announcer& announcer, KeyListener* keys, OnSplit on_split)
      : env_(env),
        group_(group),
        machine_(std::move(machine)),
        calls_(calls),
        forwards_(forwards),
        announcer_(announcer),
        keys_(keys),
        on_split_(std::move(on_split)) {}

  // Prefetches the records that the first entries will touch. Returns the number of these entries.
  size_t prefetch(const std::deque<raft::Entry>& entries);
  size_t prefetch(std::span<Request* const> reads);  // the same
  // Applies the next entry and settles all proposals up to it, unless the machine is waiting() afterwards; then call it
  // with the same entry again. kCorrupt: as apply_entry(); ends the node.
  // With a lane: only its next unit.
  Result<void> apply(const raft::Entry& entry, kv::Lane* lane = nullptr);
  // For a lane, before and after each suspension, during which the entry's call may go.
  void leave_call();
  void find_call(const raft::Entry& entry);
  // A write whose leader is lost gets its outcome when an entry of a later term is applied. If a replica that is far
  // behind has known such a term for `timeout`, this settles the writes, which would otherwise wait for their own
  // timeout. `led`: the term of the leader that the replica knows; 0: none.
  void review_forwards(Term led, const std::deque<raft::Entry>& backlog, Duration timeout);
  // Replaces the state by that of a snapshot, whose last entry has `term`.
  void replace(std::shared_ptr<kv::StateMachine> machine, Term term);

  bool leads = false;  // the replica; set before apply()

  ReplyMemory& reply_memory() const { return forwards_.reply_memory; }
  kv::StateMachine& machine() const { return *machine_; }
  const std::shared_ptr<kv::StateMachine>& shared_machine() const { return machine_; }  // replace() changes it
  Term term() const { return term_; }                                                   // of the last applied entry
  // `recovered`: the last entry that an earlier process has stored.
  void start_at(Term term, raft::LogPosition recovered);
  uint64_t entries() const { return entries_; }  // applied since the process started

 private:
  void begin(const kv::BatchHeader& header, size_t commands) override;  // kv::ReplySink
  bool listens() const override { return replying_ != nullptr; }
  bool counts_uses() const override { return leads; }
  void reply(size_t position, kv::Execution outcome, std::string_view reply) override;
  void refused(size_t position, kv::Execution outcome, const kv::Refusal& refusal) override;
  kv::WantedEffects wanted_effects() const override;
  bool wants_changed_keys() const override { return keys_ != nullptr && keys_->has_waiters(); }
  void announce(kv::Effects& effects, std::optional<size_t> position) override;
  void stale(const kv::BatchHeader& header, size_t commands) override;
  void split(const kv::SplitRequest& request, std::unique_ptr<kv::StateMachine> child) override;

  bool has_watched_events() const;
  void keep_message(kv::Publication& publication);
  void attach_messages(Request& request);

  Env& env_;
  GroupId group_;
  std::shared_ptr<kv::StateMachine> machine_;
  PendingCalls& calls_;
  PendingForwards& forwards_;
  Announcer& announcer_;
  KeyListener* keys_;  // may be null
  OnSplit on_split_;
  kv::Prefetcher prefetcher_;
  Term term_;
  raft::LogPosition recovered_;
  EntryWatcher::Entry entry_;  // The entry that is being applied.
  Term reviewed_term_;         // the latest that review_forwards() has seen
  Instant settle_forwards_at_ = kNever;
  uint64_t entries_ = 0;
  uint64_t work_before_entry_ = 0;          // of the table
  Call* replying_ = nullptr;                // gets the replies of the entry that is being applied
  std::optional<kv::Origin> interrupted_;   // of the forwarded call that was replying_ when the entry began to wait
  size_t reply_bytes_ = 0;                  // of these replies so far
  std::vector<kv::Publication> published_;  // by the unit whose replies come next
  Receipt receipt_;                         // of that unit
  size_t published_bytes_ = 0;              // by the entry so far
};

}  // namespace mneme::replica
