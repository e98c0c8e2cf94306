// Reads a string, whichever form it has.
//
// A large string is a collection of chunks. The name of a chunk is its offset, a multiple of Tuning::chunk_bytes, as 8
// bytes with the highest first. A chunk may be short or absent, and the bytes that it lacks are zeros. The last chunk
// ends where the string does.
#pragma once

#include <bit>
#include <functional>
#include <string>

#include "core/kv/table/collection_view.h"

namespace mneme::kv {

class ChunkName {
 public:
  explicit ChunkName(uint64_t offset) : swapped_(std::byteswap(offset)) {}
  operator std::string_view() const { return {reinterpret_cast<const char*>(&swapped_), sizeof swapped_}; }

 private:
  uint64_t swapped_;
};

// Bytes to write into a string.
struct StringPatch {
  size_t offset = 0;
  std::string_view bytes;
};

// The functions are only for is_string(kind), and may throw or suspend like those of a CollectionView.
struct StringValue : Value {
  size_t size = 0;
  // Room for 8 bytes that PFCOUNT derives from the string; zeros after each write or load. Null if there is no such
  // room.
  char* note = nullptr;
  // Set only for a large string:
  LargeValue chunks;
  Meter* meter = nullptr;
  size_t chunk_bytes = 0;

  // Visits the bytes [begin, end) in consecutive segments, until the visitor returns false. Each segment is valid only
  // during its call. Ends at `size`.
  using Visitor = std::function<bool(size_t offset, std::string_view segment)>;
  void visit(size_t begin, size_t end, const Visitor& visitor) const;
  void append_to(std::string& out, size_t begin, size_t end) const;
  uint8_t byte_at(size_t offset) const;  // 0 beyond the end
  // The bits that are set in the bytes [begin, end). A chunk in memory is counted once, until it is written.
  uint64_t ones(size_t begin, size_t end) const;
};

}  // namespace mneme::kv
