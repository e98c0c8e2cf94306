// Bounds the temporary memory of fibers that read keys or collect hits. A fiber asks before it allocates:
//
//   WorkingMemory::Holder holder(memory);
//   const WorkingMemory::Block block(holder, bytes);   // may suspend, and may throw Lack
//
// All holders together get `shared_bytes`. One holder at a time may be *large*, and have up to `large_bytes` beside
// that. The large holder never waits, so the others cannot wait for each other for ever.
#pragma once

#include <functional>

#include "core/env/env.h"
#include "core/fiber/sync.h"

namespace mneme::search {

class WorkingMemory {
 public:
  // Thrown when a holder cannot get its memory.
  struct Lack {
    bool is_final = false;  // True if the holder needs more than `large_bytes`, false if its wait has timed out.
  };

  class Holder {
   public:
    explicit Holder(WorkingMemory& memory) : memory_(memory) {}  // `memory` must outlive this object.
    ~Holder() { CHECK(bytes_ == 0); }
    Holder(const Holder&) = delete;
    Holder& operator=(const Holder&) = delete;

    const WorkingMemory& memory() const { return memory_; }
    size_t shared_bytes() const { return memory_.large_ == this ? 0 : bytes_; }

    // Called before each wait, and returns its deadline. May throw.
    std::function<Instant()> before_waiting = [] { return kNever; };

   private:
    friend WorkingMemory;
    bool try_grow(size_t bytes);
    void grow(size_t bytes);
    void shrink(size_t bytes);

    WorkingMemory& memory_;
    size_t bytes_ = 0;
  };

  // Holds some bytes for a holder until the block is destroyed.
  class Block {
   public:
    explicit Block(Holder& holder, size_t bytes = 0) : holder_(holder) { grow(bytes); }
    ~Block() { shrink(bytes_); }
    Block(const Block&) = delete;
    Block& operator=(const Block&) = delete;

    size_t bytes() const { return bytes_; }
    void grow(size_t bytes);
    [[nodiscard]] bool try_grow(size_t bytes);  // neither suspends nor throws
    void shrink(size_t bytes);

   private:
    Holder& holder_;
    size_t bytes_ = 0;
  };

  explicit WorkingMemory(Env& env) : clock_(env.clock), freed_(env.scheduler) {}

  size_t bytes() const { return bytes_; }
  size_t waiters() const { return waiters_; }

  size_t shared_bytes = SIZE_MAX / 4;
  size_t large_bytes = SIZE_MAX / 4;

 private:
  size_t shared_in_use() const { return bytes_ - (large_ != nullptr ? large_->bytes_ : 0); }

  env::Clock& clock_;
  fiber::Condition freed_;
  const Holder* large_ = nullptr;
  size_t bytes_ = 0;
  size_t waiters_ = 0;
};

}  // namespace mneme::search
