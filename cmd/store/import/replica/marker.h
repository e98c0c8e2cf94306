// The state of an import that replays writes, as the value of a key of the cluster. There is one for each master.
//
//   SERIAL OFFSET DATABASE GAPS HISTORY    as text; a marker of release cead539 ends here
//   '\n', u8: 1 for has_held_fields, plus 2 for lacks_default_rules
//   u32 n, n times blob user
//   u32 n, n times blob host and u16 port of a peer
//   to the end: u32 database and blob name of a stale key
#pragma once

#include <set>

#include "cmd/store/import/replica/write.h"
#include "core/env/network.h"
#include "core/kv/upkeep/eviction.h"

namespace mneme::cmd::importing {

inline constexpr std::string_view kMarkerPrefix = "mneme:import:position";
static_assert(kMarkerPrefix.starts_with(kv::kImportPrefix));
inline constexpr uint32_t kMarkerDatabase = limits::kDatabases - 1;
[[nodiscard]] inline bool is_marker(uint32_t database, std::string_view key) {
  return database == kMarkerDatabase && key.starts_with(kMarkerPrefix);
}

struct Position {
  std::string history;  // The source's replication id. If empty, no other import can continue here.
  int64_t offset = 0;
  uint32_t database = 0;  // The database that the source's commands have selected.

  bool operator==(const Position&) const = default;
};

struct Marker {
  uint64_t serial = 0;  // makes each value unique
  Position position;
  uint64_t gaps = 0;  // keys and writes that the cluster lacks for good
  bool has_held_fields = false;
  std::set<std::string> users;      // The users that the import has created.
  std::vector<env::Address> peers;  // see MasterWatch
  std::vector<KeyName> stale;
  bool lacks_default_rules = false;  // see Account

  std::string encode() const;
  static Marker decode(std::string_view value);  // a malformed value gives an empty history
  bool operator==(const Marker&) const = default;
};

}  // namespace mneme::cmd::importing
