// Counts the memory of an index while one of its parts changes, and lets other fibers run meanwhile. The sizes are
// formulas, so that the simulator does not depend on the allocator.
#pragma once

#include <cstddef>
#include <functional>

#include "core/storage/pace.h"

namespace mneme::search {

struct Footprint {
  size_t& of_index;  // The bytes of this index.
  size_t& of_node;   // The bytes of all indexes of the node.
  size_t limit;      // The bound on `of_node`.
  storage::Pace& pace;
  // Called above the limit; may suspend. Returns the limit from now on, or 0 if this index must stop growing.
  std::function<size_t()> make_room = [] { return 0; };

  // Both may suspend.
  void grow(size_t bytes) {
    of_index += bytes;
    of_node += bytes;
    if (of_node > limit && !is_exceeded()) limit = make_room();
    pace.spend(kEffortOfEntry);
  }
  void shrink(size_t bytes) {
    of_index -= bytes;
    of_node -= bytes;
    pace.spend(kEffortOfEntry);
  }
  bool is_exceeded() const { return limit == 0; }

  static constexpr size_t kEffortOfEntry = 256;  // The work of adding or removing one entry, in bytes of storage::Pace.
};

// The bytes that a std::string of this length allocates.
constexpr size_t heap_bytes_of(size_t length) { return length < 16 ? 0 : length + 16; }

}  // namespace mneme::search
