// Tests that a sorted file returns what was written, and that damage is never taken for an absent key.
#include "core/storage/sorted_file.h"

#include <fmt/format.h>

#include "tests/test.h"
#include "tests/unit/storage/support.h"

using namespace mneme;
using namespace mneme::storage;
using namespace mneme::storage::testing;

namespace {

using Model = std::map<std::string, std::string>;

std::shared_ptr<SortedFile> file_of(Files& files, const Model& model) {
  std::vector<Entry> entries;
  for (const auto& [key, value] : model) entries.push_back({key, value});
  return files.write(entries).value();
}

Model numbered(int keys, const std::string& value) {
  Model model;
  for (int i = 0; i < keys; ++i) model[fmt::format("k{:05}", i)] = value;
  return model;
}

Result<std::optional<std::string>> look_up(SortedFile& file, const std::string& key) {
  ReadBuffers buffers;
  const std::optional<Entry> entry = TRY(file.find(key, FilterProbe(key), buffers));
  return entry ? std::optional(std::string(entry->value)) : std::nullopt;
}

Result<Model> read_all(const std::shared_ptr<SortedFile>& file) {
  Model model;
  const auto cursor = cursor_of(Run{.files = {file}});
  TRY(cursor->seek({}));
  while (cursor->valid()) {
    model.emplace(cursor->entry().key, cursor->entry().value);
    TRY(cursor->next());
  }
  return model;
}

// Reads a file with these bytes in every way. Returns the first error, which is kInvalid if a result was wrong.
Result<void> read_as(const FileInfo& info, const std::string& bytes, const Model& model) {
  Files files({}, {{info.path(), std::make_shared<std::string>(bytes)}});
  const auto file = TRY(files.store.open_file(info));
  Result<void> first;
  for (const auto& [key, value] : model) {
    const auto found = look_up(*file, key);
    if (found && *found != value) return fail(ErrorCode::kInvalid, "a lookup is wrong");
    if (!found && first) first = std::unexpected(found.error());
  }
  const auto all = read_all(file);
  if (all && *all != model) return fail(ErrorCode::kInvalid, "a cursor is wrong");
  if (!all && first) first = std::unexpected(all.error());
  if (!first && file->damage() == nullptr) return fail(ErrorCode::kInvalid, "the file is not marked as damaged");
  return first;
}

ErrorCode code_of(const Result<void>& result) {
  REQUIRE(!result);
  return result.error().code;
}

}  // namespace

