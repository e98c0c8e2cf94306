// Reads values that are stored in parts, so that a change of such a value adds only one short entry.
//
//   PartReader reader;
//   const std::span<const std::string> parts = TRY(reader.read(layers, prefix, 3));
//
// The key of a part is a prefix that begins with kPartedKey, and one byte with the number of the part. Parts are added
// in the order of their numbers, so a newer run never has a lower one. A prefix tombstone drops them together.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "core/storage/version.h"

namespace mneme::storage {

class PartReader {
 public:
  // Returns the parts 0 to count - 1, valid until the next call. Reads ahead if the calls follow the order of a file.
  // Suspends, but has finished with `layers` by then. Fails with the errors of sorted_file.h, or with kInvalid if a
  // part is missing.
  Result<std::span<const std::string>> read(const Layers& layers, std::string_view prefix, size_t count);

 private:
  void begin_run();
  bool take_parts(std::string_view entries);
  Result<void> read_run(const Run& run, const FilterProbe& probe);
  Result<std::string_view> entries_at(const std::shared_ptr<SortedFile>& file, BlockPlace place);

  std::vector<std::string> parts_;
  size_t missing_ = 0;  // the parts from this number on are found
  size_t taken_ = 0;    // The number of parts taken from the current run.
  std::string key_;     // The least key that the current run's next part can have.
  std::shared_ptr<SortedFile> file_;
  BlockPlace read_;  // The range of file_ that is in buffers_.stored.
  ReadBuffers buffers_;
};

}  // namespace mneme::storage
