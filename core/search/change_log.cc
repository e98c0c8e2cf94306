#include "core/search/change_log.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/search/index/footprint.h"

namespace mneme::search {

ChangeLog::Batch::~Batch() {
  CHECK(bytes_ <= *gauge_);
  *gauge_ -= bytes_;
}

ChangeLog::Batch::Keys::const_iterator ChangeLog::Batch::find(Keys::const_iterator from, Prefixes prefixes) const {
  while (from != keys_.end()) {
    const auto later = std::ranges::upper_bound(prefixes, *from);
    if (later != prefixes.begin() && from->starts_with(*std::prev(later))) return from;
    from = later != prefixes.end() ? keys_.lower_bound(*later) : keys_.end();
  }
  return from;
}

bool ChangeLog::add(std::string_view key) {
  constexpr size_t kBytesOfChange = 80;
  const bool is_first = !open_;
  if (is_first) open_ = std::make_shared<Batch>(gauge_);
  if (!open_->keys_.emplace(key).second) return false;
  const size_t bytes = kBytesOfChange + heap_bytes_of(key.size()) + (is_first ? sizeof(Batch) : 0);
  open_->bytes_ += bytes;
  *gauge_ += bytes;
  return is_first;
}

uint64_t ChangeLog::end() {
  if (open_) closed_.push_back(std::move(open_));
  return first_ + closed_.size();
}

void ChangeLog::take(uint64_t& position, Prefixes prefixes, Batches& batches) {
  CHECK(position >= first_);
  for (const uint64_t last = end(); position < last; ++position) {
    const std::shared_ptr<const Batch>& batch = closed_[position - first_];
    if (batch->find(batch->keys().begin(), prefixes) != batch->keys().end()) batches.push_back(batch);
  }
}

void ChangeLog::forget_taken() {
  first_ = end();
  closed_.clear();
}

}  // namespace mneme::search
