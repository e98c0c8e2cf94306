#include "core/client/session.h"

#include "core/base/check.h"

namespace mneme::client {

uint64_t Session::take() {
  advanced_.wait_until([this] { return taken_ - acknowledged() < window_; });
  open_.insert(++taken_);
  return taken_;
}

void Session::done_with(uint64_t number) {
  const uint64_t before = acknowledged();
  CHECK(open_.erase(number) == 1);
  if (acknowledged() != before) advanced_.notify_all();
}

}  // namespace mneme::client
