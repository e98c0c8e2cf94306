#include "cmd/store/import/copier.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "cmd/common/messages.h"
#include "cmd/common/text_layout.h"
#include "cmd/input/values.h"
#include "cmd/store/import/chunks.h"
#include "core/kv/commands/dump/primitives.h"
#include "core/protocol/reply.h"

namespace mneme::cmd::importing {

namespace {

constexpr size_t kKeysOfUnit = 1000;  // a session must keep their replies
constexpr size_t kBytesUnderWay = 4 * kFullChunkBytes;

// Returns nullopt if the key must be copied in chunks, or refused.
std::optional<kv::dump::Contents> decode_short(const DumpedKey& key, kv::dump::Budget& budget) {
  if (key.name.size() > limits::kMaxKeyBytes || key.payload().size() > budget.limit) return std::nullopt;
  auto contents = kv::dump::decode(key.payload(), budget);
  return contents ? std::optional(std::move(*contents)) : std::nullopt;
}

// Reads the whole payload, so that a refused key changes nothing.
Result<kv::dump::Contents> outline_of(const DumpedKey& key) {
  TRY(kv::dump::check_size(key.name.size(), limits::kMaxKeyBytes, "key"));
  TRY(key.check_checksum());
  return key.decode_in_parts([](const kv::dump::Contents&) { return Result<void>(); });
}

}  // namespace

void load_library(Target& target, Account& account, std::string_view code) {
  const auto loaded = target.call(0, {"FUNCTION", "LOAD", "REPLACE", code});
  if (loaded) return;
  ++account.refused_writes.count;
  warn(fmt::format("a library of functions is not copied: {}; load it with FUNCTION LOAD", loaded.error().message));
}

// Each payload is decoded here, too, because its length says little about the work that it causes in a node.
Result<void> Copier::copy(const Page& page) {
  std::vector<Unit> units;
  std::map<GroupId, size_t> open_units;  // For each shard, the index in `units` of the unit being filled.
  uint64_t all_bytes = 0;
  for (const DumpedKey& key : page.keys) {
    kv::dump::Budget budget{.limit = kFullChunkBytes};
    const auto contents = target_ != nullptr ? decode_short(key, budget) : std::nullopt;
    if (!contents) {
      TRY(copy_in_chunks(page, key));
      continue;
    }
    const auto [place, is_new] = open_units.try_emplace(target_->map().owner_of_key(key.name), units.size());
    Unit& unit = is_new ? units.emplace_back() : units[place->second];
    unit.keys.push_back(&key);
    if (contents->type == kv::Type::kString && !key.ttl_ms) {
      protocol::put_bulk(unit.mset, key.name);
      protocol::put_bulk(unit.mset, contents->words[0]);
    } else {
      unit.restored.push_back(&key);
    }
    const uint64_t bytes =
        key.name.size() + std::max<uint64_t>({key.payload().size(), budget.decompressed, budget.unpacked});
    unit.bytes += bytes;
    all_bytes += bytes;
    if (unit.keys.size() == kKeysOfUnit || unit.bytes >= kFullChunkBytes) open_units.erase(place);
    if (units.size() == Target::kMaxUnits || all_bytes >= kBytesUnderWay) {
      TRY(write_units(page, std::exchange(units, {})));
      open_units.clear();
      all_bytes = 0;
    }
  }
  if (!units.empty()) TRY(write_units(page, units));
  show(0);
  return {};
}

void Copier::put_unit(const Page& page, const Unit& unit, Commands& out) const {
  if (unit.keys.size() > 1) out.add({"MULTI"});
  if (!unit.mset.empty()) {
    protocol::put_array(out.bytes, 1 + 2 * (unit.keys.size() - unit.restored.size()));
    protocol::put_bulk(out.bytes, "MSET");
    out.bytes += unit.mset;
    ++out.count;
  }
  for (const DumpedKey* key : unit.restored) {
    const std::string ttl = ttl_of(page, *key);
    const std::string_view words[] = {"RESTORE", key->name, ttl, key->payload(), "REPLACE", "ABSTTL"};
    out.add(std::span(words).first(std::size(words) - (page.read_at ? 1 : 0)));
  }
  if (unit.keys.size() > 1) out.add({"EXEC"});
}

Result<void> Copier::write_units(const Page& page, const std::vector<Unit>& units) {
  const std::vector<std::string> refusals = TRY(
      target_->execute(page.database, units.size(), [&](size_t i, Commands& out) { put_unit(page, units[i], out); }));
  for (size_t i = 0; i < units.size(); ++i)
    for (const DumpedKey* key : units[i].keys) record(page, *key, refusals[i]);
  return {};
}

// `chunks` is the number of chunks of a large key that have been written so far, or 0 between such keys.
void Copier::show(size_t chunks) const {
  if (expected_keys_ == kUncounted) return;
  log_progress(fmt::format("{} {}{} keys, {}{}", target_ != nullptr ? "copied" : "read", grouped(account_.keys),
                           expected_keys_ == 0 ? "" : " of about " + grouped(expected_keys_),
                           format_size(account_.bytes),
                           chunks == 0 ? "" : fmt::format("; piece {} of a large key", grouped(chunks))));
}

Result<void> Copier::copy_in_chunks(const Page& page, const DumpedKey& key) {
  const Result<kv::dump::Contents> outline = outline_of(key);
  if (!outline || target_ == nullptr) {
    record(page, key, outline ? "" : outline.error().message);
    return {};
  }
  size_t chunks = 0;
  const std::string draft = draft_name(key.name, target_->map().slot_rules());
  Result<void> written = for_each_chunk(key, *outline, draft, [&](Commands chunk, bool is_last) {
    show(++chunks);
    if (is_last && key.ttl_ms) chunk.add({page.read_at ? "PEXPIRE" : "PEXPIREAT", key.name, ttl_of(page, key)});
    return write_chunk(page.database, chunk);
  });
  if (!written && written.error().code != ErrorCode::kTooLarge) return written;
  if (!written) TRY(target_->erase(page.database, std::array{std::string_view(draft)}));
  record(page, key, written ? "" : written.error().message);
  return {};
}

// Fails with kTooLarge if the key exceeds a limit of the target.
Result<void> Copier::write_chunk(uint32_t database, const Commands& chunk) {
  const std::vector<std::string> refusals = TRY(target_->execute(database, 1, [&](size_t /*unit*/, Commands& out) {
    out.add({"MULTI"});
    out.bytes += chunk.bytes;
    out.count += chunk.count;
    out.add({"EXEC"});
  }));
  if (!refusals[0].empty()) return fail(ErrorCode::kTooLarge, refusals[0]);
  return {};
}

// Returns the time argument for RESTORE, or "0" if the key never expires. For a page with `read_at`, that is the time
// left now, so the wall clocks of source and target need not agree.
std::string Copier::ttl_of(const Page& page, const DumpedKey& key) const {
  if (!key.ttl_ms) return "0";
  const int64_t passed_ms = page.read_at ? (clock_.now() - *page.read_at) / 1ms : 0;
  return std::to_string(std::clamp<int64_t>(*key.ttl_ms - passed_ms, 1, limits::kMaxTimeMs));
}

void Copier::record(const Page& page, const DumpedKey& key, const std::string& refusal) {
  if (!refusal.empty()) {
    Account::Defects& defects = skips_unknown_types_ && key.has_unknown_type() ? account_.skipped : account_.refused;
    return defects.add_once({page.database, key.name, refusal});
  }
  if (expected_keys_ == kUncounted) return;
  ++account_.keys;
  ++account_.keys_by_database[page.database];
  account_.expiring_keys += key.ttl_ms ? 1 : 0;
  account_.bytes += key.name.size() + key.payload().size();
}

}  // namespace mneme::cmd::importing
