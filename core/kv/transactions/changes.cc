#include "core/kv/transactions/changes.h"

#include <map>

#include "core/base/check.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/table/deadlines.h"

namespace mneme::kv {

namespace {

enum class ChangeAction : uint8_t { kErase, kReplace, kEdit, kEvent, kOrigin };

struct FieldChange {
  FieldView field;
  bool is_removed = false;
  int64_t deadline_ms = 0;
};

template <class Fn>
void visit_loaded(const TreePage& page, const Fn& fn) {
  if (page.inner)
    for (const TreePage& child : page.inner->children) visit_loaded(child, fn);
  else
    for (const TreePage::Item& item : page.items) fn(item.field->view());
}

template <class Fn>
void visit_packed(std::string_view packed, const Fn& fn) {
  for (storage::Entry entry; take_entry(packed, entry);) fn(FieldView{entry.key, entry.value});
}

// Returns the fields that differ: first those that are set, so that the key never becomes empty on the way. Returns
// nullopt if applying them would give a packed value another order.
std::optional<std::vector<FieldChange>> difference_of(const KnownValue& before, const KnownValue& after) {
  const bool keeps_order =
      !is_large(after.kind) && (type_of(after.kind) == Type::kHash || after.kind == Kind::kPackedSet);
  std::map<std::string_view, size_t> places;
  for (size_t place = 0; place < before.elements.size(); ++place) places[before.elements[place].name] = place;
  std::vector<FieldChange> changes;
  if (before.elements.empty()) changes.reserve(after.elements.size());
  size_t last_place = 0;
  for (const auto& [name, value, deadline_ms] : after.elements) {
    const auto old = places.extract(name);
    const size_t place = old ? old.mapped() : SIZE_MAX;
    if (keeps_order && place < last_place) return std::nullopt;
    last_place = place;
    if (!old || before.elements[place].value != value || before.elements[place].deadline_ms != deadline_ms)
      changes.push_back({{name, value}, false, deadline_ms});
  }
  for (const auto& [name, place] : places) changes.push_back({{name, {}}, true});
  return changes;
}

// Returns nullopt if the value must be replaced instead of edited.
std::optional<std::vector<FieldChange>> edit_of(const KnownValue& before, const KnownValue& after) {
  if (!before.exists || type_of(before.kind) != type_of(after.kind)) return std::nullopt;
  if (is_large(before.kind)) return before.identity == after.identity ? difference_of(before, after) : std::nullopt;
  if (is_string(before.kind)) return std::nullopt;
  auto changes = difference_of(before, after);
  return changes && !changes->empty() ? changes : std::nullopt;  // WATCH must see a write that changes nothing
}

bool has_expired(const Table& table, std::string_view key, const FieldChange& change) {
  return change.deadline_ms != 0 && change.deadline_ms <= table.clock.log_time_of(key);
}

void apply_field_change(Table& table, std::string_view key, Kind kind, const FieldChange& change) {
  const auto& [name, value] = change.field;
  const Type type = type_of(kind);
  if (type == Type::kString) {
    const StringPatch patch{leading_number(name), value};
    table.patch(key, {&patch, 1});
  } else if (change.is_removed || has_expired(table, key, change)) {
    table.erase_field(key, name);
  } else if (change.deadline_ms != 0) {
    table.set_timed_field(key, name, value, change.deadline_ms);
  } else {
    table.set_field(key, type, name, value);
  }
}

bool is_valid_change(Kind kind, const FieldChange& change) {
  const Type type = type_of(kind);
  if (change.deadline_ms < 0 || (change.deadline_ms != 0 && type != Type::kHash)) return false;
  return change.is_removed ? type != Type::kString : is_well_formed(large_kind(type), change.field);
}

void apply_fields(Table& table, std::string_view key, Kind kind, bool replaces, std::span<const FieldChange> changes) {
  const std::optional<Head> old = table.head(key);
  if (replaces || (old && type_of(old->kind) != type_of(kind))) table.erase(key);
  const bool fills =
      replaces && !is_string(kind) && !table.residency.has_missed() &&
      std::ranges::none_of(changes, [](const FieldChange& one) { return one.is_removed || one.deadline_ms != 0; });
  if (fills) return table.fill(key, type_of(kind), changes.size(), [&](size_t at) { return changes[at].field; });
  for (const FieldChange& change : changes) {
    apply_field_change(table, key, kind, change);
    table.journal.end_command();
  }
}

// Returns false if the change is malformed. Sets `drops_fields` if the change has fields that have expired.
bool apply_value(Table& table, std::string_view key, ChangeAction action, Reader& in, bool& drops_fields) {
  if (action == ChangeAction::kErase) {
    if (!table.head(key)) table.put(key, {});  // the unit has made and deleted the key, which WATCH must see
    table.erase(key);
    return true;
  }
  const auto kind = static_cast<Kind>(in.u8());
  const int64_t expire_at_ms = in.i64();
  const std::string_view string = in.blob();
  if (kind > kLastKind || expire_at_ms < 0) return false;
  std::vector<FieldChange> changes;
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    const std::string_view name = in.blob();
    const bool is_removed = in.u8() != 0;
    if (!is_valid_change(kind, changes.emplace_back(FieldChange{{name, in.blob()}, is_removed, in.i64()})))
      return false;
  }
  if (!in.ok() || (is_whole_string(kind) && !is_well_formed(kind, string))) return false;
  if (is_whole_string(kind)) {
    table.put(key, {kind, string, expire_at_ms});
  } else {
    apply_fields(table, key, kind, action == ChangeAction::kReplace, changes);
    table.set_expiry(key, expire_at_ms);
    drops_fields = std::ranges::any_of(changes, [&](const FieldChange& one) { return has_expired(table, key, one); });
  }
  return true;
}

// Drops the events from `first` on, because the unit's own events come as notes. But its coordinator has not seen a key
// that had expired and was still stored, so the events of that removal stay.
void keep_only_expiry(UnitEvents& events, size_t first) {
  const std::span added = std::span(events.all()).subspan(first);
  size_t kept = 0;
  if (!added.empty() && added[0].type == EventClass::kExpired) kept = 1;
  if (!added.empty() && added[0].type == EventClass::kHash) kept = 1;
  if (added.size() > kept && added[kept].type == EventClass::kGeneric) ++kept;
  events.undo(first + kept);
}

}  // namespace

