// Checks that the commit records of long transactions do not pile up on a node (property "memory").
//
// A node's records above their bound may only fall. So if records above the bound have stayed on a node from one sample
// to the next, none of its leaders may have accepted a long COMMIT between the two.
#include <ranges>
#include <set>

#include "core/service/server/server.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class CommitRecordWatch final : public RunPart {
 public:
  using RunPart::RunPart;

  void sample() override {
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      if (node_on(n) == nullptr) continue;
      size_t stayed_bytes = 0;
      GroupId accepting;
      for (const auto& replica : replicas_of(n)) {
        const Seen before = std::exchange(seen_[{n, replica->group()}], look_at(replica));
        if (before.replica.lock() != replica) continue;
        for (const auto& [transaction, record] : replica->machine().store().commits.records())
          stayed_bytes += before.records.contains(transaction) ? record->size() : 0;
        if (has_accepted_long_commit(*replica, before)) accepting = replica->group();
      }
      if (accepting && stayed_bytes > cluster_.tuning().commit_record_bytes)
        report("memory", "n{} accepts a long commit in group {}, although it keeps {} bytes of commit records", n,
               accepting, stayed_bytes);
    }
  }

 private:
  struct Seen {
    std::weak_ptr<const replica::Replica> replica;  // Empty if the replica was halted, or in the middle of an entry.
    Term led;                                       // The term in which the replica led; 0 if it did not.
    LogIndex last;
    std::set<kv::TransactionId> records;
  };

  static Seen look_at(const std::shared_ptr<const replica::Replica>& replica) {
    if (replica->halt() != nullptr || replica->machine().is_busy()) return {};
    const raft::Status& status = replica->raft().status();
    return {replica, status.role == raft::Role::kLeader ? status.term : Term(), replica->raft().log().last(),
            replica->machine().store().commits.records() | std::views::keys | std::ranges::to<std::set>()};
  }

  bool has_accepted_long_commit(const replica::Replica& replica, const Seen& before) const {
    const raft::EntryLog& log = replica.raft().log();
    for (LogIndex index = std::max(before.last.next(), log.first()); index <= log.last(); index = index.next()) {
      const raft::Entry& entry = log.at(index);
      if (entry.term != before.led || entry.kind != raft::EntryKind::kData) continue;
      if (entry.payload_bytes() <= cluster_.tuning().long_request_bytes) continue;
      kv::BatchReader batch = *kv::BatchReader::open(*entry.payload);
      kv::CommandMeta meta;
      for (std::vector<std::string_view> args; batch.next(meta, args);)
        if (args[0] == "mneme.run") return true;
    }
    return false;
  }

  std::map<std::pair<uint32_t, GroupId>, Seen> seen_;  // Indexed by machine and group.
};

}  // namespace

PartPtr make_commit_record_watch(KvCluster& cluster) { return std::make_unique<CommitRecordWatch>(cluster); }

}  // namespace mneme::sim
