// Reads the keys of a replica from its memory and its machine's files, without changing the run: no time passes, and
// the node's caches and descriptors are not used.
#pragma once

#include <memory>

#include "core/kv/state_machine.h"
#include "core/kv/stored/listing.h"
#include "sim/world/machine.h"

namespace mneme::sim {

class StoredState {
 public:
  // Both references outlive this object, and nothing else runs while it exists.
  StoredState(Machine& machine, const kv::StateMachine& state);
  ~StoredState();
  StoredState(const StoredState&) = delete;
  StoredState& operator=(const StoredState&) = delete;

  // The errors are those of files, as the machine's page cache shows them.
  // Visits the keys that exist, from `from` on, in byte order.
  Result<void> visit(std::string_view from, const kv::Listing::Visitor& visitor);
  // Compares all entries with the totals and the digest that the table has kept (kv::verify_entries()), and each record
  // in memory with its entry.
  Result<void> verify();

 private:
  Result<storage::Layers> layers();

  const kv::StateMachine& state_;
  std::unique_ptr<env::Disk> disk_;
  storage::FileStore files_;
};

}  // namespace mneme::sim
