#include "core/node/recover/skip.h"

#include "core/kv/entries/batch.h"
#include "core/kv/rows/command.h"

namespace mneme::node::recover {

std::optional<raft::Entry> without_commands(const raft::Entry& entry) {
  if (entry.kind != raft::EntryKind::kData) return std::nullopt;
  auto batch = kv::BatchReader::open(*entry.payload);
  // Only clients' batches are staged, and only the last part has an origin.
  if (!batch || (batch->commands() == 0 && (batch->part().empty() || !batch->header().origin.node)))
    return std::nullopt;
  kv::CommandMeta meta;
  for (std::vector<std::string_view> args; batch->next(meta, args);) {
    const kv::CommandSpec* spec = kv::store_commands().find(args[0]);
    // The guards of WATCH are internal, too, but they are parts of a transaction.
    if (spec != nullptr && spec->is(kv::kInternal) && !(meta.flags & kv::kInTransaction)) return std::nullopt;
  }
  raft::Entry emptied = entry;
  emptied.payload = std::make_shared<const std::string>(kv::BatchBuilder(batch->header()).finish());
  return emptied;
}

void DropList::add(const raft::Entry& entry, bool is_skipped) {
  if (entry.kind != raft::EntryKind::kData) return;
  auto batch = kv::BatchReader::open(*entry.payload);
  std::string whole;
  if (batch && !batch->part().empty() && staged_.add(batch->part()) && staged_.is_complete()) {
    whole = staged_.take();
    batch = kv::BatchReader::open(whole);
  }
  if (!batch || !is_skipped) return;
  uint32_t client = 0;
  kv::CommandMeta meta;
  for (std::vector<std::string_view> args; batch->next(meta, args);) {
    if (client == 0 || (meta.flags & kv::kNextClient) != 0) ++client;
    std::string error;
    const kv::CommandSpec* spec = kv::store_commands().check(args, error, kv::Sender::kNode);
    commands_.push_back(
        {group_, entry.index, client, meta.database, std::string(spec != nullptr ? spec->name : "unknown")});
    if (spec != nullptr)
      kv::for_each_key(*spec, args, [this](std::string_view key) { commands_.back().keys.emplace_back(key); });
  }
}

}  // namespace mneme::node::recover
