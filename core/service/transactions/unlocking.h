// Sends the changes of a transaction to the owners of its keys, which unlock them, also through splits. Pure.
//
//   while (!unlocking.is_done()) {
//     ShardBatches batches = unlocking.ask(owner_of);   // send them
//     unlocking.take(batches);
//   }
//   if (unlocking.has_changes()) ...                    // send forget_request() to the primary
//
// The coordinator does so (commit_attempt.h). If it fails, the leaders of the primary and of the participants do
// (resolver.h).
#pragma once

#include <deque>
#include <functional>
#include <map>

#include "core/kv/locks/commit_state.h"
#include "core/kv/transactions/messages.h"
#include "core/replica/request.h"
#include "core/shard/map.h"

namespace mneme::node {

using ShardBatches = std::map<GroupId, std::deque<replica::Request>>;  // the batch for each group
using OwnerOfKey = std::function<GroupId(std::string_view key)>;       // may be out of date

class Unlocking {
 public:
  Unlocking() = default;               // has no keys
  explicit Unlocking(kv::Unlock all);  // the bytes of its views outlive this object
  // For a primary: its commit record, if it has one.
  static Unlocking of_record(const kv::CommitState& primary, const kv::TransactionId& transaction);
  // For a participant that has sent resolve_request() to the primary: its keys, unchanged, if the reply allows that.
  static Unlocking of_locks(const kv::Locks& participant, const kv::TransactionId& transaction,
                            const replica::Request& resolved, const shard::SlotSet& slots = shard::SlotSet::all());

  bool is_done() const { return left_.releases.empty() && left_.shards.locks.empty() && asked_.empty(); }
  bool has_shard_locks() const { return !left_.shards.locks.empty(); }
  bool has_changes() const { return has_changes_; }

  ShardBatches ask(const OwnerOfKey& owner_of);
  // In place of ask(), if has_shard_locks(). Each shard gets all commands, so one round has only about `max_bytes`.
  ShardBatches ask_shards(const shard::Map& map, size_t max_bytes);
  bool take(const ShardBatches& answered);  // Returns false if a shard has not confirmed its part.

 private:
  // The keys or slots of one UNLOCK.
  struct Part {
    kv::KeyReleases releases;
    std::optional<kv::LockedSlots> shard;
  };

  Unlocking(const kv::TransactionId& transaction, std::shared_ptr<const std::string> record);
  void put_back(const Part& part);

  kv::Unlock left_;
  std::map<GroupId, std::vector<Part>> asked_;
  std::shared_ptr<const std::string> bytes_;  // Owns the bytes of the views; null if the caller owns them.
  bool has_changes_ = false;
};

[[nodiscard]] replica::Request resolve_request(const kv::TransactionId& transaction);
[[nodiscard]] replica::Request forget_request(const std::vector<kv::TransactionId>& transactions);

// The bulk string with which the request was answered; empty after any other outcome or reply.
[[nodiscard]] std::string_view bulk_reply_of(const replica::Request& request);

template <class Message>
std::optional<Message> reply_of(const replica::Request& request) {
  return kv::decode_word<Message>(bulk_reply_of(request));
}

}  // namespace mneme::node
