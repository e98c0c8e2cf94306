// A sorted run in memory, and the builder that gathers its entries in any order.
//
//   builder.add({key}, {value});
//   std::shared_ptr<const MemoryRun> run = builder.build(gauge);
//
// A run never changes, so a flush, a scan and both halves of a split can share it.
#pragma once

#include <initializer_list>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "core/storage/cursor.h"
#include "core/storage/format.h"

namespace mneme::storage {

// The bytes that some objects take together. Shared, because the objects may outlive the owner of the number.
using Gauge = std::shared_ptr<size_t>;

class MemoryRun {
 public:
  // `encoded` has the entries in order. `starts` has the offsets of some of them, beginning with 0. `filter` is a Bloom
  // filter over the prefixes of the run's parts.
  MemoryRun(std::string encoded, std::vector<size_t> starts, std::string filter, Gauge gauge);
  ~MemoryRun() { *gauge_ -= bytes(); }
  MemoryRun(const MemoryRun&) = delete;
  MemoryRun& operator=(const MemoryRun&) = delete;

  size_t bytes() const { return encoded_.size(); }
  std::string_view encoded() const { return encoded_; }
  // The encoded entries from a little before `key` on.
  std::string_view from(std::string_view key) const;
  // Returns false only if the run has no part with this prefix (parts.h).
  bool may_have_parts(const FilterProbe& probe) const {
    return !filter_.empty() &&
           probe.is_set_in(&filter_[probe.line(filter_.size() / kFilterLineBytes) * kFilterLineBytes]);
  }

 private:
  std::string encoded_;
  std::vector<size_t> starts_;
  std::string filter_;
  Gauge gauge_;
};

[[nodiscard]] std::unique_ptr<Cursor> cursor_of(std::shared_ptr<const MemoryRun> run);

class MemoryRunBuilder {
 public:
  using Parts = std::initializer_list<std::string_view>;  // The views stand for their concatenation.
  static constexpr size_t kBytesPerEntry = 24;            // The memory that each entry takes beside bytes().

  // Replaces earlier entries of the same key.
  void add(Parts key, Parts value, EntryKind kind = EntryKind::kValue);
  void add(const MemoryRun& run) { add_encoded(run.encoded()); }
  void add(const MemoryRunBuilder& other) { add_encoded(other.bytes_); }

  size_t entries() const { return items_.size(); }
  size_t bytes() const { return bytes_.size(); }
  // Takes back all entries but the first `entries`.
  void truncate(size_t entries);
  void reserve(size_t bytes) { bytes_.reserve(bytes); }
  void shrink_to_fit() {
    bytes_.shrink_to_fit();
    items_.shrink_to_fit();
  }

  // Empties the builder. Returns null if it had no entries.
  std::shared_ptr<const MemoryRun> build(const Gauge& gauge);

 private:
  struct Item {
    // With `low`, 16 bytes of the key (the *digits*), at first its beginning. They decide most comparisons.
    uint64_t high;
    uint64_t low;
    size_t at;  // The entry's offset in bytes_.

    void take_digits(std::string_view key);
  };

  void add_encoded(std::string_view entries);
  void sort(std::span<Item> items, size_t equal_bytes) const;

  std::string bytes_;  // the entries in the order of add()
  std::vector<Item> items_;
};

}  // namespace mneme::storage
