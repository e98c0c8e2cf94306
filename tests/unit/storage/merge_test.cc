// Compares flushes and the steps of compaction with a std::map.
#include "core/storage/merge.h"

#include <fmt/format.h>

#include "tests/test.h"
#include "tests/unit/storage/support.h"

using namespace mneme;
using namespace mneme::storage;
using namespace mneme::storage::testing;

namespace {

using Model = std::map<std::string, std::string>;

// The runs of one replica, and the keys that they should have.
class Tree {
 public:
  explicit Tree(const Tuning& tuning) : files(tuning) {}

  void put(const std::string& key, const std::string& value) {
    builder_.add({key}, {value});
    model[key] = value;
  }
  void erase(const std::string& key) {
    builder_.add({key}, {}, EntryKind::kTombstone);
    model.erase(key);
  }
  void erase_prefix(const std::string& prefix) {
    builder_.add({prefix}, {}, EntryKind::kPrefixTombstone);
    std::erase_if(model, [&](const auto& entry) { return entry.first.starts_with(prefix); });
    dead_prefixes_.push_back(prefix);
  }

  void seal() {
    if (auto run = builder_.build(gauge_)) layers.recent.push_back(std::move(run));
  }
  void flush() {
    seal();
    auto next = std::make_shared<Version>(*layers.files);
    if (auto run = storage::flush(layers, output()).value()) next->runs.insert(next->runs.begin(), std::move(*run));
    layers = {.files = next};
  }
  // Runs one step of compaction, or returns false if none is needed. `meanwhile` runs before the step's result is
  // applied.
  bool step(uint64_t live_bytes, const std::function<void()>& meanwhile = [] {}) {
    const std::optional<MergeStep> step = compactor_->plan(*layers.files, live_bytes);
    CHECK((compactor_->debt_bytes(*layers.files) > 0) == step.has_value());
    if (!step) return false;
    const MergedStep merged = run_step(*step, output()).value();
    partial_steps += merged.rest.has_value();
    meanwhile();
    layers.files = apply_step(*layers.files, *step, merged);
    REQUIRE(layers.files);
    return true;
  }
  // Continues from what a manifest says, and forgets the merges that have begun.
  void reopen() {
    layers.files = Version::open(files.store, layers.files->info()).value();
    compactor_.emplace(files.store);
  }

  // The values that a cursor finds, except under dead prefixes, which nobody reads.
  Model read() {
    seal();
    Model found;
    MergeCursor cursor = layers.cursor();
    for (cursor.seek({}).value(); cursor.valid(); cursor.next().value()) {
      const Entry& entry = cursor.entry();
      const bool is_dead =
          std::ranges::any_of(dead_prefixes_, [&](const std::string& dead) { return entry.key.starts_with(dead); });
      if (entry.kind == EntryKind::kValue && !is_dead) found.emplace(entry.key, entry.value);
    }
    return found;
  }
  uint64_t stored_entries() const {
    uint64_t entries = 0;
    for (const auto& file : layers.files->files()) entries += file->footer().entries;
    return entries;
  }

  uint64_t stored_bytes() const { return layers.files->entry_bytes(); }
  Compactor& compactor() { return *compactor_; }

  Files files;
  Layers layers;
  Model model;
  size_t partial_steps = 0;

 private:
  MergeOutput output() { return {files.store, kWritingGroup, files.pace}; }

  std::optional<Compactor> compactor_{files.store};
  Gauge gauge_ = std::make_shared<size_t>(0);
  MemoryRunBuilder builder_;
  std::vector<std::string> dead_prefixes_;
};

constexpr uint64_t kAllIsLive = UINT32_MAX;  // live bytes with which only runs of similar size are merged

void check_lookups(const Tree& tree, int keys) {
  ReadBuffers buffers;
  for (int i = 0; i < keys; ++i) {
    const std::string key = fmt::format("k{}", i);
    const auto expected = tree.model.find(key);
    const auto found = tree.layers.files->find(key, buffers).value();
    const bool agrees =
        expected == tree.model.end() ? !found : found == expected->second && !tree.layers.files->lacks(key);
    if (!agrees) FAIL("wrong lookup of " << key);
  }
}

}  // namespace

