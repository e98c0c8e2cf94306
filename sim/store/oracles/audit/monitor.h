// Reads nodes as their admin port does, and compares what they show with the state of their replicas and disks.
//
//   at any time  Gauges of replicas, shards and nodes have their true values. INFO and MNEME.STATUS agree with the
//                metrics. No counter falls. The buckets of a histogram fit its count and sum. A node is not ready while
//                one of its voters is suspect or does not hear a majority.
//   at rest      The sizes of files are those on the disk, nothing lags, the node is ready, and its census has a report
//                of every node.
#pragma once

#include <map>

#include "core/service/topology.h"
#include "sim/store/cluster/cluster.h"

namespace mneme::sim {

// A node's metrics by series, such as mneme_disk_used_bytes{part="wal"}. Seconds become microseconds.
using MetricSeries = std::map<std::string, uint64_t, std::less<>>;

// Returns kCorrupt if the text is malformed, a histogram contradicts itself, or a counter is below its value in
// `before`.
Result<MetricSeries> parse_metrics(std::string_view text, const MetricSeries& before = {});

// Compares the metrics, INFO, MNEME.STATUS and its views of the slots with the node's state. Returns the metrics.
Result<MetricSeries> check_shown_state(const node::Server& server, const MetricSeries& before = {});

// Whether `counts` holds for a majority of the voters, in both halves of a joint configuration.
bool has_majority(const shard::Shard& shard, const std::function<bool(NodeId)>& counts);

// Returns kCorrupt, with the name of the reply, if a view of the slots is wrong.
Result<void> check_slot_views(const node::Topology& topology);

}  // namespace mneme::sim
