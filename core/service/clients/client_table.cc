#include "core/service/clients/client_table.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/service/clients/client.h"
#include "core/store/tuning.h"

namespace mneme::node {

bool ClientTable::add(Client& client) {
  if (size() >= places()) return false;
  // A joining node has no id yet, and must not use the client ids of node 1. This value keeps ids exact in a double.
  constexpr uint64_t kNodeWithoutId = 1 << 12;
  client.id = ((identity_.node ? identity_.node.value : kNodeWithoutId) - 1) << kNumberBits | ++last_id_;
  by_id_[client.id] = &client;
  return true;
}

void ClientTable::remove(Client& client) {
  by_id_.erase(client.id);
  client.id = 0;
}

Client* ClientTable::find(uint64_t id) const {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : found->second;
}

std::shared_ptr<env::Stream> ClientTable::take_excess() {
  if (unplaced_.size() <= env_.tuning.unplaced_connections) return nullptr;
  std::shared_ptr<env::Stream> oldest = unplaced_.front();
  unplaced_.erase(unplaced_.begin());
  return oldest;
}

size_t ClientTable::own_descriptors() const {
  const size_t nodes = std::max(config_.cluster.size(), map_.map().nodes().size());
  return limits::kOwnDescriptors + config_.reserved_descriptors +
         std::max<size_t>(nodes, 1) * limits::kDescriptorsPerNode;
}

size_t ClientTable::places() const {
  const size_t limit = config_.max_descriptors;
  if (limit == 0) return config_.max_clients;
  const size_t own = own_descriptors();
  return std::min(config_.max_clients, limit > own ? limit - own : 0);
}

size_t descriptors_for_files(const Config& config, const Tuning& tuning) {
  const size_t for_others = config.max_clients + config.reserved_descriptors + limits::kOwnDescriptors +
                            limits::kMaxClusterNodes * limits::kDescriptorsPerNode;
  const bool has_spare = config.max_descriptors == 0 || config.max_descriptors >= for_others + tuning.open_files;
  return has_spare ? tuning.open_files : std::min(tuning.open_files, limits::kOwnSortedFiles);
}

Result<void> ClientTable::check_descriptors() const {
  if (places() == config_.max_clients) return {};
  std::string message = fmt::format(
      "the limit of {} open files leaves room for {} clients, because the node needs {} itself; for --max-clients {}, "
      "raise it to {} (ulimit -n, or LimitNOFILE of systemd)",
      config_.max_descriptors, places(), own_descriptors(), config_.max_clients,
      own_descriptors() + config_.max_clients);
  if (places() == 0) return fail(ErrorCode::kInvalid, std::move(message));
  env::log_event(env_.trace, {env::TraceEvent::kRoutine}, env::Level::kWarn, "node", "{}", message);
  return {};
}

}  // namespace mneme::node
