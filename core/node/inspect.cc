#include "core/node/inspect.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "core/kv/stored/layout.h"
#include "core/kv/table/deadlines.h"
#include "core/storage/format.h"

namespace mneme::node {

namespace {

constexpr size_t kShownValueBytes = 100;

// Escapes all bytes that are not printable ASCII, as redis-cli does.
std::string in_quotes(std::string_view bytes, size_t max_bytes = std::string_view::npos) {
  std::string text = "\"";
  for (const char c : bytes.substr(0, max_bytes)) {
    if (c == '"' || c == '\\') text += '\\';
    text += c >= ' ' && c <= '~' ? std::string(1, c) : fmt::format("\\x{:02x}", static_cast<uint8_t>(c));
  }
  return text + (bytes.size() > max_bytes ? fmt::format("\"... ({} bytes)", bytes.size()) : "\"");
}

std::string described_value(const kv::Value& value) {
  if (is_large(value.kind)) {
    const kv::CollectionHead head = kv::CollectionHead::decode(value.bytes);
    return fmt::format("{} of {} fields, {} bytes, generation {}", kv::type_name(value.kind), head.sums.count,
                       head.size(), head.generation.serial());
  }
  if (kv::is_string(value.kind))
    return fmt::format("{} {}", value.kind == kv::Kind::kNum ? "number" : "string",
                       in_quotes(value.bytes, kShownValueBytes));
  std::string text(kv::type_name(value.kind));
  storage::Entry field;
  for (std::string_view rest = kv::PackedHash::of(value).fields; storage::take_entry(rest, field);)
    text += fmt::format(" {}={}", in_quotes(field.key, kShownValueBytes), in_quotes(field.value, kShownValueBytes));
  return text;
}

// Describes a head, scan or expiry entry. Returns an empty string for any other entry.
std::string described_key_entry(const storage::Entry& entry) {
  const bool is_value = entry.kind == storage::EntryKind::kValue;
  // A tombstone has no value, so its key is decoded with that of an empty string.
  const auto decoded = kv::decode_key_entry(is_value ? entry : storage::Entry{entry.key, {"\0\0\0", 3}});
  if (!decoded) return {};
  const std::string key =
      in_quotes(decoded->key) + (decoded->space != 0 ? fmt::format(" in space {}", decoded->space) : "");
  const kv::Value& value = decoded->value;
  if (entry.key.starts_with(kv::kExpiryEntries)) return fmt::format("expiry {} at {}", key, decoded->due_ms);
  const bool is_head = entry.key.starts_with(kv::kHeadEntries);
  std::string text = is_head ? "head " + key : fmt::format("scan {} at position {}", key, decoded->position);
  if (!is_value) return text;
  text += is_head ? fmt::format(": {}, version {}", described_value(value), decoded->version)
                  : fmt::format(": {}", kv::type_name(value.kind));
  if (is_head && is_timed(value.kind)) text += fmt::format(", first field expires at {}", value.field_times().first_ms);
  return value.expire_at_ms != 0 ? fmt::format("{}, expires at {}", text, value.expire_at_ms) : text;
}

// Describes an element, or the prefix tombstone of a collection. Returns an empty string for any other entry.
std::string described_element(const storage::Entry& entry) {
  Reader in(entry.key);
  if (as_text(in.raw(kv::kElementEntries.size())) != kv::kElementEntries) return {};
  const uint16_t slot = std::byteswap(in.u16());
  const uint64_t generation = std::byteswap(in.u64());
  if (!in.ok()) return {};
  const std::string collection = fmt::format("of generation {} in slot {}", generation, slot);
  if (entry.kind == storage::EntryKind::kPrefixTombstone) return "all elements " + collection;
  const std::string_view name = kv::decode_element_key(entry.key).value_or(kv::ElementKey()).name;
  const std::string text = fmt::format("element {} {}", in_quotes(name, kShownValueBytes), collection);
  return entry.kind == storage::EntryKind::kValue ? text + ": " + in_quotes(entry.value, kShownValueBytes) : text;
}

// Describes a part of a page, or a prefix tombstone of pages. Returns an empty string for any other entry.
std::string described_page(const storage::Entry& entry) {
  Reader in(entry.key);
  if (as_text(in.raw(kv::kPageEntries.size())) != kv::kPageEntries) return {};
  const kv::Generation generation{std::byteswap(in.u64())};
  const std::string value = fmt::format("of generation {} from slot {}", generation.serial(), generation.home());
  const std::optional<kv::PageAddress> address = kv::decode_page_key(entry.key);
  if (!address) return in.ok() ? "all pages " + value : "";
  if (address->page == 0) return "directory " + value;
  std::string page = fmt::format("page {} {}", address->page, value);
  if (entry.kind != storage::EntryKind::kValue) return page;
  return fmt::format("{}, part {}: {}", page, int{static_cast<uint8_t>(entry.key.back())},
                     in_quotes(entry.value, kShownValueBytes));
}

std::string described_entry(const storage::Entry& entry) {
  std::string text = described_key_entry(entry);
  if (text.empty()) text = described_element(entry);
  if (text.empty()) text = described_page(entry);
  const bool is_value = entry.kind == storage::EntryKind::kValue;
  if (text.empty()) {
    const std::optional<uint64_t> session = kv::decode_session_key(entry.key);
    text = session                                     ? fmt::format("session {}", *session)
           : entry.key.starts_with(kv::kScriptEntries) ? "script " + in_quotes(entry.key.substr(1))
           : entry.key == kv::kMapEntry                ? std::string("shard map")
                                                       : "unknown entry " + in_quotes(entry.key, kShownValueBytes);
    if (is_value) text += fmt::format(": {} bytes", entry.value.size());
  }
  return is_value ? text : text + ": deleted";
}

class SortedFileInspector {
 public:
  SortedFileInspector(env::File& file, bool with_entries, const InspectedLine& line)
      : file_(file), with_entries_(with_entries), line_(line) {}

