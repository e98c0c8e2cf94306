#include "core/service/clients/denial_log.h"

#include <algorithm>
#include <tuple>

namespace mneme::node {

void DenialLog::add(Entry entry) {
  for (std::string* text : {&entry.object, &entry.user, &entry.client})
    if (text->size() > kMaxTextBytes) *text = text->substr(0, kMaxTextBytes);
  const auto subject = [](const Entry& one) { return std::tie(one.reason, one.context, one.object, one.user); };
  const auto same = std::ranges::find_if(
      entries_, [&](const Entry& old) { return entry.at < old.at + kGroupingTime && subject(old) == subject(entry); });
  if (same != entries_.end()) {
    entry.count += same->count;
    entries_.erase(same);
  }
  entries_.push_front(std::move(entry));
  if (entries_.size() > kMaxEntries) entries_.pop_back();
}

}  // namespace mneme::node
