// Distinct members in the order of their addition, with an index by name.
//
// The table needs only two allocations. std::unordered_map would have one for each member, and a unit cannot pause
// while it frees a million of them.
#pragma once

#include <bit>
#include <utility>
#include <vector>

#include "core/base/hash.h"
#include "core/kv/commands/sets/members.h"

namespace mneme::kv {

class MemberTable {
 public:
  explicit MemberTable(size_t expected = 0) { members_.reserve(expected); }

  size_t size() const { return members_.size(); }
  // Returns null if there is no such member. The pointer is valid until a member is added.
  ScoredMember* find(std::string_view name) {
    const uint32_t hash = hash_of(name);
    for (size_t at = hash; place(at).number != 0; ++at)
      if (place(at).hash == hash && members_[place(at).number - 1].name == name) return &members_[place(at).number - 1];
    return nullptr;
  }
  // The name must be new. With `is_indexed` false, find() will not find the member.
  void add(ScoredMember member, bool is_indexed = true) {
    members_.push_back(member);
    if (!is_indexed) return;
    if (size() > places_.size() / 4 * 3) grow();
    index({hash_of(member.name), static_cast<uint32_t>(size())});
  }
  std::vector<ScoredMember> members() && { return std::move(members_); }

 private:
  struct Place {
    uint32_t hash = 0;
    uint32_t number = 0;  // The member's index + 1, or 0 if the place is free.
  };

  static uint32_t hash_of(std::string_view name) { return static_cast<uint32_t>(xxh3(name)); }
  Place& place(size_t at) { return places_[at & (places_.size() - 1)]; }
  void index(Place added) {
    size_t at = added.hash;
    while (place(at).number != 0) ++at;
    place(at) = added;
  }
  void grow() {
    const std::vector<Place> old_places = std::exchange(places_, std::vector<Place>(2 * std::bit_ceil(size())));
    for (const Place old : old_places)
      if (old.number != 0) index(old);
  }

  std::vector<ScoredMember> members_;
  std::vector<Place> places_ = std::vector<Place>(16);  // The size is a power of two.
};

}  // namespace mneme::kv
