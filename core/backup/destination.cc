#include "core/backup/destination.h"

#include <algorithm>

namespace mneme::backup {

void Destination::trust_last_generation() {
  if (!earlier()) return;
  for (const storage::FileInfo& file : earlier()->files()) trusted_.insert(file.number);
}

bool Destination::is_good(const Catalogue& generation) {
  return generation.keys() > 0 && generation.check_complete() &&
         std::ranges::all_of(generation.files(), [this](const storage::FileInfo& file) { return is_intact(file); });
}

Result<size_t> Destination::thin(const std::vector<std::string>& kept) {
  TRY(read_earlier());  // after a failed commit(), either catalogue may be in place
  const Catalogue& stored = *earlier();
  const auto is_due = [&](const std::string& encoded) { return std::ranges::count(kept, encoded) == 0; };
  if (std::ranges::none_of(stored.earlier, is_due)) return 0;
  Catalogue thinned = TRY(stored.only_generation(0));
  bool has_good = is_good(thinned);
  for (const std::string& encoded : stored.earlier) {
    const bool is_last_good = !has_good && is_good(TRY(Catalogue::decode(encoded)));
    has_good |= is_last_good;
    if (is_last_good || !is_due(encoded)) thinned.earlier.push_back(encoded);
  }
  const size_t removed = stored.earlier.size() - thinned.earlier.size();
  if (removed == 0) return 0;
  TRY(shrink_to(thinned));
  TRY(read_earlier());
  trusted_.clear();
  return removed;
}

}  // namespace mneme::backup
