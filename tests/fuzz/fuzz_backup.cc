// Fuzz target for the reader of backups. An input is a catalogue, which gets its right checksums and lies beside the
// files of a sample. fuzz_sorted_file.cc changes such files.
#include "tests/fuzz/target.h"
#include "tests/unit/backup/support.h"

using namespace mneme::backup;
using mneme::fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static testing::Sample sample;
  sample.store(testing::with_checksums(std::string(data, data + size)));
  const auto catalogue = sample.verified();
  if (!catalogue) return 0;
  require(catalogue->keys() == sample.catalogue.keys(), "an accepted backup has all keys");
  const auto again = Catalogue::decode(catalogue->encode());
  require(again && again->encode() == catalogue->encode(), "a decoded catalogue can be encoded");
  return 0;
}

std::vector<std::string> fuzz_corpus() { return {testing::Sample().catalogue.encode()}; }
