#include "core/kv/events.h"

namespace mneme::kv {

std::optional<EventFilter> EventFilter::parse(std::string_view letters) {
  constexpr std::string_view kLetters = "Ag$lshzxetdnKE";
  constexpr std::string_view kAll = "g$lshzxetd";  // for which A stands
  if (letters.find_first_not_of(kLetters) != std::string_view::npos) return std::nullopt;
  const bool has_all = letters.contains('A') || kAll.find_first_not_of(letters) == std::string_view::npos;
  EventFilter filter;
  if (has_all) filter.text_ += 'A';
  for (const char letter : kLetters.substr(has_all ? 1 + kAll.size() : 1))
    if (letters.contains(letter)) filter.text_ += letter;
  return filter;
}

void EventQueue::add(EventClass type, std::string_view name, std::string_view key, uint8_t database) {
  if (!filter.wants(type)) return;
  if (bytes_ >= max_bytes_) {
    ++dropped_;
    return;
  }
  events_.push_back({name, std::string(key), database, filter.by_key(), filter.by_event()});
  bytes_ += events_.back().bytes();
}

void EventQueue::retract(std::string_view name, std::string_view key) {
  if (savepoint() > 0 && events_.back().name == name && events_.back().key == key) undo(savepoint() - 1);
}

void EventQueue::undo(size_t savepoint) {
  for (; events_.size() > committed_ + savepoint; events_.pop_back()) bytes_ -= events_.back().bytes();
}

void EventQueue::commit() {
  committed_ = events_.size();
  if (can_take() && on_commit) on_commit();
}

void EventQueue::commit_from(EventQueue& other) {
  dropped_ += other.take_dropped();
  while (other.can_take()) {
    Event event = other.take();
    if (bytes_ >= max_bytes_) {
      ++dropped_;
      continue;
    }
    bytes_ += event.bytes();
    events_.push_back(std::move(event));
  }
  commit();
}

Event EventQueue::take() {
  Event event = std::move(events_.front());
  events_.pop_front();
  --committed_;
  bytes_ -= event.bytes();
  return event;
}

}  // namespace mneme::kv
