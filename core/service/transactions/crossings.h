// Counts which prefixes of keys most often cross shards, so that an operator can give them a placement rule.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <string_view>

namespace mneme::node {

// A prefix that finds no room lowers all counts, so the frequent prefixes stay (the Misra-Gries summary).
class Crossings {
 public:
  static constexpr size_t kPrefixes = 16;

  // Counts the longest prefix that both keys share and that ends with a colon, if there is one. Ids are left out, so
  // user:7: and user:8: both count as user:*:.
  void add(std::string_view lowest_key, std::string_view highest_key, uint64_t units) {
    constexpr size_t kLongestPrefix = 64;
    const auto shared = static_cast<size_t>(std::ranges::mismatch(lowest_key, highest_key).in1 - lowest_key.begin());
    const std::string_view common = lowest_key.substr(0, std::min(shared, kLongestPrefix));
    std::string prefix;
    for (size_t begin = 0, end = 0; (end = common.find(':', begin)) != std::string_view::npos; begin = end + 1) {
      const std::string_view part = common.substr(begin, end - begin);
      prefix += begin > 0 && part.find_first_of("0123456789") != std::string_view::npos ? "*" : part;
      prefix += ':';
    }
    if (prefix.empty()) return;
    if (counts_.size() < kPrefixes || counts_.contains(prefix)) {
      counts_[prefix] += units;
      return;
    }
    for (auto& [other, count] : counts_) count -= std::min(count, units);
    std::erase_if(counts_, [](const auto& one) { return one.second == 0; });
  }
  const std::map<std::string, uint64_t>& all() const { return counts_; }

 private:
  std::map<std::string, uint64_t> counts_;
};

}  // namespace mneme::node
