// Flat collections: the form that large collections get in log entries before cluster version 4. Each field is an entry
// of its own in the runs (core/kv/stored/layout.h), and all fields are in memory while a command uses one. The first
// later write makes the collection paged, and so does its leader after a read of a large one.
//
// A log of version 3 still replays into this form. Deadlines and long members fit only into pages, so they make a value
// paged in such an entry, too.
#pragma once

#include <functional>

#include "core/kv/stored/field_key.h"
#include "core/kv/stored/layout.h"
#include "core/storage/pace.h"
#include "core/storage/version.h"

namespace mneme::kv {

// Whether a member's name is short enough to be part of a key in the sorted files. The names of a stream's fields have
// other bounds.
[[nodiscard]] bool fits_flat_collection(Type type, size_t name_bytes);

// Visits each field once, until the visitor fails. Fails with kInvalid if the entries contradict the head. Suspends.
Result<void> visit_flat_collection(const storage::Layers& layers, Space space, uint16_t slot,
                                   const CollectionHead& head, storage::Pace& pace,
                                   const std::function<Result<void>(FieldView)>& visitor);

// Compares the elements of all flat collections with their heads, by sums of hashes.
class FlatCollectionCheck {
 public:
  void add_head(Space space, uint16_t slot, const CollectionHead& head);
  Result<void> add_element(const storage::Entry& entry);  // Elements must come in the order of their keys.
  Result<void> finish();

 private:
  void end_collection();

  uint64_t difference_ = 0;
  std::string prefix_;  // The key prefix of the last element.
  ElementSums sums_;    // The sums over the elements with that prefix.
};

}  // namespace mneme::kv
