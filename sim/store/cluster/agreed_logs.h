// What the replicas of a kv run have executed: the log of each group, and the reads that they have answered.
//
// KvReplicas keeps this record during the run, and oracles/log_judge.h reads it afterwards.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "core/base/hash.h"
#include "core/kv/batch.h"
#include "core/raft/types.h"
#include "sim/store/model/history.h"

namespace mneme::sim {

// A replica has answered a read from its state, or has been the first to apply an entry with a client's command.
struct Execution {
  WorldTime at = 0;
  NodeId node;
  GroupId group;
  LogIndex index;  // the entry; of a read, the replica's applied index
  Term term;       // of the entry; of a read, of the replica
  bool read = false;

  // Reads only.
  size_t begin = 0;  // the positions in the batch that were answered
  size_t end = 0;
  bool leads = false;
  bool committed_in_term = false;
  bool lease = false;
  Term newest_term;  // the highest term in which a replica of the group had applied an entry

  // Entries only.
  kv::Origin origin;
  kv::CommandMeta command;
  uint64_t highest_sequence = 0;  // of the command's session, in the log before this command

  bool answers(size_t position) const { return begin <= position && position < end; }
};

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
