// Gives libFuzzer the corpus of a target: writes each input as a file into the directory MNEME_FUZZ_SEEDS, if that
// variable is set. libFuzzer reads its directories afterwards.
#include <fstream>

#include "tests/fuzz/target.h"

extern "C" int LLVMFuzzerInitialize(int*, char***) {
  const char* directory = std::getenv("MNEME_FUZZ_SEEDS");
  if (directory == nullptr) return 0;
  size_t number = 0;
  for (const std::string& input : fuzz_corpus()) {
    std::ofstream file(std::string(directory) + "/seed-" + std::to_string(++number), std::ios::binary);
    file << input << std::flush;
    mneme::fuzz::require(file.good(), "MNEME_FUZZ_SEEDS names a writable directory");
  }
  return 0;
}
