// Sends the listings of a unit to all shards, while its transaction has locked them.
#pragma once

#include <functional>
#include <map>

#include "core/kv/transactions/private_run.h"
#include "core/replica/request.h"

namespace mneme::node {

using Lister = std::function<void(replica::Request& listing, Instant deadline)>;  // suspends

class LockedListings {
 public:
  // `list` outlives this object. `holder` is the transaction that has the shard locks.
  LockedListings(const Lister& list, const kv::TransactionId& holder, Instant deadline)
      : list_(list), holder_(holder), deadline_(deadline) {}

  // Both suspend. They return false if a shard has not answered, or no longer has the lock.
  bool read(replica::Request& listing) const;
  // Adds the reply to `answers`, and its size to `bytes`. The unit runs again after each new answer, so a SCAN also
  // fetches as many further pages as the unit has had.
  bool answer(kv::OutsideCall call, std::map<kv::OutsideCall, std::string>& answers, size_t& bytes,
              size_t max_bytes) const;

 private:
  const Lister& list_;
  const kv::TransactionId holder_;
  const Instant deadline_;
};

}  // namespace mneme::node
