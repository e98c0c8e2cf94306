#include "core/backup/rdb/saved_stream.h"

#include "core/kv/commands/dump/stream_format.h"
#include "core/kv/commands/streams/layout.h"

namespace mneme::backup::rdb {

using kv::streams::Decoder;
using kv::streams::Section;

Result<void> SavedStream::add(kv::FieldView field, std::string& out) {
  Decoder name(field.name.substr(1));
  Decoder value(field.value);
  auto& [extent, entries, groups] = outline_.stream;
  const auto rest_of_name = [&] { return outline_.keep(std::string(name.bytes(SIZE_MAX))); };
  const auto section = static_cast<Section>(field.name[0]);
  if (section > Section::kOwnership) {
    add_entry(field, out);
  } else if (section == Section::kHeader) {
    extent.last_id = value.id();
    extent.max_deleted_id = value.id();
    extent.entries_added = value.number();
  } else if (section == Section::kGroups) {
    groups_[value.number()] = groups.size();
    groups.push_back({rest_of_name(), value.id()});
    if (const uint64_t read = value.number(); read != 0) groups.back().entries_read = read - 1;
  } else if (section == Section::kConsumers || section == Section::kPending) {
    const auto place = groups_.find(name.number());
    if (place == groups_.end()) return fail(ErrorCode::kCorrupt, "a stream lacks one of its groups");
    kv::dump::StreamContents::Group& group = groups[place->second];
    const auto [consumer, is_new] = consumers_.try_emplace({place->second, value.number()}, group.consumers.size());
    const int64_t unix_ms = value.time_ms() + to_unix_ms_;
    if (is_new != (section == Section::kConsumers)) return fail(ErrorCode::kCorrupt, "a stream has wrong consumers");
    if (is_new)
      group.consumers.push_back({rest_of_name(), unix_ms});
    else
      group.pending.push_back({name.id(), unix_ms, value.number(), consumer->second});
  }
  return {};
}

void SavedStream::add_entry(kv::FieldView field, std::string& out) {
  const kv::streams::EntryId id = Decoder(field.name).id();
  kv::streams::Extent& extent = outline_.stream.extent;
  if (extent.length++ == 0) extent.first_id = id;
  ++extent.entries_added;
  extent.last_id = std::max(extent.last_id, id);
  Decoder content(entries_.keep(std::string(field.value)));
  const uint64_t words = content.number();
  entries_.stream.entries.push_back({id, entries_.words.size(), words});
  for (uint64_t left = words; left > 0; --left) entries_.words.push_back(content.bytes(content.number()));
  entry_bytes_ += field.value.size();
  if (entry_bytes_ >= 64 * limits::kKiB) put_nodes(out);
}

void SavedStream::put_nodes(std::string& out) {
  for (const std::string_view word : entries_.words)
    if (kv::dump::depends_on_size_suffix(word)) is_portable_ = false;
  nodes_ += kv::dump::put_stream_nodes(out, entries_, suffix_);
  entries_.forget_words();
  entry_bytes_ = 0;
}

void SavedStream::finish(std::string& out) {
  put_nodes(out);
  kv::dump::put_stream_end(out, outline_.stream);
}

}  // namespace mneme::backup::rdb
