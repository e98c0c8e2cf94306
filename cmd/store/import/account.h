// What an import has copied or compared, and what it could not.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace mneme::cmd::importing {

inline constexpr std::string_view kLacksDefaultRules =
    "the user 'default' lacks restrictions that it has in the source; give it those with ACL SETUSER";

struct Account {
  static constexpr size_t kMaxListed = 1000;

  struct Defect {
    uint32_t database = 0;
    std::string key;
    std::string reason;
  };
  // Counts, lists and prints the defects of one kind.
  struct Defects {
    const char* verb;
    uint64_t count = 0;
    std::vector<Defect> listed;  // Only the first kMaxListed.

    void add(Defect defect);
    void add_once(Defect defect);  // Does nothing if the key is already listed.
  };

  std::map<uint32_t, uint64_t> keys_by_database;
  uint64_t keys = 0;
  uint64_t expiring_keys = 0;
  uint64_t expired_keys = 0;  // Keys of a file that were left out because they had expired.
  uint64_t bytes = 0;         // The total size of key names and payloads.
  uint64_t writes = 0;        // commands that were replayed
  uint64_t refetched_keys = 0;
  bool excludes_writers = false;  // between Job::prepare_copy() and end_copy()
  bool has_held_fields = false;
  bool source_evicts = false;
  std::set<std::string> users;  // Users created by this run, or by the runs that it continues.
  std::set<std::string> refused_users;
  bool lacks_default_rules = false;  // the source restricts the user `default` more than the cluster does
  uint64_t late_changes = 0;         // Changes on the source after the switch.
  Defects skipped{"is skipped"};
  Defects inexact{"may differ"};  // Only when importing a file.
  Defects refused{"is not copied"};
  Defects refused_writes{"lacks a write"};
  uint64_t earlier_gaps = 0;  // keys and writes that were refused in the runs which this one continues
  // Commands that the source has executed and Mneme lacks, with their number of calls.
  std::map<std::string, uint64_t> missing_commands;
  // The results of a comparison.
  uint64_t equal_keys = 0;
  uint64_t extra_keys = 0;  // Keys that only the cluster has.
  uint64_t differing_libraries = 0;
  Defects differing{"differs"};
  Defects uncompared{"is not compared"};

  uint64_t gaps() const { return refused.count + refused_writes.count + earlier_gaps; }
};

}  // namespace mneme::cmd::importing
