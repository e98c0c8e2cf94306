// Reads an RDB file (format.h) of Redis up to 8 or of Valkey up to 9, in one pass and in little memory.
//
// The reader only finds where each value ends, and passes it on as a payload of RESTORE (core/kv/commands/dump). So it
// also gets past values that Mneme cannot hold, such as those of modules.
#pragma once

#include <optional>

#include "core/backup/rdb/byte_stream.h"

namespace mneme::backup::rdb {

inline constexpr uint8_t kArrayOfRedis = 28;  // an encoding that RESTORE does not know

struct FileKey {
  uint64_t database = 0;
  std::string name;
  std::optional<int64_t> expire_at_ms;  // Unix time
};

// An error from a callback ends the reading.
struct FileVisitor {
  // Gets the payload of the next key in chunks. May be unset.
  std::function<Result<void>(std::string_view chunk)> payload;
  std::function<Result<void>(FileKey)> key;
  std::function<void(std::string code)> library;
  std::function<void()> commands_follow;  // before any key, if the file begins an append-only log
};

[[nodiscard]] inline bool begins_rdb_file(std::string_view bytes) {
  return bytes.starts_with("REDIS") || bytes.starts_with("VALKEY");
}

// Reads up to the checksum, and no further. Fails with kCorrupt, kUnsupported or kTooLarge. The error message names the
// key, if there is one; the stream has the offset.
Result<void> read(ByteStream& in, const FileVisitor& visitor);

}  // namespace mneme::backup::rdb
