#include "core/kv/effects/events.h"

#include "core/base/bytes.h"

namespace mneme::kv {

std::optional<EventFilter> EventFilter::parse(std::string_view letters) {
  constexpr std::string_view kLetters = "Ag$lshzxetdnKE";
  constexpr std::string_view kAll = "g$lshzxetd";  // The letters that 'A' stands for.
  if (letters.find_first_not_of(kLetters) != std::string_view::npos) return std::nullopt;
  const bool has_all = letters.contains('A') || kAll.find_first_not_of(letters) == std::string_view::npos;
  EventFilter filter;
  if (has_all) filter.text_ += 'A';
  for (const char letter : kLetters.substr(has_all ? 1 + kAll.size() : 1))
    if (letters.contains(letter)) filter.text_ += letter;
  return filter;
}

void UnitEvents::add(EventClass type, std::string_view name, std::string_view key, uint8_t database) {
  if (!filter_->wants(type)) return;
  if (bytes_ >= max_bytes_) {
    ++dropped_;
    return;
  }
  events_.push_back({std::string(name), std::string(key), database, filter_->by_key(), filter_->by_event(), type});
  bytes_ += events_.back().bytes();
}

void UnitEvents::retract(std::string_view name, std::string_view key) {
  if (size() > 0 && events_.back().name == name && events_.back().key == key) undo(size() - 1);
}

void UnitEvents::undo(size_t kept) {
  constexpr size_t kKeptCapacity = 16;
  for (; events_.size() > kept; events_.pop_back()) bytes_ -= events_.back().bytes();
  if (kept > 0) return;
  reuse(events_, kKeptCapacity);
  bytes_ = dropped_ = 0;
}

void EventQueue::commit_from(UnitEvents& unit) {
  dropped_ += unit.dropped_;
  for (Event& event : unit.events_) {
    if (bytes_ >= max_bytes_) {
      ++dropped_;
      continue;
    }
    bytes_ += event.bytes();
    events_.push_back(std::move(event));
  }
  unit.undo(0);
  if (can_take() && on_commit) on_commit();
}

Event EventQueue::take() {
  Event event = std::move(events_.front());
  events_.pop_front();
  bytes_ -= event.bytes();
  return event;
}

}  // namespace mneme::kv
