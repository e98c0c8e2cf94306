// Implements env::File with a file descriptor. Retries interrupted operations and short writes, and tracks which
// changes are durable.
#pragma once

#include <cstdint>
#include <string>

#include "core/env/disk.h"
#include "disk/engine.h"

namespace mneme::disk {

class RealFile final : public env::File {
 public:
  // Takes ownership of the descriptor. `path` appears in error messages. `fresh`: this process has just created the
  // file. A file that existed before may have unsynced writes of a process that died.
  RealFile(Engine& engine, int descriptor, std::string path, bool writable, bool fresh);
  ~RealFile() override;

  Result<size_t> read(uint64_t offset, std::span<uint8_t> into) override;
  Result<void> write(uint64_t offset, ByteView data) override;
  Result<void> write_and_sync(uint64_t offset, ByteView data) override;
  Result<void> sync() override;
  Result<void> truncate(uint64_t size_bytes) override;
  Result<void> extend(uint64_t size_bytes) override;
  Result<uint64_t> size() override;

 private:
  class Change;
  Result<void> check_writable(const char* operation) const;

  Engine& engine_;
  const int descriptor_;
  const std::string path_;
  const bool writable_;
  // If synced_changes_ == changes_, the whole file is durable, so write_and_sync() needs to sync only its own data.
  uint64_t changes_ = 0;     // incremented at the beginning and at the end of every write() and truncate()
  uint64_t synced_changes_;  // changes_ at the beginning of the last full sync during which no change was in progress
  size_t changing_ = 0;      // write() and truncate() calls in progress
};

}  // namespace mneme::disk
