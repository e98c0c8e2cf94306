// The long values or the scripts that a unit or an entry has used, and their bytes. Each counts once.
#pragma once

#include <cstdint>
#include <map>

namespace mneme::kv {

class ValueSet {
 public:
  // `id` is a hash of the name.
  void add(uint64_t id, uint64_t bytes) {
    if (values_.try_emplace(id, bytes).second) bytes_ += bytes;
  }
  void remove(uint64_t id) {
    if (const auto value = values_.extract(id)) bytes_ -= value.mapped();
  }
  // Adds the values of `other`, and empties it.
  void take(ValueSet& other) {
    if (other.values_.empty()) return;
    values_.merge(other.values_);
    bytes_ += other.bytes_;
    for (const auto& [id, known_bytes] : other.values_) bytes_ -= known_bytes;
    other.clear();
  }
  void clear() {
    if (!values_.empty()) values_.clear();
    bytes_ = 0;
  }

  bool contains(uint64_t id) const { return values_.contains(id); }
  size_t size() const { return values_.size(); }
  uint64_t bytes() const { return bytes_; }

 private:
  std::map<uint64_t, uint64_t> values_;
  uint64_t bytes_ = 0;
};

}  // namespace mneme::kv
