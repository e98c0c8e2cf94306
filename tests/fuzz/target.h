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

namespace mneme::fuzz {

// Returns well-formed inputs, which libFuzzer (write_seeds.cc) and the stand-alone driver (standalone_main.cc) mutate.
std::vector<std::string> corpus();

// Aborts if `promise` is false. `what` is the property that must hold.
inline void require(bool promise, const char* what) {
  if (promise) return;
  std::fprintf(stderr, "broken promise: %s\n", what);
  std::abort();
}

}  // namespace mneme::fuzz
