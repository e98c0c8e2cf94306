#include "core/service/clients/buffers.h"

#include <algorithm>
#include <utility>

#include "core/base/bytes.h"
#include "core/store/limits.h"

namespace mneme::node {

void Buffers::Share::leave() {
  if (bytes_ == 0) return;
  all_.bytes_ -= bytes_;
  all_.by_progress_.erase(place_);
  bytes_ = 0;
}

void Buffers::change(Share& share, size_t bytes) {
  share.leave();
  if (bytes == 0 || share.closed_) return;
  share.place_ = by_progress_.insert(by_progress_.end(), &share);
  share.bytes_ = bytes;
  bytes_ += bytes;
  while (bytes_ > most_) {
    const auto protection = [](const Share* one) { return std::pair(one->is_evicted_last_, !one->awaits_client); };
    Share& idle = *std::ranges::min(by_progress_, {}, protection);
    idle.leave();
    idle.closed_ = true;
    ++closed_;
    idle.stream_.close();
  }
}

void drop_consumed(std::string& buffer, size_t bytes) {
  if (bytes == buffer.size()) return reuse(buffer, limits::kKeptClientBufferBytes);
  buffer.erase(0, bytes);
  if (bytes > 2 * limits::kReadChunkBytes) buffer.shrink_to_fit();
}

}  // namespace mneme::node
