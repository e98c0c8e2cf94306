// The names of the keys that a shard has written or deleted, for a node that copies the shard meanwhile
// (core/service/upkeep/reshard). No replicated state.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace mneme::kv {

class ChangedKeys {
 public:
  using Names = std::set<std::pair<uint8_t, std::string>>;  // with their databases

  explicit ChangedKeys(size_t most_bytes) : most_bytes_(most_bytes) {}

  void add(uint8_t database, std::string_view key) {
    constexpr size_t kBytesOfName = 96;
    if (!has_overflowed() && names_.emplace(database, key).second) bytes_ += kBytesOfName + key.size();
  }
  Names take() {
    bytes_ = has_overflowed() ? bytes_ : 0;
    return std::exchange(names_, {});
  }
  size_t bytes() const { return bytes_; }
  bool has_overflowed() const { return bytes_ > most_bytes_; }  // so names are missing

  bool has_changed_all = false;  // a database was emptied or swapped

 private:
  size_t most_bytes_;
  Names names_;
  size_t bytes_ = 0;
};

}  // namespace mneme::kv
