// Reads nodes as their admin port does, and compares what they show with the state of their replicas and disks.
//
//   at any time  Gauges of replicas, shards and nodes have their true values. INFO and MNEME.STATUS agree with the
//                metrics. No counter falls. The buckets of a histogram fit its count and sum. A node is not ready while
//                one of its voters is suspect or does not hear a majority.
//   at rest      The sizes of files are those on the disk, nothing lags, the node is ready, and its census has a report
//                of every node.
#pragma once

#include <map>

#include "sim/store/cluster/cluster.h"

namespace mneme::sim {

// A node's metrics by series, such as mneme_disk_used_bytes{part="wal"}. Seconds become microseconds.
using MetricSeries = std::map<std::string, uint64_t, std::less<>>;

// kCorrupt: the text is malformed, a histogram contradicts itself, or a counter is below its value in `before`.
Result<MetricSeries> parse_metrics(std::string_view text, const MetricSeries& before = {});

// Compares the metrics, INFO, MNEME.STATUS and the views of slot_views.h with the node's state. Returns the metrics.
Result<MetricSeries> check_shown_state(const node::Server& server, const MetricSeries& before = {});

class KvMonitor {
 public:
  // Both references outlive the monitor.
  KvMonitor(World& world, const KvCluster& cluster) : world_(world), cluster_(cluster) {}

  // Succeeds if the node does not run. Nobody may send CONFIG RESETSTAT between two calls. Does not suspend.
  Result<void> scrape(uint32_t machine);
  // Scrapes only if the node is in a brief state, such as a joint configuration, that this monitor has not seen yet.
  Result<void> scrape_in_brief_state(uint32_t machine);
  // Fails with kUnavailable, because the cluster may not be at rest yet. `is_intact`: no fault has damaged the disk.
  // Suspends.
  Result<void> check_at_rest(Env& env, uint32_t machine, bool is_intact);

 private:
  struct Scrape {
    uint64_t boots = 0;
    Instant at;  // by the node's clock
    MetricSeries series;
    std::map<GroupId, std::weak_ptr<const replica::Replica>> voters;
  };
  static Result<void> check_readiness(const node::Server& server, const Scrape& before, Scrape& now);
  Result<void> check_census(Env& env, node::Server& server) const;

  World& world_;
  const KvCluster& cluster_;
  std::map<uint32_t, Scrape> last_;  // by machine
  uint32_t seen_states_ = 0;
};

}  // namespace mneme::sim
