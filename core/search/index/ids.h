// A set of the numbers by which an index knows its keys: a Roaring bitmap.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

namespace mneme::search {

using Id = uint32_t;

class Ids {
 public:
  Ids();
  static Ids union_of(std::span<const Ids* const> sets);
  Ids copy() const;

  size_t size() const;
  bool is_empty() const;
  bool contains(Id id) const;
  std::vector<Id> list() const;  // ascending

  void add(Id id);
  void add(std::span<const Id> ids);
  void remove(Id id);
  Ids operator&(const Ids& other) const;
  Ids operator-(const Ids& other) const;
  Ids& operator|=(const Ids& other);

 private:
  explicit Ids(void* bitmap);

  // The library's headers differ much between its versions, so only ids.cc includes them.
  std::unique_ptr<void, void (*)(void*)> bitmap_;
};

}  // namespace mneme::search
