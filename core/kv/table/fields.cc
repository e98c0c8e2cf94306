#include "core/kv/table/fields.h"

#include <algorithm>
#include <limits>
#include <new>

#include "core/base/hash.h"

namespace mneme::kv {

namespace {

// Clients hold positions in their cursors, so the seed never changes.
constexpr uint64_t kFieldSeed = 0x6d6e656d652e6631;
constexpr unsigned kBitsBelowPosition = 12;
constexpr size_t kFieldsPerBlock = 256;
constexpr size_t kFieldIndexBytes = 24;  // an Item, and its share of the room in its block

uint64_t hash_of_name(std::string_view name) { return xxh3(name, kFieldSeed); }

}  // namespace

Field* Field::make(Heap& heap, std::string_view name, std::string_view value) {
  auto* field = new (heap.allocate(sizeof(Field) + name.size() + value.size()))
      Field{static_cast<uint32_t>(name.size()), static_cast<uint32_t>(value.size())};
  std::ranges::copy(value, std::ranges::copy(name, reinterpret_cast<char*>(field + 1)).out);
  return field;
}

void Field::destroy(Heap& heap, Field* field) {
  if (field != nullptr) heap.release(field, sizeof(Field) + field->name_size + field->value_size);
}

Fields::~Fields() {
  ptrdiff_t work = std::numeric_limits<ptrdiff_t>::max();
  Fields::free_some(work);
}

bool Fields::free_some(ptrdiff_t& work) {
  for (; work > 0 && !blocks_.empty(); blocks_.pop_back()) {
    for (const Item& item : blocks_.back()) Field::destroy(heap_, item.field);
    heap_.resized(blocks_.back().size() * kFieldIndexBytes, 0);
    work -= std::ssize(blocks_.back());
  }
  return blocks_.empty();
}

size_t Fields::block_for(uint64_t hash) const {
  return static_cast<size_t>(std::upper_bound(lowest_.begin() + 1, lowest_.end(), hash) - lowest_.begin()) - 1;
}

// The first item that is not less than (hash, name).
size_t Fields::place_in(const Block& block, uint64_t hash, std::string_view name) {
  auto place = std::ranges::lower_bound(block, hash, {}, &Item::hash);
  while (place != block.end() && place->hash == hash && place->field->name() < name) ++place;
  return static_cast<size_t>(place - block.begin());
}

const Field* Fields::find(std::string_view name) const {
  if (blocks_.empty()) return nullptr;
  const uint64_t hash = hash_of_name(name);
  const Block& block = blocks_[block_for(hash)];
  const size_t at = place_in(block, hash, name);
  return at < block.size() && block[at].hash == hash && block[at].field->name() == name ? block[at].field : nullptr;
}

const Field& Fields::nth(size_t rank) const {
  for (size_t block = ranks_.size(); block < blocks_.size(); ++block)
    ranks_.push_back(block == 0 ? 0 : ranks_.back() + blocks_[block - 1].size());
  const auto block = static_cast<size_t>(std::ranges::upper_bound(ranks_, rank) - ranks_.begin()) - 1;
  return *blocks_[block][rank - ranks_[block]].field;
}

uint64_t Fields::visit(uint64_t from, const HashView::Visitor& visitor) const {
  if (blocks_.empty() || from >> (64 - kBitsBelowPosition) != 0) return 0;
  std::optional<uint64_t> last;  // the position at which the visitor has returned false
  for (size_t block = block_for(from << kBitsBelowPosition); block < blocks_.size(); ++block)
    for (const Item& item : blocks_[block]) {
      const uint64_t position = item.hash >> kBitsBelowPosition;
      if (position < from) continue;
      if (last && position != *last) return position;
      if (!visitor(item.field->view())) last = position;
    }
  return 0;
}

Field* Fields::exchange(std::string_view name, Field* field) {
  if (blocks_.empty()) {
    blocks_.emplace_back();
    lowest_.push_back(0);
  }
  const uint64_t hash = hash_of_name(name);
  const size_t number = block_for(hash);
  Block& block = blocks_[number];
  const auto place = block.begin() + static_cast<ptrdiff_t>(place_in(block, hash, name));
  Field* const old =
      place != block.end() && place->hash == hash && place->field->name() == name ? place->field : nullptr;
  if ((old == nullptr) != (field == nullptr)) ranks_.clear();
  if (old != nullptr && field != nullptr) {
    place->field = field;
  } else if (field != nullptr) {
    block.insert(place, {hash, field});
    ++size_;
    heap_.resized(0, kFieldIndexBytes);
    if (block.size() >= kFieldsPerBlock) split_block(number);
  } else if (old != nullptr) {
    block.erase(place);
    --size_;
    heap_.resized(kFieldIndexBytes, 0);
    if (block.size() < block.capacity() / 4) block.shrink_to_fit();
    if (block.empty()) {
      blocks_.erase(blocks_.begin() + static_cast<ptrdiff_t>(number));
      lowest_.erase(lowest_.begin() + static_cast<ptrdiff_t>(number));
    }
  }
  return old;
}

void Fields::split_block(size_t at) {
  Block& block = blocks_[at];
  const uint64_t middle = block[block.size() / 2].hash;
  const auto upper = std::ranges::lower_bound(block, middle, {}, &Item::hash);
  if (upper == block.begin()) return;  // equal hashes stay in one block
  Block moved(upper, block.end());
  block.erase(upper, block.end());
  blocks_.insert(blocks_.begin() + static_cast<ptrdiff_t>(at) + 1, std::move(moved));
  lowest_.insert(lowest_.begin() + static_cast<ptrdiff_t>(at) + 1, middle);
}

}  // namespace mneme::kv
