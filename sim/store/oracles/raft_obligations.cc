#include "sim/store/oracles/raft_obligations.h"

namespace mneme::sim {

const char* RaftObligations::broken_by_start(const raft::Status& status, const raft_spec::Log& found) const {
  if (!raft_spec::includes({status.term, status.vote}, hard)) return "a restart keeps the durable term and vote";
  if (status.suspect) return nullptr;
  if (suspect && std::ranges::none_of(writes, &raft_spec::DiskWrite::clears_suspect))
    return "a suspect replica is suspect after a restart";
  if (!log.last().index) return nullptr;  // a split may fill an empty replica
  if (!can_leave(found)) return "a restart finds the durable log, and a prefix of the writes since";
  if (status.commit > commit) return "a restart commits nothing new";
  return nullptr;
}

// Whether a crash can leave that log. A checkpoint may have moved its base.
bool RaftObligations::can_leave(const raft_spec::Log& found) const {
  raft_spec::Log disk = log;
  auto is_found = [&] {
    return disk.last() == found.last() && disk.base.index <= found.base.index && disk.has(found.base) &&
           std::equal(found.terms.rbegin(), found.terms.rend(), disk.terms.rbegin());
  };
  if (is_found()) return true;
  for (const raft_spec::DiskWrite& write : writes) {
    if (write.snapshot) disk = {*write.snapshot, {}};
    if (is_found()) return true;
    for (const raft::LogPosition entry : write.entries)
      if (disk.put(entry) && is_found()) return true;
  }
  return false;
}

}  // namespace mneme::sim
