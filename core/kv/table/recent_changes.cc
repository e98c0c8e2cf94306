#include "core/kv/table/recent_changes.h"

#include <algorithm>

#include "core/base/bytes.h"
#include "core/store/limits.h"

namespace mneme::kv {

std::string ChangeList::encode(bool with_databases) const {
  std::string bytes;
  Writer out(bytes);
  out.id(last);
  out.u32(slots);
  out.u8(is_complete ? 1 : 0);
  for (const Change& change : changes) {
    out.id(change.index);
    out.u64(change.writer);
    const int scope_of_key =
        with_databases && change.database && *change.database <= UINT8_MAX - 2 ? 2 + *change.database : 0;
    out.u8(change.key ? scope_of_key : 1);
    out.blob(change.key.value_or(""));
  }
  return bytes;
}

std::optional<ChangeList> ChangeList::decode(std::string_view bytes) {
  Reader in(bytes);
  ChangeList list{in.id<LogIndex>(), in.u32(), in.u8() != 0};
  while (in.ok() && !in.at_end()) {
    Change& change = list.changes.emplace_back(Change{in.id<LogIndex>(), in.u64()});
    const uint8_t scope = in.u8();
    if (scope >= 2) change.database = scope - 2;
    if (const std::string_view key = in.blob(); scope != 1) change.key = key;
  }
  return in.ok() ? std::optional(std::move(list)) : std::nullopt;
}

void RecentChanges::add(const EntryClock& clock, std::optional<std::string_view> key, size_t max_bytes,
                        std::optional<uint8_t> database, bool has_expired) {
  if (!is_on()) return;
  std::deque<Kept>& kept = *kept_;
  ChangeList::Change change{clock.index(), has_expired ? 0 : writer, std::optional<std::string>(key), database};
  bytes_ += kept.emplace_back(Kept{std::move(change), clock.log_time_ms()}).bytes();
  // The newest change stays whatever its age, because log time leaps when an idle shard gets an entry.
  while (bytes_ > max_bytes || (kept.size() > 1 && kept.front().at_ms + kKeptMs < clock.log_time_ms())) {
    if (kept.front().change.index > asked_up_to_) {
      *this = {};
      return;
    }
    complete_after_ = std::max(*complete_after_, kept.front().change.index);
    bytes_ -= kept.front().bytes();
    kept.pop_front();
  }
}

ChangeList RecentChanges::after(LogIndex index, const EntryClock& clock) {
  if (!is_on()) {
    complete_after_ = clock.index();
    kept_.emplace();
  }
  asked_up_to_ = LogIndex(clock.index().value - (clock.in_entry() ? 1 : 0));
  ChangeList list{.last = asked_up_to_, .is_complete = index >= *complete_after_ || index >= asked_up_to_};
  if (!list.is_complete) return list;
  auto next = std::ranges::upper_bound(*kept_, index, {}, [](const Kept& one) { return one.change.index; });
  for (; next != kept_->end() && next->change.index <= list.last; ++next) list.changes.push_back(next->change);
  return list;
}

}  // namespace mneme::kv