KnownValue KnownValue::of(const Record* record) {
  if (!is_key(record)) return {};
  const Value value = record->value();
  KnownValue known{true, value.kind, value.expire_at_ms, record->fields()};
  if (is_whole_string(value.kind)) {
    known.string = value.bytes;
    return known;
  }
  std::map<std::string_view, int64_t> deadlines;
  const auto add_deadline = [&](FieldView item) { deadlines[item.name] = DeadlineItems::time_of(item.value); };
  const auto add_element = [&](FieldView field) {
    const auto deadline = deadlines.find(field.name);
    known.elements.push_back(
        {std::string(field.name), std::string(field.value), deadline != deadlines.end() ? deadline->second : 0});
  };
  if (Fields* fields = record->fields()) {
    if (!fields->may_have_gaps) known.elements.reserve(fields->size());
    if (is_timed(value.kind)) visit_loaded(fields->tree(Order::kByValue).root, add_deadline);
    visit_loaded(fields->tree(Order::kByName).root, add_element);
  } else {
    const PackedHash parts = PackedHash::of(value);
    visit_packed(parts.deadlines, add_deadline);
    visit_packed(parts.fields, add_element);
  }
  return known;
}

void append_change(uint8_t database, const KnownValue& before, const KnownValue& after, int64_t shift_ms,
                   std::string& out) {
  Writer writer(out);
  writer.u8(database);
  if (!after.exists) return writer.u8(static_cast<uint8_t>(ChangeAction::kErase));
  std::optional<std::vector<FieldChange>> changes = edit_of(before, after);
  writer.u8(static_cast<uint8_t>(changes ? ChangeAction::kEdit : ChangeAction::kReplace));
  if (!changes) changes = difference_of({}, after);
  CHECK(changes.has_value());
  writer.u8(static_cast<uint8_t>(after.kind));
  writer.i64(shifted_expiry(after.expire_at_ms, shift_ms));
  writer.blob(after.string);
  writer.u32(static_cast<uint32_t>(changes->size()));
  const bool has_times = type_of(after.kind) == Type::kStream && shift_ms != 0;
  std::string buffer;
  for (const auto& [field, is_removed, deadline_ms] : *changes) {
    writer.blob(field.name);
    writer.u8(is_removed ? 1 : 0);
    writer.blob(has_times && !is_removed ? shifted_value(after.kind, field, shift_ms, buffer) : field.value);
    writer.i64(shifted_expiry(deadline_ms, shift_ms));
  }
  if (!is_large(after.kind) || !changes->empty() || before.expire_at_ms != after.expire_at_ms) return;
  // The unit has restored the value, which WATCH must see. An empty edit writes nothing, so the expiry changes twice.
  KnownValue between = after;
  between.expire_at_ms = after.expire_at_ms == 0 ? limits::kMaxTimeMs : 0;
  append_change(database, after, between, shift_ms, out);
  append_change(database, between, after, shift_ms, out);
}

