#include "core/backup/rdb/writer.h"

#include <fmt/format.h>

#include <bit>
#include <map>
#include <set>

#include "core/backup/rdb/format.h"
#include "core/backup/rdb/saved_stream.h"
#include "core/backup/reader.h"
#include "core/base/printable.h"
#include "core/kv/commands/dump/checksum.h"
#include "core/kv/commands/dump/document_format.h"
#include "core/kv/commands/indexes/schema.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/commands/score.h"
#include "core/kv/commands/scripting/libraries.h"
#include "core/kv/json/document.h"
#include "core/kv/pages/field.h"

namespace mneme::backup::rdb {

namespace {

using kv::FieldView;
using kv::Type;
using kv::dump::put_length;
using kv::dump::put_string;

constexpr size_t kWrittenChunkBytes = 256 * limits::kKiB;
constexpr size_t kShownNameBytes = 200;

kv::dump::SizeSuffix size_suffix_of(const TargetServer& target) {
  const bool is_new = target.is_valkey ? target.is_from(9, 1) : target.is_from(8, 8);
  return is_new ? kv::dump::SizeSuffix::kShortest : kv::dump::SizeSuffix::kPadded;
}

struct FileOutput {
  void add(auto code) { bytes += static_cast<char>(code); }
  Result<void> pass_on(size_t from_bytes = kWrittenChunkBytes) {
    if (bytes.size() < from_bytes) return {};
    checksum = kv::dump::crc64(bytes, checksum);
    written.bytes += bytes.size();
    TRY(sink(bytes));
    bytes.clear();
    return {};
  }

  const Sink& sink;
  std::optional<TargetServer> target;
  std::string bytes;
  uint64_t checksum = 0;
  int database = -1;
  Written written;
};

class KeyWriter {
 public:
  KeyWriter(FileOutput& out, ShardReader& reader, const kv::Summary& summary, const SavedKey& key)
      : out_(out), reader_(reader), summary_(summary), key_(key) {}

  Result<void> write() {
    using enum kv::dump::Encoding;
    constexpr kv::dump::Encoding kOfType[] = {kString, kHash, kList, kSet, kSortedSet, kStream2, kModule};
    const bool is_timed = kv::is_timed(key_.value.kind);
    if (is_timed && out_.target && !(out_.target->is_valkey && out_.target->is_from(9, 0)))
      return fail(ErrorCode::kInvalid, fmt::format("fields of the hash '{}' have a time to live, which only Valkey 9 "
                                                   "or later can load from an export; HPERSIST removes it",
                                                   printable(key_.name, kShownNameBytes)));
    if (is_timed && out_.written.first_timed_hash.empty()) out_.written.first_timed_hash = key_.name;
    if (has_passed(key_.value.end_ms())) return {};
    ++out_.written.keys;
    if (out_.database != key_.database) {
      out_.database = key_.database;
      out_.add(Opcode::kDatabase);
      put_length(out_.bytes, key_.database);
    }
    if (key_.value.expire_at_ms != 0) {
      out_.add(Opcode::kExpiryMs);
      put_time(key_.value.expire_at_ms);
    }
    out_.add(is_timed ? kExpiringHashOfValkey : kOfType[static_cast<size_t>(type_)]);
    put_string(out_.bytes, key_.name);
    if (kv::is_whole_string(key_.value.kind))
      put_string(out_.bytes, key_.value.bytes);
    else if (type_ == Type::kDocument)
      TRY(put_document());
    else
      TRY(type_ == Type::kString ? put_large_string() : type_ == Type::kStream ? put_stream() : put_collection());
    return out_.pass_on();
  }

 private:
  bool has_passed(int64_t deadline_ms) const { return deadline_ms != 0 && deadline_ms <= summary_.log_time_ms; }
  void put_time(int64_t log_ms) {
    Writer(out_.bytes).i64(log_ms != 0 ? kv::shifted_expiry(log_ms, summary_.wall_minus_log_ms) : -1);
  }

  // Absent chunks are zeros.
  Result<void> put_large_string() {
    const uint64_t length = kv::CollectionHead::decode(key_.value.bytes).length;
    uint64_t done = 0;
    const auto put_at = [&](uint64_t offset, std::string_view chunk) -> Result<void> {
      if (offset < done || offset > length) return fail(ErrorCode::kCorrupt, "the chunks of a long string overlap");
      for (; done < offset; done += kWrittenChunkBytes) {
        out_.bytes.append(std::min<uint64_t>(offset - done, kWrittenChunkBytes), '\0');
        TRY(out_.pass_on());
      }
      out_.bytes += chunk;
      done = offset + chunk.size();
      return out_.pass_on();
    };
    put_length(out_.bytes, length);
    TRY(reader_.visit_fields(key_,
                             [&](FieldView chunk) { return put_at(kv::leading_number(chunk.name), chunk.value); }));
    return put_at(length, {});
  }

