// One attempt of a unit to borrow its keys: sends LEND and FETCH, and keeps what the lenders reply.
//
//   Loan loan(context, id, age);
//   if (loan.gather(parts, scripts, deadline) == Loan::Result::kGathered) ... run_privately(loan.borrowed()) ...
//   calls.give_back(id, loan.repayments(changes), ...);
//
// core/kv/loans/loan.h has the protocol.
#pragma once

#include <map>
#include <set>

#include "core/kv/loans/private_run.h"
#include "core/service/loans/shard_calls.h"

namespace mneme::node {

// What the coordinator has learnt from the replies to LEND and RUN.
struct LenderNews {
  kv::Age newest_age = 0;
  std::map<GroupId, uint64_t> rounds;  // those above 0

  void note_round(GroupId group, uint64_t round) {
    if (round > 0) rounds[group] = std::max(rounds[group], round);
  }
};

class Loan {
 public:
  struct Context {
    Env& env;
    ShardCalls& calls;
    LenderNews& news;
    size_t most_bytes;  // that the loan may fetch
  };
  Loan(const Context& context, const kv::LoanId& id, kv::Age age) : context_(context), id_(id), age_(age) {}

  enum class Result : uint8_t {
    kGathered,
    kMustGiveWay,  // to an older loan or a barrier, at obstacle()
    kTimedOut,     // at obstacle()
    kTooLarge,
    kBroken,  // a lock is lost
  };
  // Locks the keys of the parts, and fetches these. Asks the home for the scripts. Waits for younger loans. Suspends.
  Result gather(std::vector<kv::WantedPart> parts, const std::vector<kv::WantedScript>& scripts, Instant deadline);

  struct Obstacle {
    GroupId group;
    std::vector<std::string> keys;
  };
  const Obstacle& obstacle() const { return obstacle_; }
  const kv::LoanId& id() const { return id_; }
  kv::Borrowed& borrowed() { return borrowed_; }
  size_t waits() const { return waits_; }
  // One for each key that may be locked, with its entry of `changes`, if any. Refers to this object and to `changes`.
  kv::Repayments repayments(const std::map<std::string, std::string>& changes) const;

 private:
  // What one lender is asked for in a round.
  struct Asking {
    std::vector<std::string> keys;  // that it must lock first
    kv::Fetch fetch;
    bool lends = false;
  };
  enum class Answer : uint8_t { kTaken, kWait, kAskAgain, kGiveWay, kBroken, kTooLarge };  // the worst is last

  std::map<GroupId, Asking> plan(std::vector<kv::WantedPart> parts, const std::vector<kv::WantedScript>& scripts);
  void add_requests(const Asking& asking, std::deque<replica::Request>& requests) const;
  Answer take(GroupId group, const Asking& asking, std::deque<replica::Request>& requests);
  Answer take_fetched(GroupId group, const kv::Fetch& fetch, replica::Request& request);
  void note_clock(GroupId group, const kv::LendReply& reply);

  const Context context_;
  const kv::LoanId id_;
  const kv::Age age_;
  std::map<std::string, uint64_t, std::less<>> grants_;  // of all keys that may be locked; 0: not known
  size_t key_bytes_ = 0;                                 // of those
  std::map<GroupId, int64_t> shifts_ms_;                 // the unit's log time minus that of each lender
  bool knows_home_ = false;                              // the home has answered
  kv::Borrowed borrowed_;
  size_t fetched_bytes_ = 0;
  replica::ReplyMemory::Share held_;  // for those
  size_t gatherings_ = 0;
  size_t waits_ = 0;
  Obstacle obstacle_;
};

}  // namespace mneme::node