TEST_CASE("a sorted file returns its entries by key and in order, whatever their size and that of its blocks") {
  const size_t block_bytes = GENERATE(1, 50, 4096);
  SplitMix random(block_bytes);
  Model model = {{"a", "not in the filter"},
                 {"k", ""},
                 {"k" + std::string(64 * limits::kKiB, 'a'), ""},
                 {"k" + std::string(64 * limits::kKiB, 'a') + "b", "differs only in its last byte"},
                 {"kcompressed", std::string(limits::kMaxValueBytes, 'v')},
                 {"krandom", random.bytes(200'000)},
                 {"\xff\xff", "the last key"}};
  for (int i = 0; i < 3000; ++i) model["k" + random.bytes(1 + random.below(6))] = random.bytes(random.below(30));
  Files files({.block_bytes = block_bytes});
  const auto file = file_of(files, model);
  CHECK(file->footer().entries == model.size());
  CHECK(file->last_key() == "\xff\xff");
  CHECK(file->verify_bytes());
  CHECK((read_all(file).value() == model));

  const auto cursor = cursor_of(Run{.files = {file}});
  for (const auto& [key, value] : model) {
    if (key[0] != kFilteredKey) continue;
    REQUIRE((look_up(*file, key).value() == value));
    const std::string after = key + '\0';
    REQUIRE(look_up(*file, after).value().has_value() == model.contains(after));
    if (!random.one_in(10)) continue;
    REQUIRE(cursor->seek(after));
    REQUIRE((cursor->entry().key == model.lower_bound(after)->first));
  }
  REQUIRE(cursor->seek("\xff\xff\xff"));
  CHECK(!cursor->valid());
}

TEST_CASE("little of a file stays in memory, even if its long keys differ only at their ends") {
  Files files;
  Model model;
  for (int i = 1000; i < 2000; ++i) model[std::string(5000, 'k') + std::to_string(i)] = "";
  const auto file = file_of(files, model);
  CHECK((read_all(file).value() == model));
  files.store.evict_pages(0);
  CHECK(files.store.page_bytes() < 5000 * model.size() / 40);
}

TEST_CASE("the filter saves the read for nearly all absent keys") {
  Files files;
  const auto file = file_of(files, numbered(10'000, "v"));
  const uint64_t before = files.store.counts().reads;
  for (int i = 0; i < 10'000; ++i) REQUIRE(!look_up(*file, fmt::format("k{:05}x", i)).value());
  CHECK(files.store.counts().reads - before < 50);
}

TEST_CASE("every flipped bit of a sorted file is reported as damage, and never hides a key") {
  Files files({.block_bytes = 80});
  const Model model = numbered(12, std::string(20, 'v'));
  const FileInfo info = file_of(files, model)->info();
  const std::string bytes = *files.disk.contents.at(info.path());
  REQUIRE(read_as(info, bytes, model));
  for (size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
    std::string damaged = bytes;
    damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ 1 << bit % 8);
    INFO("byte " << bit / 8 << " of " << bytes.size());
    REQUIRE(code_of(read_as(info, damaged, model)) == ErrorCode::kCorrupt);
  }
  for (size_t size = 0; size < bytes.size(); ++size)
    REQUIRE(code_of(read_as(info, bytes.substr(0, size), model)) == ErrorCode::kCorrupt);
  CHECK(code_of(read_as(info, bytes + '\0', model)) == ErrorCode::kCorrupt);
}

TEST_CASE("a block of another file or of another offset is refused, and so is another whole file") {
  Files files({.block_bytes = 200});
  const Model model = numbered(40, SplitMix(1).bytes(100));
  const auto file = file_of(files, model);
  const std::string bytes = *files.disk.contents.at(file->info().path());
  const std::string twin = *files.disk.contents.at(file_of(files, model)->info().path());
  REQUIRE(twin.size() == bytes.size());
  CHECK(code_of(read_as(file->info(), twin, model)) == ErrorCode::kCorrupt);

  const auto index = file->index_page(0, false).value();
  REQUIRE(index->blocks.size() >= 2);
  const BlockPlace first = index->blocks[0].place;
  const BlockPlace second = index->blocks[1].place;
  for (const BlockPlace place : {first, second, file->top().blocks[0].place, file->footer().filter_page(0)}) {
    std::string mixed = bytes;
    mixed.replace(place.offset, place.size, twin, place.offset, place.size);
    CHECK(code_of(read_as(file->info(), mixed, model)) == ErrorCode::kCorrupt);
  }
  REQUIRE(first.size == second.size);
  std::string moved = bytes;
  moved.replace(first.offset, first.size, bytes, second.offset, second.size);
  CHECK(code_of(read_as(file->info(), moved, model)) == ErrorCode::kCorrupt);
}

TEST_CASE("a sorted file of a later format is unsupported, not damaged") {
  Files files;
  const Model model = numbered(1, "v");
  const FileInfo info = file_of(files, model)->info();
  std::string bytes = *files.disk.contents.at(info.path());
  const size_t footer = bytes.size() - kFooterBytes;
  bytes[footer + 8] = kSortedFileVersion + 1;
  bytes.resize(bytes.size() - sizeof(uint64_t));
  Writer(bytes).u64(xxh3(std::string_view(bytes).substr(footer)));
  CHECK(code_of(read_as(info, bytes, model)) == ErrorCode::kUnsupported);
}

TEST_CASE("a store keeps at most open_files descriptors, however many files are read") {
  Files files({.open_files = 3});
  std::vector<std::shared_ptr<SortedFile>> written(20);
  for (size_t i = 0; i < written.size(); ++i) written[i] = file_of(files, {{"k", std::to_string(i)}});
  size_t peak = 0;
  files.disk.on_io = [&] { peak = std::max(peak, files.disk.descriptors); };
  SplitMix random(1);
  for (int round = 0; round < 200; ++round) {
    const size_t i = random.below(written.size());
    REQUIRE(look_up(*written[i], "k").value() == std::to_string(i));
  }
  CHECK(peak == 3);
  written.clear();
  CHECK(files.disk.descriptors == 0);
}

TEST_CASE("evicted pages are read again, and take no memory once their file is gone") {
  Files files({.block_bytes = 256});
  const Model model = numbered(5000, "v");
  auto file = file_of(files, model);
  const size_t top_bytes = files.store.page_bytes();
  for (int round = 0; round < 2; ++round) {
    files.store.evict_pages(0);
    CHECK(files.store.page_bytes() == top_bytes);
    for (const auto& [key, value] : model) REQUIRE(look_up(*file, key).value() == value);
    CHECK(files.store.page_bytes() > top_bytes);
  }
  file = nullptr;
  CHECK(files.store.page_bytes() == 0);
}

TEST_CASE("a file is removed only when its last reference is gone") {
  Files files;
  auto file = file_of(files, numbered(10, "v"));
  auto cursor = cursor_of(Run{.files = {file}});
  file = nullptr;
  files.remove_unused();
  CHECK(files.disk.contents.size() == 1);
  REQUIRE(cursor->seek("k00009"));
  CHECK(cursor->entry().key == "k00009");
  cursor = nullptr;
  files.remove_unused();
  CHECK(files.disk.contents.empty());
  CHECK(files.store.counts().bytes == 0);
}

TEST_CASE("after a restart, only files of known groups that no manifest names are removed, and no name is used again") {
  Files earlier;
  const FileInfo named = file_of(earlier, numbered(1, "named"))->info();
  const FileInfo left = file_of(earlier, numbered(1, "left"))->info();
  InstantDisk::Contents contents = earlier.disk.contents;
  for (const char* path : {"sorted/group-9-70", "sorted/notes"}) contents[path] = std::make_shared<std::string>();

  Files files({}, contents);
  REQUIRE(files.store.open_file(named));  // dropped at once, as if its replica had failed to open
  CHECK(!files.store.has_unused_files());
  const auto file = files.store.open_file(named).value();
  files.store.remove_unclaimed([](GroupId group) { return group == kWritingGroup; });
  files.remove_unused();
  contents.erase(left.path());
  CHECK((files.disk.contents == contents));
  CHECK(file_of(files, numbered(1, "new"))->info().number == 71);
}
