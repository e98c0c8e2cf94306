// Turns the stored fields of a stream (core/kv/commands/streams/layout.h) into its form in an RDB file.
//
//   stream.add(field, out);   // for each field, in their order
//   stream.finish(out);
//
// Only the groups stay in memory. The number of nodes must precede them, so the caller does all this twice.
#pragma once

#include <map>

#include "core/kv/commands/dump/contents.h"
#include "core/kv/commands/dump/packed.h"

namespace mneme::backup::rdb {

class SavedStream {
 public:
  SavedStream(int64_t wall_minus_log_ms, kv::dump::SizeSuffix suffix)
      : to_unix_ms_(wall_minus_log_ms), suffix_(suffix) {}

  Result<void> add(kv::FieldView field, std::string& out);  // Fails with kCorrupt.
  void finish(std::string& out);
  uint64_t nodes() const { return nodes_; }
  bool is_portable() const { return is_portable_; }  // True if the output is the same for each SizeSuffix.

 private:
  void add_entry(kv::FieldView field, std::string& out);
  void put_nodes(std::string& out);

  const int64_t to_unix_ms_;
  const kv::dump::SizeSuffix suffix_;
  bool is_portable_ = true;
  kv::dump::Contents outline_;  // the extent and the groups
  kv::dump::Contents entries_;  // The entries that are not written yet.
  size_t entry_bytes_ = 0;      // The size of entries_.
  uint64_t nodes_ = 0;
  std::map<uint64_t, size_t> groups_;  // Maps a group's serial to its index in outline_.
  // Maps (index of the group, serial of the consumer) to the consumer's index in that group.
  std::map<std::pair<size_t, uint64_t>, size_t> consumers_;
};

}  // namespace mneme::backup::rdb
