// A built-in client: writes each value only once, reads, and adds both to the history. helper.py has the same workload.
//
// A client follows redirections, and stays with a node until an operation fails there. So it also finds a master among
// read-only replicas.
#pragma once

#include "sim/guest/clients/history.h"
#include "sim/guest/launch/launcher.h"

namespace mneme::sim::guest {

// The share of operations that write a new key, which nobody overwrites. The others write or read shared keys.
int64_t percent_of_new_keys(const Scenario& scenario);

class BuiltInClient {
 public:
  // `number` counts from 1. The references outlive this object.
  BuiltInClient(Env& env, uint32_t number, const Scenario& scenario, Launcher& launcher, PrintedHistory& history)
      : env_(env), number_(number), scenario_(scenario), launcher_(launcher), history_(history) {}

  // Suspends until it is cancelled.
  [[noreturn]] void work();
  // Reads the keys from a node that accepts a write. Returns false if an operation fails. Suspends.
  bool read_back(const std::vector<std::string>& keys);
  // Reads the keys from this node, and follows its redirections. Adds nothing to the history. Suspends.
  Result<std::vector<std::string>> values_at(const env::Address& node, const std::vector<std::string>& keys);

 private:
  bool perform(const KeyRequest& request);
  KeyReply ask_any_node(KeyRequest request);
  KeyReply ask(const KeyRequest& request);
  env::Address by_name(env::Address address) const;

  Env& env_;
  const uint32_t number_;
  const Scenario& scenario_;
  Launcher& launcher_;
  PrintedHistory& history_;
  std::optional<env::Address> node_;  // The node that answered last. If empty, the client picks a random one.
  std::map<env::Address, std::unique_ptr<env::Stream>> streams_;
};

}  // namespace mneme::sim::guest
