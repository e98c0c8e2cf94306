// Reads a hash or a document from a snapshot of its shard. An index never uses the cache: it must see the keys as of
// one log entry while later ones are applied.
//
// All functions suspend, and may throw WorkingMemory::Lack. If a file cannot be read, they find nothing, and the
// snapshot's Listing has the error.
#pragma once

#include <map>

#include "core/kv/costs/lane.h"
#include "core/kv/json/path.h"
#include "core/kv/stored/listing.h"
#include "core/kv/stored/value_reader.h"
#include "core/search/index/working_memory.h"

namespace mneme::search {

// Where keys are read from, and who pays for the memory.
struct KeySource {
  kv::Listing& snapshot;
  WorkingMemory::Holder& memory;
  size_t longest_entry = 0;  // The longest entry in any file of the node (kv::Longest).

  // The memory for reading the files: any block may have the longest entry, both compressed and decompressed.
  size_t bytes_of_reading() const { return std::min(2 * longest_entry, memory.memory().large_bytes / 2); }
};

class StoredKey final : private kv::Lane {
 public:
  // The parts of `source` outlive this object, and so does the value.
  StoredKey(const KeySource& source, std::string_view key, const kv::Value& value);
  StoredKey(const KeySource& source, std::string_view key);

  // Returns false if the key does not exist, has expired, or has another type.
  bool is(kv::Type type) const { return value_ && type_of(value_->kind) == type; }
  // The earliest log time at which the key or a field that was read expires. 0 means never.
  int64_t due_ms() const { return due_ms_; }
  WorkingMemory::Holder& memory() const { return holder_; }

  std::optional<std::string_view> field(std::string_view name);  // valid until the next call
  void visit_fields(const std::function<void(kv::FieldView)>& visitor);
  // Calls `use` with what the path selects. Returns false if the path, or all paths of this object together, have
  // exceeded the bounds of work or memory, which depend only on the document. If the document's meter stops `use` for
  // lack of memory, `use` is called again with a larger budget.
  using UseMatches = std::function<void(const kv::json::Document&, const kv::json::Matches&)>;
  bool select(const kv::json::Path& path, const UseMatches& use);

 private:
  void open(std::string_view key, const kv::Value& value);
  std::optional<std::string_view> stored_field(std::string_view name);
  std::string_view chunk(uint64_t number);
  bool is_live(std::string_view name);
  template <class T>
  T noting_error(Result<T> result);

  void pause() override { snapshot_.pace.spend(snapshot_.tuning->slice_bytes); }
  void throw_if_cancelled() override {}
  void wait_for(const std::shared_ptr<kv::Demand>& /*demand*/) override {}

  kv::Listing& snapshot_;
  WorkingMemory::Holder& holder_;
  WorkingMemory::Block held_;  // The memory of the buffers and the copies below.
  std::optional<kv::Value> value_;
  int64_t due_ms_ = 0;
  std::string_view packed_;  // the fields, unless there are `pages_`
  std::optional<kv::ValueReader> pages_;
  std::optional<kv::ValueReader> deadlines_;
  storage::ReadBuffers buffers_;
  std::string flat_;  // the fields of a large value without pages
  // The loaded chunks of a paged document; otherwise each path would load them again.
  std::map<uint64_t, std::string> chunks_;
  uint64_t path_work_ = 0;
};

}  // namespace mneme::search
