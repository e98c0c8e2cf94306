// Reads one large value from the runs, in either layout (layout.h), and needs little memory however large it is.
//
//   ValueReader reader(space, slot, value);
//   TRY(reader.visit(layers, pace, [&](FieldView field) -> Result<void> { ... }));
//
// All functions suspend. Errors: those of files; kInvalid: the entries contradict the head or each other.
#pragma once

#include <functional>

#include "core/kv/stored/layout.h"
#include "core/kv/stored/page_format.h"
#include "core/storage/pace.h"
#include "core/storage/parts.h"

namespace mneme::kv {

class ValueReader {
 public:
  ValueReader(Space space, uint16_t slot, const Value& value)
      : space_(space), slot_(slot), type_(type_of(value.kind)), head_(CollectionHead::decode(value.bytes)) {}

  // Visits each field once, until the visitor fails. Lists, streams and chunks come in their order.
  using Visitor = std::function<Result<void>(FieldView)>;
  Result<void> visit(const storage::Layers& layers, storage::Pace& pace, const Visitor& visitor);
  // Finds a field of a paged value. The result is valid until the next call.
  Result<std::optional<std::string_view>> find(const storage::Layers& layers, std::string_view name);
  // Returns the deadline of a timed hash's field, or 0 if it has none. Fast if the names come in the order of visit().
  // Do not call it on the reader that runs visit().
  Result<int64_t> find_deadline(const storage::Layers& layers, std::string_view name);
  Result<std::string> read_string(const storage::Layers& layers, storage::Pace& pace);

  // The rest is for paged values. These two have finished with `layers` when they first suspend.
  Result<PageDirectory> read_directory(const storage::Layers& layers);
  Result<const StoredPage*> read_page(const storage::Layers& layers, PageLink link);  // valid until the next call
  // Reads all trees, and checks their order. Returns the number of entries that the value has.
  Result<uint64_t> verify(const storage::Layers& layers, storage::Pace& pace);

 private:
  struct Walk;
  Result<void> walk(Walk& state, const PageLink& link);
  // All calls on one reader must pass the same order, because the last leaf is cached.
  Result<std::optional<std::string_view>> find_item(const storage::Layers& layers, Order order, FieldKey key);

  Space space_;
  uint16_t slot_;
  Type type_;
  CollectionHead head_;
  storage::PartReader parts_;
  StoredPage page_;
  // The key range [from, to) of `page_`, if find_item() has read it.
  std::optional<std::pair<OwnedFieldKey, OwnedFieldKey>> keys_of_page_;
};

}  // namespace mneme::kv
