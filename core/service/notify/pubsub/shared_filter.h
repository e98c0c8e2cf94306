// Spreads the filter of keyspace events (notify-keyspace-events), so that all nodes have the same one.
//
// The filter of the node's flag has stamp 0. CONFIG SET gives its filter a higher stamp than any that the reachable
// nodes have, and the highest stamp wins. While such a filter is on, each node repeats it to the others, so a node that
// has restarted, joined or been cut off learns it.
//
// The request is kFilterRequest, a stamp u64 and the filter's letters. The answer has the same form, with the filter
// that the recipient has afterwards.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "core/kv/effects/events.h"
#include "core/service/local_node.h"

namespace mneme::node {

class SharedFilter {
 public:
  // `local` outlives the SharedFilter. `on_change` runs when this node has adopted a filter, and must not suspend.
  SharedFilter(const LocalNode& local, std::function<void(uint64_t stamp)> on_change);

  const kv::EventFilter& filter() const { return filter_; }
  // Suspends until a majority of each shard's replicas has the filter, so that each later write reaches a replica that
  // gathers its events. Fails with kTimeout if that takes longer than the timeout of a request.
  Result<void> set_filter(const kv::EventFilter& filter);

  static constexpr char kFilterRequest = 3;  // The value follows the request kinds of pubsub.h.
  // Fails with kCorrupt if the request is malformed. Does not suspend.
  Result<std::string> answer(std::string_view request);

  // Sends the filter to the reachable nodes, and adopts the newest one among their answers. Suspends.
  void exchange();
  // While this is true, the owner must call repeat() periodically.
  bool needs_repeating() const { return stamp_ != 0 && filter_.is_on(); }
  // Like exchange(), but waits for one answer only.
  void repeat();

 private:
  std::string encoded_filter() const;
  void adopt_filter(uint64_t stamp, const kv::EventFilter& filter);
  bool tell_majority(const shard::Shard& shard);

  const LocalNode& local_;
  kv::EventFilter& filter_;  // by which the replicas of this node gather events
  std::function<void(uint64_t stamp)> on_change_;
  uint64_t stamp_ = 0;
};

}  // namespace mneme::node
