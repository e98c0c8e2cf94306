// What the replicas of a kv run have executed: the log of each group, and the reads that they have answered.
//
// KvOracle (oracle.h) writes this record during the run, and log_judge.h reads it afterwards.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "core/base/hash.h"
#include "core/raft/types.h"
#include "sim/store/clients/history.h"
#include "sim/store/oracles/cause.h"

namespace mneme::sim {

struct AgreedLogs {
  struct OriginHash {
    size_t operator()(const kv::Origin& o) const { return fold(fold(o.node.value, o.incarnation.value), o.request); }
  };
  struct StreamHash {
    size_t operator()(const std::pair<uint64_t, uint64_t>& command) const {
      return fold(command.first, command.second);
    }
  };
  // The entry at an index, as the first replica applied it.
  struct Applied {
    bool known = false;
    raft::EntryKind kind = raft::EntryKind::kNoop;
    std::shared_ptr<const std::string> payload;
    uint64_t digest = 0;  // of the state after the entry; 0: not known
    WorldTime at = 0;     // when the first replica applied it
    NodeId node = {};     // of that replica
    Term term = {};
  };

  // Extends the group's log if it is shorter.
  Applied& at(GroupId group, LogIndex index);
  // Where replicas have executed the operation, by time. Reads all logs.
  std::vector<Execution> executions_of(const OpRecord& record) const;

  std::map<GroupId, std::vector<Applied>> groups;  // each log by index - 1
  // By batch of reads: where it was answered.
  std::unordered_map<kv::Origin, std::vector<Execution>, OriginHash> reads;
  // By stream and number of the command on it: each batch in which the command was proposed, and its position there.
  // There are several if a node proposed the command again after an earlier batch was reported as not executed; if that
  // report was wrong, the command is executed twice. Never iterated, since the order of an unordered map is arbitrary.
  std::unordered_map<std::pair<uint64_t, uint64_t>, std::vector<std::pair<kv::Origin, size_t>>, StreamHash> admitted;
};

}  // namespace mneme::sim
