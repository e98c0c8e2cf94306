// Draws records for a write-ahead log as replicas write them, and knows what a recovery of that log must return.
//
//   model.draw_batch(batch);   TRY(log.append(batch));   model.acknowledge();
//   TRY(model.recovered(contents, loss));                // after a restart, which may come at any moment
#pragma once

#include <tuple>

#include "core/wal/log.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

struct LogContents {
  std::map<GroupId, wal::GroupState> groups;
  std::map<GroupId, uint32_t> removed;  // the generation of the last removed replica
  bool unknown_groups_suspect = false;

  static LogContents take_from(wal::Log& opened) {
    LogContents contents{{}, opened.removed_generations(), opened.unknown_groups_suspect()};
    for (wal::GroupState& group : opened.take_recovered()) contents.groups.emplace(group.group, std::move(group));
    return contents;
  }
};

// What a recovery may have lost. Nothing may ever be invented or changed.
struct AllowedLoss {
  bool entries = false;
  bool states = false;                // votes, checkpoints, and which replicas exist
  bool makes_suspect = false;         // after a loss, all groups must be suspect
  std::vector<GroupId> unreplicated;  // Groups that must not become suspect, because no leader could restore them.
};

class LogModel {
 public:
  static constexpr uint64_t kGroups = 3;
  using Draw = std::function<uint64_t(uint64_t lowest, uint64_t highest)>;

  explicit LogModel(Draw draw) : draw_(std::move(draw)) {}

  void draw_batch(wal::Batch& batch) {
    bool is_whole = false;
    for (uint64_t left = draw_(1, 1ULL << draw_(0, 3)); left > 0; --left) {
      is_whole |= draw_records(GroupId(draw_(1, kGroups)), batch);
      if (is_whole) possible_.resize(1);
      possible_.push_back(now_);
    }
    if (is_whole) batch.keep_whole();
  }

  void acknowledge() { possible_ = {now_}; }
  const LogContents& contents() const { return now_; }

  // Judges the result of a recovery, and goes on from there. Returns kCorrupt for a violation.
  Result<void> recovered(LogContents found, const AllowedLoss& loss) {
    if (std::ranges::none_of(possible_, std::bind_front(are_equal_logs, std::cref(found))))
      TRY(judge_loss(found, loss));
    now_ = std::move(found);
    new_term();
    acknowledge();
    return {};
  }

 private:
  static raft::LogPosition last_of(const wal::GroupState& group) {
    return group.entries.empty() ? group.checkpoint
                                 : raft::LogPosition{group.entries.back().index, group.entries.back().term};
  }

  static bool are_equal_entries(const raft::Entry& a, const raft::Entry& b) {
    return a.index == b.index && a.term == b.term && a.kind == b.kind &&
           (a.payload && b.payload ? *a.payload == *b.payload : a.payload == b.payload);
  }

  static bool have_equal_states(const LogContents& a, const LogContents& b) {
    auto state = [](const auto& each) {
      const wal::GroupState& group = each.second;
      return std::tie(group.group, group.generation, group.hard_state, group.checkpoint, group.checkpoint_id,
                      group.origin);
    };
    return a.removed == b.removed && std::ranges::equal(a.groups, b.groups, {}, state, state);
  }

  static bool are_equal_logs(const LogContents& a, const LogContents& b) {
    return have_equal_states(a, b) && a.unknown_groups_suspect == b.unknown_groups_suspect &&
           std::ranges::equal(a.groups, b.groups, [](const auto& one, const auto& other) {
             return one.second.suspect == other.second.suspect &&
                    std::ranges::equal(one.second.entries, other.second.entries, are_equal_entries);
           });
  }

  static std::string describe_log(const LogContents& contents) {
    std::string text;
    for (const auto& [id, group] : contents.groups)
      text +=
          fmt::format("[group {}.{}, term {}, vote {}, checkpoint {} at {}, last log {}{}{}]", id, group.generation,
                      group.hard_state.term, group.hard_state.vote.value, group.checkpoint_id, group.checkpoint.index,
                      last_of(group).index, group.origin ? ", split child" : "", group.suspect ? ", suspect" : "");
    for (const auto& [id, generation] : contents.removed) text += fmt::format("[removed {}.{}]", id, generation);
    return text.empty() ? "nothing" : text;
  }

  struct Written {
    raft::Entry entry;
    Term previous;  // The term of the entry before.
  };

  // True if the records must stay in one frame.
  bool draw_records(GroupId id, wal::Batch& batch) {
    if (!now_.groups.contains(id)) {
      begin_replica(id, batch);
      return true;
    }
    wal::GroupState& group = now_.groups.at(id);
    switch (draw_(0, 19)) {
      case 0:
        batch.remove_replica(id, now_.removed[id] = group.generation);
        now_.groups.erase(id);
        break;
      case 1: empty_replica(group, batch); return true;
      case 2: batch.entries(id, group.generation, group.entries); return true;  // frees old segments
      case 3: add_checkpoint(group, batch, true); break;
      case 4:
      case 5: add_checkpoint(group, batch, false); break;
      case 6:
      case 7:
        if (group.hard_state.vote || draw_(0, 1) == 0) group.hard_state.term = new_term();
        group.hard_state.vote = ReplicaId(draw_(0, 2));
        batch.hard_state(id, group.hard_state);
        break;
      case 8: batch.suspect(id, group.suspect = false); break;
      case 9:  // a new leader replaces entries
        new_term();
        group.entries.resize(draw_(0, group.entries.size()));
        [[fallthrough]];
      default: add_entry(group, batch);
    }
    return false;
  }

