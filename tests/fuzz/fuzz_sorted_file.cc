// Fuzz target for sorted files: no file crashes the reader or makes it loop, and every error is reported as damage.
//
// With checksums nearly every input would be refused at its footer. So sealed() corrects them: an input is the number
// of blocks (1 byte), the size of each (2 bytes), and then the file.
#include <fmt/format.h>

#include <string>

#include "tests/fuzz/target.h"
#include "tests/unit/storage/support.h"

using namespace mneme;
using namespace mneme::storage;
using namespace mneme::storage::testing;
using fuzz::require;

namespace {

constexpr size_t kChecksumBytes = 8;
constexpr size_t kIdentityInFooter = 16;

uint8_t* byte_at(std::string& file, size_t offset) { return reinterpret_cast<uint8_t*>(file.data()) + offset; }

uint64_t identity_of(std::string_view file) {
  return Reader(file.substr(file.size() - kFooterBytes + kIdentityInFooter)).u64();
}

// Converts an input to a file. Returns an empty string if the input has no room for a footer.
std::string sealed(std::string_view input) {
  Reader in(input);
  std::vector<size_t> sizes(in.u8());
  for (size_t& size : sizes) size = in.u16();
  if (!in.ok() || in.remaining() < kFooterBytes) return {};
  std::string file(as_text(in.raw(in.remaining())));
  const size_t footer = file.size() - kFooterBytes;
  const auto put_checksum = [&](size_t offset, size_t size, uint64_t seed) {
    const size_t covered = size - kChecksumBytes;
    store_le(byte_at(file, offset + covered), xxh3(std::string_view(file).substr(offset, covered), seed));
  };
  size_t offset = 0;
  for (const size_t size : sizes) {
    if (size < kBlockTrailerBytes || size > footer - offset) break;
    put_checksum(offset, size, mix(identity_of(file) ^ mix(offset)));
    offset += size;
  }
  put_checksum(footer, kFooterBytes, 0);
  return file;
}

// Converts a file to an input.
std::string input_of(SortedFile& file, const std::string& bytes) {
  std::vector<uint64_t> sizes;
  for (size_t page = 0; page < file.top().blocks.size(); ++page) {
    const std::shared_ptr<const Page> index = file.index_page(page, false).value();
    for (const Page::Block& block : index->blocks) sizes.push_back(block.place.size);
    sizes.push_back(file.top().blocks[page].place.size);
  }
  for (uint64_t page = 0; page < file.footer().filter_pages(); ++page)
    sizes.push_back(file.footer().filter_page(page).size);
  sizes.push_back(bytes.size() - kFooterBytes - file.footer().top_offset);
  std::string input;
  Writer out(input);
  out.u8(static_cast<uint8_t>(sizes.size()));
  for (const uint64_t size : sizes) out.u16(static_cast<uint16_t>(size));
  out.raw(bytes);
  require(sealed(input) == bytes, "sealing changes no intact file");
  return input;
}

Result<void> read_everything(const std::string& bytes) {
  const FileInfo info{kWritingGroup, 1, identity_of(bytes), bytes.size()};
  Files files({}, {{info.path(), std::make_shared<std::string>(bytes)}});
  const std::shared_ptr<SortedFile> file = TRY(files.store.open_file(info));
  ReadBuffers buffers;
  for (const std::string_view key : {"k", "k13", "k2", "kz"}) {
    const auto found = file->find(key, FilterProbe(key), buffers);
    require(found ? !*found || (*found)->key == key : file->damage() != nullptr, "a lookup finds its key, or damage");
  }
  const auto cursor = cursor_of(Run{.files = {file}});
  for (const std::string_view from : {"k15", ""}) {
    TRY(cursor->seek(from));
    // LZ4 expands a byte to at most 255.
    for (size_t entries = 0; cursor->valid(); ++entries) {
      require(entries < 255 * bytes.size(), "a cursor ends");
      TRY(cursor->next());
    }
  }
  return {};
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string file = sealed(as_text(ByteView(data, size)));
  if (file.empty()) return 0;
  const Result<void> read = read_everything(file);
  require(read || read.error().code == ErrorCode::kCorrupt || read.error().code == ErrorCode::kUnsupported,
          "a file is read, damaged or of a later format");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  std::vector<std::string> inputs;
  for (const size_t block_bytes : {1, 40, 4096}) {
    Files files({.block_bytes = block_bytes});
    const auto writer = FileWriter::create(files.store, kWritingGroup).value();
    writer->add({"e1", {}, EntryKind::kPrefixTombstone});
    for (size_t i = 10; i < 18; ++i) writer->add({fmt::format("k{}", i), std::string(i % 3 * 40, 'v')});
    writer->add({"k2", {}, EntryKind::kTombstone});
    writer->end();
    const std::shared_ptr<SortedFile> file = writer->finish().value();
    inputs.push_back(input_of(*file, *files.disk.contents.at(file->info().path())));
  }
  return inputs;
}
