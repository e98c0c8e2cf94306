// Describes the store's nodes in a stopped run: their replicas with role, log and table.
#pragma once

#include "core/kv/table/table.h"
#include "core/raft/text.h"
#include "sim/store/cluster/part.h"
#include "sim/store/cluster/stored_state.h"

namespace mneme::sim {

class KvInspector final : public Inspector, ClusterView {
 public:
  using ClusterView::ClusterView;

  std::string role_of(uint32_t machine) const override {
    std::string text;
    for (const auto& replica : replicas_of(machine)) {
      const raft::Status& raft = replica->raft().status();
      text += fmt::format("{}{} {} (term {}, commit {})", text.empty() ? "" : ", ",
                          raft.role == raft::Role::kLeader     ? "leads"
                          : raft.role == raft::Role::kFollower ? "follows"
                                                               : "candidate in",
                          replica->group(), raft.term, raft.commit);
    }
    return text;
  }

  std::string state_of(uint32_t machine) const override {
    std::string text;
    for (const auto& replica : replicas_of(machine)) {
      const raft::Raft& raft = replica->raft();
      const raft::Status& status = raft.status();
      const raft::EntryLog& log = raft.log();
      const kv::StateMachine& machine_state = replica->machine();
      text += fmt::format("group {}: {} in term {}", replica->group(), name_of(status.role), status.term);
      if (status.role != raft::Role::kLeader)
        text += status.leader ? fmt::format(", the leader is {}", raft::text_of(status.leader)) : ", knows no leader";
      if (status.vote) text += fmt::format(", voted for {}", raft::text_of(status.vote));
      if (status.suspect) text += ", suspect";
      if (status.quiescent) text += ", quiescent";
      text += fmt::format("\n  {}\n", raft::text_of(raft.memberships().now()));
      text += fmt::format("  log: last entry {} of term {}; durable up to {}, committed up to {}, applied up to {}\n",
                          log.last(), log.last_position().term, log.persisted(), status.commit, status.applied);
      text += fmt::format("  table: {} keys, {} bytes; slots {}\n", machine_state.table().totals().keys,
                          machine_state.table().totals().bytes, machine_state.shard().slots.text());
    }
    return text;
  }

  std::string value_of(uint32_t machine, std::string_view key) const override {
    uint16_t slot = slot_of(key);
    for (const auto& replica : replicas_of(machine)) {
      const kv::StateMachine& state = replica->machine();
      if (state.shard().begun()) slot = state.shard().rules.slot_of(key);
      if (!state.table().serves(key)) continue;
      std::string text = fmt::format("absent, in group {}", replica->group());
      const auto visited = visit_stored(world_.machine(machine), state.table(), key, [&](const kv::KeyEntry& entry) {
        if (entry.key != key) return false;
        const int64_t left = entry.value.expire_at_ms - state.table().log_time_ms();
        text = fmt::format("{}{}, in group {}{}", value_in_words(entry.value),
                           kv::is_whole_string(entry.value.kind) && entry.value.bytes.size() > kShownBytes ? "..." : "",
                           replica->group(),
                           entry.value.expire_at_ms == 0 ? "" : fmt::format(", expires in {} ms of log time", left));
        return false;
      });
      return visited ? text : visited.error().message;
    }
    return fmt::format("no replica here has the slot of this key, {}", slot);
  }

  std::string table_of(uint32_t machine) const override {
    std::string text;
    for (const auto& replica : replicas_of(machine)) {
      std::string lines;
      size_t keys = 0;
      const auto visited =
          visit_stored(world_.machine(machine), replica->machine().table(), "", [&](const kv::KeyEntry& entry) {
            if (++keys <= kShownKeys)
              lines += fmt::format("  {:<12} {}\n", listed_word(entry.key),
                                   abridged(value_in_words(entry.value), kShownBytes));
            return true;
          });
      text += fmt::format("group {}: {} keys\n{}", replica->group(), keys, lines);
      if (keys > kShownKeys) text += fmt::format("  and {} more\n", keys - kShownKeys);
      if (!visited) text += fmt::format("  {}\n", visited.error().message);
    }
    return text;
  }

  std::string log_of(uint32_t machine, uint64_t count) const override {
    std::string text;
    for (const auto& replica : replicas_of(machine)) {
      const raft::EntryLog& log = replica->raft().log();
      const uint64_t kept = log.last().value - log.base().index.value;
      const uint64_t shown = std::min(count, kept);
      text += fmt::format("group {}: the last {} of {} entries after index {}\n", replica->group(), shown, kept,
                          log.base().index);
      for (LogIndex index{log.last().value - shown + 1}; index <= log.last(); index = index.next()) {
        const raft::Entry& entry = log.at(index);
        text += fmt::format(
            "{:>7}  term {:<2} {:<8} {:<9}  {}\n", index, entry.term, index <= log.persisted() ? "durable" : "unsynced",
            index <= replica->raft().status().commit ? "committed" : "", abridged(entry_in_words(entry), kShownBytes));
      }
    }
    return text;
  }

 private:
  static constexpr size_t kShownBytes = 60;      // of a value, or of the commands of an entry
  static constexpr size_t kShownKeys = 20;       // of a replica
  static constexpr size_t kShownWordBytes = 20;  // of a key or an argument in a list

  // Returns a key or an argument for a list; for binary data only its size.
  static std::string listed_word(std::string_view bytes) {
    const bool printable = !bytes.empty() && std::ranges::all_of(bytes, [](char c) { return c >= ' ' && c <= '~'; });
    return printable ? abridged(bytes, kShownWordBytes) : fmt::format("<{} bytes>", bytes.size());
  }

  // For example "SET k1 c8.102; DEL k2".
  static std::string entry_in_words(const raft::Entry& entry) {
    if (entry.kind == raft::EntryKind::kNoop) return "(first entry of a leader)";
    if (entry.kind == raft::EntryKind::kConfig) {
      const auto configuration = raft::decode_configuration(*entry.payload);
      return configuration ? raft::text_of(*configuration) : configuration.error().message;
    }
    std::string text;
    for (const auto& args : commands_of(entry)) {
      if (!text.empty()) text += ";";
      for (std::string_view arg : args) text += (text.empty() ? "" : " ") + listed_word(arg);
    }
    return text.empty() ? "(advances log time)" : text;
  }

  static std::string value_in_words(const kv::Value& value) {
    if (kv::is_whole_string(value.kind)) return fmt::format("{:?}", value.bytes.substr(0, kShownBytes));
    return fmt::format("a {}", kv::type_name(value.kind));
  }
};

}  // namespace mneme::sim