  void begin_replica(GroupId id, wal::Batch& batch) {
    const auto generation = static_cast<uint32_t>(now_.removed.contains(id) ? now_.removed[id] + 1 : draw_(0, 1));
    wal::GroupState& group = now_.groups[id] = {.group = id, .generation = generation};
    new_term();
    batch.begin_replica(id, generation);
    if (now_.unknown_groups_suspect) batch.suspect(id, false);
    if (id == GroupId(1) || draw_(0, 1) == 0) return;
    group.checkpoint = {LogIndex(1), Term(1)};
    group.origin = {id.prev(), {LogIndex(draw_(1, 100)), term_}};
    checkpoints_.emplace(id, group.checkpoint.index);
    batch.split_off(id, group.checkpoint, group.origin);
  }

  void empty_replica(wal::GroupState& group, wal::Batch& batch) {
    new_term();
    if (group.origin && draw_(0, 1) == 0) {
      group.entries.clear();
      return batch.split_off(group.group, group.checkpoint, group.origin);
    }
    group = {.group = group.group, .generation = group.generation, .hard_state = group.hard_state, .suspect = true};
    batch.forget(group.group);
    batch.begin_replica(group.group, group.generation);
    batch.hard_state(group.group, group.hard_state);
    batch.suspect(group.group, true);
  }

  void add_entry(wal::GroupState& group, wal::Batch& batch) {
    const raft::LogPosition last = last_of(group);
    raft::Entry entry{term_, last.index.next(), static_cast<raft::EntryKind>(draw_(0, 2))};
    if (entry.kind != raft::EntryKind::kNoop) {
      std::string payload(draw_(0, 16ULL << draw_(0, 8)), '\0');  // sectors of zeros need escapes
      for (size_t at = 0; at < payload.size(); at += draw_(1, 3 * wal::kSector)) payload[at] = 'x';
      entry.payload = std::make_shared<const std::string>(std::move(payload));
    }
    written_[{group.group, entry.index, entry.term}] = {entry, last.term};
    batch.entries(group.group, group.generation, {&group.entries.emplace_back(entry), 1});
  }

  void add_checkpoint(wal::GroupState& group, wal::Batch& batch, bool is_snapshot) {
    if (!is_snapshot && group.entries.empty()) return;
    const uint64_t covered = draw_(1, group.entries.size() + (is_snapshot ? 3 : 0));
    const LogIndex index(group.checkpoint.index.value + covered);
    if (!checkpoints_.emplace(group.group, index).second) return;
    group.checkpoint = {index, is_snapshot ? new_term() : group.entries[covered - 1].term};
    group.checkpoint_id = ++checkpoint_id_;
    group.origin = {};
    std::erase_if(group.entries, [&](const raft::Entry& entry) { return is_snapshot || entry.index <= index; });
    if (is_snapshot)
      batch.restart(group.group, group.checkpoint, group.checkpoint_id);
    else
      batch.checkpoint(group.group, group.checkpoint, group.checkpoint_id);
  }

  Result<void> judge_loss(const LogContents& found, const AllowedLoss& loss) const {
    auto wrong = [&](std::string_view how) {
      return corrupt("the recovered log {}: it has {}, and has acknowledged {}", how, describe_log(found),
                     describe_log(possible_.front()));
    };
    if (!loss.entries) return wrong("differs");
    if (!loss.states && std::ranges::none_of(possible_, std::bind_front(have_equal_states, std::cref(found))))
      return wrong("has lost more than entries");
    if (loss.makes_suspect && !found.unknown_groups_suspect) return wrong("hides a loss");
    for (const auto& [id, group] : found.groups) {
      if (loss.makes_suspect && group.suspect == (std::ranges::count(loss.unreplicated, id) > 0))
        return wrong("makes the wrong groups suspect");
      raft::LogPosition last = group.checkpoint;
      for (const raft::Entry& entry : group.entries) {
        const auto known = written_.find({id, last.index.next(), entry.term});
        if (known == written_.end() || known->second.previous != last.term ||
            !are_equal_entries(known->second.entry, entry))
          return wrong(fmt::format("has a wrong entry {} of group {}", entry.index, id));
        last = {entry.index, entry.term};
      }
    }
    return {};
  }

  Term new_term() { return term_ = term_.next(); }

  Draw draw_;
  LogContents now_;
  std::vector<LogContents> possible_{now_};  // what was acknowledged, and the same with each prefix of the last batch
  Term term_{1};                             // The term of new entries; rises before an index is used again.
  std::map<std::tuple<GroupId, LogIndex, Term>, Written> written_;
  std::set<std::pair<GroupId, LogIndex>> checkpoints_;  // Raft never commits two entries at one index
  uint64_t checkpoint_id_ = 0;
};

}  // namespace mneme::sim
