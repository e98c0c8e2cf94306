// The clients of a node, and the connections that wait for a place among them. Connection
// (core/service/frontend/connection.h) adds and removes both. Nothing here suspends.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/env/env.h"

namespace mneme::node {

struct Client;

class ClientTable {
 public:
  // All references outlive the table.
  ClientTable(Env& env, const Config& config, const Identity& identity, const MapCache& map)
      : env_(env), config_(config), identity_(identity), map_(map) {}

  // The high bits of a client's id name its node, so behind a load balancer no id means another node's client.
  static constexpr unsigned kNumberBits = 40;
  static NodeId node_of(uint64_t id) { return NodeId((id >> kNumberBits) + 1); }

  // Gives the client a place and an id. Returns false if no place is free.
  [[nodiscard]] bool add(Client& client);
  // Frees the client's place, and sets its id to 0.
  void remove(Client& client);

  // Pairs of id and Client*, ascending.
  auto begin() const { return by_id_.begin(); }
  auto end() const { return by_id_.end(); }
  size_t size() const { return by_id_.size(); }
  Client* find(uint64_t id) const;  // Returns null if there is no such client.

  // The maximum number of clients: Config::max_clients, or fewer if the process may not have enough file descriptors
  // for them and for the node itself.
  size_t places() const;
  // Fails with kInvalid if the limit of descriptors leaves no place for a client. Logs a warning if it leaves fewer
  // than Config::max_clients.
  Result<void> check_descriptors() const;

  // Connections that were accepted without a place.
  void add_unplaced(std::shared_ptr<env::Stream> stream) { unplaced_.push_back(std::move(stream)); }
  void remove_unplaced(const std::shared_ptr<env::Stream>& stream) { std::erase(unplaced_, stream); }
  size_t unplaced() const { return unplaced_.size(); }
  // If too many wait, removes and returns the oldest, which the caller must close. Otherwise returns null.
  std::shared_ptr<env::Stream> take_excess();

 private:
  size_t own_descriptors() const;

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  const MapCache& map_;
  std::map<uint64_t, Client*> by_id_;
  uint64_t last_id_ = 0;
  std::vector<std::shared_ptr<env::Stream>> unplaced_;  // oldest first
};

// How many sorted files the node may keep open for reading.
size_t descriptors_for_files(const Config& config, const Tuning& tuning);

}  // namespace mneme::node
