// A coordinator's memory of earlier transactions, which keeps refused requests out of the logs. Both classes are pure,
// and only give hints.
#pragma once

#include <algorithm>
#include <map>
#include <set>

#include "core/kv/stored/totals.h"
#include "core/kv/transactions/messages.h"
#include "core/replica/request.h"

namespace mneme::node {

// The keys for which other nodes compete. A group that loses one of them would have locked all its other keys in vain,
// so it first asks for that key alone. Nodes choose the same key, and take turns at it by their reservations.
class HotKeys {
 public:
  void note_refusal(std::span<const uint64_t> key_hashes) {
    for (const uint64_t key : key_hashes) {
      if (heat_.size() >= kKeys) cool();
      heat_[key] = std::min(heat_[key] + 1, kHottest);
    }
  }
  // Call this after asking for the key of hottest().
  void note_attempt(std::span<const kv::WantedPart> parts, bool was_free) {
    for (const kv::WantedPart& part : parts) {
      const auto found = heat_.find(kv::hash_of_key(part.key));
      if (found == heat_.end()) continue;
      found->second = std::min(found->second + (was_free ? -1 : 1), kHottest);
      if (found->second == 0) heat_.erase(found);
    }
  }
  // Returns the first of the hottest parts, or null if none is hot.
  const kv::WantedPart* hottest(std::span<const kv::WantedPart> parts) const {
    const kv::WantedPart* best = nullptr;
    for (int max_heat = 1; const kv::WantedPart& part : parts) {
      const auto found = heat_.find(kv::hash_of_key(part.key));
      if (found == heat_.end() || found->second <= max_heat) continue;
      max_heat = found->second;
      best = &part;
    }
    return best;
  }

 private:
  static constexpr size_t kKeys = 512;
  static constexpr int kHottest = 4;

  void cool() {
    for (auto& [key, heat] : heat_) --heat;
    std::erase_if(heat_, [](const auto& one) { return one.second == 0; });
  }

  std::map<uint64_t, int> heat_;  // Keyed by the key's hash. The heat is at least 1.
};

// The scripts that have lately computed the name of a key in another shard. They go to the coordinator at once.
class CrossingScripts {
 public:
  static uint64_t name_of(const replica::Request& script) { return kv::hash_of_key(script.words[1]); }

  bool is_empty() const { return names_.empty(); }
  bool has(const replica::Request& request) const {
    return request.spec->is(kv::kScript) && names_.contains(name_of(request));
  }
  void note(std::span<replica::Request* const> requests, bool have_crossed) {
    constexpr size_t kScripts = 256;
    for (const replica::Request* request : requests) {
      if (!request->spec->is(kv::kScript)) continue;
      if (names_.size() >= kScripts) names_.clear();
      if (have_crossed)
        names_.insert(name_of(*request));
      else
        names_.erase(name_of(*request));
    }
  }

 private:
  std::set<uint64_t> names_;
};

}  // namespace mneme::node
