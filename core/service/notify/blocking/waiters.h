// All blocking commands on a node: connects its waiters (waiter.h) with the queues of the shards' leaders
// (wait_queues.h), which may be on this node or on others.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <span>

#include "core/service/notify/blocking/wait_queues.h"
#include "core/transport/peers.h"

namespace mneme::node {

class Waiter;

class Waiters {
 public:
  // All references outlive the Waiters.
  Waiters(Env& env, const Config& config, const Identity& identity, replica::ReplicaTable& replicas, Peers& peers);

  // Makes waiters and queues follow changes of leaders and shards. Needs a fiber of its own.
  void run();
  // These take the frames kWait and kWaitNotice. They fail with kCorrupt if the frame is malformed.
  Result<void> take_request(NodeId from, std::string_view body);
  Result<void> take_notice(NodeId from, std::string_view body);

  // Redis serves blocked clients before the next command, so LLEN after RPUSH does not count an element that a blocked
  // client gets. To the same effect, this suspends briefly while blocked clients of this node are taking elements from
  // keys that the requests read, or are moving elements there.
  void let_grants_finish(std::span<replica::Request* const> requests);

  size_t size() const { return waiters_.size(); }
  WaitQueues& queues() { return queues_; }

  // --- For Waiter

  uint64_t add(Waiter& waiter);  // returns its number
  void remove(uint64_t number) { waiters_.erase(number); }
  bool send(NodeId leader, const WaitRequest& request);  // Returns false if the leader cannot be reached.
  // For let_grants_finish(): a blocked client has its grant from claim() to release().
  void claim(const replica::Request& request);
  void release(const replica::Request& request);
  // The reply of a blocking pop if none of its keys exists. It shows whether the arguments are right.
  std::string reply_without_keys(const replica::Request& request);

 private:
  bool is_asleep_here(NodeId node, uint64_t number) const;
  bool notify(NodeId to, const WaitNotice& notice);
  void deliver(NodeId from, const WaitNotice& notice);
  bool reads_claimed_key(std::span<replica::Request* const> requests) const;

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  replica::ReplicaTable& replicas_;
  Peers& peers_;
  WaitQueues queues_;
  std::map<uint64_t, Waiter*> waiters_;  // Keyed by number, which is their order of arrival here.
  uint64_t last_number_;     // Begins at a random value, because leaders may know waiters of an earlier process.
  fiber::Condition in_use_;  // wakes run()
  std::multiset<std::string, std::less<>> claimed_keys_;
  uint64_t releases_ = 0;
  fiber::Condition released_;
  std::unique_ptr<kv::Store> empty_table_;  // null until it is needed
};

}  // namespace mneme::node
