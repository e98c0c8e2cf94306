// Draws places in the unchanged code of a program or library at which a thread may be stalled.
//
// Good places are where threads meet: atomic instructions, which every lock has, other accesses of memory outside the
// stack, and calls. The best access is a function's second one of the same memory, because the function may rely on
// what the first has read. The beginning of a wait for a condition variable is equally good, because its caller has
// just checked the condition.
//
// A breakpoint in the middle of an instruction, or in a table among the code, would change the program. So places lie
// only in functions that the unwind tables or Go's tables list, and whose instructions end exactly where the function
// does. Decoding a large program would take too long, so most of its functions can have a place only at their
// beginning.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace mneme::sim::guest {

struct WantedPlaces {
  uint64_t seed = 0;
  uint32_t percent = 0;   // The share of the places in the decoded functions to keep.
  size_t code_bytes = 0;  // About this much code is decoded, in drawn functions.
  size_t beginnings = 0;  // The approximate max number of places at the beginnings of functions.
  size_t atomics = 0;     // The approximate number of atomic instructions to draw from all the code.
  bool waits = false;     // Whether to add the functions that wait for condition variables.
};

struct DrawnPlaces {
  std::vector<uint64_t> all;   // offsets in the file, ascending
  std::vector<uint64_t> best;  // The most promising subset of `all`, also ascending.
};

// `file`: the bytes of an ELF file, which may be malformed.
DrawnPlaces draw_places(std::string_view file, const WantedPlaces& wanted);
// Whether draw_places() can return this offset.
bool is_place(std::string_view file, uint64_t offset);

}  // namespace mneme::sim::guest
