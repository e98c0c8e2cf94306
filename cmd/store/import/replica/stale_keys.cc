#include "cmd/store/import/replica/stale_keys.h"

namespace mneme::cmd::importing {

void StaleKeys::add_written(const Write& write) {
  for (const auto& [key, is_written] : write.keys())
    if (is_written) add(key);
}

bool StaleKeys::admit(const Write& write) {
  bool is_exact = write.refusal.empty() && !write.is_ambiguous();
  if (is_exact && keys_.empty()) return true;
  if (write.spec != nullptr && write.spec->is(kv::kAllKeys)) {
    for (const KeyName& key : names()) {
      add(key);
      if (write.spec->name != "swapdb") continue;
      for (const size_t at : {1, 2}) add({static_cast<uint32_t>(parse_integer(write.words[at]).value_or(0)), key.name});
    }
    return true;
  }
  is_exact &= !write.computes_keys();
  bool is_contained = false;  // A fetched value already has this write.
  std::vector<KeyName> written;
  for (auto& [key, is_written] : write.keys()) {
    const auto stale = keys_.find(key);
    const std::optional<Moment> fetched = stale != keys_.end() ? stale->second : std::nullopt;
    is_exact &= stale == keys_.end() || (fetched && write.offset > fetched->latest);
    if (is_written && fetched && write.offset <= fetched->earliest)
      is_contained = true;
    else if (is_written)
      written.push_back(std::move(key));
  }
  if (!is_exact)
    for (const KeyName& key : written) add(key);
  return !is_contained;
}

void StaleKeys::advance(int64_t offset) {
  std::erase_if(keys_, [&](const auto& one) { return one.second && one.second->latest <= offset; });
}

bool StaleKeys::is_full() const {
  size_t bytes = 0;
  for (const auto& [key, fetched] : keys_) bytes += key.name.size() + sizeof(uint64_t);
  return bytes > kMaxBytes;
}

bool StaleKeys::has_fetched() const {
  return std::ranges::any_of(keys_, [](const auto& one) { return one.second.has_value(); });
}

std::vector<KeyName> StaleKeys::names() const {
  std::vector<KeyName> all;
  all.reserve(keys_.size());
  for (const auto& [key, fetched] : keys_) all.push_back(key);
  return all;
}

}  // namespace mneme::cmd::importing
