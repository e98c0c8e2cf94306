// Reads the registers and the memory of a stopped thread as its program sees them, and the tables that Linux and the
// dynamic linker keep in that memory. Only observes. The guest may have overwritten anything.
#pragma once

#include <elf.h>

#include "sim/guest/machine/process.h"

namespace mneme::sim::guest {

user_regs_struct registers_of(const Thread& thread);
user_fpregs_struct vector_registers_of(const Thread& thread);
// Hides breakpoints. Returns how many bytes there are before the first bad address.
size_t read_memory(const Thread& thread, uint64_t address, std::span<uint8_t> into);

class ProcessImage {
 public:
  // `thread` outlives this object.
  explicit ProcessImage(const Thread& thread);

  struct Library {
    std::string path;  // absolute, in the guest
    uint64_t link_map = 0;
    uint64_t bias = 0;
    uint64_t dynamic_section = 0;
  };
  // Returns the libraries that have a file. The list is empty until the dynamic linker has begun.
  std::vector<Library> libraries() const;
  // Returns the path of the dynamic linker, or an empty string if the program is static.
  std::string interpreter() const;
  uint64_t entry() const { return given(AT_ENTRY); }
  uint64_t first_link_map() const;
  // Returns the address of the thread's block of thread-local variables for this library or program, or nullopt.
  std::optional<uint64_t> thread_local_block(uint64_t link_map) const;

  const std::string auxiliary_vector;

 private:
  uint64_t given(uint64_t type) const;
  // Returns the address of the program's segment of this type, or 0 if there is none.
  uint64_t segment(uint32_t type) const;

  const Thread& thread_;
};

}  // namespace mneme::sim::guest