  Result<void> run();

 private:
  enum class BlockKind : uint8_t { kData, kIndex, kFilter, kTop };

  void row(storage::BlockPlace place, std::string_view what) const {
    line_(fmt::format("{:>10}  {:>9}  {}", place.offset, place.size, what));
  }
  Result<std::string> content_of(storage::BlockPlace place);
  Result<void> describe(storage::BlockPlace place, BlockKind kind);
  void visit(storage::BlockPlace place, BlockKind kind);

  env::File& file_;
  bool with_entries_;
  const InspectedLine& line_;
  uint64_t size_ = 0;
  storage::Footer footer_;
  Result<void> first_error_;
};

Result<std::string> SortedFileInspector::content_of(storage::BlockPlace place) {
  if (place.offset > size_ || place.size > size_ - place.offset ||
      place.size > storage::kMaxBlockBytes + storage::kBlockTrailerBytes)
    return fail(ErrorCode::kCorrupt, fmt::format("the block at byte {} has an invalid length", place.offset));
  Bytes stored(place.size);
  TRY(env::read_exactly(file_, place.offset, stored));
  std::string buffer;
  return std::string(TRY(storage::open_block(as_text(stored), footer_.identity, place.offset, buffer)));
}

// Describes an index page or the top block after the blocks that it lists, so the rows are in the order of the file.
Result<void> SortedFileInspector::describe(storage::BlockPlace place, BlockKind kind) {
  const std::string content = TRY(content_of(place));
  if (kind == BlockKind::kFilter) {
    row(place, fmt::format("filter page of {} lines", content.size() / storage::kFilterLineBytes));
    return {};
  }
  auto malformed = [&] {
    return fail(ErrorCode::kCorrupt, fmt::format("the block at byte {} is malformed", place.offset));
  };
  std::vector<storage::Entry> entries;
  for (std::string_view rest = content; !rest.empty();)
    if (!storage::take_entry(rest, entries.emplace_back())) return malformed();
  if (kind == BlockKind::kData) {
    row(place, fmt::format("data block of {} entries, {} bytes uncompressed", entries.size(), content.size()));
    if (with_entries_)
      for (const storage::Entry& entry : entries) line_(fmt::format("{:25}{}", "", described_entry(entry)));
    return {};
  }
  for (storage::Entry& entry : entries) {
    storage::BlockPlace listed;
    if (!storage::take_varint(entry.value, listed.offset) || !storage::take_varint(entry.value, listed.size))
      return malformed();
    visit(listed, kind == BlockKind::kTop ? BlockKind::kIndex : BlockKind::kData);
  }
  if (kind == BlockKind::kIndex) {
    row(place, fmt::format("index page of {} data blocks", entries.size()));
    return {};
  }
  for (uint64_t page = 0; page < footer_.filter_pages(); ++page) visit(footer_.filter_page(page), BlockKind::kFilter);
  row(place, fmt::format("top block of {} index pages", entries.size()));
  return {};
}

void SortedFileInspector::visit(storage::BlockPlace place, BlockKind kind) {
  Result<void> described = describe(place, kind);
  if (described) return;
  row(place, "damaged: " + described.error().message);
  if (first_error_) first_error_ = std::move(described);
}

Result<void> SortedFileInspector::run() {
  size_ = TRY(file_.size());
  if (size_ < storage::kFooterBytes) return fail(ErrorCode::kCorrupt, "it is shorter than the footer of a sorted file");
  const uint64_t footer_offset = size_ - storage::kFooterBytes;
  Bytes bytes(storage::kFooterBytes);
  TRY(env::read_exactly(file_, footer_offset, bytes));
  footer_ = TRY(storage::Footer::decode(as_text(bytes), size_));
  line_(fmt::format("sorted file {:016x}, format version {}, {} bytes", footer_.identity, storage::kSortedFileVersion,
                    size_));
  line_(fmt::format("{} entries of {} bytes uncompressed, a filter of {} bytes", footer_.entries, footer_.entry_bytes,
                    footer_.filter_lines * storage::kFilterLineBytes));
  line_(fmt::format("{:>10}  {:>9}  what", "offset", "bytes"));
  visit({footer_.top_offset, footer_offset - footer_.top_offset}, BlockKind::kTop);
  row({footer_offset, storage::kFooterBytes}, "footer");
  return first_error_;
}

}  // namespace

Result<kv::Manifest> read_checkpoint_head(env::File& file) {
  const uint64_t size = TRY(file.size());
  Bytes bytes(std::min<uint64_t>(size, kv::kMaxManifestBytes));
  TRY(env::read_exactly(file, 0, bytes));
  return kv::decode_manifest(as_text(bytes));
}

Result<void> inspect_manifest(env::File& file, const InspectedLine& line) {
  Bytes head(kv::kBlockHeadBytes + kv::kCheckpointMagic.size());
  if (TRY(env::read_up_to(file, 0, head)) == head.size() && !as_text(head).ends_with(kv::kCheckpointMagic))
    return fail(ErrorCode::kCorrupt, "it does not begin as a checkpoint does");
  const kv::Manifest manifest = TRY(read_checkpoint_head(file));
  const kv::Summary& summary = manifest.summary;
  const bool is_old = manifest.version < kv::kManifestVersion;
  line(fmt::format("{}, format version {}", is_old ? "checkpoint with the whole state" : "manifest", manifest.version));
  line(fmt::format("index {}, term {}, log time {} ms, digest {:016x}", summary.index.value, summary.term.value,
                   summary.log_time_ms, summary.digest));
  line(fmt::format("shard of {} slots, epoch {}", summary.shard.slots.size(), summary.shard.epoch.value));
  if (!summary.shard.rules.empty()) line(fmt::format("placement rules {}", summary.shard.rules.text()));
  line(fmt::format("{} keys, {} sessions", summary.keys, summary.sessions) +
       (summary.map_bytes > 0 ? fmt::format(", a shard map of {} bytes", summary.map_bytes) : ""));
  if (is_old) return {};
  line(fmt::format("{:>4}  {:>10}  {:16}  {:16}  file", "run", "bytes", "identity", "hash"));
  for (size_t number = 1; const storage::RunInfo& run : manifest.runs) {
    for (const storage::FileInfo& info : run.files)
      line(fmt::format("{:>4}  {:>10}  {:016x}  {:016x}  {}", number, info.bytes, info.identity, info.hash,
                       info.path()));
    if (!run.from.empty())
      line(fmt::format("{:>4}  begins at the entry {}", number, in_quotes(run.from, kShownValueBytes)));
    ++number;
  }
  return {};
}

Result<void> inspect_sorted_file(env::File& file, bool with_entries, const InspectedLine& line) {
  return SortedFileInspector(file, with_entries, line).run();
}

}  // namespace mneme::node
