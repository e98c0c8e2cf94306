// Writes the keys that the source has dumped to the target.
#pragma once

#include "cmd/store/import/job.h"

namespace mneme::cmd::importing {

class Copier {
 public:
  // A value for `expected_keys`: no progress is shown, and the account gets only the refused keys.
  static constexpr uint64_t kUncounted = UINT64_MAX;
  // Without a target, the copier only updates the account. `expected_keys` is for the progress line; 0 if unknown.
  Copier(const Job& job, Target* target, uint64_t expected_keys)
      : target_(target),
        clock_(job.clock),
        account_(job.account),
        skips_unknown_types_(job.skips_unknown_types),
        expected_keys_(expected_keys) {}

  // Replaces keys that exist. A refused key is no error. Suspends.
  Result<void> copy(const Page& page);

 private:
  // Keys of one shard, for one transaction.
  struct Unit {
    std::vector<const DumpedKey*> keys;
    std::vector<const DumpedKey*> restored;  // The keys that are not in the MSET.
    std::string mset;                        // the encoded names and values of strings that do not expire
    uint64_t bytes = 0;
  };

  Result<void> write_units(const Page& page, const std::vector<Unit>& units);
  void put_unit(const Page& page, const Unit& unit, Commands& out) const;
  Result<void> copy_in_chunks(const Page& page, const DumpedKey& key);
  Result<void> write_chunk(uint32_t database, const Commands& chunk);
  std::string ttl_of(const Page& page, const DumpedKey& key) const;
  void record(const Page& page, const DumpedKey& key, const std::string& refusal);
  void show(size_t chunks) const;

  Target* target_;
  env::Clock& clock_;
  Account& account_;
  const bool skips_unknown_types_;
  const uint64_t expected_keys_;
};

// The keys are worth copying without their functions, so a failure is only a warning.
void load_library(Target& target, Account& account, std::string_view code);

}  // namespace mneme::cmd::importing
