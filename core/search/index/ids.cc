#include "core/search/index/ids.h"

#include <roaring/roaring.h>

#include <new>

namespace mneme::search {

namespace {

roaring_bitmap_t* bitmap_in(const auto& pointer) { return static_cast<roaring_bitmap_t*>(pointer.get()); }

}  // namespace

Ids::Ids(void* bitmap) : bitmap_(bitmap, [](void* own) { roaring_bitmap_free(static_cast<roaring_bitmap_t*>(own)); }) {
  if (bitmap == nullptr) throw std::bad_alloc();
}

Ids::Ids() : Ids(roaring_bitmap_create_with_capacity(0)) {}

Ids Ids::union_of(std::span<const Ids* const> sets) {
  std::vector<const roaring_bitmap_t*> bitmaps;
  bitmaps.reserve(sets.size());
  for (const Ids* set : sets) bitmaps.push_back(bitmap_in(set->bitmap_));
  return Ids(roaring_bitmap_or_many(bitmaps.size(), bitmaps.data()));
}

Ids Ids::copy() const { return Ids(roaring_bitmap_copy(bitmap_in(bitmap_))); }
size_t Ids::size() const { return roaring_bitmap_get_cardinality(bitmap_in(bitmap_)); }
bool Ids::is_empty() const { return roaring_bitmap_is_empty(bitmap_in(bitmap_)); }
bool Ids::contains(Id id) const { return roaring_bitmap_contains(bitmap_in(bitmap_), id); }

std::vector<Id> Ids::list() const {
  std::vector<Id> ids(size());
  roaring_bitmap_to_uint32_array(bitmap_in(bitmap_), ids.data());
  return ids;
}

void Ids::add(Id id) { roaring_bitmap_add(bitmap_in(bitmap_), id); }
void Ids::add(std::span<const Id> ids) { roaring_bitmap_add_many(bitmap_in(bitmap_), ids.size(), ids.data()); }
void Ids::remove(Id id) { roaring_bitmap_remove(bitmap_in(bitmap_), id); }

Ids Ids::operator&(const Ids& other) const {
  return Ids(roaring_bitmap_and(bitmap_in(bitmap_), bitmap_in(other.bitmap_)));
}

Ids Ids::operator-(const Ids& other) const {
  return Ids(roaring_bitmap_andnot(bitmap_in(bitmap_), bitmap_in(other.bitmap_)));
}

Ids& Ids::operator|=(const Ids& other) {
  roaring_bitmap_or_inplace(bitmap_in(bitmap_), bitmap_in(other.bitmap_));
  return *this;
}

}  // namespace mneme::search
