// Is told which keys the replicas of a node change, so that clients can wait for keys (notify/blocking).
#pragma once

#include <cstdint>

namespace mneme::replica {

// No function suspends.
class KeyListener {
 public:
  // If this returns false, the other functions need not be called.
  virtual bool has_waiters() const = 0;
  // A key with this kv::hash_of_key() was written or deleted, in some database. Must not use the replica.
  virtual void changed(uint64_t key_hash) = 0;
  virtual void changed_all() = 0;
  // Follows the changes of an entry, before its call is settled. May use Replica::peek().
  virtual void entry_applied() = 0;

 protected:
  ~KeyListener() = default;
};

}  // namespace mneme::replica
