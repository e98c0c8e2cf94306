// Fuzz target for manifests and for the reader of old checkpoints: no input crashes them, an accepted manifest can be
// encoded again, and an accepted old checkpoint can be converted.
//
// With checksums nearly every input would be refused at its first block. So an input consists of blocks without
// checksums (a 4-byte length, a type, the payload), and sealed() adds them. The digest in the header stays as it is, so
// an input with changed contents is refused at the end, after all blocks were decoded.
#include <string>

#include "tests/fuzz/target.h"
#include "tests/unit/kv/old_checkpoint.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;
using fuzz::require;

namespace {

constexpr size_t kPlainHeadBytes = 5;

// Converts an input to a checkpoint file.
std::string sealed(std::string_view plain) {
  OldBlocks blocks;
  while (plain.size() >= kPlainHeadBytes) {
    Reader head(plain);
    const size_t size = std::min<size_t>(head.u32(), plain.size() - kPlainHeadBytes);
    blocks.add(head.u8(), plain.substr(kPlainHeadBytes, size));
    plain.remove_prefix(kPlainHeadBytes + size);
  }
  return std::move(blocks.stream);
}

// Converts a checkpoint file to an input.
std::string plain(std::string_view stream) {
  std::string plain;
  while (!stream.empty()) {
    Reader head(stream);
    const uint32_t size = head.u32();
    Writer out(plain);
    out.u32(size);
    out.u8(head.u8());
    out.raw(stream.substr(kBlockHeadBytes, size));
    stream.remove_prefix(kBlockHeadBytes + size);
  }
  return plain;
}

Result<std::unique_ptr<StateMachine>> read_old(std::string_view stream, size_t chunk_bytes) {
  auto machine = std::make_unique<StateMachine>(new_resources());
  OldCheckpointReader reader(*machine);
  for (; !stream.empty(); stream.remove_prefix(std::min(chunk_bytes, stream.size())))
    TRY(reader.feed(stream.substr(0, chunk_bytes)));
  TRY(reader.finish());
  return machine;
}

Driver meta_group() {
  Driver d(std::make_unique<StateMachine>(new_resources()));
  shard::FoundCluster found{.cluster = ClusterId(77), .replication_factor = 1, .shards = 2};
  found.nodes.push_back({NodeId(1), Incarnation(100), "n1:1", "n1:2", "rack"});
  d.run(map_command(found));
  d.open_session();
  return d;
}

Driver data_shard() {
  Driver d(
      std::make_unique<StateMachine>(new_resources(), ShardState{Epoch(4), Epoch(3), shard::SlotSet({3000, 13000})}));
  d.now = 1'000'000;
  d.machine().configure(LogIndex(1), "a configuration");
  d.run({"SET", "foo", "1", "PX", "500"});
  d.run({"MNEME.SETNUM", "n", "7"});
  d.in_session(700, 4, {"INCR", "n"}, 2);
  d.in_session(800, 1, {"INCR", "bar"});
  d.run({"SESSION", "CLOSE", "700"});
  return d;
}

void check_manifest(const std::string& bytes) {
  const auto manifest = decode_manifest(bytes);
  if (!manifest || manifest->version < kManifestVersion) return;
  const std::string encoded = encode_manifest(manifest->summary, manifest->runs);
  const auto again = decode_manifest(encoded);
  require(again && encode_manifest(again->summary, again->runs) == encoded, "a decoded manifest can be encoded");

  static const Saved saved = checkpoint_of(data_shard().machine());
  if (const auto loaded = load({bytes, saved.files}))
    require((*loaded)->digest() == manifest->summary.digest, "a loaded state has the digest of its manifest");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::vector<char> block(data, data + size);
  const std::string_view bytes(block.data(), block.size());
  (void)read_old(bytes, 7);  // the input itself, without checksums
  (void)decode_manifest(bytes);
  const std::string stream = sealed(bytes);
  check_manifest(stream);
  auto loaded = read_old(stream, 1 + size % 100);
  require(loaded.has_value() == read_old(stream, SIZE_MAX).has_value(), "chunks do not matter");
  if (!loaded) return 0;
  auto again = load(checkpoint_of(**loaded));
  require(again && (*again)->digest() == (*loaded)->digest(), "an accepted old checkpoint can be converted");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  Driver empty(std::make_unique<StateMachine>(new_resources()));
  Driver meta = meta_group();
  Driver data = data_shard();
  std::vector<std::string> inputs;
  for (Driver* d : {&meta, &data, &empty}) {
    inputs.push_back(plain(old_checkpoint_of(d->machine())));
    inputs.push_back(plain(checkpoint_of(d->machine()).manifest));
  }
  return inputs;
}
