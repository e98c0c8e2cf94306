#include "core/kv/stored/value_reader.h"

#include <fmt/format.h>

#include "core/kv/old/flat_collection.h"
#include "core/kv/stored/deadline_format.h"
#include "core/kv/stored/field_key.h"

namespace mneme::kv {

// The state of a walk over one tree, from its first page to its last.
struct ValueReader::Walk {
  const storage::Layers& layers;
  storage::Pace& pace;
  const Visitor& visitor;
  Order order = Order::kByName;
  uint64_t entries = 0;
  OwnedFieldKey last;  // The key of the last field or bound.
  bool is_at_bound = true;

  Result<void> pass(FieldKey key, bool is_bound) {
    if (is_at_bound ? key < last.view() : key <= last.view())
      return fail(ErrorCode::kInvalid, "the fields of a large value are not in order");
    last.number = key.number;
    last.name = key.name;
    is_at_bound = is_bound;
    return {};
  }
};

Result<PageDirectory> ValueReader::read_directory(const storage::Layers& layers) {
  const auto parts = TRY(parts_.read(layers, PageKey(head_.generation, space_, 0).view(), 1));
  std::optional<PageDirectory> directory = PageDirectory::decode(parts[0]);
  const bool is_timed_hash = head_.deadlines.count > 0;
  if (!directory || directory->roots.size() != (type_ == Type::kSortedSet || is_timed_hash ? 2 : 1) ||
      directory->roots.front().sums != head_.sums ||
      directory->roots.back().sums != (is_timed_hash ? head_.deadlines : head_.sums))
    return fail(ErrorCode::kInvalid, "the pages of a large value do not match its head");
  return std::move(*directory);
}

Result<const StoredPage*> ValueReader::read_page(const storage::Layers& layers, PageLink link) {
  const auto parts = TRY(parts_.read(layers, PageKey(head_.generation, space_, link.number).view(), link.parts));
  if (!page_.decode(parts, link)) return fail(ErrorCode::kInvalid, "a page of a large value does not match its parent");
  return &page_;
}

Result<void> ValueReader::walk(Walk& state, const PageLink& link) {
  TRY(read_page(state.layers, link));
  state.entries += link.parts;
  if (link.height == 0) {
    for (const FieldView field : page_.elements) {
      TRY(state.pass(key_of(type_, state.order, field), /*is_bound=*/false));
      TRY(state.visitor(field));
      state.pace.spend(field.name.size() + field.value.size());
    }
    return {};
  }
  const std::vector<PageLink> children = page_.children;
  std::vector<std::string> bounds;
  bounds.reserve(children.size());
  for (const FieldView element : page_.elements) bounds.emplace_back(element.name);
  for (size_t at = 0; at < children.size(); ++at) {
    if (at > 0) TRY(state.pass(FieldKey::decode(bounds[at]), /*is_bound=*/true));
    TRY(walk(state, children[at]));
  }
  return {};
}

Result<void> ValueReader::visit(const storage::Layers& layers, storage::Pace& pace, const Visitor& visitor) {
  if (!head_.generation.is_paged()) return visit_flat_collection(layers, space_, slot_, head_, pace, visitor);
  const PageDirectory directory = TRY(read_directory(layers));
  Walk state{layers, pace, visitor};
  return walk(state, directory.roots[0]);
}

Result<std::optional<std::string_view>> ValueReader::find(const storage::Layers& layers, std::string_view name) {
  return find_item(layers, Order::kByName, key_of(type_, Order::kByName, {name}));
}

Result<int64_t> ValueReader::find_deadline(const storage::Layers& layers, std::string_view name) {
  const FieldKey key = DeadlineItems::key_of_item(DeadlineItems(name, 0).by_name());
  return TRY(find_item(layers, Order::kByValue, key)).transform(DeadlineItems::time_of).value_or(0);
}

Result<std::optional<std::string_view>> ValueReader::find_item(const storage::Layers& layers, Order order,
                                                               FieldKey key) {
  if (!keys_of_page_ || key < keys_of_page_->first.view() || key >= keys_of_page_->second.view()) {
    keys_of_page_.reset();
    std::pair<OwnedFieldKey, OwnedFieldKey> keys{{}, {UINT64_MAX}};
    const PageDirectory directory = TRY(read_directory(layers));
    for (PageLink link = order == Order::kByName ? directory.roots.front() : directory.roots.back();
         TRY(read_page(layers, link)) != nullptr && link.height > 0;) {
      const auto bound_at = [&](size_t at) { return FieldKey::decode(page_.elements[at].name); };
      size_t next = 1;
      while (next < page_.children.size() && bound_at(next) <= key) ++next;
      if (next > 1) keys.first = OwnedFieldKey::of(bound_at(next - 1));
      if (next < page_.children.size()) keys.second = OwnedFieldKey::of(bound_at(next));
      link = page_.children[next - 1];
    }
    keys_of_page_ = std::move(keys);
  }
  const auto key_in_order = [&](FieldView item) { return key_of(type_, order, item); };
  const auto item = std::ranges::lower_bound(page_.elements, key, {}, key_in_order);
  return item != page_.elements.end() && key_in_order(*item) == key ? std::optional(item->value) : std::nullopt;
}

Result<std::string> ValueReader::read_string(const storage::Layers& layers, storage::Pace& pace) {
  std::string bytes;
  bytes.reserve(head_.length);
  TRY(visit(layers, pace, [&](FieldView chunk) -> Result<void> {
    bytes.resize(std::min(leading_number(chunk.name), head_.length));
    bytes += chunk.value;
    return {};
  }));
  return bytes;
}

Result<uint64_t> ValueReader::verify(const storage::Layers& layers, storage::Pace& pace) {
  const PageDirectory directory = TRY(read_directory(layers));
  const Visitor check_size = [&](FieldView field) -> Result<void> {
    if (bytes_of_element(field.name.size() + field.value.size()) <= directory.longest_field) return {};
    return fail(ErrorCode::kInvalid, "a field of a large value is longer than its directory says");
  };
  uint64_t entries = 1;
  for (size_t tree = 0; tree < directory.roots.size(); ++tree) {
    Walk state{layers, pace, check_size, static_cast<Order>(tree)};
    TRY(walk(state, directory.roots[tree]));
    entries += state.entries;
  }
  return entries;
}

}  // namespace mneme::kv
