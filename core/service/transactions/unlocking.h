// Takes the keys of a loan back to their owners, also through splits. Pure.
//
//   while (!returning.is_done()) {
//     ShardBatches batches = returning.ask(owner_of);   // send them
//     returning.take(batches);
//   }
//   if (returning.pays_debt()) ...                      // send paid_request() to the home
//
// The coordinator does so (loan.h). If it fails, the leaders of the home and of the lenders do (settler.h).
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

class Returning {
 public:
  Returning() = default;               // has no keys
  explicit Returning(kv::Return all);  // the bytes of its views outlive this object
  // For a home: its debt, if it has one.
  static Returning of_debt(const kv::LoanState& home, const kv::LoanId& loan);
  // For a lender that has sent resolve_request() to the home: its keys, unchanged, if the reply allows that.
  static Returning of_locks(const kv::Locks& lender, const kv::LoanId& loan, const replica::Request& resolved);

  bool is_done() const { return left_.repayments.empty() && asked_.empty(); }
  bool pays_debt() const { return pays_debt_; }

  ShardBatches ask(const OwnerOfKey& owner_of);
  void take(const ShardBatches& answered);

 private:
  Returning(const kv::LoanId& loan, std::shared_ptr<const std::string> repayments);

  kv::Return left_;
  std::map<GroupId, kv::Repayments> asked_;
  std::shared_ptr<const std::string> bytes_;  // of the views; null: the caller has them
  bool pays_debt_ = false;
};

[[nodiscard]] replica::Request resolve_request(const kv::LoanId& loan);
[[nodiscard]] replica::Request paid_request(const std::vector<kv::LoanId>& loans);

// The bulk string with which the request was answered; empty after any other outcome or reply.
[[nodiscard]] std::string_view bulk_reply_of(const replica::Request& request);

template <class Message>
std::optional<Message> reply_of(const replica::Request& request) {
  return kv::decode_word<Message>(bulk_reply_of(request));
}

}  // namespace mneme::node