TEST_CASE("the runs agree with a std::map after every flush and every step of a merge") {
  constexpr int kKeys = 80;
  size_t partial_steps = 0;
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    INFO("seed " << seed);
    SplitMix random(seed);
    Tree tree({.block_bytes = 1 + random.below(200),
               .file_bytes = 100 + random.below(800),
               .filter_bits = 1 + random.below(16),
               .merge_runs = 1 + random.below(4),
               .open_files = 1 + random.below(5)});
    int generation = 100;
    const auto write_and_flush = [&] {
      for (uint64_t n = random.below(60); n > 0; --n) {
        const std::string key = fmt::format("k{}", random.below(kKeys));
        switch (random.below(8)) {
          case 0:
          case 1: tree.erase(key); break;
          case 2: tree.put(fmt::format("e{}.{}", generation, key), "element"); break;
          case 3: tree.seal(); break;
          default: tree.put(key, random.bytes(random.below(30)));
        }
        if (random.one_in(150)) tree.erase_prefix(fmt::format("e{}", generation++));
      }
      REQUIRE((tree.read() == tree.model));
      tree.flush();
    };
    for (int round = 0; round < 120; ++round) {
      if (random.one_in(20)) tree.reopen();
      tree.compactor().may_take_room = nullptr;
      if (seed % 2 == 0 && random.one_in(3)) tree.compactor().may_take_room = [] { return true; };
      const auto meanwhile = [&] {
        if (random.one_in(5)) write_and_flush();
      };
      if (random.one_in(5) || !tree.step(random.one_in(10) ? 0 : kAllIsLive, meanwhile)) write_and_flush();
      tree.files.remove_unused();
      REQUIRE((tree.read() == tree.model));
      REQUIRE(tree.files.disk.contents.size() == tree.layers.files->files().size());
      check_lookups(tree, kKeys);
    }
    partial_steps += tree.partial_steps;

    // A merge of all runs leaves neither tombstones nor dead keys.
    while (tree.step(0)) continue;
    CHECK(tree.layers.files->runs.size() == 1);
    CHECK(tree.stored_entries() == tree.model.size());
    CHECK((tree.read() == tree.model));
  }
  CHECK(partial_steps > 100);
}

TEST_CASE("a merge of newer runs keeps the tombstones whose keys an older run has") {
  Tree tree({.file_bytes = 10'000, .merge_runs = 2});
  for (int i = 0; i < 100; ++i) tree.put(fmt::format("k{}", i), "old");
  tree.put("e1.field", "old");
  tree.flush();
  tree.erase("k1");
  tree.flush();
  tree.erase_prefix("e1");
  tree.flush();
  while (tree.step(kAllIsLive)) continue;
  CHECK(tree.layers.files->runs.size() == 2);
  CHECK(tree.stored_entries() == 101 + 2);
  check_lookups(tree, 100);

  tree.put("k2", "new");
  tree.flush();
  while (tree.step(0)) continue;
  CHECK(tree.stored_entries() == 99);
}

TEST_CASE("while room is scarce, a merge of all runs waits for its turn, and takes only a few files of room") {
  constexpr uint64_t kFileBytes = 1000;
  constexpr int kRuns = 12;
  for (const bool is_scarce : {false, true}) {
    Tree tree({.file_bytes = kFileBytes});
    for (int run = 0; run < kRuns; ++run) {
      for (int i = 0; i < 90; ++i) tree.put(fmt::format("k{}.{}", i, run), "some value");
      tree.flush();
    }
    bool has_turn = false;
    if (is_scarce) {
      tree.compactor().may_take_room = [&] { return has_turn; };
      CHECK_FALSE(tree.step(0));
    }
    has_turn = true;
    const uint64_t before = tree.stored_bytes();
    uint64_t peak = before;
    while (tree.step(0)) peak = std::max(peak, tree.stored_bytes());
    CHECK((peak <= before + (kFilesOfRoom - 1) * kFileBytes) == is_scarce);
    CHECK(tree.layers.files->runs.size() == 1);
    CHECK((tree.read() == tree.model));
  }
}

TEST_CASE("a cursor sees the entries of its beginning, although a merge replaces its files") {
  Tree tree({.block_bytes = 50, .file_bytes = 200});
  for (int i = 0; i < 100; ++i) tree.put(fmt::format("k{}", i), "old");
  tree.flush();
  Model seen;
  const Model before = tree.model;
  {
    MergeCursor cursor = tree.layers.cursor();
    REQUIRE(cursor.seek({}));
    for (const auto& [key, value] : before) tree.erase(key);
    tree.flush();
    while (tree.step(0)) continue;
    tree.files.remove_unused();
    CHECK(tree.layers.files->runs.empty());
    for (; cursor.valid(); cursor.next().value()) seen.emplace(cursor.entry().key, cursor.entry().value);
  }
  CHECK((seen == before));
  tree.files.remove_unused();
  CHECK(tree.files.disk.contents.empty());
}
