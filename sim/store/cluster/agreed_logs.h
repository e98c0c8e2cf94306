// What the replicas of a kv run have executed: the log of each group, and the reads that they have answered.
//
// KvReplicas keeps this record during the run, and oracles/log_judge.h reads it afterwards.
#pragma once

#include <set>
#include <unordered_map>

#include "core/kv/entries/batch.h"
#include "core/kv/locks/locks.h"
#include "core/raft/types.h"
#include "sim/store/model/evicted_key.h"
#include "sim/store/model/history.h"

namespace mneme::sim {

// A replica has answered a read from its state, or has been the first to apply an entry with a client's command.
struct Execution {
  WorldTime at = 0;
  NodeId node;
  GroupId group;
  LogIndex index;  // The entry's index, or for a read the replica's applied index.
  Term term;       // The entry's term, or for a read the replica's term.
  bool read = false;

  // Reads only.
  uint32_t cluster_version = 0;  // The version that the batch names.
  size_t begin = 0;              // the positions in the batch that were answered
  size_t end = 0;
  bool leads = false;
  bool committed_in_term = false;
  bool lease = false;
  Term newest_term;  // the highest term in which a replica of the group had applied an entry

  // Entries only.
  kv::Origin origin;
  kv::CommandMeta command;
  uint64_t highest_sequence = 0;  // The highest number of the command's session in the log before this command.
};

// The highest index that any replica has applied, by group.
using LogEnds = std::map<GroupId, LogIndex>;

struct AgreedLogs {
  struct Hash {
    size_t operator()(const std::pair<uint64_t, uint64_t>& two) const { return fold(two.first, two.second); }
    size_t operator()(const kv::Origin& o) const { return fold(fold(o.node.value, o.incarnation.value), o.request); }
  };
  // The entry at an index, as the first replica applied it.
  struct Applied {
    bool known = false;
    raft::EntryKind kind = raft::EntryKind::kNoop;
    std::shared_ptr<const std::string> payload;
    uint64_t digest = 0;  // The digest of the state after the entry; 0 if unknown.
    WorldTime at = 0;     // when the first replica applied it
    NodeId node = {};     // The node of the first replica.
    Term term = {};
    bool has_locks = false;                   // Whether the shard has locks after the entry.
    std::optional<kv::Lock> shard_lock = {};  // The lock on the whole shard after the entry.
    size_t deferred = 0;                      // How many of the entry's last units were beyond its budget.
  };

  // For each group, the nodes whose replica has ever had the difference that a fault makes (difference.h).
  std::map<GroupId, std::set<NodeId>> differed;

  LogEnds ends() const {
    LogEnds ends;
    for (const auto& [group, log] : groups) ends[group] = LogIndex(log.size());
    return ends;
  }

  // Extends the group's log if it is shorter.
  Applied& at(GroupId group, LogIndex index) {
    auto& log = groups[group];
    if (log.size() < index.value) log.resize(index.value);
    return log[index.value - 1];
  }

  // The last part of a staged batch stands for the whole batch. The earlier parts are in the log by then.
  raft::Entry joined(GroupId group, raft::Entry entry) {
    if (entry.kind != raft::EntryKind::kData) return entry;
    const auto batch = kv::BatchReader::open(*entry.payload);
    if (!batch || batch->part().empty() || !batch->header().origin.node) return entry;
    std::string_view part = batch->part();
    std::string whole(Reader(part.substr(4)).u32(), '\0');
    for (uint64_t index = entry.index.value;;) {
      const size_t offset = Reader(part).u32();
      whole.replace(offset, part.size() - 8, part.substr(8));
      if (offset == 0) break;
      const Applied& earlier = at(group, LogIndex(--index));
      if (!earlier.known) return entry;  // the run is over, and is no longer recorded
      part = kv::BatchReader::open(*earlier.payload).value().part();
    }
    entry.payload = std::make_shared<const std::string>(std::move(whole));
    return entry;
  }

  // The batches in which nodes have proposed the operation, each with its position there.
  std::vector<std::pair<kv::Origin, size_t>> batches_of(const OpRecord& record) const {
    std::vector<std::pair<kv::Origin, size_t>> batches;
    for (const auto& attempt : record.attempts)
      if (auto found = admitted.find(attempt); found != admitted.end())
        batches.insert(batches.end(), found->second.begin(), found->second.end());
    return batches;
  }

  // Where replicas have answered the operation from their state.
  std::vector<Execution> reads_of(const OpRecord& record) const {
    std::vector<Execution> all;
    for (const auto& [origin, position] : batches_of(record))
      if (auto served = reads.find(origin); served != reads.end())
        for (const Execution& read : served->second)
          if (read.begin <= position && position < read.end) all.push_back(read);
    return all;
  }

  // Where replicas have executed the operation, by time. Reads all logs.
  std::vector<Execution> executions_of(const OpRecord& record) const {
    const auto batches = batches_of(record);
    std::vector<Execution> all = reads_of(record);
    for (const auto& [id, log] : groups) {
      std::map<SessionId, uint64_t> highest;  // sequence number so far
      for (size_t i = 0; i < log.size(); ++i) {
        if (!log[i].known || log[i].kind != raft::EntryKind::kData) continue;
        auto reader = kv::BatchReader::open(*log[i].payload);
        Execution one{log[i].at, log[i].node, id, LogIndex(i + 1), log[i].term};
        one.origin = reader->header().origin;
        std::vector<std::string_view> args;
        for (size_t position = 0; reader->next(one.command, args); ++position) {
          one.highest_sequence = highest[one.command.session];
          highest[one.command.session] = std::max(one.highest_sequence, one.command.sequence);
          if (std::ranges::count(batches, std::pair(one.origin, position)) > 0) all.push_back(one);
        }
      }
    }
    std::ranges::stable_sort(all, {}, &Execution::at);
    return all;
  }

  std::map<GroupId, std::vector<Applied>> groups;  // Each group's log, indexed by log index - 1.
  std::vector<EvictedKey> evicted;                 // In order of time; also recorded if the oracle judges nothing.
  // For each batch of reads, where it was answered.
  std::unordered_map<kv::Origin, std::vector<Execution>, Hash> reads;
  // For each stream and number of a command on it: each batch in which the command was proposed, and its position
  // there. There are several if a node proposed the command again after an earlier batch was reported as not executed;
  // if that report was wrong, the command is executed twice. Never iterated, since the order of an unordered map is
  // arbitrary.
  std::unordered_map<std::pair<uint64_t, uint64_t>, std::vector<std::pair<kv::Origin, size_t>>, Hash> admitted;
};

}  // namespace mneme::sim
