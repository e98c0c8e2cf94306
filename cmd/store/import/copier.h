// Writes the keys that the source has dumped to the target, and keeps the account of an import.
#pragma once

#include "cmd/store/import/source.h"
#include "cmd/store/import/target.h"
#include "core/kv/commands/dump/contents.h"

namespace mneme::cmd::importing {

// A key that Mneme cannot hold.
struct RefusedKey {
  uint32_t database = 0;
  std::string name;
  std::string reason;
};

struct Account {
  std::map<uint32_t, uint64_t> keys_by_database;
  uint64_t keys = 0;
  uint64_t expiring_keys = 0;
  uint64_t bytes = 0;  // of names and payloads
  uint64_t refused_keys = 0;
};

class Copier {
 public:
  struct Observer {
    // `pieces`: written so far of a large key; 0 between such keys.
    std::function<void(const Account&, size_t pieces)> progressed;
    std::function<void(RefusedKey)> refused;
  };

  Copier(Target& target, env::Clock& clock, Observer observer)
      : target_(target), clock_(clock), observer_(std::move(observer)) {}

  // Replaces keys that exist. A refused key is no error. Suspends.
  Result<void> copy(const Page& page);
  const Account& account() const { return account_; }

 private:
  Result<void> restore(const Page& page, std::span<const DumpedKey* const> keys);
  Result<void> copy_in_pieces(const Page& page, const DumpedKey& key);
  Result<void> write_piece(uint32_t database, const Commands& piece);
  std::string ttl_of(const Page& page, const DumpedKey& key) const;
  void record(const Page& page, const DumpedKey& key, const std::string& refusal);

  Target& target_;
  env::Clock& clock_;
  Observer observer_;
  Account account_;
};

}  // namespace mneme::cmd::importing
