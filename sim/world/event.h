// Events of the simulated world, and the queue that orders them by virtual time.
//
// An Event is a member of the object that it concerns: a connection's pipe, a disk operation, a clock.
//
//   struct Wake : Event { void happen() override { ... } };
//   queue.schedule(wake, at);   // Event::happen() runs at `at`; schedule() again moves the event
//
// The queue owns no events. Destroying an event cancels it. Events with equal times happen in the order in which they
// were scheduled, unless a schedule search reorders them (schedule.h).
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "core/base/check.h"

namespace mneme::sim {

class EventQueue;

// The values are part of every trace hash.
enum class EventKind : uint8_t {
  kTimer = 1,
  kDelivery,
  kConnection,
  kDisk,
  kFault,
  kBoot,
  kFiber,   // a fiber resumes; never in the queue
  kOutput,  // a process writes to a stream; never in the queue
  kJob,
};

// Virtual nanoseconds since the beginning of the run. Processes never see world time, only their machine's clocks.
using WorldTime = int64_t;
inline constexpr WorldTime kMillisecond = 1'000'000;

class Event {
 public:
  Event(EventKind kind, uint32_t actor) : actor_(actor), kind_(kind) {}
  virtual ~Event();
  Event(const Event&) = delete;
  Event& operator=(const Event&) = delete;

  virtual void happen() = 0;
  // The name of the task to which this event belongs (Schedule::Task::name).
  virtual uint64_t task() const { return (static_cast<uint64_t>(kind_) << 32) + actor_; }
  bool scheduled() const { return queue_ != nullptr; }
  WorldTime at() const { return at_; }
  uint32_t actor() const { return actor_; }  // number of the machine that the event reaches; 0: the world itself
  EventKind kind() const { return kind_; }
  void set_actor(uint32_t actor) { actor_ = actor; }
  bool before(const Event& other) const { return at_ != other.at_ ? at_ < other.at_ : order_ < other.order_; }

 private:
  friend class EventQueue;
  EventQueue* queue_ = nullptr;
  WorldTime at_ = 0;
  uint64_t order_ = 0;
  uint32_t position_ = 0;
  uint32_t actor_;
  EventKind kind_;
};

// Rounds a time up to the next of the instants, 16 us apart, at which messages arrive and disks answer. So if something
// small is left out of a run, what follows is not late by a few nanoseconds for the rest of the run.
constexpr WorldTime next_instant(WorldTime at) {
  constexpr WorldTime kApart = WorldTime{1} << 14;
  return (at + kApart - 1) / kApart * kApart;
}

class EventQueue {
 public:
  EventQueue() = default;
  ~EventQueue() {
    for (Slot& slot : heap_) slot.event->queue_ = nullptr;
  }
  EventQueue(const EventQueue&) = delete;
  EventQueue& operator=(const EventQueue&) = delete;

  bool empty() const { return heap_.empty(); }
  WorldTime next() const { return heap_.front().at; }
  // Moves the event if it is already scheduled.
  void schedule(Event& event, WorldTime at) {
    if (event.queue_) cancel(event);
    event.queue_ = this;
    event.at_ = at;
    event.order_ = ++scheduled_;
    heap_.push_back({at, event.order_, &event});
    sift_up(heap_.size() - 1);
  }
  void cancel(Event& event) {
    if (!event.queue_) return;
    MNEME_CHECK(event.queue_ == this);
    event.queue_ = nullptr;
    size_t position = event.position_;
    Slot last = heap_.back();
    heap_.pop_back();
    if (last.event == &event) return;
    place(last, position);
    sift_up(position);
    sift_down(last, last.event->position_);
  }
  // Sets `events` to all events with at() <= until, in order. They stay in the queue.
  void due(WorldTime until, std::vector<Event*>& events) const {
    events.clear();
    if (!heap_.empty() && heap_.front().at <= until) events.push_back(heap_.front().event);
    for (size_t i = 0; i < events.size(); ++i) {
      const size_t first = 4 * size_t{events[i]->position_} + 1;
      for (size_t child = first; child < first + 4 && child < heap_.size(); ++child)
        if (heap_[child].at <= until) events.push_back(heap_[child].event);
    }
    std::sort(events.begin(), events.end(), [](const Event* a, const Event* b) { return a->before(*b); });
  }
  // Moves all events of `actor` that are due exactly at `from` to `to`, and keeps their order.
  void move(uint32_t actor, WorldTime from, WorldTime to) {
    std::vector<Event*> moved;
    for (const Slot& slot : heap_)
      if (slot.at == from && slot.event->actor() == actor) moved.push_back(slot.event);
    std::sort(moved.begin(), moved.end(), [](const Event* a, const Event* b) { return a->before(*b); });
    for (Event* event : moved) schedule(*event, to);
  }
  Event& pop() {
    Event& event = *heap_.front().event;
    event.queue_ = nullptr;
    const Slot last = heap_.back();
    heap_.pop_back();
    if (!heap_.empty()) sift_down(last, 0);
    return event;
  }

 private:
  struct Slot {
    WorldTime at;
    uint64_t order;
    Event* event;
    bool operator<(const Slot& other) const { return at != other.at ? at < other.at : order < other.order; }
  };
  void place(const Slot& slot, size_t position) {
    heap_[position] = slot;
    slot.event->position_ = static_cast<uint32_t>(position);
  }
  void sift_up(size_t position) {
    Slot slot = heap_[position];
    while (position > 0) {
      size_t parent = (position - 1) / 4;
      if (!(slot < heap_[parent])) break;
      place(heap_[parent], position);
      position = parent;
    }
    place(slot, position);
  }
  // Places `slot` at `position` or below; the entry at `position` is free.
  void sift_down(const Slot& slot, size_t position) {
    const size_t size = heap_.size();
    for (;;) {
      size_t first = 4 * position + 1;
      if (first >= size) break;
      size_t best = first;
      for (size_t child = first + 1; child < first + 4 && child < size; ++child)
        if (heap_[child] < heap_[best]) best = child;
      if (!(heap_[best] < slot)) break;
      place(heap_[best], position);
      position = best;
    }
    place(slot, position);
  }

  std::vector<Slot> heap_;  // 4-ary min-heap
  uint64_t scheduled_ = 0;  // calls of schedule() so far; the order of events with equal times
};

inline Event::~Event() {
  if (queue_) queue_->cancel(*this);
}

}  // namespace mneme::sim
