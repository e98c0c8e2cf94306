#include "sim/store/cluster/inspector.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/hash.h"
#include "core/kv/batch.h"
#include "core/raft/text.h"
#include "core/replica/replica.h"
#include "sim/store/cluster/stored_state.h"

namespace mneme::sim {

namespace {

std::string_view verb(raft::Role role) {
  if (role == raft::Role::kLeader) return "leads";
  return role == raft::Role::kFollower ? "follows" : "candidate in";
}

constexpr size_t kShownBytes = 60;      // of a value, or of the commands of an entry
constexpr size_t kShownKeys = 20;       // of a replica
constexpr size_t kShownWordBytes = 20;  // of a key or an argument in a list

std::string abridged(std::string_view text, size_t most) {
  return fmt::format("{}{}", text.substr(0, most), text.size() > most ? "..." : "");
}

// Returns a key or an argument for a list; for binary data only its size.
std::string listed_word(std::string_view bytes) {
  const bool printable = !bytes.empty() && std::ranges::all_of(bytes, [](char c) { return c >= ' ' && c <= '~'; });
  return printable ? abridged(bytes, kShownWordBytes) : fmt::format("<{} bytes>", bytes.size());
}

// For example "SET k1 c8.102; DEL k2".
std::string entry_in_words(const raft::Entry& entry) {
  if (entry.kind == raft::EntryKind::kNoop) return "(first entry of a leader)";
  if (entry.kind == raft::EntryKind::kConfig) {
    const auto configuration = raft::decode_configuration(*entry.payload);
    return configuration ? raft::text_of(*configuration) : configuration.error().message;
  }
  auto reader = kv::BatchReader::open(*entry.payload);
  if (!reader) return reader.error().message;
  std::string text;
  kv::CommandMeta meta;
  for (std::vector<std::string_view> args; reader->next(meta, args);) {
    if (!text.empty()) text += ";";
    for (std::string_view arg : args) text += (text.empty() ? "" : " ") + listed_word(arg);
  }
  return text.empty() ? "(advances log time)" : text;
}

std::string shown_value(const kv::Value& value) {
  if (kv::is_string(value.kind)) return fmt::format("{:?}", value.bytes.substr(0, kShownBytes));
  return fmt::format("a {}", kv::type_name(value.kind));
}

}  // namespace

std::string KvInspector::role_of(uint32_t machine) const {
  std::string text;
  for (const auto& replica : replicas_.replicas_on(nodes_.id(machine))) {
    const raft::Status& raft = replica->raft().status();
    text += fmt::format("{}{} {} (term {}, commit {})", text.empty() ? "" : ", ", verb(raft.role),
                        replica->group().value, raft.term.value, raft.commit.value);
  }
  return text;
}

std::string KvInspector::state_of(uint32_t machine) const {
  std::string text;
  for (const auto& replica : replicas_.replicas_on(nodes_.id(machine))) {
    const raft::Raft& raft = replica->raft();
    const raft::Status& status = raft.status();
    const raft::EntryLog& log = raft.log();
    const kv::StateMachine& machine_state = replica->machine();
    text += fmt::format("group {}: {} in term {}", replica->group().value, name_of(status.role), status.term.value);
    if (status.role != raft::Role::kLeader)
      text += status.leader ? fmt::format(", the leader is {}", raft::text_of(status.leader)) : ", knows no leader";
    if (status.vote) text += fmt::format(", voted for {}", raft::text_of(status.vote));
    if (status.suspect) text += ", suspect";
    if (status.quiescent) text += ", quiescent";
    text += fmt::format("\n  {}\n", raft::text_of(raft.memberships().now()));
    text += fmt::format("  log: last entry {} of term {}; durable up to {}, committed up to {}, applied up to {}\n",
                        log.last().value, log.last_position().term.value, log.persisted().value, status.commit.value,
                        status.applied.value);
    text += fmt::format("  table: {} keys, {} bytes; slots {}\n", machine_state.table().totals().keys,
                        machine_state.table().totals().bytes, machine_state.shard().slots.text());
  }
  return text;
}

std::string KvInspector::value_of(uint32_t machine, std::string_view key) const {
  for (const auto& replica : replicas_.replicas_on(nodes_.id(machine))) {
    const kv::StateMachine& state = replica->machine();
    if (!state.shard().slots.contains(slot_of(key))) continue;
    std::string text = fmt::format("absent, in group {}", replica->group().value);
    const auto visited = StoredState(world_.machine(machine), state).visit(key, [&](const kv::KeyEntry& entry) {
      if (entry.key != key) return false;
      const int64_t left = entry.value.expire_at_ms - state.table().log_time_ms();
      text = fmt::format("{}{}, in group {}{}", shown_value(entry.value),
                         kv::is_string(entry.value.kind) && entry.value.bytes.size() > kShownBytes ? "..." : "",
                         replica->group().value,
                         entry.value.expire_at_ms == 0 ? "" : fmt::format(", expires in {} ms of log time", left));
      return false;
    });
    return visited ? text : visited.error().message;
  }
  return fmt::format("no replica here has the slot of this key, {}", slot_of(key));
}

std::string KvInspector::table_of(uint32_t machine) const {
  std::string text;
  for (const auto& replica : replicas_.replicas_on(nodes_.id(machine))) {
    std::string lines;
    size_t keys = 0;
    const auto visited =
        StoredState(world_.machine(machine), replica->machine()).visit("", [&](const kv::KeyEntry& entry) {
          if (++keys <= kShownKeys)
            lines +=
                fmt::format("  {:<12} {}\n", listed_word(entry.key), abridged(shown_value(entry.value), kShownBytes));
          return true;
        });
    text += fmt::format("group {}: {} keys\n{}", replica->group().value, keys, lines);
    if (keys > kShownKeys) text += fmt::format("  and {} more\n", keys - kShownKeys);
    if (!visited) text += fmt::format("  {}\n", visited.error().message);
  }
  return text;
}

std::string KvInspector::log_of(uint32_t machine, uint64_t count) const {
  std::string text;
  for (const auto& replica : replicas_.replicas_on(nodes_.id(machine))) {
    const raft::EntryLog& log = replica->raft().log();
    const uint64_t kept = log.last().value - log.base().index.value;
    const uint64_t shown = std::min(count, kept);
    text += fmt::format("group {}: the last {} of {} entries after index {}\n", replica->group().value, shown, kept,
                        log.base().index.value);
    for (LogIndex index{log.last().value - shown + 1}; index <= log.last(); index = index.next()) {
      const raft::Entry& entry = log.at(index);
      text += fmt::format("{:>7}  term {:<2} {:<8} {:<9}  {}\n", index.value, entry.term.value,
                          index <= log.persisted() ? "durable" : "unsynced",
                          index <= replica->raft().status().commit ? "committed" : "",
                          abridged(entry_in_words(entry), kShownBytes));
    }
  }
  return text;
}

}  // namespace mneme::sim
