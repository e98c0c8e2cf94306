#include "core/kv/commands/dump/stream_format.h"

#include <algorithm>
#include <bit>

#include "core/base/bytes.h"
#include "core/kv/commands/dump/packed.h"
#include "core/kv/commands/streams/layout.h"

namespace mneme::kv::dump {

namespace {

using streams::EntryId;
using EntrySpan = std::span<const StreamContents::Entry>;

constexpr uint64_t kDeletedFlag = 1;
constexpr uint64_t kCommonFieldsFlag = 2;
constexpr uint64_t kUnknownEntriesRead = UINT64_MAX;
constexpr size_t kNoConsumer = SIZE_MAX;
constexpr size_t kRawIdBytes = 16;
// A written node ends at Redis's default limits.
constexpr size_t kFullNodeEntries = 100;
constexpr size_t kFullNodeBytes = 4096;

uint64_t items_of_entry(uint64_t fields, bool has_common_fields) {
  return has_common_fields ? 3 + fields : 4 + 2 * fields;
}

Result<EntryId> read_id(ByteCursor& in) { return EntryId{TRY(in.length()), TRY(in.length())}; }
Result<EntryId> read_raw_id(ByteCursor& in) { return EntryId{TRY(in.big_endian(8)), TRY(in.big_endian(8))}; }

// Reads the listpack of one node.
class NodeReader {
 public:
  NodeReader(Input& in, EntryId base, const PackedReader& items) : in_(in), base_(base), items_(items) {}

  Result<void> read() {
    uint64_t live = TRY(number());
    uint64_t deleted = TRY(number());
    for (uint64_t left = TRY(number()); left > 0; --left) {
      TRY(in_.spend(0));
      common_fields_.push_back(TRY(items_.word()));
    }
    if (TRY(number()) != 0) return malformed("a node of the stream has a wrong header");
    while (!items_.at_end()) {
      const uint64_t flags = TRY(number());
      TRY(read_entry(flags));
      --((flags & kDeletedFlag) != 0 ? deleted : live);
    }
    if (live != 0 || deleted != 0) return malformed("a node of the stream has a wrong count");
    return items_.finish();
  }

 private:
  Result<uint64_t> number() { return static_cast<uint64_t>(TRY(items_.integer())); }

  Result<void> read_entry(uint64_t flags) {
    const bool is_live = (flags & kDeletedFlag) == 0;
    const bool has_common_fields = (flags & kCommonFieldsFlag) != 0;
    const EntryId id{base_.ms + TRY(number()), base_.sequence + TRY(number())};
    const uint64_t fields = has_common_fields ? common_fields_.size() : TRY(number());
    const size_t first_word = in_.contents.words.size();
    for (uint64_t i = 0; i < fields; ++i) {
      if (!has_common_fields)
        TRY(read_word(is_live));
      else if (is_live)
        TRY(in_.add_word(common_fields_[i]));
      TRY(read_word(is_live));
    }
    if (fields == 0 || TRY(number()) != items_of_entry(fields, has_common_fields))
      return malformed("an entry of the stream has a wrong number of fields");
    if (is_live) TRY(add_entry({id, first_word, 2 * fields}));
    return {};
  }

  Result<void> read_word(bool is_live) {
    if (is_live) return in_.add_word(TRY(items_.word()));
    TRY(items_.next());
    return {};
  }

  Result<void> add_entry(const StreamContents::Entry& entry) {
    streams::Extent& seen = in_.contents.stream.extent;
    const EntryId previous_id = seen.last_id;
    seen.last_id = entry.id;
    if (entry.id <= previous_id) return malformed("the ids of the stream do not ascend");
    size_t stored_bytes = streams::encoded(entry.words).size();
    for (const std::string_view word : in_.contents.words_of(entry))
      stored_bytes += streams::encoded(word.size()).size() + word.size();
    if (seen.length++ == 0) seen.first_id = entry.id;
    in_.contents.stream.entries.push_back(entry);
    return check_size(stored_bytes, in_.max_entry_bytes(), "stream entry");
  }

