#include "core/service/clients/intake.h"

#include <algorithm>
#include <utility>

namespace mneme::node {

namespace {
constexpr Duration kAdmissionCounts = 1s;
constexpr Duration kMaxSilence = 2s;
constexpr Duration kMaxSendingTime = 1min;
constexpr size_t kPassingShare = 4;
}  // namespace

// A request of many arguments, or a transaction, shows its size only gradually. It keeps its place while it grows, so
// it ends before later requests have taken much memory.
void Intake::Ticket::queue(size_t bytes) {
  env::Clock& clock = intake_.env_.clock;
  bytes_ = bytes + bytes / 8;
  if (!place_) place_ = intake_.queue_.insert(intake_.queue_.end(), this);
  waits_ = true;
  // A busy node may not have read its sockets for a while. So a client loses its room only if its time had run out
  // before this fiber's last wait.
  for (Instant due = clock.now() - kMaxSilence; waits_;) {
    std::list<Ticket*>& queue = intake_.queue_;
    if (*std::ranges::find(queue, true, &Ticket::waits_) == this) {
      std::erase_if(queue, [due](Ticket* other) {
        if (other->waits_ || other->keeps_room_until_ > due) return false;
        other->place_.reset();
        return true;
      });
    }
    intake_.admit();
    due = clock.now();
    admitted_.wait_until(clock.timers(), due + kAdmissionCounts / 2, [this] { return !waits_; });
  }
}

void Intake::Ticket::note_progress(size_t held, bool is_reading) {
  if (!is_reading) {
    keeps_room_until_ = kNever;
    return;
  }
  const Instant now = intake_.env_.clock.now();
  const auto percent = static_cast<int64_t>(100 * std::min(held, bytes_) / bytes_);
  keeps_room_until_ = std::min(now, admitted_at_ + kMaxSendingTime * percent / 100) + kMaxSilence;
  // The client has resumed, and its request is older than all that wait.
  if (!place_ && now < keeps_room_until_) place_ = intake_.queue_.insert(intake_.queue_.begin(), this);
}

void Intake::remove(Ticket& ticket) {
  ticket.bytes_ = 0;
  if (ticket.place_) queue_.erase(*ticket.place_);
  ticket.place_.reset();
  admit();
}

void Intake::admit() {
  const Instant now = env_.clock.now();
  size_t ahead = 0;     // counts against max_bytes
  size_t buffered = 0;  // counts against buffered_bytes
  size_t reserve = max_bytes / kPassingShare;
  for (Ticket* const next : queue_) {
    Ticket& ticket = *next;
    if (!ticket.waits_ && now >= ticket.admitted_at_ + kAdmissionCounts) {
      buffered += ticket.bytes_;
      continue;
    }
    const bool is_first = ahead == 0;
    ahead += ticket.bytes_;
    if (ticket.waits_ && buffered != 0 && buffered + ticket.bytes_ > buffered_bytes) continue;
    if (!is_first && ahead > max_bytes) {
      if (reserve < max_bytes / kPassingShare / 2) return;  // saves going through a long queue
      if (ticket.bytes_ > reserve) {
        buffered += ticket.waits_ ? 0 : ticket.bytes_;
        continue;
      }
      reserve -= ticket.bytes_;
    }
    buffered += ticket.bytes_;
    if (!ticket.waits_) continue;
    ticket.waits_ = false;
    ticket.admitted_at_ = now;
    ticket.keeps_room_until_ = kNever;
    ticket.admitted_.notify_one();
  }
}

}  // namespace mneme::node
