// Counts which prefixes of keys most often need loans, so that an operator can give them a hash tag.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <string_view>

namespace mneme::node {

// Has the Misra-Gries bound: a prefix with more than 1/kPrefixes of all loans is never lost.
class Crossings {
 public:
  static constexpr size_t kPrefixes = 16;

  // Counts the longest prefix that both keys share and that ends with a colon, if there is one.
  void add(std::string_view lowest_key, std::string_view highest_key) {
    constexpr size_t kLongestPrefix = 64;
    const auto shared = static_cast<size_t>(std::ranges::mismatch(lowest_key, highest_key).in1 - lowest_key.begin());
    const std::string_view common = lowest_key.substr(0, std::min(shared, kLongestPrefix));
    const std::string prefix(common.substr(0, common.rfind(':') + 1));
    if (prefix.empty()) return;
    if (counts_.size() < kPrefixes || counts_.contains(prefix)) {
      ++counts_[prefix];
      return;
    }
    for (auto& [other, count] : counts_) --count;
    std::erase_if(counts_, [](const auto& one) { return one.second == 0; });
  }
  const std::map<std::string, uint64_t>& all() const { return counts_; }

 private:
  std::map<std::string, uint64_t> counts_;
};

}  // namespace mneme::node
