// The interface of a fuzz target: libFuzzer's entry point, and a corpus of initial inputs.
//
// A target aborts if a decoder is wrong: by a failed CHECK, by a sanitizer, or by require().
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size);

// Returns well-formed inputs, which libFuzzer (write_seeds.cc) and the stand-alone driver (standalone_main.cc) mutate.
std::vector<std::string> fuzz_corpus();

namespace mneme::fuzz {

// The stand-alone driver has all targets in one program, where each has a namespace of its own (CMakeLists.txt).
struct Target {
  int (*test_one_input)(const uint8_t* data, size_t size);
  std::vector<std::string> (*corpus)();
};
// Returns true, so that it can initialise a global variable.
bool add_target(const char* name, Target target);

// Aborts if `promise` is false. `what` is the property that must hold.
inline void require(bool promise, const char* what) {
  if (promise) return;
  std::fprintf(stderr, "broken promise: %s\n", what);
  std::abort();
}

}  // namespace mneme::fuzz
