#include "core/backup/value_parts.h"

#include <utility>

#include "core/kv/commands/restore/stored_form.h"
#include "core/protocol/reply.h"

namespace mneme::backup {

void ValuePart::add(std::string_view word) {
  protocol::put_bulk(encoded_, word);
  ++words_;
}

void ValuePart::move_to(client::Commands& commands, std::initializer_list<std::string_view> head) {
  protocol::put_array(commands.bytes, head.size() + std::exchange(words_, 0));
  for (const std::string_view word : head) protocol::put_bulk(commands.bytes, word);
  commands.bytes += encoded_;
  encoded_.clear();
  ++commands.count;
}

Result<void> visit_parts(ShardReader& reader, const SavedKey& key, int64_t to_unix_ms, size_t part_bytes,
                         const std::function<Result<void>(ValuePart&, bool is_last)>& take) {
  ValuePart part;
  if (kv::is_whole_string(key.value.kind)) {
    part.add(key.value.bytes);
    return take(part, true);
  }
  std::string buffer;
  TRY(reader.visit_fields(key, [&](kv::FieldView field) -> Result<void> {
    // A packed collection is one command, because a retry may change the order of commands.
    if (kv::is_large(key.value.kind) && part.bytes() >= part_bytes) TRY(take(part, false));
    part.add(field.name);
    part.add(kv::shifted_value(key.value.kind, field, to_unix_ms, buffer));
    return {};
  }));
  return take(part, true);
}

}  // namespace mneme::backup
