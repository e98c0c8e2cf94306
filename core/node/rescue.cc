#include "core/node/rescue.h"

namespace mneme::node {

void rescue_halted_replicas(const LocalNode& local) {
  for (;; local.env.clock.sleep_for(local.env.scheduler, local.config.election_timeout / 2)) {
    std::vector<std::string> requests;
    for (const auto& [group, replica] : local.replicas.all()) {
      if (replica->halt() == nullptr) continue;
      Writer request(requests.emplace_back(1, kRescueRequest));
      request.id(group);
      request.id(replica->id());
      request.id(replica->halt()->index);
    }
    if (requests.empty()) return;
    for (const std::string& request : requests) local.peers.broadcast.ask(request);
  }
}

Result<std::string> answer_halted_replica(const LocalNode& local, std::string_view request) {
  Reader in(request.substr(1));
  const auto group = in.id<GroupId>();
  const auto halted = in.id<ReplicaId>();
  const auto index = in.id<LogIndex>();
  if (!in.ok() || !in.at_end()) return fail(ErrorCode::kCorrupt, "the question of a halted replica is malformed");
  replica::Replica* replica = local.replicas.find(group);
  if (replica == nullptr || !replica->leads() || replica->machine().applied() < index) return std::string();
  kv::Checkpoint checkpoint = replica->checkpointer().content();
  if (!checkpoint.summary || checkpoint.summary->index < index) {
    replica->checkpointer().ask();
    return std::string();
  }
  const kv::Summary& summary = *checkpoint.summary;
  raft::Message message;
  message.type = raft::MessageType::kSnapshot;
  message.from = replica->id();
  message.to = halted;
  message.term = replica->raft().status().term;
  message.log = {summary.index, summary.term};
  message.commit = replica->raft().status().commit;
  message.entries.push_back({summary.term, summary.index, raft::EntryKind::kConfig,
                             std::make_shared<const std::string>(summary.configuration)});
  local.peers.raft.send_snapshot(group, message, std::move(checkpoint));
  return std::string();
}

}  // namespace mneme::node
