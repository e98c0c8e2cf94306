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
                            const replica::Request& resolved);

  bool is_done() const { return left_.releases.empty() && asked_.empty(); }
  bool has_changes() const { return has_changes_; }

  ShardBatches ask(const OwnerOfKey& owner_of);
  void take(const ShardBatches& answered);

 private:
  Unlocking(const kv::TransactionId& transaction, std::shared_ptr<const std::string> releases);

  kv::Unlock left_;
  std::map<GroupId, kv::KeyReleases> asked_;
  std::shared_ptr<const std::string> bytes_;  // of the views; null: the caller has them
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