  Input& in_;
  EntryId base_;
  PackedReader items_;
  std::vector<std::string_view> common_fields_;
};

Result<void> read_node(Input& in) {
  ByteCursor name(TRY(in.string()));
  if (name.rest().size() != kRawIdBytes) return malformed("a node of the stream has no id");
  const EntryId base = TRY(read_raw_id(name));
  const PackedReader items = TRY(PackedReader::open(in, Packing::kListpack));
  return NodeReader(in, base, items).read();
}

Result<void> read_extent(Input& in, Encoding encoding) {
  const streams::Extent seen = in.contents.stream.extent;  // Computed from the entries that were read.
  streams::Extent& extent = in.contents.stream.extent;
  extent.length = extent.entries_added = TRY(in.length());
  extent.last_id = TRY(read_id(in));
  if (encoding >= Encoding::kStream2) {
    TRY(read_id(in));  // Skips the first id, which is known from the entries.
    extent.max_deleted_id = TRY(read_id(in));
    extent.entries_added = TRY(in.length());
  }
  if (extent.length != seen.length || extent.entries_added < extent.length)
    return malformed("the stream has a wrong length");
  if (extent.last_id < seen.last_id) return malformed("the stream has an entry beyond its last id");
  return {};
}

Result<void> read_pending(Input& in, StreamContents::Group& group) {
  const EntryId id = TRY(read_raw_id(in));
  if (id <= (group.pending.empty() ? streams::kMinId : group.pending.back().id))
    return malformed("the ids of pending entries do not ascend");
  group.pending.push_back({id, TRY(in.signed_little_endian(8)), TRY(in.length()), kNoConsumer});
  return in.spend(kRawIdBytes);
}

Result<void> read_consumer(Input& in, Encoding encoding, StreamContents::Group& group) {
  StreamContents::Consumer consumer{TRY(in.string()), TRY(in.signed_little_endian(8))};
  if (encoding >= Encoding::kStream3) consumer.active_ms = TRY(in.signed_little_endian(8));
  if (consumer.active_ms == -1) consumer.active_ms.reset();
  for (uint64_t left = TRY(in.length()); left > 0; --left) {
    const EntryId id = TRY(read_raw_id(in));
    const auto pending = std::ranges::lower_bound(group.pending, id, {}, &StreamContents::Pending::id);
    if (pending == group.pending.end() || pending->id != id)
      return malformed("a consumer has an entry that is not pending");
    if (pending->consumer != kNoConsumer) return malformed("a pending entry has two consumers");
    pending->consumer = group.consumers.size();
  }
  group.consumers.push_back(consumer);
  return in.spend(consumer.name.size());
}

template <class Named>
Result<void> check_names_of(const std::vector<Named>& all, std::string_view what) {
  std::vector<std::string_view> names(all.size());
  std::ranges::transform(all, names.begin(), &Named::name);
  return check_names(names, what);
}

Result<void> read_group(Input& in, Encoding encoding) {
  StreamContents::Group& group = in.contents.stream.groups.emplace_back();
  group.name = TRY(in.string());
  TRY(in.spend(2 * Budget::kItemBytes + group.name.size()));
  group.last_delivered = TRY(read_id(in));
  if (encoding == Encoding::kStream1)
    group.entries_read = in.contents.stream.extent.added_through(group.last_delivered);
  else if (const uint64_t read = TRY(in.length()); read != kUnknownEntriesRead)
    group.entries_read = read;
  for (uint64_t left = TRY(in.length()); left > 0; --left) TRY(read_pending(in, group));
  for (uint64_t left = TRY(in.length()); left > 0; --left) TRY(read_consumer(in, encoding, group));
  if (encoding >= Encoding::kStream5 && TRY(in.length()) != 0)
    return not_supported("pending entries that XNACK has released");
  if (std::ranges::count(group.pending, kNoConsumer, &StreamContents::Pending::consumer) != 0)
    return malformed("a pending entry has no consumer");
  return check_names_of(group.consumers, "consumer name");
}

Result<void> read_producers(Input& in) {
  for (int settings = 0; settings < 2; ++settings) TRY(in.length());
  if (TRY(in.length()) != 0) return not_supported("streams with idempotent producers");
  for (int counters = 0; counters < 2; ++counters) TRY(in.length());
  return {};
}

void put_id_lengths(std::string& out, EntryId id) {
  put_length(out, id.ms);
  put_length(out, id.sequence);
}

void put_raw_id(std::string& out, EntryId id) {
  Writer(out).u64(std::byteswap(id.ms));
  Writer(out).u64(std::byteswap(id.sequence));
}

bool have_same_fields(Args a, Args b) {
  if (a.size() != b.size()) return false;
  for (size_t i = 0; i < a.size(); i += 2)
    if (a[i] != b[i]) return false;
  return true;
}

std::vector<EntrySpan> nodes_of(const Contents& contents) {
  std::vector<EntrySpan> nodes;
  for (EntrySpan rest = contents.stream.entries; !rest.empty(); rest = rest.subspan(nodes.back().size())) {
    size_t count = 0;
    for (size_t bytes = 0; count < std::min(rest.size(), kFullNodeEntries) && bytes < kFullNodeBytes; ++count)
      for (const std::string_view word : contents.words_of(rest[count])) bytes += word.size();
    nodes.push_back(rest.first(count));
  }
  return nodes;
}

void put_node(std::string& out, const Contents& contents, EntrySpan entries, SizeSuffix suffix) {
  const EntryId base = entries.front().id;
  const Args common = contents.words_of(entries.front());
  ListpackWriter items(suffix);
  items.add(entries.size());
  items.add(0);
  items.add(common.size() / 2);
  for (size_t i = 0; i < common.size(); i += 2) items.add(common[i]);
  items.add(0);
  for (const StreamContents::Entry& entry : entries) {
    const Args words = contents.words_of(entry);
    const bool has_common_fields = have_same_fields(words, common);
    items.add(has_common_fields ? kCommonFieldsFlag : 0);
    items.add(entry.id.ms - base.ms);
    items.add(entry.id.sequence - base.sequence);
    if (!has_common_fields) items.add(words.size() / 2);
    for (size_t i = 0; i < words.size(); ++i)
      if (!has_common_fields || i % 2 == 1) items.add(words[i]);
    items.add(items_of_entry(words.size() / 2, has_common_fields));
  }
  put_length(out, kRawIdBytes);
  put_raw_id(out, base);
  put_string(out, items.finish());
}

void put_group(std::string& out, const StreamContents::Group& group) {
  put_string(out, group.name);
  put_id_lengths(out, group.last_delivered);
  put_length(out, group.entries_read.value_or(kUnknownEntriesRead));
  std::vector<std::string> owned_ids(group.consumers.size());
  put_length(out, group.pending.size());
  for (const StreamContents::Pending& pending : group.pending) {
    put_raw_id(out, pending.id);
    Writer(out).i64(pending.delivered_ms);
    put_length(out, pending.deliveries);
    put_raw_id(owned_ids[pending.consumer], pending.id);
  }
  put_length(out, group.consumers.size());
  for (size_t i = 0; i < group.consumers.size(); ++i) {
    put_string(out, group.consumers[i].name);
    Writer(out).i64(group.consumers[i].seen_ms);
    put_length(out, owned_ids[i].size() / kRawIdBytes);
    out += owned_ids[i];
  }
}

}  // namespace

Result<void> read_stream(Input& in, Encoding encoding) {
  in.contents.type = Type::kStream;
  for (uint64_t left = TRY(in.length()); left > 0; --left) {
    TRY(read_node(in));
    TRY(in.end_element(/*are_last=*/left == 1));
  }
  TRY(read_extent(in, encoding));
  for (uint64_t left = TRY(in.length()); left > 0; --left) TRY(read_group(in, encoding));
  if (encoding >= Encoding::kStream4) TRY(read_producers(in));
  return check_names_of(in.contents.stream.groups, "group name");
}

void put_stream(std::string& out, const Contents& contents) {
  put_length(out, nodes_of(contents).size());
  put_stream_nodes(out, contents, SizeSuffix::kPadded);
  put_stream_end(out, contents.stream);
}

size_t put_stream_nodes(std::string& out, const Contents& entries, SizeSuffix suffix) {
  const std::vector<EntrySpan> nodes = nodes_of(entries);
  for (const EntrySpan node : nodes) put_node(out, entries, node, suffix);
  return nodes.size();
}

void put_stream_end(std::string& out, const StreamContents& stream) {
  const streams::Extent& extent = stream.extent;
  put_length(out, extent.length);
  for (const EntryId id : {extent.last_id, extent.first_id, extent.max_deleted_id}) put_id_lengths(out, id);
  put_length(out, extent.entries_added);
  put_length(out, stream.groups.size());
  for (const StreamContents::Group& group : stream.groups) put_group(out, group);
}

}  // namespace mneme::kv::dump
