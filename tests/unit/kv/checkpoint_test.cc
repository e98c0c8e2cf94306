// Tests checkpoints: manifests with their sorted files, and the checkpoints of versions 1 to 4.
#include "core/kv/machine/checkpoint.h"

#include <cstdlib>
#include <fstream>
#include <iterator>

#include "tests/test.h"
#include "tests/unit/forms.h"
#include "tests/unit/kv/old_checkpoint.h"
#include "tests/unit/kv/stream.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

std::string sample_stream() {
  Driver d;
  d.run({"SET", "a", "1", "PX", "500"});
  d.run({"MNEME.SETNUM", "n", "7"});
  uint64_t s = d.open_session();
  d.in_session(s, 4, {"INCR", "n"}, 2);
  return old_checkpoint_of(d.machine());
}

}  // namespace

TEST_CASE("loading a checkpoint restores log position, digest, keys and sessions") {
  Driver empty;
  auto nothing = load(checkpoint_of(empty.machine()));
  REQUIRE(nothing);
  CHECK((*nothing)->digest() == empty.machine().digest());

  Driver d;
  d.run({"SET", "k", "v", "PX", "500"});
  uint64_t s = d.open_session();
  d.in_session(s, 1, {"INCR", "n"});
  Driver restored(load(checkpoint_of(d.machine(), Term(9))).value());
  CHECK(restored.machine().table().summary()->term == Term(9));
  CHECK(restored.machine().applied() == LogIndex(3));
  CHECK(restored.machine().digest() == d.machine().digest());
  CHECK(restored.machine().bytes_used() == d.machine().bytes_used());
  CHECK(restored.read({"PTTL", "k"}) == integer(500));
  CHECK(restored.in_session(s, 1, {"INCR", "n"}) == integer(1));  // not executed again after the restore (mutant S05)
  CHECK(restored.read({"GET", "n"}) == bulk("1"));
}

TEST_CASE("a replica restored from a checkpoint that was written under load agrees with one that applied every entry") {
  for (uint64_t seed = 1; seed <= quick_or_full(6, 25); ++seed) {
    INFO("seed " << seed);
    SplitMix random(seed * 77);
    Stream stream(seed);
    std::vector<std::string> log;
    Tuning tuning = tiny_tuning();
    tuning.open_files = 1000;  // a job that runs inside another read cannot wait for a descriptor
    Driver whole(tuning);
    auto step = [&] {
      log.push_back(stream.next());
      stream.note(whole.apply(log.back()));
    };
    for (uint64_t n = 100 + random.below(300); n > 0; --n) step();

    uint64_t digest = whole.machine().digest();
    uint64_t index = whole.machine().applied().value;
    const Words keys = stored_keys(whole.machine());
    whole.engine().disk.on_io = [&] {
      for (uint64_t n = 1 + random.below(20); n > 0 && log.size() < index + 500; --n) step();
    };
    const Saved under_writes = checkpoint_of(whole.machine());
    whole.engine().disk.on_io = nullptr;
    CHECK((log.size() > index || keys.empty()));

    auto loaded = load(under_writes, tuning);
    REQUIRE(loaded);
    Driver restored(*std::move(loaded));
    CHECK(restored.machine().digest() == digest);
    CHECK(restored.machine().applied() == LogIndex(index));
    CHECK((stored_keys(restored.machine()) == keys));
    for (uint64_t n = 100; n > 0; --n) step();
    for (size_t i = index; i < log.size(); ++i) restored.apply(log[i]);
    CHECK(restored.machine().applied() == whole.machine().applied());
    CHECK(restored.machine().digest() == whole.machine().digest());
    CHECK(restored.machine().bytes_used() == whole.machine().bytes_used());
    CHECK((stored_keys(restored.machine()) == stored_keys(whole.machine())));

    Driver again(tuning);
    for (const std::string& entry : log) again.apply(entry);
    CHECK(again.machine().digest() == whole.machine().digest());
  }
}

TEST_CASE("a failed flush loses nothing, and leaves no file") {
  Driver d(tiny_tuning());
  const uint64_t session = d.open_session();
  for (int i = 0; i < 300; ++i) d.run({"SET", "k" + std::to_string(i), std::string(100, 'x')});
  int writes = 0;
  d.engine().disk.on_io = [&] { d.engine().disk.is_full = ++writes == 10; };
  CHECK(flush(d.machine()).error().code == ErrorCode::kNoSpace);
  d.engine().remove_unused();
  CHECK(d.engine().disk.contents.empty());

  d.run({"SET", "k5", "y"});
  Driver restored(load(checkpoint_of(d.machine())).value());
  CHECK(restored.read({"DBSIZE"}) == integer(300));
  CHECK(restored.read({"GET", "k5"}) == bulk("y"));
  d.run({"FLUSHALL"});
  CHECK(load(checkpoint_of(d.machine())).value()->sessions().all().contains(session));
}

