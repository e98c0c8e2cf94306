// Fuzz target for the words of workloads: no line crashes the reader, and any operation survives writing and reading.
#include "sim/run/workload/words.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using fuzz::require;
using sim::Words;

namespace {

struct Access {
  bool writes = false;
  std::string key;
  int8_t value = 0;

  bool operator==(const Access&) const = default;
  void describe(Words& words) {
    words.choice(writes, {"read", "write"});
    words.key(key);
    if (writes) words.number(value);
  }
};

struct Transaction {
  std::string name;
  std::vector<Access> accesses;

  bool operator==(const Transaction&) const = default;
  void describe(Words& words) {
    words.literal("TXN");
    words.text(name);
    words.list(accesses);
  }
};

void survives(const Transaction& transaction) {
  const auto again = Words::read<Transaction>(Words::write(transaction).words);
  require(again && *again == transaction, "a written operation is read back");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::vector<char> block(data, data + size);  // Has exactly this size, so that the sanitizer finds overruns.
  const std::string bytes(block.begin(), block.end());
  survives({bytes, {{true, bytes.substr(0, size % 3), static_cast<int8_t>(size)}, {false, bytes}}});
  if (const auto read = Words::read<Transaction>({block.data(), size}))
    survives(*read);
  else
    require(read.error().message.starts_with("expected "), "an error says what is missing");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  return {"TXN a read k1 write k2 -128", "  TXN % write %20%ff 127 ", "TXN a write k 128", "TXN %2"};
}
