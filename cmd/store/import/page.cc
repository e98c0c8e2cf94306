#include "cmd/store/import/page.h"

#include <fmt/format.h>

#include "cmd/store/import/chunks.h"
#include "core/base/bytes.h"
#include "core/kv/commands/dump/checksum.h"
#include "core/kv/commands/dump/document_format.h"

namespace mneme::cmd::importing {

Result<void> DumpedKey::append(std::string_view chunk) {
  if (long_payload) return long_payload->append(chunk);
  short_payload += chunk;
  if (short_payload.size() <= Spool::kLeastBytes) return {};
  long_payload = std::make_unique<Spool>();
  return long_payload->append(std::exchange(short_payload, {}));
}

// An unknown encoding alone is no unknown type, because a later release may give a new one to hashes or streams.
bool DumpedKey::has_unknown_type() const {
  if (kv::dump::is_document(payload())) return false;
  return payload().starts_with(static_cast<char>(kv::dump::Encoding::kModule)) ||
         payload().starts_with(static_cast<char>(backup::rdb::kArrayOfRedis));
}

Result<void> DumpedKey::check_checksum() const {
  if (!long_payload) return kv::dump::check_checksum(short_payload);
  uint64_t checksum = 0;
  const std::string_view body = payload().substr(0, payload().size() - sizeof checksum);
  for (size_t at = 0; at < body.size(); at += Spool::kLeastBytes) {
    checksum = kv::dump::crc64(body.substr(at, Spool::kLeastBytes), checksum);
    long_payload->release();
  }
  if (checksum == Reader(payload().substr(body.size())).u64()) return {};
  return fail(ErrorCode::kCorrupt, "its payload does not match its checksum");
}

Result<kv::dump::Contents> DumpedKey::decode_in_parts(const kv::dump::TakePart& take) const {
  return kv::dump::decode_in_parts(payload(), kFullChunkBytes, [&](const kv::dump::Contents& part) {
    if (long_payload) long_payload->release();
    return take(part);
  });
}

Result<uint32_t> checked_database(uint64_t number) {
  if (number < limits::kMaxDatabases) return static_cast<uint32_t>(number);
  return fail(ErrorCode::kInvalid,
              fmt::format("Mneme has no database {}, only 0 to {}; renumber it with SWAPDB on the source", number,
                          limits::kMaxDatabases - 1));
}

Result<void> read_pages(backup::rdb::ByteStream& in, const TakePage& take, std::vector<std::string>& libraries,
                        const std::function<void()>& commands_follow, std::optional<uint32_t> only_database) {
  constexpr size_t kBytesOfPage = 2 * limits::kMiB;
  Page page;
  size_t page_bytes = 0;
  DumpedKey next;
  const auto end_page = [&] {
    page_bytes = 0;
    return page.keys.empty() ? Result<void>() : take(std::exchange(page, {}));
  };
  backup::rdb::FileVisitor visitor{.library = [&](std::string code) { libraries.push_back(std::move(code)); },
                                   .commands_follow = commands_follow};
  if (take) visitor.payload = [&](std::string_view chunk) { return next.append(chunk); };
  visitor.key = [&](backup::rdb::FileKey key) -> Result<void> {
    if (only_database && key.database != *only_database) {
      next = DumpedKey();
      return {};
    }
    const uint32_t database = TRY(checked_database(key.database));
    if (!take) return {};
    if (database != page.database) TRY(end_page());
    TRY(next.finish());
    page.database = database;
    page.keys.push_back({std::move(key.name), next.short_payload, std::move(next.long_payload), key.expire_at_ms});
    next.short_payload.clear();
    page_bytes += sizeof(DumpedKey) + page.keys.back().name.size() + page.keys.back().payload().size();
    return page_bytes >= kBytesOfPage ? end_page() : Result<void>();
  };
  TRY(backup::rdb::read(in, visitor));
  return end_page();
}

}  // namespace mneme::cmd::importing
