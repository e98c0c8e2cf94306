// Fuzz target for RESTORE. An input is a payload without its footer, so the checksum stops no mutation.
#include "tests/fuzz/target.h"
#include "tests/unit/kv/payloads.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const char* broken = mneme::kv::testing::broken_property_of_restore(std::string(data, data + size));
  mneme::fuzz::require(broken == nullptr, broken);
  return 0;
}

std::vector<std::string> fuzz_corpus() { return mneme::kv::testing::sample_bodies(); }
