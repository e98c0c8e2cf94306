// Fuzz target for the journal of `mneme cluster recover`. An input is a journal without its checksum.
#include "core/base/hash.h"
#include "core/node/recover/journal.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using namespace mneme::node::recover;
using mneme::fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::string bytes(data, data + size);
  mneme::Writer(bytes).u64(mneme::xxh3(bytes));
  const auto journal = decode_journal(bytes);
  if (!journal) return 0;
  for (const ShardReport& shard : journal->report.shards)
    require(!mneme::shard::SlotSet(shard.slots).empty(), "each shard has valid slots");
  const auto again = decode_journal(encode_journal(*journal));
  require(again && encode_journal(*again) == encode_journal(*journal), "a decoded journal can be encoded");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  const Report report{.nodes = {NodeId(1)},
                      .shards = {{GroupId(2), {0, kSlots}}},
                      .warnings = {"warning"},
                      .dropped = {{.name = "set", .keys = {"k"}}}};
  const std::string bytes = encode_journal({.map = "map", .manifests = {{GroupId(2), "manifest"}}, .report = report});
  return {bytes.substr(0, bytes.size() - sizeof(uint64_t))};
}
