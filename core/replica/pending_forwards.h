// The batches that this node has forwarded to other nodes, usually to a group's leader, and whose outcome is pending.
//
// An outcome has two sources: the reply of the node that got the batch, and this node's own replica of the group, if
// there is one, when it applies the batch's entry. The first of them settles the call, so an outcome may become known
// although the connection has broken. When neither source can deliver the outcome any more, the call is settled with
// kNotDone (reads) or kUnknown (writes).
//
// No function suspends.
#pragma once

#include <algorithm>
#include <functional>
#include <map>

#include "core/replica/call.h"

namespace mneme::replica {

class PendingForwards final : private Call::Register {
 public:
  // What the node that was asked returns for one request.
  struct Reply {
    std::string text;
    std::vector<kv::Publication> published;
    ReplyMemory::Share held;
    kv::Refusal refusal;  // takes the place of `text`
    Receipt receipt;
  };

  ReplyMemory reply_memory;  // of the node; both sources of an outcome put their replies there

  // Adds a call that was just forwarded. The call removes itself when it is settled or destroyed.
  void watch(Call& call) {
    waiting_[call.origin.request] = &call;
    call.registered(*this, call.origin.request, 0);
  }
  size_t size() const { return waiting_.size(); }
  // The number of calls that still count on a reply of this node.
  size_t waiting_for(NodeId node) const {
    return static_cast<size_t>(std::ranges::count_if(
        waiting_, [node](const auto& one) { return one.second->forwarded_to == node && !one.second->cut_off; }));
  }
  // The call that waits for that batch; null: none.
  Call* find(const kv::Origin& origin) const;
  Call* find(uint64_t request) const {
    const auto found = waiting_.find(request);
    return found == waiting_.end() ? nullptr : found->second;
  }

  // The reply of the node that was asked; ignored if the call is settled already. `leader`: the group's leader, as that
  // node knows it; 0: not known. False: the number of replies is not that of the requests, and nothing has changed.
  bool answered(uint64_t request, Outcome outcome, std::span<Reply> replies, std::string_view reason, NodeId leader);
  // The connection to `node` broke, or nothing was heard of the node for an election timeout. Settles its reads with
  // kNotDone. Settles a write with kUnknown if this node has no replica of the group, or after later_term_applied();
  // other writes wait until this node applies their entry, or an entry of a later term.
  void lost(NodeId node, const std::function<bool(GroupId)>& has_replica);
  // The replica on this node has applied an entry of `term`. A batch that was forwarded in an earlier term and is not
  // applied yet can now be executed only if the node that was asked proposes it in a later term. So if contact with
  // that node is lost, before or after this call, the batch is settled with kUnknown.
  // A batch that is bound to its term is settled with kNotDone at once, so its client gets no error in a failover.
  // Applier::review_forwards() calls this early for a replica that is far behind.
  void later_term_applied(GroupId group, Term term);
  // The group has a leader of `term`, and the replica on this node still lacks its entries. Settles with kUnknown the
  // writes of earlier terms whose node is lost.
  void give_up_lost(GroupId group, Term term);
  // The replica on this node is a new one or has installed a snapshot, so it may never apply entries that are
  // committed.
  void entries_skipped(GroupId group);

 private:
  template <class Fn>
  void for_each(Fn fn);
  void forget(Call& call) override { waiting_.erase(call.key_a); }

  std::map<uint64_t, Call*> waiting_;  // by request number
};

}  // namespace mneme::replica
