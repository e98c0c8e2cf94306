// Executes file operations while the calling fiber waits. There are four implementations.
//
// An operation makes one attempt and returns what the system call returns: a byte count, which may be short, or a
// negated errno. The caller must retry (disk/real_file.cc).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>

#include "core/base/bytes.h"
#include "core/base/error.h"
#include "core/env/completions.h"
#include "core/fiber/fiber.h"

namespace mneme::disk {

class Engine {
 public:
  virtual ~Engine() = default;

  // All operations may suspend and cannot be cancelled.
  virtual int64_t read(int descriptor, uint64_t offset, std::span<uint8_t> into) = 0;
  virtual int64_t write(int descriptor, uint64_t offset, ByteView data) = 0;
  // Returns the number of bytes that are durable. With `only_these`, earlier writes to the file may stay unsynced.
  virtual int64_t write_and_sync(int descriptor, uint64_t offset, ByteView data, bool only_these) = 0;
  // Makes all earlier writes and the size of the file durable.
  virtual int64_t sync(int descriptor) = 0;
  // Runs `work`, which makes any other system calls, such as open, rename or truncate. `work` must not throw.
  virtual void call(const std::function<void()>& work) = 0;
};

// Executes operations on the reactor's thread, so no other fiber runs during an operation.
std::unique_ptr<Engine> make_blocking_engine(fiber::Scheduler& scheduler);

// Executes operations on one helper thread, in order. kUnavailable: the thread could not be started.
Result<std::unique_ptr<Engine>> make_thread_engine(fiber::Scheduler& scheduler, env::Completions& completions);

// Uses io_uring, and a helper thread for call(). kUnsupported: io_uring is missing or forbidden, as in many containers.
Result<std::unique_ptr<Engine>> make_uring_engine(fiber::Scheduler& scheduler, env::Completions& completions);

// Never lets the reactor wait for the disk. Small reads from the page cache run on its thread, and all else in
// io_uring. Without io_uring, write_and_sync() has a thread of its own, so that commits do not queue behind
// checkpoints. kUnavailable: a thread could not be started.
Result<std::unique_ptr<Engine>> make_adaptive_engine(fiber::Scheduler& scheduler, env::Completions& completions);

}  // namespace mneme::disk
