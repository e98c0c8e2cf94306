#include "core/search/open_searches.h"

#include "core/base/check.h"

namespace mneme::search {

void OpenSearches::open(uint64_t search, OpenSearch state, LogIndex entry, Instant now) {
  const uint64_t position = forgotten_ + transactions_.size();
  const auto [place, is_new] = searches_.try_emplace(search);
  Watched& watched = place->second;
  if (is_new) {
    watched.first_entry = entry;
    watched.first_position = position;
  }
  watched.search = std::move(state);
  watched.used_at = now;
  watched.position = position;
}

void OpenSearches::keep_snapshot(uint64_t search, const FedIndex::Step& step, const kv::Listing& snapshot) {
  const auto found = searches_.find(search);
  if (found == searches_.end() || found->second.search.step.get() != &step) return;
  found->second.search.snapshot = snapshot;
  found->second.search.snapshot->pace = {};  // The pace refers to the fiber of this round.
}

const OpenSearch* OpenSearches::use(uint64_t search, Instant now) {
  const auto found = searches_.find(search);
  if (found == searches_.end()) return nullptr;
  found->second.used_at = now;
  return &found->second.search;
}

OpenSearches::Transactions OpenSearches::transactions_of(uint64_t search) const {
  const Watched& watched = searches_.at(search);
  CHECK(watched.first_position >= forgotten_);
  CHECK(watched.first_position <= watched.position);
  CHECK(watched.position <= forgotten_ + transactions_.size());
  const auto at = [this](uint64_t position) {
    return transactions_.begin() + static_cast<ptrdiff_t>(position - forgotten_);
  };
  return {watched.first_entry,
          {at(watched.first_position), at(watched.position)},
          {at(watched.position), transactions_.end()}};
}

void OpenSearches::close(uint64_t search, bool may_open_again) {
  const auto found = searches_.find(search);
  if (found == searches_.end()) return;
  if (may_open_again)
    found->second.search = {.index = found->second.search.index};
  else
    searches_.erase(found);
  if (searches_.empty()) forget_unwatched();
}

void OpenSearches::close_unused(Instant now, Duration longest_search) {
  std::erase_if(searches_, [&](const auto& one) {
    const Watched& watched = one.second;
    // Between two rounds, the slowest shard may take all its time, and wait for a lock or a leader before.
    const Duration kept = watched.search.step ? 2 * longest_search : longest_search / 16;
    return watched.used_at + kept < now || watched.search.index.expired();
  });
  forget_unwatched();
}

void OpenSearches::note_transaction(uint64_t transaction) {
  // More than a shard commits during the longest search.
  constexpr size_t kMaxWatchedTransactions = 32 * limits::kKiB;
  if (searches_.empty()) return;
  transactions_.push_back(transaction);
  if (transactions_.size() <= kMaxWatchedTransactions) return;
  const uint64_t middle = forgotten_ + transactions_.size() / 2;
  std::erase_if(searches_, [middle](const auto& one) { return one.second.first_position < middle; });
  forget_unwatched();
}

void OpenSearches::forget_unwatched() {
  uint64_t first = forgotten_ + transactions_.size();
  for (const auto& [search, watched] : searches_) first = std::min(first, watched.first_position);
  CHECK(first >= forgotten_);  // No search has lost a transaction that it watches.
  for (; forgotten_ < first; ++forgotten_) transactions_.pop_front();
}

}  // namespace mneme::search
