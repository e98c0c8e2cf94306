// Records the keys that a shard has written or deleted, for a node that copies the shard meanwhile
// (core/service/upkeep/reshard). Not replicated state.
//
// For most keys only the name is noted, and the copier reads the key again. That would never end for a busy queue of a
// million jobs. So while a large value is only edited, the notes have the current values of its changed fields.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/kv/table/record.h"

namespace mneme::kv {

// The changes of one large value. Apply the cuts before the fields.
struct ValueEdit {
  Kind kind = Kind::kString;  // This and the expiry are those after the last change.
  int64_t expire_at_ms = 0;
  std::vector<std::pair<std::string, std::string>> cuts;  // the names [from, to) of a list or stream are removed
  // The value and the deadline of each field, or nullopt if the field is removed.
  std::map<std::string, std::optional<std::pair<std::string, int64_t>>, std::less<>> fields;
  size_t bytes = 0;  // The memory that these notes take.
};

class ChangedKeys {
 public:
  using Name = std::pair<uint8_t, std::string>;  // The database and the key.
  using Names = std::set<Name>;
  struct Changes {
    Names whole;
    std::map<Name, ValueEdit> edits;  // Only for keys that are not in `whole`.
  };
  // What one unit has done to the fields of a large value.
  struct Touched {
    std::vector<std::pair<std::string_view, std::string_view>> cuts;
    std::vector<std::string_view> names;
  };

  explicit ChangedKeys(size_t max_bytes) : max_bytes_(max_bytes) {}

  void add(uint8_t database, std::string_view key);
  // `record` has the same paged value as before the unit.
  void add_edit(uint8_t database, const Record& record, const Touched& touched);
  Changes take();
  size_t bytes() const { return name_bytes_ + edit_bytes_; }
  bool has_overflowed() const { return name_bytes_ > max_bytes_; }  // If true, names are missing.

  bool has_changed_all = false;  // a database was emptied or swapped

 private:
  const size_t max_bytes_;
  Changes changes_;
  size_t name_bytes_ = 0;
  size_t edit_bytes_ = 0;
};

}  // namespace mneme::kv