  Result<void> visit_live(const std::function<Result<void>(std::string_view name, kv::TimedValue)>& visitor) {
    return reader_.visit_fields(key_, [&](FieldView field) {
      const auto timed =
          kv::is_timed(key_.value.kind) ? kv::TimedValue::decode(field.value) : kv::TimedValue{0, field.value};
      return has_passed(timed.deadline_ms) ? Result<void>() : visitor(field.name, timed);
    });
  }

  Result<uint64_t> count_live() {
    if (kv::is_large(key_.value.kind) && !has_passed(key_.value.due_ms()))
      return kv::CollectionHead::decode(key_.value.bytes).sums.count;
    uint64_t count = 0;
    TRY(visit_live([&](auto...) -> Result<void> {
      ++count;
      return {};
    }));
    return count;
  }

  Result<void> put_collection() {
    put_length(out_.bytes, TRY(count_live()));
    return visit_live([this](std::string_view name, kv::TimedValue timed) {
      if (type_ != Type::kList) put_string(out_.bytes, name);
      if (type_ == Type::kList || type_ == Type::kHash) put_string(out_.bytes, timed.value);
      if (type_ == Type::kSortedSet) Writer(out_.bytes).u64(std::bit_cast<uint64_t>(kv::decode_score(timed.value)));
      if (kv::is_timed(key_.value.kind)) put_time(timed.deadline_ms);
      return out_.pass_on();
    });
  }

  Result<void> put_document() {
    std::map<uint64_t, std::string> chunks;
    TRY(reader_.visit_fields(key_, [&](FieldView stored_chunk) -> Result<void> {
      chunks.emplace(kv::leading_number(stored_chunk.name), stored_chunk.value);
      return {};
    }));
    // Each chunk is printed only once, so a cycle of references cannot loop forever.
    std::set<uint64_t> printed;
    kv::Meter unlimited;
    const kv::json::Document document(
        [&](uint64_t number) { return printed.insert(number).second ? std::string_view(chunks[number]) : ""; },
        unlimited);
    kv::dump::put_document(out_.bytes, document.printed(document.root()));
    ++out_.written.documents;
    return {};
  }

  // Returns the number of nodes.
  Result<uint64_t> put_stream_to(FileOutput& out) {
    SavedStream stream(summary_.wall_minus_log_ms, size_suffix_of(out_.target.value_or(TargetServer())));
    TRY(reader_.visit_fields(key_, [&](FieldView field) -> Result<void> {
      TRY(stream.add(field, out.bytes));
      return out.pass_on();
    }));
    stream.finish(out.bytes);
    if (!stream.is_portable() && !out_.target)
      return fail(ErrorCode::kInvalid,
                  fmt::format("the stream '{}' has one form for Valkey 9.1, Redis 8.8 and later, and another for "
                              "earlier releases; name the server with --for, such as --for valkey-9.1",
                              printable(key_.name, kShownNameBytes)));
    return stream.nodes();
  }

  Result<void> put_stream() {
    const Sink discard = [](std::string_view) { return Result<void>(); };
    FileOutput trial{discard};
    put_length(out_.bytes, TRY(put_stream_to(trial)));
    TRY(put_stream_to(out_));
    return {};
  }

  FileOutput& out_;
  ShardReader& reader_;
  const kv::Summary& summary_;
  const SavedKey& key_;
  const Type type_ = kv::type_of(key_.value.kind);
};

void put_libraries(FileOutput& out, const ShardReader& reader) {
  for (const kv::StoredLibrary& library : kv::all_libraries(reader.scripts())) {
    out.add(Opcode::kLibrary);
    put_string(out.bytes, library.code);
    ++out.written.libraries;
  }
  for (const kv::indexes::Definition& index : kv::indexes::all_definitions(reader.scripts()))
    out.written.indexes.emplace_back(index.name);
}

}  // namespace

Result<Written> write(Env& env, const Catalogue& generation, const std::optional<TargetServer>& target,
                      const KeyCheck& check, const Sink& sink, const Progress& progress) {
  FileOutput out{sink, target};
  Written& written = out.written;
  for (const SavedShard& saved : generation.shards)
    for (const kv::SlotTotals& slot : saved.manifest.summary.slot_totals) written.timed_hashes += slot.totals.timed;
  written.version = written.timed_hashes > 0 ? kv::dump::kFirstVersionOfValkey : kv::dump::kWrittenVersion;
  out.bytes = fmt::format("{}{:03}", written.timed_hashes > 0 ? "VALKEY" : "REDIS0", written.version);
  for (const SavedShard& saved : generation.shards) {
    ShardReader reader(env.disk, env.scheduler, saved);
    TRY(reader.open());
    if (&saved == &generation.shards.front()) put_libraries(out, reader);
    TRY(reader.visit_keys([&](const SavedKey& key) -> Result<void> {
      TRY(check(key.database, key.name));
      if (out.bytes.empty()) progress.advanced(Phase::kExporting, saved.group, written.keys, generation.keys());
      return KeyWriter(out, reader, saved.manifest.summary, key).write();
    }));
  }
  out.add(Opcode::kEnd);
  Writer(out.bytes).u64(kv::dump::crc64(out.bytes, out.checksum));
  TRY(out.pass_on(0));
  return written;
}

}  // namespace mneme::backup::rdb
