// Holds a long reply in a temporary file, so that the memory of an import does not grow with a key.
//
// The file is in $TMPDIR or /var/tmp, and has no name. Its bytes are mapped, so the system can drop them from memory.
#pragma once

#include <string_view>

#include "core/base/error.h"

namespace mneme::cmd::importing {

// Writes to `file`. If `file` is negative, opens a temporary file first. Fails with kIo.
Result<void> write_temporary(int& file, uint64_t offset, std::string_view bytes);

class Spool {
 public:
  static constexpr size_t kLeastBytes = 16 << 20;  // anything shorter stays in memory

  Spool() = default;
  ~Spool();
  Spool(const Spool&) = delete;
  Spool& operator=(const Spool&) = delete;

  // Errors are kIo, and say what to do.
  Result<void> append(std::string_view bytes);
  Result<void> finish();
  std::string_view bytes() const { return {static_cast<const char*>(mapped_), size_}; }  // after finish()
  // Takes the pages that were read out of the memory of this process. bytes() stays valid.
  void release() const;

 private:
  int file_ = -1;
  size_t size_ = 0;
  void* mapped_ = nullptr;
};

}  // namespace mneme::cmd::importing