void append_event(const Event& event, uint32_t number, std::string& out) {
  Writer writer(out);
  writer.u8(event.database);
  writer.u8(static_cast<uint8_t>(ChangeAction::kEvent));
  writer.u32(number);
  writer.u8(static_cast<uint8_t>(event.type));
  writer.blob(event.name);
}

void append_origin(uint64_t writer, int64_t script_wall_us, std::string& out) {
  Writer note(out);
  note.u8(0);
  note.u8(static_cast<uint8_t>(ChangeAction::kOrigin));
  note.u64(writer);
  note.i64(script_wall_us);
}

// Returns false if the change is malformed.
bool ChangeApplier::apply_next(std::string_view key, Reader& in) {
  Table& table = unit_.table;
  const uint8_t database = in.u8();
  const auto action = static_cast<ChangeAction>(in.u8());
  if (!in.ok() || action > ChangeAction::kOrigin) return false;
  table.database = database;
  if (action == ChangeAction::kEvent) {
    const NotedEvent event{in.u32(), static_cast<EventClass>(in.u8()), in.blob(), key, database};
    if (in.ok() && table.events != nullptr) events_.push_back(event);
    return in.ok();
  }
  if (action == ChangeAction::kOrigin) {
    table.recent_changes.writer = in.u64();
    if (const int64_t wall_us = in.i64(); wall_us != 0) unit_.pass_script_time(wall_us);
    return in.ok();
  }
  const size_t events = unit_.effects.events.size();
  const bool was_absent = table.events != nullptr && !table.head(key);
  bool drops_fields = false;
  const bool is_valid = apply_value(table, key, action, in, drops_fields);
  if (was_absent)
    keep_only_expiry(unit_.effects.events, events);
  else
    unit_.effects.events.undo(events);
  if (drops_fields) with_expired_fields_.emplace_back(key, database);
  return is_valid;
}

void ChangeApplier::apply(std::string_view key, std::string_view changes) {
  for (Reader in(changes); !in.at_end() && apply_next(key, in);) unit_.table.journal.end_command();
}

void ChangeApplier::add_events() {
  Table& table = unit_.table;
  std::ranges::stable_sort(events_, {}, &NotedEvent::number);
  for (const NotedEvent& event : events_) table.notify(event.type, event.name, event.key, event.database);
  for (const auto& [key, database] : with_expired_fields_) {
    table.database = database;
    table.notify_removal(EventClass::kHash, "hexpired", key);
  }
}

}  // namespace mneme::kv