TEST_CASE("an old checkpoint is read in chunks of any size") {
  Driver d;
  for (int i = 0; i < 50; ++i) d.run({"SET", "k" + std::to_string(i), std::string(2000, 'x')});
  const std::string stream = old_checkpoint_of(d.machine());
  for (const size_t chunk_bytes : {1, 999, 65'536, 10'000'000})
    CHECK((stored_keys(*convert(stream, chunk_bytes).value()) == stored_keys(d.machine())));
}

TEST_CASE("a session whose replies span several blocks is restored") {
  Driver d;
  uint64_t s = d.open_session();
  d.run({"SET", "k", std::string(3000, 'x')});
  for (uint64_t n = 1; n <= 500; ++n) d.in_session(s, n, {"GETSET", "k", std::string(3000, 'y')});
  uint64_t t = d.open_session();
  d.in_session(t, 1, {"INCR", "n"});
  const bool is_old = GENERATE(false, true);
  auto loaded = is_old ? convert(old_checkpoint_of(d.machine())) : load(checkpoint_of(d.machine()));
  REQUIRE(loaded);
  CHECK((*loaded)->digest() == d.machine().digest());
  CHECK((*loaded)->sessions().all().at(s).kept.size() == 500);
}

TEST_CASE("an old checkpoint with a flipped bit, missing bytes or trailing bytes is refused") {
  std::string stream = sample_stream();
  REQUIRE(convert(stream));
  for (size_t at = 0; at < stream.size(); ++at) {
    for (int bit = 0; bit < 8; ++bit) {
      std::string damaged = stream;
      damaged[at] = static_cast<char>(damaged[at] ^ (1 << bit));
      INFO("byte " << at << " bit " << bit);
      CHECK(!convert(damaged));
    }
    CHECK(!convert(stream.substr(0, at)));
  }
  CHECK(!convert(stream + '\0'));
  CHECK(!convert(stream + stream));
}

TEST_CASE("a block of another old checkpoint, or in the wrong place, is refused") {
  Driver d;
  for (int i = 1000; i < 4000; ++i) d.run({"SET", "k" + std::to_string(i), std::string(100, 'x')});
  std::string older = old_checkpoint_of(d.machine());
  d.run({"SET", "k3999", std::string(100, 'y')});
  std::string newer = old_checkpoint_of(d.machine());
  REQUIRE(older.size() == newer.size());
  auto blocks = [](const std::string& stream) {
    std::vector<std::pair<size_t, size_t>> found;
    for (size_t at = 0; at < stream.size();) {
      size_t size = 16 + load_le<uint32_t>(reinterpret_cast<const uint8_t*>(stream.data()) + at);
      found.emplace_back(at, size);
      at += size;
    }
    return found;
  };
  auto places = blocks(newer);
  REQUIRE(places.size() > 5);
  for (auto [at, size] : places) {
    std::string mixed = newer;
    mixed.replace(at, size, older, at, size);
    CHECK(!convert(mixed));
  }
  std::string swapped = newer.substr(0, places[1].first) + newer.substr(places[2].first, places[2].second) +
                        newer.substr(places[1].first, places[1].second) + newer.substr(places[3].first);
  CHECK(!convert(swapped));
  std::string left_out = newer;
  left_out.erase(places[2].first, places[2].second);
  CHECK(!convert(left_out));
}

TEST_CASE(
    "the reader of old checkpoints refuses random bytes, and an impossible block length before the block arrives") {
  SplitMix random(5);
  std::string good = sample_stream();
  for (int round = 0; round < 3000; ++round) {
    std::string bytes = good.substr(0, random.below(good.size()));
    for (uint64_t n = random.below(300); n > 0; --n) bytes += static_cast<char>(random.next());
    CHECK(!convert(bytes));
  }
  std::string absurd(16, '\0');
  absurd[3] = '\x7f';
  StateMachine machine(new_resources());
  auto fed = OldCheckpointReader(machine).feed(absurd);
  REQUIRE(!fed);
  CHECK(fed.error().code == ErrorCode::kCorrupt);
}

const std::string kGolden = MNEME_SOURCE_DIR "/tests/golden/checkpoint/";

std::string golden(const std::string& name) {
  std::ifstream in(kGolden + name, std::ios::binary);
  return {std::istreambuf_iterator<char>(in), {}};
}

// The value of a key, which is loaded from the files.
std::optional<Value> value_of(StateMachine& machine, const std::string& key) {
  Demand demand(machine.table().cache());
  demand.want(Miss{key, Need::kValue});
  run_jobs(demand, machine);
  return machine.table().find(key);
}

// A state that uses every part of a checkpoint.
Driver sample_state() {
  Driver d(
      std::make_unique<StateMachine>(new_resources(), ShardState{Epoch(4), Epoch(3), shard::SlotSet({3000, 13000})}));
  d.now = 1'000'000'000'000;
  d.wall_ahead = 7000;
  d.machine().configure(LogIndex(1), "a configuration");
  d.run({"SET", "foo", "1", "PX", "500"});
  d.run({"MNEME.SETNUM", "n", "7"});
  d.in_session(700, 4, {"INCR", "n"}, 2);
  d.in_session(800, 1, {"INCR", "bar"});
  d.run({"SESSION", "CLOSE", "700"});
  shard::FoundCluster found{.cluster = ClusterId(77), .replication_factor = 1, .shards = 2};
  found.nodes.push_back({NodeId(1), Incarnation(100), "n1:1", "n1:2", "rack"});
  d.run(map_command(found));
  return d;
}

// A difference means that the format has changed, which requires a new version. MNEME_UPDATE_GOLDEN=1 writes the
// file of a new version.
TEST_CASE("version 5 of the checkpoint format does not change") {
  Driver d = sample_state();
  const Summary summary = *flush(d.machine()).value().summary;
  // Not the files of the flush, because their bytes depend on the version of LZ4.
  const std::vector<storage::RunInfo> runs = {{"k", {{GroupId(3), 9, 10, 11, 12}}},
                                              {"", {{GroupId(2), 1, 2, 3, 4}, {GroupId(2), 5, 6, 7, 8}}}};
  const std::string manifest = encode_manifest(summary, runs);
  if (std::getenv("MNEME_UPDATE_GOLDEN") && golden("v5.bin").empty())
    std::ofstream(kGolden + "v5.bin", std::ios::binary) << manifest;
  CHECK((golden("v5.bin") == manifest));
  const Manifest decoded = decode_manifest(golden("v5.bin")).value();
  CHECK((decoded.runs == runs));
  CHECK((encode_manifest(decoded.summary, decoded.runs) == manifest));
}

TEST_CASE("the commands behind the checkpoint of version 4 still give its state and digest") {
  CHECK((old_checkpoint_of(sample_state().machine()) == golden("v4.bin")));
}

TEST_CASE("a manifest with a flipped bit, missing bytes or trailing bytes is refused") {
  const std::string manifest = golden("v5.bin");
  REQUIRE(decode_manifest(manifest));
  for (size_t at = 0; at < manifest.size(); ++at) {
    INFO("byte " << at);
    for (int bit = 0; bit < 8; ++bit) {
      std::string damaged = manifest;
      damaged[at] = static_cast<char>(damaged[at] ^ (1 << bit));
      CHECK(!decode_manifest(damaged));
    }
    CHECK(!decode_manifest(manifest.substr(0, at)));
  }
  CHECK(!decode_manifest(manifest + '\0'));
}

TEST_CASE("a checkpoint whose sorted file is missing is refused, and the error names the file") {
  Saved saved = checkpoint_of(sample_state().machine());
  const std::string path = saved.files.begin()->first;
  saved.files.erase(path);
  const auto loaded = load(saved);
  REQUIRE(!loaded);
  CHECK(loaded.error().code == ErrorCode::kCorrupt);
  CHECK_THAT(loaded.error().message, Catch::Contains(path));
}

TEST_CASE("versions 3 and 4 of the checkpoint format load the same state, except for the wall clock") {
  const std::string name = GENERATE("v3.bin", "v4.bin");
  auto loaded = convert(golden(name));
  REQUIRE(loaded);
  StateMachine& machine = **loaded;
  CHECK(machine.table().wall_minus_log_ms() == (name == "v3.bin" ? 0 : 7000));
  CHECK(machine.configuration() == "a configuration");
  CHECK(machine.shard() == ShardState{Epoch(5), Epoch(3), shard::SlotSet({3000, 13000})});
  CHECK(value_of(machine, "foo") == Value{Kind::kString, "1", 1'000'000'000'500});
  CHECK(value_of(machine, "n") == Value{Kind::kString, "8", 0});
  CHECK(machine.sessions().all().size() == 1);
  CHECK(machine.sessions().all().at(800).kept.size() == 1);
  CHECK(machine.sessions().forgotten() == SessionId(700));
  CHECK(machine.map().cluster() == ClusterId(77));
}

// Returns the checkpoint with a changed header payload and with corrected checksums.
template <class Change>
std::string with_header(std::string_view stream, Change change) {
  std::string changed;
  uint64_t identity = 0;
  for (uint64_t block = 0; !stream.empty(); ++block) {
    Reader head(stream);
    const size_t size = head.u32();
    const uint32_t type = head.u32();
    std::string payload(stream.substr(kBlockHeadBytes, size));
    if (block == 0) change(payload);
    const size_t at = changed.size();
    Writer out(changed);
    out.u32(static_cast<uint32_t>(payload.size()));
    out.u32(type);
    out.u64(block_checksum(identity, block, std::string_view(changed).substr(at, 8), payload));
    out.raw(payload);
    if (block == 0) identity = xxh3(payload);
    stream.remove_prefix(kBlockHeadBytes + size);
  }
  return changed;
}

TEST_CASE("a checkpoint with an inconsistent shard state is refused") {
  const std::string stream = golden("v4.bin");
  const size_t shard_at = 64 + 4 + std::string_view("a configuration").size();
  auto why = [&](auto change) {
    auto loaded = convert(with_header(stream, change));
    return loaded ? "loaded" : loaded.error().message;
  };
  auto set = [&](size_t at, uint64_t number) {
    return [=](std::string& header) { store_le(reinterpret_cast<uint8_t*>(header.data()) + shard_at + at, number); };
  };
  CHECK(why([](std::string&) {}) == "loaded");
  const std::string bad_header = "checkpoint is damaged: its header is not valid";
  CHECK(why(set(0, 0)) == bad_header);                   // epoch 0, but the shard has slots
  CHECK(why(set(0, 2)) == bad_header);                   // epoch before slots_epoch
  CHECK(why(set(8, 0)) == bad_header);                   // slots_epoch 0
  CHECK(why(set(24, uint64_t{1} << 60)) == bad_header);  // wall clock too far ahead of log time
  CHECK(why(set(24, uint64_t{1} << 63)) == bad_header);  // wall clock too far behind
  CHECK(why(set(32, limits::kMaxMapBytes + 1)) == bad_header);
  CHECK(why([](std::string& header) { header += 'x'; }) == bad_header);
  CHECK(why(set(32, 1)) == "checkpoint is damaged: its shard map is not as long as its header says");
  CHECK(why(set(32, 1'000'000)) == "checkpoint is damaged: its shard map is not complete");
  CHECK(why(set(16, 701)) == "checkpoint is damaged: its contents do not match its digest");
  auto slots = [&](uint16_t begin, uint16_t end) {
    return [=](std::string& header) {
      auto* at = reinterpret_cast<uint8_t*>(header.data()) + shard_at + 40;
      store_le(at + 2, begin);
      store_le(at + 4, end);
    };
  };
  CHECK(why(slots(5000, 13000)) == "checkpoint is damaged: a record belongs to a slot of another shard");
  CHECK(why(slots(3000, 2000)).starts_with("checkpoint is damaged: range 0"));
}

TEST_CASE("versions 1 and 2 of the checkpoint format load as shards that have not begun") {
  for (const std::string name : {"v1.bin", "v2.bin"}) {
    auto loaded = convert(golden(name));
    INFO(name);
    REQUIRE(loaded);
    StateMachine& machine = **loaded;
    CHECK(machine.configuration() == (name == "v1.bin" ? "" : "a configuration"));
    CHECK(!machine.shard().begun());
    CHECK(value_of(machine, "a")->bytes == "1");
    CHECK(value_of(machine, "n") == Value{Kind::kString, "8", 0});
    CHECK(machine.sessions().all().at(3 << 20).kept.size() == 1);
  }
}

TEST_CASE("a checkpoint contains the Raft configuration, and the digest covers it") {
  Driver d;
  d.run({"SET", "a", "1"});
  auto configured = [&](std::string_view configuration) {
    auto machine = load(checkpoint_of(d.machine())).value();
    machine->configure(machine->applied().next(), configuration);
    return machine;
  };
  auto one = configured("one");
  auto loaded = load(checkpoint_of(*one));
  REQUIRE(loaded);
  CHECK((*loaded)->configuration() == "one");
  CHECK((*loaded)->digest() == one->digest());
  CHECK(configured("two")->digest() != one->digest());
}

TEST_CASE("the checkpoint of another node is refused, although all its files are there") {
  Driver d;
  d.engine().store.set_owner(Incarnation(1));
  d.run({"SET", "k", "v"});
  const Saved saved = checkpoint_of(d.machine());
  auto load_as = [&](uint64_t owner) {
    StateMachine machine(new_resources({}, saved.files));
    engine_of(machine).store.set_owner(Incarnation(owner));
    return kv::load(machine, decode_manifest(saved.manifest).value(), engine_of(machine).store);
  };
  CHECK(load_as(1));
  CHECK(load_as(2).error().message == "it belongs to another node");
}
