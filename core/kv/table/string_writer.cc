#include "core/kv/table/string_writer.h"

namespace mneme::kv {

// The value is not empty.
void StringWriter::write_chunks(const HashedKey& key, Record* old, const Value& value) {
  context_.meter.expect(work_of_keeping(value.bytes.size()));
  contents_.note_large_string(value.bytes.size());
  collections_.write_new(key, old, Type::kString, value.expire_at_ms, value.bytes.size(), [&](FieldsBuilder& builder) {
    for (size_t offset = 0; offset < value.bytes.size(); offset += tuning_.chunk_bytes)
      collections_.add_field(builder, {ChunkName(offset), value.bytes.substr(offset, tuning_.chunk_bytes)});
  });
}

// Many strings get only one expiry, and reading a large one from files takes longer. So the bound is higher here.
bool StringWriter::expire_in_chunks(const HashedKey& key, Record& record, int64_t expire_at_ms) {
  if (!may_chunk(record.kind()) || record.head().size <= 4 * tuning_.patched_string_bytes) return false;
  write_chunks(key, &record, {Kind::kString, record.value().bytes, expire_at_ms});
  return true;
}

// The patch lies within one chunk.
void StringWriter::patch_chunk(const HashedKey& key, StringPatch patch) {
  Record* record = residency_.live_record(key, Need::kElements);
  if (record == nullptr || record->kind() != Kind::kLargeString) return;  // after a miss
  const size_t place = patch.offset % tuning_.chunk_bytes;
  const ChunkName name(patch.offset - place);
  const Field* old = pager_.find({record->fields(), &pager_, key.key}, name);
  chunk_ = old != nullptr ? old->value() : std::string_view();
  chunk_.resize(std::max(chunk_.size(), place + patch.bytes.size()));
  patch.bytes.copy(chunk_.data() + place, patch.bytes.size());
  collections_.change_field(key, *record, name, chunk_);
}

void StringWriter::patch(const HashedKey& key, std::span<const StringPatch> patches) {
  Record* old = residency_.look_up(key, Need::kValue);
  Value value = is_live(old, context_.clock) ? old->value() : Value();
  const size_t end = patches.back().offset + patches.back().bytes.size();
  contents_.note_large_string(end);
  if (value.kind != Kind::kLargeString) {
    const size_t size = std::max(value.bytes.size(), end);
    if (!context_.rules->paged_values || size <= tuning_.patched_string_bytes) {
      std::string bytes;
      bytes.reserve(size);
      bytes.append(value.bytes).resize(size);
      for (const StringPatch& one : patches) one.bytes.copy(bytes.data() + one.offset, one.bytes.size());
      return put(key, {Kind::kString, bytes, value.expire_at_ms});
    }
    if (value.bytes.empty()) value.bytes = std::string_view("\0", 1);
    write_chunks(key, old, value);
  }
  for (auto [offset, bytes] : patches) {
    do {
      const size_t count = std::min(bytes.size(), tuning_.chunk_bytes - offset % tuning_.chunk_bytes);
      patch_chunk(key, {offset, bytes.substr(0, count)});
      offset += count;
      bytes.remove_prefix(count);
    } while (!bytes.empty());
  }
}

}  // namespace mneme::kv
