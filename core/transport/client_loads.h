// Finds the hub: the node that gets nearly all writes of clients, as the node that Sentinel names does. If the hub
// leads all shards, it forwards nothing, and the entries of all shards share their syncs. So the planner gives it the
// leaderships.
//
// Reads do not count, because followers serve them. Clients that know the slots go to the leaders, so their writes
// count against every node. Each node tells its rates in its pings, and decides by itself. Pure.
#pragma once

#include <functional>
#include <map>

#include "core/base/time.h"
#include "core/store/ids.h"

namespace mneme::node {

class ClientLoads {
 public:
  // Batches per second.
  struct Rates {
    uint32_t attracting = 0;  // From clients that do not know the slots.
    uint32_t all = 0;
  };

  // Rates are measured over `period`. A cluster with fewer writes than `least_rate` stays as it is.
  ClientLoads(Duration period, uint64_t least_rate) : period_(period), least_rate_(least_rate) {}

  void note_write(bool knows_slots) {
    ++counted_.all;
    counted_.attracting += knows_slots ? 0 : 1;
  }
  void note_rates(NodeId peer, Rates rates) {
    if (rates.all == 0)
      rates_.erase(peer);
    else
      rates_[peer] = rates;
  }
  void note_silence(NodeId peer);
  // Call several times in each period. can_lead() says whether this node could serve all shards from its memory.
  void review(NodeId self, Instant now, const std::function<bool()>& can_lead);

  Rates own() const { return own_; }
  NodeId hub() const { return hub_; }  // 0: none

 private:
  NodeId busiest() const;

  const Duration period_;
  const uint64_t least_rate_;
  Rates counted_;  // since measured_at_
  Instant measured_at_;
  Rates own_;
  std::map<NodeId, Rates> rates_;  // Has only the nodes with writes.
  NodeId hub_;
  NodeId candidate_;
  int steady_periods_ = 0;  // For how many periods in a row candidate_ has been the busiest node.
  Instant may_change_at_{INT64_MIN};
};

}  // namespace mneme::node
