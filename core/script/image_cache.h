// Keeps compiled scripts up to a total size, and drops the least recently used.
#pragma once

#include <list>
#include <map>
#include <string>

#include "core/script/interpreter.h"
#include "core/script/vm/costs.h"

namespace mneme::script {

struct CompiledScript {
  std::string sha;
  Traits traits;
  std::string image;                // A copy of Lua's heap just before a run.
  uint64_t work = 0;                // The cost of the compilation.
  std::vector<Function> functions;  // Only a library has functions.
};

// A returned script is valid until the next add().
class ImageCache {
 public:
  explicit ImageCache(size_t capacity_bytes = kMaxCompiledBytes) : capacity_bytes_(capacity_bytes) {}

  const CompiledScript* find(std::string_view sha) {
    const auto found = by_sha_.find(sha);
    if (found == by_sha_.end()) return nullptr;
    scripts_.splice(scripts_.begin(), scripts_, found->second);
    return &scripts_.front();
  }

  // The script must be new. It is kept even if it exceeds the capacity.
  const CompiledScript* add(CompiledScript script) {
    bytes_ += script.image.size();
    while (bytes_ > capacity_bytes_ && !scripts_.empty()) {
      bytes_ -= scripts_.back().image.size();
      by_sha_.erase(scripts_.back().sha);
      scripts_.pop_back();
    }
    scripts_.push_front(std::move(script));
    by_sha_.emplace(scripts_.front().sha, scripts_.begin());
    return &scripts_.front();
  }

  void clear() { *this = ImageCache(capacity_bytes_); }
  size_t bytes() const { return bytes_; }

 private:
  size_t capacity_bytes_;
  std::list<CompiledScript> scripts_;  // the most recently used first
  std::map<std::string_view, std::list<CompiledScript>::iterator> by_sha_;
  size_t bytes_ = 0;
};

}  // namespace mneme::script
