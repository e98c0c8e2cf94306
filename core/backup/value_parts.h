// Cuts a saved value into the parts that MNEME.RESTORE takes (core/kv/commands/restore/commands.cc).
#pragma once

#include "core/backup/reader.h"
#include "core/client/connection.h"

namespace mneme::backup {

// A string, or the names and values of some fields, as the last words of a command.
class ValuePart {
 public:
  void add(std::string_view word);
  size_t bytes() const { return encoded_.size(); }
  // Appends the command that begins with `head`, and empties the part.
  void move_to(client::Commands& commands, std::initializer_list<std::string_view> head);

 private:
  std::string encoded_;
  size_t words_ = 0;
};

// A part of `part_bytes` takes no further field. `take` must empty each part. Adds `to_unix_ms` to the times of fields.
// Suspends. Errors: those of the reader and of `take`.
Result<void> visit_parts(ShardReader& reader, const SavedKey& key, int64_t to_unix_ms, size_t part_bytes,
                         const std::function<Result<void>(ValuePart&, bool is_last)>& take);

}  // namespace mneme::backup
