// Counts the memory of a node's records, and frees large structures a little at a time.
#pragma once

#include <algorithm>
#include <cstddef>
#include <deque>
#include <memory>

#include "core/store/recount.h"
#include "core/store/tuning.h"

namespace mneme::kv {

// A structure that nothing uses any more, and that would take too long to free in one step.
class Garbage {
 public:
  virtual ~Garbage() = default;  // frees the rest
  // Frees about `work` items, and deducts them. True if nothing is left.
  virtual bool free_some(ptrdiff_t& work) = 0;
};

class Heap {
 public:
  explicit Heap(const Tuning& tuning = {})
      : part_records(tuning.part_records),
        tree_node_items(std::max<size_t>(tuning.tree_node_items, 4)),
        page_bytes(tuning.page_bytes),
        page_parts(tuning.page_parts) {}
  ~Heap() {
    while (!garbage_.empty()) take_garbage().reset();
  }
  Heap(const Heap&) = delete;
  Heap& operator=(const Heap&) = delete;

  // For the structures whose memory is counted here.
  const size_t part_records;
  const size_t tree_node_items;
  const size_t page_bytes;
  const size_t page_parts;

  void* allocate(size_t size) {
    bytes_ += chunk_bytes(size);
    return ::operator new(size);
  }
  void release(void* memory, size_t size) {
    bytes_ -= chunk_bytes(size);
    ::operator delete(memory);
  }
  // Counts memory that a standard container holds.
  void resized(size_t from_bytes, size_t to_bytes) { bytes_ += to_bytes - from_bytes; }
  size_t bytes() const { return bytes_; }  // includes garbage

  void discard(std::unique_ptr<Garbage> garbage) { garbage_.push_back(std::move(garbage)); }
  uint64_t discarded_values = 0;  // The number of large values discarded so far.
  bool has_garbage() const { return !garbage_.empty(); }
  void collect(ptrdiff_t work) {
    while (work > 0 && !garbage_.empty() && garbage_.front()->free_some(work)) take_garbage().reset();
  }

 private:
  friend Recount;

  // Rounds as glibc's allocator does. A formula, so that evictions in the simulator do not depend on the allocator.
  static size_t chunk_bytes(size_t size) { return (size + 8 + 15) / 16 * 16; }
  // Destroying garbage may discard more, so it must have left the queue by then.
  std::unique_ptr<Garbage> take_garbage() {
    std::unique_ptr<Garbage> first = std::move(garbage_.front());
    garbage_.pop_front();
    return first;
  }

  size_t bytes_ = 0;
  std::deque<std::unique_ptr<Garbage>> garbage_;
};

}  // namespace mneme::kv
