// Keyspace notifications: which events are wanted, and those that wait to be published.
//
// Commands add to the UnitEvents of their unit with Store::notify(). After its commit these move through an EventQueue
// to core/service/notify/pubsub/notifier.h. Events are no replicated state: each node collects them by its own filter,
// so nothing here may influence a reply, the work of a script or a digest.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/store/recount.h"

namespace mneme::kv {

// The value of each class is its letter in notify-keyspace-events.
enum class EventClass : char {
  kGeneric = 'g',
  kString = '$',
  kList = 'l',
  kSet = 's',
  kHash = 'h',
  kSortedSet = 'z',
  kExpired = 'x',
  kEvicted = 'e',
  kStream = 't',
  kModule = 'd',  // JSON
  kNew = 'n',
};

// A value of notify-keyspace-events.
class EventFilter {
 public:
  static constexpr std::string_view kHint = "Use 'Ag$lshzxeKEtdn'; 'm' (keymiss) is not supported.";
  static std::optional<EventFilter> parse(std::string_view letters);

  const std::string& text() const { return text_; }  // The form that CONFIG GET shows.
  bool is_on() const { return text_.ends_with('K') || by_event(); }
  bool by_key() const { return text_.contains('K'); }
  bool by_event() const { return text_.ends_with('E'); }
  bool wants(EventClass type) const {
    return text_.contains(static_cast<char>(type)) || (text_.starts_with('A') && type != EventClass::kNew);
  }

 private:
  std::string text_;
};

struct Event {
  std::string name;
  std::string key;
  uint8_t database = 0;
  bool by_key = false;  // This and `by_event` copy the filter's setting at the time of the event.
  bool by_event = false;
  EventClass type = EventClass::kGeneric;

  size_t bytes() const { return sizeof(Event) + key.size(); }
};

class UnitEvents {
 public:
  // `filter` outlives the calls of add(). Events beyond `max_bytes` are dropped.
  void listen(const EventFilter& filter, size_t max_bytes) {
    filter_ = &filter;
    max_bytes_ = max_bytes;
  }

  void add(EventClass type, std::string_view name, std::string_view key, uint8_t database);
  void retract(std::string_view name, std::string_view key);  // Removes the last event if it has this name and key.
  size_t size() const { return events_.size(); }
  const std::vector<Event>& all() const { return events_; }
  void undo(size_t kept);  // Removes all events but the first `kept`.

 private:
  friend class EventQueue;

  const EventFilter* filter_ = nullptr;
  size_t max_bytes_ = 0;
  std::vector<Event> events_;
  size_t bytes_ = 0;
  uint64_t dropped_ = 0;
};

class EventQueue {
 public:
  // Events beyond `max_bytes` are dropped. The queue keeps its size in `bytes`, which must start at 0 and outlive the
  // queue.
  EventQueue(size_t max_bytes, size_t& bytes) : max_bytes_(max_bytes), bytes_(bytes) {}

  EventFilter filter;
  std::function<void()> on_commit;  // Called when there are events to take. Must not suspend.

  void commit_from(UnitEvents& unit);  // Moves all events of `unit` into the queue.
  bool can_take() const { return !events_.empty(); }
  Event take();
  uint64_t take_dropped() { return std::exchange(dropped_, 0); }

 private:
  friend Recount;

  std::deque<Event> events_;
  size_t max_bytes_;
  size_t& bytes_;
  uint64_t dropped_ = 0;
};

}  // namespace mneme::kv
