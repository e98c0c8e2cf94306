// File operations as blocking system calls, for the engines that block a thread. Results as in disk/engine.h.
#pragma once

#include <cstdint>
#include <span>

#include "core/base/bytes.h"

namespace mneme::disk {

int64_t blocking_read(int descriptor, uint64_t offset, std::span<uint8_t> into);
// True if the page cache had all the bytes. Never waits for the disk.
bool read_if_cached(int descriptor, uint64_t offset, std::span<uint8_t> into);
int64_t blocking_write(int descriptor, uint64_t offset, ByteView data);
int64_t blocking_sync(int descriptor);
int64_t blocking_write_and_sync(int descriptor, uint64_t offset, ByteView data);

}  // namespace mneme::disk
