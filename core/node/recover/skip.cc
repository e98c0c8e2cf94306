#include "core/node/recover/skip.h"

#include "core/kv/batch.h"
#include "core/kv/command.h"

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

}  // namespace mneme::node::recover
