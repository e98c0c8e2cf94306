#include "core/kv/table/record.h"

#include <algorithm>
#include <new>

#include "core/base/check.h"
#include "core/kv/costs/work.h"
#include "core/kv/pages/fields.h"
#include "core/store/limits.h"

namespace mneme::kv {

namespace {
bool keeps_hash(size_t value_size) { return value_size > kShortBytes; }
bool has_note(size_t value_size, Kind kind) { return value_size > 256 && kind == Kind::kString; }
}  // namespace

size_t Record::size_for(size_t key_size, size_t value_size, bool expires, Kind kind) {
  return sizeof(Record) + key_size + value_size + (expires ? sizeof(int64_t) : 0) +
         (is_large(kind) ? sizeof(void*) : 0) + (keeps_hash(value_size) ? sizeof(uint64_t) : 0) +
         (has_note(value_size, kind) ? sizeof(uint64_t) : 0);
}

Record* Record::make(Heap& heap, std::string_view key, const Value& value, uint64_t version, Fields* fields) {
  CHECK(key.size() <= limits::kMaxKeyBytes && value.expire_at_ms >= 0);
  const bool expires = value.expire_at_ms != 0;
  auto* record = new (heap.allocate(size_for(key.size(), value.bytes.size(), expires, value.kind))) Record;
  record->kind_ = value.kind;
  record->expires_ = expires;
  record->key_size_ = static_cast<uint16_t>(key.size());
  record->value_size_ = static_cast<uint32_t>(value.bytes.size());
  record->version_low_ = static_cast<uint32_t>(version);
  record->version_high_ = static_cast<uint32_t>(version >> 32);
  char* to = std::copy_n(key.data(), key.size(), reinterpret_cast<char*>(record + 1));
  to = std::copy_n(value.bytes.data(), value.bytes.size(), to);
  if (expires) to = std::copy_n(reinterpret_cast<const char*>(&value.expire_at_ms), sizeof(int64_t), to);
  if (is_large(value.kind)) std::memcpy(to, static_cast<const void*>(&fields), sizeof(void*));
  if (keeps_hash(value.bytes.size())) record->keep_hash(0);
  if (char* note = record->place_of_note()) std::memset(note, 0, sizeof(uint64_t));
  if (fields != nullptr) ++fields->records;
  return record;
}

Record* Record::make_copy(Heap& heap, std::string_view key, const Record& source, int64_t expire_at_ms,
                          uint64_t version) {
  Record* record = make(heap, key, {source.kind_, source.value().bytes, expire_at_ms}, version, source.fields());
  if (keeps_hash(source.value_size_)) record->keep_hash(source.content().hash);
  return record;
}

Record* Record::make_partial(Heap& heap, std::string_view key, const Value& value, uint64_t version) {
  const Content content = content_of(value.kind, value.bytes);
  const std::string_view bytes(reinterpret_cast<const char*>(&content), sizeof content);
  Record* record = make(heap, key, {value.kind, bytes, value.expire_at_ms}, version);
  record->partial_ = true;
  return record;
}

Record* Record::make_absent(Heap& heap, std::string_view key, uint64_t version) {
  Record* record = make(heap, key, {}, version);
  record->absent_ = true;
  return record;
}

void Record::set_fields(Fields* fields) {
  std::memcpy(reinterpret_cast<char*>(this) + size_for(key_size_, value_size_, expires_, kind_) - sizeof(void*),
              static_cast<const void*>(&fields), sizeof(void*));
}

void Record::attach_fields(Fields& fields) {
  ++fields.records;
  set_fields(&fields);
}

void Record::drop_fields() {
  Fields* const dropped = fields();
  if (dropped == nullptr) return;
  dropped->release();
  set_fields(nullptr);
}

void Record::destroy(Heap& heap, Record* record) {
  if (record == nullptr) return;
  record->drop_fields();
  heap.release(record, size_for(record->key_size_, record->value_size_, record->expires_, record->kind_));
}

char* Record::place_of_hash() const {
  return const_cast<char*>(bytes().data()) + value_size_ + (expires_ ? sizeof(int64_t) : 0);
}

char* Record::place_of_note() const {
  return has_note(value_size_, kind_) ? place_of_hash() + (keeps_hash(value_size_) ? sizeof(uint64_t) : 0) : nullptr;
}

void Record::keep_hash(uint64_t hash) const { std::memcpy(place_of_hash(), &hash, sizeof hash); }

Content Record::content() const {
  if (keeps_hash(value_size_)) {
    uint64_t hash = 0;
    std::memcpy(&hash, place_of_hash(), sizeof hash);
    if (hash == 0) keep_hash(hash = content_of(kind_, bytes()).hash);
    return {value_size_, hash};
  }
  if (!partial_) return content_of(kind_, bytes());
  Content content;
  std::memcpy(static_cast<void*>(&content), bytes().data(), sizeof content);
  return content;
}

Head Record::head() const {
  if (is_large(kind_)) return {kind_, collection().size(), expire_at_ms(), end_ms()};
  return {kind_, partial_ ? content().size : value_size_, expire_at_ms(), end_ms()};
}

}  // namespace mneme::kv
