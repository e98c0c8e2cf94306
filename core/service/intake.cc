#include "core/service/intake.h"

#include <utility>

namespace mneme::node {

namespace {
constexpr Duration kAdmissionCounts = 1s;
}

// A request of many arguments, or a transaction, shows its size only bit by bit. It keeps its place while it grows, so
// it ends before later ones have taken much.
void Intake::Ticket::queue(size_t bytes) {
  env::Clock& clock = intake_.env_.clock;
  bytes_ = bytes + bytes / 8;
  if (!place_) place_ = intake_.queue_.insert(intake_.queue_.end(), this);
  waits_ = true;
  for (intake_.admit(); waits_; intake_.admit())
    admitted_.wait_until(clock.timers(), clock.now() + kAdmissionCounts / 2, [this] { return !waits_; });
}

void Intake::remove(Ticket& ticket) {
  ticket.bytes_ = 0;
  if (const auto place = std::exchange(ticket.place_, std::nullopt)) queue_.erase(*place);
  admit();
}

void Intake::admit() {
  const Instant now = env_.clock.now();
  size_t ahead = 0;
  for (auto next = queue_.begin(); next != queue_.end();) {
    Ticket& ticket = **next;
    if (!ticket.waits_ && now >= ticket.counts_until_) {
      ticket.place_.reset();
      next = queue_.erase(next);
      continue;
    }
    if (ahead > 0 && ahead + ticket.bytes_ > most_bytes) return;
    if (std::exchange(ticket.waits_, false)) {
      ticket.counts_until_ = now + kAdmissionCounts;
      ticket.admitted_.notify_one();
    }
    ahead += ticket.bytes_;
    ++next;
  }
}

}  // namespace mneme::node
