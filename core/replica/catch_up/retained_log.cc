#include "core/replica/catch_up/retained_log.h"

#include <algorithm>
#include <bit>

#include "core/base/check.h"
#include "core/raft/codec.h"
#include "core/storage/file_writer.h"
#include "core/storage/version.h"

namespace mneme::replica {

namespace {

static_assert(limits::kMaxEntryBytes + limits::kKiB <= storage::kMaxBlockBytes);

// Big-endian, so that the keys sort.
std::string key_of_index(LogIndex index) {
  std::string key = "r";
  Writer(key).u64(std::byteswap(index.value));
  return key;
}

}  // namespace

uint64_t RetainedLog::file_bytes() const {
  uint64_t bytes = 0;
  for (const Part& part : parts_) bytes += part.file->info().bytes;
  return bytes;
}

uint64_t RetainedLog::bytes_after(LogIndex index) const {
  uint64_t bytes = 0;
  for (const Part& part : parts_)
    if (part.last > index) bytes += part.file->footer().entry_bytes;
  return bytes;
}

Result<void> RetainedLog::append(const LogStretch& stretch, storage::FileStore& store, GroupId group,
                                 storage::Pace pace) {
  CHECK(!stretch.entries.empty());
  const auto writer = TRY(storage::FileWriter::create(store, group));
  std::string value;
  for (const raft::Entry& entry : stretch.entries) {
    raft::encode_entry(entry, value);
    writer->add({key_of_index(entry.index), value});
    reuse(value, limits::kMaxAppendBytes);
    TRY(writer->write_chunk());
    pace.spend(raft::encoded_size(entry));
  }
  writer->end();
  auto file = TRY(writer->finish());
  if (last() != stretch.after.index) clear();
  parts_.push_back({stretch.after, stretch.entries.back().index, std::move(file)});
  return {};
}

Result<LogStretch> RetainedLog::read(LogIndex after, size_t max_bytes) const {
  CHECK(has_entry_after(after));
  const Part part = *std::ranges::upper_bound(parts_, after, {}, &Part::last);  // parts_ may change meanwhile
  const auto cursor = storage::cursor_of({.files = {part.file}});
  LogStretch stretch{.after = part.after};
  TRY(cursor->seek(key_of_index(after)));
  for (size_t bytes = 0; cursor->valid();) {
    Reader in(cursor->entry().value);
    raft::Entry entry = TRY(raft::decode_entry(in));
    if (entry.index == after) {
      stretch.after = {entry.index, entry.term};
    } else {
      bytes += raft::encoded_size(entry);
      if (bytes > max_bytes && !stretch.entries.empty()) break;
      stretch.entries.push_back(std::move(entry));
    }
    TRY(cursor->next());
  }
  if (stretch.after.index != after || stretch.entries.empty()) return part.file->damaged("it lacks a log entry");
  return stretch;
}

void RetainedLog::forget_through(LogIndex index) {
  while (!empty() && parts_.front().last <= index) parts_.pop_front();
}

}  // namespace mneme::replica
