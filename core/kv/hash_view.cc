#include "core/kv/hash_view.h"

#include "core/kv/table/fields.h"
#include "core/storage/entry.h"

namespace mneme::kv {

size_t HashView::size() const {
  if (fields_ != nullptr) return fields_->size();
  size_t count = 0;
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry);) ++count;
  return count;
}

std::optional<std::string_view> HashView::find(std::string_view name) const {
  if (fields_ != nullptr) {
    const Field* field = fields_->find(name);
    return field != nullptr ? std::optional(field->value()) : std::nullopt;
  }
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry);)
    if (entry.key == name) return entry.value;
  return std::nullopt;
}

FieldView HashView::nth(size_t rank) const {
  if (fields_ != nullptr) return fields_->nth(rank).view();
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry) && rank > 0;) --rank;
  return {entry.key, entry.value};
}

uint64_t HashView::visit(uint64_t from, const Visitor& visitor) const {
  if (fields_ != nullptr) return fields_->visit(from, visitor);
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry);) visitor({entry.key, entry.value});
  return 0;
}

}  // namespace mneme::kv
