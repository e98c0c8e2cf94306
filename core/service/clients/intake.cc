#include "core/service/clients/intake.h"

#include <utility>

namespace mneme::node {

namespace {
constexpr Duration kAdmissionCounts = 1s;
constexpr size_t kPassingShare = 4;
}  // namespace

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
  size_t reserve = most_bytes / kPassingShare;
  for (auto next = queue_.begin(); next != queue_.end();) {
    Ticket& ticket = **next++;
    if (!ticket.waits_ && now >= ticket.counts_until_) {
      queue_.erase(*std::exchange(ticket.place_, std::nullopt));
      continue;
    }
    const bool is_first = std::exchange(ahead, ahead + ticket.bytes_) == 0;
    if (!is_first && ahead > most_bytes) {
      if (reserve < most_bytes / kPassingShare / 2) return;  // saves going through a long queue
      if (ticket.bytes_ > reserve) continue;
      reserve -= ticket.bytes_;
    }
    if (!std::exchange(ticket.waits_, false)) continue;
    ticket.counts_until_ = now + kAdmissionCounts;
    ticket.admitted_.notify_one();
  }
}

}  // namespace mneme::node
