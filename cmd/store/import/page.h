// Keys on their way from a server or an RDB file, a few megabytes at a time.
#pragma once

#include <memory>
#include <optional>

#include "cmd/store/import/follow/spool.h"
#include "core/backup/rdb/reader.h"
#include "core/base/time.h"
#include "core/kv/commands/dump/payload.h"

namespace mneme::cmd::importing {

struct DumpedKey {
  std::string name;
  std::string short_payload;
  std::unique_ptr<Spool> long_payload;
  std::optional<int64_t> ttl_ms;  // see Page::read_at

  // These two build the payload. They fail with kIo.
  Result<void> append(std::string_view chunk);
  Result<void> finish() { return long_payload ? long_payload->finish() : Result<void>(); }

  bool has_unknown_type() const;  // such as a module's
  std::string_view payload() const { return long_payload ? long_payload->bytes() : short_payload; }
  // Like the functions of core/kv/commands/dump/payload.h, but a long payload does not gather in memory.
  Result<void> check_checksum() const;
  Result<kv::dump::Contents> decode_in_parts(const kv::dump::TakePart& take) const;
};

struct Page {
  uint32_t database = 0;
  std::optional<Instant> read_at;  // The time from which the keys' `ttl_ms` count. If unset, they are Unix times.
  std::vector<DumpedKey> keys;
};
using TakePage = std::function<Result<void>(Page)>;

// Reads an RDB file. Without `take`, only checks the file. Fails with kInvalid if the file has a database that Mneme
// lacks.
Result<void> read_pages(
    backup::rdb::ByteStream& in, const TakePage& take, std::vector<std::string>& libraries,
    const std::function<void()>& commands_follow = [] {}, std::optional<uint32_t> only_database = {});
Result<uint32_t> checked_database(uint64_t number);

}  // namespace mneme::cmd::importing
