// Judges the clients' replies after a kv run, by the order in which replicas executed the commands.
//
// Replays the agreed log of each group into KvModel, a split child's after its parent's. Every acknowledged write must
// be in a log, every reply must be the model's, and the order must respect the times of calls and returns. Log time
// never goes back from one entry to the next, and that of the meta group does not run ahead of true time.
//
// This is independent of the linearizability checker, which knows only the clients' history.
#pragma once

#include <optional>
#include <vector>

#include "sim/store/cluster/agreed_logs.h"
#include "sim/store/model/finding.h"
#include "sim/store/model/lifetimes.h"

namespace mneme::sim {

struct LogVerdict {
  std::optional<Finding> finding;  // the first violation
  // Valid without a finding: indices of the executed records, in the order that explains their replies.
  std::vector<size_t> order;
};

// `max_sessions` is the value in the nodes' Tuning. Tells `lifetimes` of the splits in the logs.
LogVerdict judge_by_logs(const std::vector<OpRecord>& records, const AgreedLogs& logs, KvLifetimes& lifetimes,
                         size_t max_sessions);

}  // namespace mneme::sim
