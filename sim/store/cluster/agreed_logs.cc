#include "sim/store/cluster/agreed_logs.h"

#include <algorithm>

namespace mneme::sim {

AgreedLogs::Applied& AgreedLogs::at(GroupId group, LogIndex index) {
  auto& log = groups[group];
  if (log.size() < index.value) log.resize(index.value);
  return log[index.value - 1];
}

std::vector<Execution> AgreedLogs::executions_of(const OpRecord& record) const {
  std::vector<std::pair<kv::Origin, size_t>> batches;
  for (const auto& attempt : record.attempts)
    if (auto found = admitted.find(attempt); found != admitted.end())
      batches.insert(batches.end(), found->second.begin(), found->second.end());
  std::vector<Execution> all;
  for (const auto& [origin, position] : batches)
    if (auto served = reads.find(origin); served != reads.end())
      for (const Execution& read : served->second)
        if (read.answers(position)) all.push_back(read);
  for (const auto& [id, log] : groups) {
    std::map<SessionId, uint64_t> highest;  // sequence number so far
    for (size_t i = 0; i < log.size(); ++i) {
      const Applied& entry = log[i];
      if (!entry.known || entry.kind != raft::EntryKind::kData) continue;
      auto reader = kv::BatchReader::open(*entry.payload);
      Execution one{.at = entry.at,
                    .node = entry.node,
                    .group = id,
                    .index = LogIndex(i + 1),
                    .term = entry.term,
                    .origin = reader->header().origin};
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

}  // namespace mneme::sim
