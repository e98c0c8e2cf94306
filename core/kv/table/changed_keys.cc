#include "core/kv/table/changed_keys.h"

#include "core/kv/pages/fields.h"
#include "core/kv/stored/deadline_format.h"

namespace mneme::kv {

namespace {

constexpr size_t kBytesOfNote = 96;  // The memory of a note apart from its strings.

size_t bytes_of_note(const decltype(ValueEdit::fields)::value_type& field) {
  return kBytesOfNote + field.first.size() + (field.second ? field.second->first.size() : 0);
}

// Returns a null pointer if the tree lacks the key, and nullopt if the key's page is not in memory.
std::optional<const Field*> find_in_memory(FieldTree& tree, FieldKey key) {
  const FieldTree::Place place = tree.place_for(key, /*is_ranked=*/false);
  if (place.page->is_gap()) return std::nullopt;
  return place.page->has_at(place.at, key) ? place.page->items[place.at].field : nullptr;
}

void note_cut(ValueEdit& edit, std::string_view from, std::string_view to) {
  for (auto next = edit.fields.lower_bound(from); next != edit.fields.end() && next->first < to;) {
    edit.bytes -= bytes_of_note(*next);
    next = edit.fields.erase(next);
  }
  edit.cuts.emplace_back(from, to);
  edit.bytes += kBytesOfNote + from.size() + to.size();
}

// Returns false if a page of the field is not in memory.
bool note_field(ValueEdit& edit, Fields& fields, std::string_view name) {
  const auto field = find_in_memory(fields.tree(Order::kByName), key_of(fields.type(), Order::kByName, {name}));
  std::optional<const Field*> deadline = nullptr;
  if (is_timed(edit.kind))
    deadline =
        find_in_memory(fields.tree(Order::kByValue), DeadlineItems::key_of_item(DeadlineItems(name, 0).by_name()));
  if (!field || !deadline) return false;
  const auto [noted, is_new] = edit.fields.try_emplace(std::string(name));
  if (!is_new) edit.bytes -= bytes_of_note(*noted);
  noted->second.reset();
  if (*field != nullptr)
    noted->second.emplace((*field)->value(), *deadline != nullptr ? DeadlineItems::time_of((*deadline)->value()) : 0);
  edit.bytes += bytes_of_note(*noted);
  return true;
}

}  // namespace

void ChangedKeys::add(uint8_t database, std::string_view key) {
  if (has_overflowed()) return;
  const auto [name, is_new] = changes_.whole.emplace(database, key);
  if (!is_new) return;
  name_bytes_ += kBytesOfNote + key.size();
  if (const auto edit = changes_.edits.extract(*name)) edit_bytes_ -= edit.mapped().bytes;
}

void ChangedKeys::add_edit(uint8_t database, const Record& record, const Touched& touched) {
  Name name(database, record.key());
  if (has_overflowed() || changes_.whole.contains(name)) return;
  const size_t name_bytes = kBytesOfNote + name.second.size();
  ValueEdit& edit = changes_.edits[std::move(name)];
  edit_bytes_ -= edit.bytes;
  edit.bytes = std::max(edit.bytes, name_bytes);
  edit.kind = record.kind();
  edit.expire_at_ms = record.expire_at_ms();
  for (const auto& [from, to] : touched.cuts) note_cut(edit, from, to);
  const bool is_known = std::ranges::all_of(
      touched.names, [&](std::string_view field) { return note_field(edit, *record.fields(), field); });
  edit_bytes_ += edit.bytes;
  // Half of the memory is left for names, without which the copy fails.
  if (!is_known || edit_bytes_ > max_bytes_ / 2) add(database, record.key());
}

ChangedKeys::Changes ChangedKeys::take() {
  if (!has_overflowed()) name_bytes_ = 0;
  edit_bytes_ = 0;
  return std::exchange(changes_, {});
}

}  // namespace mneme::kv
