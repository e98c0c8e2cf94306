// This node's part in reshards (core/shard/layout.h): it may drive an attempt, copy shards, and watch the driver.
//
// Only the process that has begun an attempt drives it, and it starts each copier once. So no step is made twice. The
// leader of the shard map aborts an attempt whose driver no longer answers for it, which unseals the old shards.
//
// Nodes ask each other with kRequestTag, the attempt u64, and 1 if copiers are to start u8. The answer is a CopyStatus.
#pragma once

#include "core/service/upkeep/eviction/data_census.h"
#include "core/service/upkeep/reshard/reshard_driver.h"
#include "core/service/upkeep/reshard/shard_copier.h"

namespace mneme::node {

class Resharding {
 public:
  static constexpr char kRequestTag = 'M';  // The tag of the Broadcast request.

  // All references outlive this object.
  Resharding(Clients& clients, Router& router, Reconciler& reconciler, const DataCensus& census)
      : clients_(clients), local_(clients.local), router_(router), reconciler_(reconciler), census_(census) {}

  // Drivers and copiers run in this scope. It is null while the node is not running.
  void set_scope(fiber::Scope* scope) { scope_ = scope; }
  // The fiber of each node while the map has staged shards.
  void watch();

  // The command that begins an attempt with the nodes that work now.
  shard::BeginReshard plan(uint32_t shards, const shard::SlotRules& rules, uint64_t max_pause_ms) const;
  // The next three suspend. begin() returns the number of the attempt. Errors: those of Reconciler::tell().
  Result<uint64_t> begin(const shard::BeginReshard& command);
  Result<void> abort();
  ReshardDriver::Statuses ask(uint64_t attempt, bool starts, const std::set<NodeId>* only);

  std::string answer(std::string_view request);
  size_t bytes() const { return copier_ != nullptr ? copier_->bytes() : 0; }

 private:
  void drive(uint64_t attempt);
  void copy(uint64_t attempt, const std::shared_ptr<CopyStatus>& status);
  bool await_staged_shards(uint64_t attempt);
  Result<void> tell(const shard::Command& command);

  Clients& clients_;
  const LocalNode& local_;
  Router& router_;
  Reconciler& reconciler_;
  const DataCensus& census_;
  fiber::Scope* scope_ = nullptr;
  std::multiset<uint64_t> driven_;  // the attempts that this process drives, or is beginning
  uint64_t copied_attempt_ = 0;
  std::shared_ptr<CopyStatus> copy_status_;  // The status of `copied_attempt_`.
  const ShardCopier* copier_ = nullptr;      // Set while the copier runs.
};

}  // namespace mneme::node
