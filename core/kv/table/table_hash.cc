// The table's functions for hashes. A hash begins packed, and becomes large for good when it outgrows that form.
#include "core/base/store_probes.h"
#include "core/kv/stored/layout.h"
#include "core/kv/table/table.h"

namespace mneme::kv {

namespace {

// Copies a packed hash with the field set to `value`, or removed. Returns whether the hash had the field, and counts
// the fields of the copy.
bool copy_packed(std::string_view packed, std::string_view name, std::optional<std::string_view> value, std::string& to,
                 size_t& count) {
  to.reserve(packed.size() + name.size() + value.value_or("").size() + 2 * storage::kMaxVarintBytes);
  bool found = false;
  for (storage::Entry entry; take_entry(packed, entry);) {
    if (entry.key == name) {
      found = true;
      if (!value) continue;
      entry.value = *value;
    }
    append_entry(to, entry);
    ++count;
  }
  if (!found && value) {
    storage::append_entry(to, {name, *value});
    ++count;
  }
  return found;
}

}  // namespace

std::optional<HashView> Table::hash(std::string_view text) {
  const HashedKey key(text);
  const Record* record = live_record(key, Need::kElements);
  if (record == nullptr) return HashView();
  if (is_string(record->kind())) return std::nullopt;
  HashView view = record->kind() == Kind::kLargeHash ? HashView(*record->fields()) : HashView(record->value().bytes);
  view.expire_at_ms = record->expire_at_ms();
  view.bytes = record->head().size;
  return view;
}

bool Table::set_field(std::string_view text, std::string_view name, std::string_view value) {
  const HashedKey key(text);
  Record* old = look_up(key, Need::kElements);
  if (has_missed()) return false;
  note_value(value.size());
  if (is_live(old) && old->kind() == Kind::kLargeHash) return change_field(key, *old, name, value);
  std::string packed;
  size_t count = 0;
  const bool found = copy_packed(is_live(old) ? old->value().bytes : "", name, value, packed, count);
  write_packed(key, old, packed, count);
  return !found;
}

bool Table::erase_field(std::string_view text, std::string_view name) {
  const HashedKey key(text);
  Record* old = live_record(key, Need::kElements);
  if (old == nullptr || has_missed()) return false;
  if (old->kind() == Kind::kLargeHash) return change_field(key, *old, name, std::nullopt);
  std::string packed;
  size_t count = 0;
  if (!copy_packed(old->value().bytes, name, std::nullopt, packed, count)) return false;
  if (count == 0) return erase(text);
  write_packed(key, old, packed, count);
  return true;
}

void Table::write_packed(const HashedKey& key, Record* old, std::string_view packed, size_t count) {
  const int64_t expire_at_ms = is_live(old) ? old->expire_at_ms() : 0;
  if (count <= cache_->tuning().packed_fields && packed.size() <= limits::kMaxPackedBytes)
    return write(key, old, {Kind::kPackedHash, packed, expire_at_ms});
  write_large(key, old, HashView(packed), expire_at_ms);
}

// Makes a large hash of a new generation, with the fields of `source`.
void Table::write_large(const HashedKey& key, Record* old, HashView source, int64_t expire_at_ms) {
  if (has_missed()) return;
  cache_->reached(Probe::large_hash_made);
  CollectionHead head{.generation = ++generations_};
  auto* fields = new Fields(heap_);  // its records own it
  source.visit(0, [&](FieldView field) {
    head.add(field.name, field.value);
    fields->exchange(field.name, Field::make(heap_, field.name, field.value));
    return true;
  });
  write(key, old, {Kind::kLargeHash, head.encoded(), expire_at_ms}, fields);
  // After write(), so that undoing its step takes these entries back, too.
  fields->visit(0, [&](FieldView field) {
    put_element(entries(), key.slot, head.generation, field.name, field.value);
    return true;
  });
}

// Sets a field of a large hash, or removes it. Returns whether the number of fields has changed.
bool Table::change_field(const HashedKey& key, Record& record, std::string_view name,
                         std::optional<std::string_view> value) {
  Fields* fields = record.fields();
  Field* field = value ? Field::make(heap_, name, *value) : nullptr;
  Field* old = fields->exchange(name, field);
  if (old == nullptr && field == nullptr) return false;
  steps_.push_back(
      {.what = Step::What::kField, .entries = entries().entries(), .fields = fields, .old_field = old, .field = field});
  CollectionHead head = record.collection();
  if (old != nullptr) head.remove(name, old->value());
  if (value) head.add(name, *value);
  put_element(entries(), key.slot, head.generation, name, value);
  if (head.count == 0) return erase(key.key);
  write(key, &record, {Kind::kLargeHash, head.encoded(), record.expire_at_ms()}, fields);
  return old == nullptr || field == nullptr;
}

}  // namespace mneme::kv
