// Says where and in which state replicas executed the operations of a violation, for `mneme explain`.
//
// The sentences state only what the oracle has observed. They name a fact if a correct execution depends on it: whether
// a leader was still the newest one, had committed in its term, or relied on a lease; what a session still had to know.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "core/base/ids.h"
#include "core/kv/batch.h"
#include "sim/store/clients/history.h"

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

// What the replica did, without its name: "answers GET k3 from its state at index 5".
std::string text_of(const Execution& execution, const OpRecord& operation);

// One or two sentences about the cause; empty: nothing is known beyond the summary. `executions` has those of each
// operation, by time.
std::string cause_of(std::span<const OpRecord> operations, std::span<const std::vector<Execution>> executions);

}  // namespace mneme::sim
