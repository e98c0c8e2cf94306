#include "core/storage/cursor.h"

#include <utility>

#include "core/base/check.h"

namespace mneme::storage {

void Cursor::begin_chunk(std::string_view chunk) {
  rest_ = chunk;
  valid_ = !rest_.empty();
  CHECK(!valid_ || take_entry(rest_, entry_));
}

bool Cursor::begin_next_chunk() {
  const std::optional<std::string_view> chunk = next_chunk();
  if (chunk) begin_chunk(*chunk);
  return chunk.has_value();
}

Result<void> Cursor::next() {
  while (!try_next()) TRY(load());
  return {};
}

Result<void> Cursor::seek(std::string_view key) {
  begin_chunk(TRY(chunk_with(key)));
  while (valid_ && entry_.key < key) TRY(next());
  return {};
}

// Returns the cursor with the smaller key. With equal keys, the newer run wins.
uint32_t MergeCursor::winner(uint32_t a, uint32_t b) const {
  const Cursor& first = *cursors_[a];
  const Cursor& second = *cursors_[b];
  if (!first.valid() || !second.valid()) return first.valid() ? a : b;
  const int order = first.entry().key.compare(second.entry().key);
  return order < 0 || (order == 0 && a < b) ? a : b;
}

Result<void> MergeCursor::seek(std::string_view key) {
  const size_t count = cursors_.size();
  tree_.clear();
  second_ = nullptr;
  passing_.reset();
  for (const auto& cursor : cursors_) TRY(cursor->seek(key));
  tree_.resize(2 * count);
  for (size_t node = 2 * count; node-- > 1;)
    tree_[node] = node >= count ? static_cast<uint32_t>(node - count) : winner(tree_[2 * node], tree_[2 * node + 1]);
  return {};
}

void MergeCursor::play_from(uint32_t moved) {
  for (size_t node = (cursors_.size() + moved) / 2; node > 0; node /= 2)
    tree_[node] = winner(tree_[2 * node], tree_[2 * node + 1]);
}

// The runner-up of the tournament has lost only against the winner, so search along the winner's path.
void MergeCursor::find_second() {
  size_t node = cursors_.size() + tree_[1];
  uint32_t second = tree_[node ^ 1];
  while ((node /= 2) > 1) second = winner(second, tree_[node ^ 1]);
  second_ = cursors_[second].get();
  if (!precedes_second()) second_ = nullptr;
}

bool MergeCursor::precedes_second() const {
  return valid() && (!second_->valid() || entry().key < second_->entry().key);
}

Result<void> MergeCursor::next() {
  while (!try_next()) TRY(load());
  return {};
}

bool MergeCursor::try_next() {
  constexpr uint32_t kLongStreak = 4;
  if (cursors_.size() == 1) return cursors_[0]->try_next();
  if (second_ != nullptr) {
    if (!cursors_[tree_[1]]->try_next()) return false;
    if (precedes_second()) return true;
    second_ = nullptr;
    play_from(tree_[1]);
    return true;
  }
  if (!passing_) {
    passing_ = tree_[1];
    passed_ = entry().key;
  }
  do {
    if (!cursors_[tree_[1]]->try_next()) return false;
    play_from(tree_[1]);
  } while (valid() && entry().key == passed_);
  streak_ = tree_[1] == passing_ ? streak_ + 1 : 0;
  passing_.reset();
  if (streak_ % kLongStreak == kLongStreak - 1) find_second();
  return true;
}

}  // namespace mneme::storage
