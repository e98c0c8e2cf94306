// The units that share one attempt, with one set of locks and one commit record (group commit).
//
// A hot key is locked for two consensus rounds, so units that took turns would get only a few hundred commits a second.
// Instead the first unit of a queue takes along those that wait for its keys. They run in order on the same copies.
//
//   CommitGroup group(queues, place, requests, bounds);   // before the first PREPARE, which sets the time
//   ... lock the keys, run group.commands(), and settle group.requests() ...
//
// The destructor gives each further member its outcome, or returns the member to its queue if there is no outcome. The
// group has copies of their requests, so any member's fiber may be cancelled. No function suspends.
#pragma once

#include <deque>
#include <forward_list>
#include <optional>

#include "core/kv/transactions/private_run.h"
#include "core/replica/reply_memory.h"
#include "core/service/transactions/key_queues.h"

namespace mneme::node {

// False for a unit that must go alone. A failed WATCH would abort all members, and a commit record has one session
// and one writer.
[[nodiscard]] bool may_share_commit(std::span<replica::Request* const> unit);
// Counts each transaction, and each command outside a transaction.
[[nodiscard]] size_t count_units(std::span<replica::Request* const> requests);
// The named keys in ascending order, each with its token of WATCH, if any.
[[nodiscard]] std::vector<kv::WantedPart> named_parts(std::span<replica::Request* const> requests);

class CommitGroup {
 public:
  struct Bounds {
    size_t units;
    size_t bytes;  // The encoded size of the requests.
  };
  // `first` and its `requests` outlive the group.
  CommitGroup(KeyQueues& queues, KeyQueues::Place& first, std::span<replica::Request* const> requests, Bounds bounds);
  ~CommitGroup();
  CommitGroup(const CommitGroup&) = delete;
  CommitGroup& operator=(const CommitGroup&) = delete;

  size_t members() const { return 1 + followers_.size(); }
  std::span<replica::Request* const> requests() const { return requests_; }
  std::span<replica::Request* const> requests_of(size_t member) const;
  std::vector<kv::PrivateUnit::Command> commands() const;
  // The key whose shard is the primary. With several members, it is a key that most of them need anyway.
  std::optional<std::string_view> primary_key() const;

  void settle(replica::Outcome outcome, std::string_view text) const;
  // Makes each member go alone from now on, because one of them may have made the attempt fail.
  void dissolve();

 private:
  struct Follower {
    uint64_t ticket;
    size_t first_request;
    std::span<replica::Request* const> originals;  // Valid while the follower's place exists.
  };

  void add(KeyQueues::Place& place);

  KeyQueues& queues_;
  KeyQueues::Place& first_;
  std::vector<replica::Request*> requests_;
  std::vector<Follower> followers_;
  std::deque<replica::Request> copies_;
  std::forward_list<std::string> texts_;  // Owns the permissions and audiences of `copies_`.
};

// Settles the requests of a member whose changes are committed.
void give_replies(kv::PrivateResult::Member& member, std::span<replica::Request* const> requests,
                  replica::ReplyMemory& memory);
// After give_replies() for all members: gives the receipt of their COMMIT to each unit that has published.
void share_receipt(replica::Receipt receipt, std::span<replica::Request* const> requests);

}  // namespace mneme::node
