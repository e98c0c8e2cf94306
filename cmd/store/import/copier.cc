#include "cmd/store/import/copier.h"

#include <algorithm>
#include <utility>

#include "cmd/store/import/pieces.h"
#include "core/kv/commands/dump/primitives.h"

namespace mneme::cmd::importing {

namespace {

// The bytes that the key adds to a batch of RESTORE. Nothing: it must be copied in pieces, or refused.
std::optional<uint64_t> bytes_to_restore(const DumpedKey& key) {
  kv::dump::Budget budget{.limit = kFullPieceBytes};
  if (key.name.size() > limits::kMaxKeyBytes || key.payload().size() > kFullPieceBytes ||
      !kv::dump::decode(key.payload(), budget))
    return std::nullopt;
  return std::max<uint64_t>({key.payload().size(), budget.decompressed, budget.unpacked});
}

// Reads the whole payload, so that a refused key changes nothing.
Result<kv::dump::Contents> outline_of(const DumpedKey& key) {
  TRY(kv::dump::check_size(key.name.size(), limits::kMaxKeyBytes, "key"));
  TRY(kv::dump::check_checksum(key.payload()));
  return kv::dump::decode_in_parts(key.payload(), kFullPieceBytes,
                                   [](const kv::dump::Contents&) { return Result<void>(); });
}

}  // namespace

// Each payload is decoded here, too, because its length says little about the work that it causes in a node.
Result<void> Copier::copy(const Page& page) {
  std::vector<const DumpedKey*> batch;
  uint64_t batch_bytes = 0;
  for (const DumpedKey& key : page.keys) {
    if (const std::optional<uint64_t> bytes = bytes_to_restore(key)) {
      batch.push_back(&key);
      batch_bytes += *bytes;
    } else {
      TRY(copy_in_pieces(page, key));
    }
    if (batch.size() == Target::kMaxUnits || batch_bytes >= kFullPieceBytes) {
      TRY(restore(page, std::exchange(batch, {})));
      batch_bytes = 0;
    }
  }
  return restore(page, batch);
}

Result<void> Copier::restore(const Page& page, std::span<const DumpedKey* const> keys) {
  const std::vector<std::string> refusals =
      TRY(target_.execute(page.database, keys.size(), [&](size_t i, Commands& out) {
        out.add({"RESTORE", keys[i]->name, ttl_of(page, *keys[i]), keys[i]->payload(), "REPLACE"});
      }));
  for (size_t i = 0; i < keys.size(); ++i) record(page, *keys[i], refusals[i]);
  observer_.progressed(account_, 0);
  return {};
}

// The time to live comes last; otherwise the key could expire between two pieces, and the later ones would stay.
Result<void> Copier::copy_in_pieces(const Page& page, const DumpedKey& key) {
  const Result<kv::dump::Contents> outline = outline_of(key);
  if (!outline) {
    record(page, key, outline.error().message);
    return {};
  }
  size_t pieces = 0;
  Result<void> written = for_each_piece(key.name, key.payload(), *outline, [&](const Commands& piece) {
    observer_.progressed(account_, ++pieces);
    return write_piece(page.database, piece);
  });
  if (!written && written.error().code != ErrorCode::kTooLarge) return written;
  if (!written || key.ttl_ms) {
    TRY(target_.execute(page.database, 1, [&](size_t /*unit*/, Commands& out) {
      written ? out.add({"PEXPIRE", key.name, ttl_of(page, key)}) : out.add({"DEL", key.name});
    }));
  }
  record(page, key, written ? "" : written.error().message + "; the cluster now has no key of this name");
  return {};
}

// kTooLarge: the key exceeds a limit of the target.
Result<void> Copier::write_piece(uint32_t database, const Commands& piece) {
  const std::vector<std::string> refusals = TRY(target_.execute(database, 1, [&](size_t /*unit*/, Commands& out) {
    out.add({"MULTI"});
    out.bytes += piece.bytes;
    out.count += piece.count;
    out.add({"EXEC"});
  }));
  if (!refusals[0].empty()) return fail(ErrorCode::kTooLarge, refusals[0]);
  return {};
}

// What is left now, so the wall clocks of source and target need not agree. "0": the key never expires.
std::string Copier::ttl_of(const Page& page, const DumpedKey& key) const {
  if (!key.ttl_ms) return "0";
  return std::to_string(std::clamp<int64_t>(*key.ttl_ms - (clock_.now() - page.read_at) / 1ms, 1, limits::kMaxTimeMs));
}

void Copier::record(const Page& page, const DumpedKey& key, const std::string& refusal) {
  if (!refusal.empty()) {
    ++account_.refused_keys;
    return observer_.refused({page.database, key.name, refusal});
  }
  ++account_.keys;
  ++account_.keys_by_database[page.database];
  account_.expiring_keys += key.ttl_ms ? 1 : 0;
  account_.bytes += key.name.size() + key.payload().size();
}

}  // namespace mneme::cmd::importing
