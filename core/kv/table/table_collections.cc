// The table's functions for collections. A collection begins packed, and becomes large for good when it outgrows that
// form.
#include "core/base/store_probes.h"
#include "core/kv/stored/layout.h"
#include "core/kv/table/table.h"
#include "core/kv/work.h"

namespace mneme::kv {

namespace {

struct Repacked {
  std::string bytes;
  size_t count = 0;
  bool had_name = false;
};

// Copies a packed collection with the field set to `value`, or removed.
Repacked repack(Type type, std::string_view packed, std::string_view name, std::optional<std::string_view> value) {
  Repacked to{.count = value ? size_t{1} : 0};
  to.bytes.reserve(packed.size() + name.size() + value.value_or("").size() + 2 * storage::kMaxVarintBytes);
  size_t copied = 0;
  auto copy_up_to = [&](size_t end) {
    to.bytes += packed.substr(copied, end - copied);
    copied = end;
  };
  std::string_view rest = packed;
  storage::Entry entry;
  for (size_t at = 0; take_entry(rest, entry); at = packed.size() - rest.size()) {
    const bool is_old = entry.key == name;
    if (value && (is_old ? type != Type::kSortedSet : packs_before(type, {name, *value}, {entry.key, entry.value}))) {
      copy_up_to(at);
      storage::append_entry(to.bytes, {name, *std::exchange(value, std::nullopt)});
    }
    if (is_old) {
      copy_up_to(at);
      copied = packed.size() - rest.size();
      to.had_name = true;
    } else {
      ++to.count;
    }
  }
  copy_up_to(packed.size());
  if (value) storage::append_entry(to.bytes, {name, *value});
  return to;
}

}  // namespace

std::optional<CollectionView> Table::collection(std::string_view text, Type type) {
  const HashedKey key = hashed(text);
  const Record* record = live_record(key, Need::kElements);
  if (record == nullptr) return CollectionView(type, {});
  if (type_of(record->kind()) != type) return std::nullopt;
  CollectionView view =
      is_large(record->kind()) ? CollectionView(*record->fields()) : CollectionView(type, record->value().bytes);
  view.expire_at_ms = record->expire_at_ms();
  view.bytes = record->head().size;
  view.meter = &meter;
  if (footprint != nullptr && is_large(record->kind()) && footprint->keys.insert(key.hash + key.space).second)
    footprint->bytes += view.bytes;
  meter.spend(record->value().bytes.size());
  return view;
}

bool Table::set_field(std::string_view text, Type type, std::string_view name, std::string_view value) {
  const HashedKey key = hashed(text);
  Record* old = look_up(key, Need::kElements);
  if (has_missed()) return false;
  CHECK(!is_live(old) || type_of(old->kind()) == type);
  note_value(std::max(name.size(), value.size()));
  if (is_live(old) && is_large(old->kind())) return change_field(key, *old, name, value);
  return change_packed(key, old, type, name, value);
}

bool Table::erase_field(std::string_view text, std::string_view name) {
  const HashedKey key = hashed(text);
  Record* old = live_record(key, Need::kElements);
  if (old == nullptr || has_missed()) return false;
  if (is_large(old->kind())) return change_field(key, *old, name, std::nullopt);
  return change_packed(key, old, type_of(old->kind()), name, std::nullopt);
}

// As change_field(), for a key that is packed or does not exist.
bool Table::change_packed(const HashedKey& key, Record* old, Type type, std::string_view name,
                          std::optional<std::string_view> value) {
  const Value before = is_live(old) ? old->value() : Value();
  const Repacked after = repack(type, before.bytes, name, value);
  meter.spend_unpriced(kWorkOfRepackedField * after.count);
  if (!value && !after.had_name) return false;
  if (after.count == 0)
    erase(key.key);
  else if (after.count <= cache_->tuning().packed_fields && after.bytes.size() <= cache_->tuning().packed_bytes)
    write(key, old, {packed_kind(type), after.bytes, before.expire_at_ms});
  else
    write_large(key, old, CollectionView(type, after.bytes), before.expire_at_ms);
  return after.had_name != value.has_value();
}

// Makes a large collection of a new generation, with the fields of `source`.
void Table::write_large(const HashedKey& key, Record* old, const CollectionView& source, int64_t expire_at_ms) {
  if (has_missed()) return;
  cache_->reached(Probe::large_hash_made);
  CollectionHead head{.generation = ++generations_};
  auto unowned = std::make_unique<Fields>(heap_, source.type());
  Fields* const fields = unowned.get();
  source.visit(0, [&](FieldView field) {
    head.add(field.name, field.value);
    meter.spend(work_of_keeping(field.name.size() + field.value.size()));
    meter.hold(bytes_of_writing(field.name.size() + field.value.size()) + kBytesOfPlace);
    meter.check();
    fields->exchange(field.name, Field::make(heap_, field.name, field.value));
    return true;
  });
  if (meter.lane() != nullptr) old = record_of(key);  // its value may have been loaded meanwhile
  write(key, old, {large_kind(fields->type()), head.encoded(), expire_at_ms}, unowned.release());
  // After write(), so that undoing its step takes these entries back, too.
  fields->visit(0, [&](FieldView field) {
    put_element(entries(), key.space, key.slot, head.generation, field.name, field.value);
    spend_on_step();
    return true;
  });
}

// Sets a field of a large collection, or removes it. Returns whether the number of fields has changed.
bool Table::change_field(const HashedKey& key, Record& record, std::string_view name,
                         std::optional<std::string_view> value) {
  Fields* fields = record.fields();
  Field* field = value ? Field::make(heap_, name, *value) : nullptr;
  Field* old = fields->exchange(name, field);
  if (old == nullptr && field == nullptr) return false;
  CollectionHead head = record.collection();
  const bool needs_step = old != nullptr || head.generation <= saved_generations_;
  if (needs_step) {
    ++fields->records;
    steps_.push_back({.what = Step::What::kField,
                      .entries = contents_->changes.entry_count(),
                      .fields = fields,
                      .old_field = old,
                      .field = field});
  }
  meter.spend(work_of_keeping(name.size() + value.value_or("").size()));
  if (value && fields->type() == Type::kSortedSet) meter.spend_unpriced(work_of_ranking(head.count));
  meter.keep({key.hash, key.space}, head.bytes);
  meter.hold((value ? bytes_of_writing(name.size() + value->size()) : bytes_of_erasing(name.size())) +
             (old == nullptr ? kBytesOfPlace : 0) + (needs_step ? kBytesOfStep : 0));
  if (old != nullptr) head.remove(name, old->value());
  if (value) head.add(name, *value);
  put_element(entries(), key.space, key.slot, head.generation, name, value);
  if (head.count == 0) return erase(key.key);
  write(key, &record, {large_kind(fields->type()), head.encoded(), record.expire_at_ms()}, fields);
  return old == nullptr || field == nullptr;
}

}  // namespace mneme::kv
