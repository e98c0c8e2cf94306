#include "core/service/monitoring/saves.h"

#include <algorithm>

namespace mneme::node {

void Saves::begin() {
  last_s();
  for (const auto& [group, replica] : replicas_.all()) {
    wanted_[group] = replica->machine().applied();
    if (replica->checkpointer().index() < replica->machine().applied()) replica->checkpointer().ask();
  }
}

bool Saves::is_running() const {
  return std::ranges::any_of(wanted_, [&](const auto& wanted) {
    const replica::Replica* replica = replicas_.find(wanted.first);
    return replica != nullptr && replica->checkpointer().index() < wanted.second;
  });
}

int64_t Saves::last_s() {
  if (!wanted_.empty() && !is_running()) {
    wanted_.clear();
    last_s_ = env_.clock.wall().ms / 1000;
  }
  return last_s_;
}

}  // namespace mneme::node
