#include "core/storage/format.h"

#include <fmt/format.h>
#include <lz4.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "core/base/check.h"
#include "core/storage/entry.h"

namespace mneme::storage {

namespace {

constexpr std::string_view kSortedFileMagic = "MNEMESRT";
constexpr size_t kLeastCompressedBytes = 64;

uint64_t checksum_of(std::string_view bytes, uint64_t identity, uint64_t offset) {
  return xxh3(bytes, mix(identity ^ mix(offset)));
}

bool is_worth_compressing(size_t bytes, int compressed) {
  return compressed > 0 && std::cmp_less_equal(compressed, bytes / 8 * 7);
}

// LZ4 is slowest on data that it can hardly shrink, so a long block is judged by a sample from its middle.
bool may_compress(std::string_view content) {
  constexpr size_t kSampleBytes = 2048;
  constexpr size_t kSamplesInLongBlock = 8;
  if (content.size() < kSamplesInLongBlock * kSampleBytes) return content.size() >= kLeastCompressedBytes;
  std::string sample(kSampleBytes, '\0');
  return is_worth_compressing(kSampleBytes, LZ4_compress_default(content.data() + content.size() / 2, sample.data(),
                                                                 kSampleBytes, kSampleBytes));
}

}  // namespace

void append_block(std::string& out, std::string_view content, uint64_t identity, uint64_t offset, bool compress) {
  CHECK(content.size() <= kMaxBlockBytes);
  const size_t at = out.size();
  bool compressed = false;
  if (compress && may_compress(content)) {
    // With room for the worst case, LZ4 does not check the room all the time.
    const int room = LZ4_compressBound(static_cast<int>(content.size()));
    out.resize_and_overwrite(at + static_cast<size_t>(room), [&](char* bytes, size_t) {
      const int size = LZ4_compress_default(content.data(), bytes + at, static_cast<int>(content.size()), room);
      compressed = is_worth_compressing(content.size(), size);
      return compressed ? at + static_cast<size_t>(size) : at;
    });
  }
  if (!compressed) out += content;
  Writer writer(out);
  writer.u32(compressed ? static_cast<uint32_t>(content.size()) : 0);
  writer.u64(checksum_of(std::string_view(out).substr(at), identity, offset));
}

Result<std::string_view> open_block(std::string_view stored, uint64_t identity, uint64_t offset, std::string& buffer) {
  auto wrong = [offset](std::string_view what) {
    return fail(ErrorCode::kCorrupt, fmt::format("the block at byte {} {}", offset, what));
  };
  if (stored.size() <= kBlockTrailerBytes || stored.size() > kMaxBlockBytes + kBlockTrailerBytes)
    return wrong("has an invalid length");
  const std::string_view body = stored.substr(0, stored.size() - kBlockTrailerBytes);
  Reader trailer(stored.substr(body.size()));
  const uint32_t size = trailer.u32();
  if (trailer.u64() != checksum_of(stored.substr(0, body.size() + 4), identity, offset))
    return wrong("does not match its checksum");
  if (size == 0) return body;
  if (size > kMaxBlockBytes || size / 256 > body.size()) return wrong("has an invalid length");
  buffer.resize_and_overwrite(size, [&](char* bytes, size_t) {
    const int got = LZ4_decompress_safe(body.data(), bytes, static_cast<int>(body.size()), static_cast<int>(size));
    return static_cast<size_t>(std::max(got, 0));
  });
  if (buffer.size() != size) return wrong("cannot be decompressed");
  return buffer;
}

Result<std::string_view> open_entries(std::string_view stored, uint64_t identity, uint64_t offset,
                                      std::string& buffer) {
  const std::string_view content = TRY(open_block(stored, identity, offset, buffer));
  Entry entry;
  for (std::string_view rest = content; !rest.empty();)
    if (!take_entry(rest, entry))
      return fail(ErrorCode::kCorrupt, fmt::format("the block at byte {} is malformed", offset));
  return content;
}

FileHash::FileHash() : state_(XXH3_createState()) { XXH3_64bits_reset(static_cast<XXH3_state_t*>(state_)); }
FileHash::~FileHash() { XXH3_freeState(static_cast<XXH3_state_t*>(state_)); }
void FileHash::add(std::string_view bytes) {
  XXH3_64bits_update(static_cast<XXH3_state_t*>(state_), bytes.data(), bytes.size());
}
uint64_t FileHash::value() const { return XXH3_64bits_digest(static_cast<XXH3_state_t*>(state_)); }

void Footer::encode(std::string& out) const {
  const size_t at = out.size();
  Writer writer(out);
  writer.raw(kSortedFileMagic);
  writer.u32(kSortedFileVersion);
  writer.u32(0);
  for (const uint64_t field : {identity, entries, entry_bytes, filter_offset, filter_lines, top_offset})
    writer.u64(field);
  writer.u64(xxh3(std::string_view(out).substr(at)));
}

Result<Footer> Footer::decode(std::string_view bytes, uint64_t file_bytes) {
  Reader in(bytes);
  const std::string_view magic = as_text(in.raw(kSortedFileMagic.size()));
  const uint32_t version = in.u32();
  const uint32_t reserved = in.u32();
  const Footer footer{in.u64(), in.u64(), in.u64(), in.u64(), in.u64(), in.u64()};
  const uint64_t checksum = in.u64();
  if (!in.ok() || magic != kSortedFileMagic) return fail(ErrorCode::kCorrupt, "it does not end as a sorted file does");
  if (checksum != xxh3(bytes.substr(0, kFooterBytes - 8)))
    return fail(ErrorCode::kCorrupt, "its footer does not match its checksum");
  if (version != kSortedFileVersion)
    return fail(ErrorCode::kUnsupported,
                fmt::format("it has format version {}; this build reads version {}", version, kSortedFileVersion));
  const bool valid = reserved == 0 && footer.top_offset < file_bytes - kFooterBytes &&
                     footer.filter_offset <= footer.top_offset && footer.filter_lines <= file_bytes &&
                     footer.top_offset - footer.filter_offset ==
                         footer.filter_lines * kFilterLineBytes + footer.filter_pages() * kBlockTrailerBytes;
  if (!valid) return fail(ErrorCode::kCorrupt, "its footer does not fit its size");
  return footer;
}

BlockPlace Footer::filter_page(uint64_t number) const {
  const uint64_t lines = std::min(kFilterPageLines, filter_lines - number * kFilterPageLines);
  return {filter_offset + number * (kFilterPageLines * kFilterLineBytes + kBlockTrailerBytes),
          lines * kFilterLineBytes + kBlockTrailerBytes};
}

std::string make_filter(std::span<const FilterProbe> keys, size_t bits) {
  constexpr size_t kLineBits = 8 * kFilterLineBytes;
  const size_t lines = (keys.size() * bits + kLineBits - 1) / kLineBits;
  std::string filter(lines * kFilterLineBytes, '\0');
  for (const FilterProbe& probe : keys) probe.set_in(&filter[probe.line(lines) * kFilterLineBytes]);
  return filter;
}

}  // namespace mneme::storage
