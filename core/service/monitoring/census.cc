#include "core/service/monitoring/census.h"

#include <utility>

namespace mneme::node {

std::shared_ptr<fiber::Promise<Census::Findings>> Census::request() {
  if (!pending_) pending_ = std::make_shared<fiber::Promise<Findings>>(requested_.scheduler());
  requested_.notify_one();
  return pending_;
}

void Census::run(const std::function<Findings()>& take) {
  for (;;) {
    requested_.wait_until([this] { return pending_ != nullptr; });
    Findings findings = take();
    std::exchange(pending_, nullptr)->set(std::move(findings));
  }
}

}  // namespace mneme::node
