// Draws records for a write-ahead log as replicas write them, and knows what a recovery of that log must return.
//
//   model.draw_batch(batch);   TRY(log.append(batch));   model.acknowledge();
//   TRY(model.recovered(contents, loss));                // after a restart, which may come at any moment
#pragma once

#include <functional>
#include <map>
#include <set>
#include <tuple>
#include <vector>

#include "core/wal/log.h"

namespace mneme::sim {

struct LogContents {
  std::map<GroupId, wal::GroupState> groups;
  std::map<GroupId, uint32_t> removed;  // the generation of the last removed replica
  bool unknown_groups_suspect = false;

  static LogContents take_from(wal::Log& opened);
};

// What a recovery may have lost. Nothing may ever be invented or changed.
struct AllowedLoss {
  bool entries = false;
  bool states = false;                // votes, checkpoints, and which replicas exist
  bool makes_suspect = false;         // after a loss, all groups must be suspect
  std::vector<GroupId> unreplicated;  // except these, which no leader could restore
};

class LogModel {
 public:
  static constexpr uint64_t kGroups = 3;
  using Draw = std::function<uint64_t(uint64_t lowest, uint64_t highest)>;

  explicit LogModel(Draw draw) : draw_(std::move(draw)) {}

  void draw_batch(wal::Batch& batch);
  void acknowledge() { possible_ = {now_}; }
  const LogContents& contents() const { return now_; }
  // Judges the result of a recovery, and goes on from there. kCorrupt: a violation.
  Result<void> recovered(LogContents found, const AllowedLoss& loss);

 private:
  struct Written {
    raft::Entry entry;
    Term previous;  // of the entry before
  };
  // True if the records must stay in one frame.
  bool draw_records(GroupId id, wal::Batch& batch);
  void begin_replica(GroupId id, wal::Batch& batch);
  void empty_replica(wal::GroupState& group, wal::Batch& batch);
  void add_entry(wal::GroupState& group, wal::Batch& batch);
  void add_checkpoint(wal::GroupState& group, wal::Batch& batch, bool is_snapshot);
  Result<void> judge_loss(const LogContents& found, const AllowedLoss& loss) const;
  Term new_term() { return term_ = term_.next(); }

  Draw draw_;
  LogContents now_;
  std::vector<LogContents> possible_{now_};  // what was acknowledged, and the same with each prefix of the last batch
  Term term_{1};                             // of new entries; rises before an index is used again
  std::map<std::tuple<GroupId, LogIndex, Term>, Written> written_;
  std::set<std::pair<GroupId, LogIndex>> checkpoints_;  // Raft never commits two entries at one index
  uint64_t checkpoint_id_ = 0;
};

}  // namespace mneme::sim
