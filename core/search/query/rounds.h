// The messages of a search between the client's node and the shards.
//
// The client's node sends `mneme.searchround INDEX PERMISSIONS ROUND QUERY OPTIONS...` to all shards. PERMISSIONS are
// those of the user, or empty if everything is allowed. Each shard replies with an array of one bulk string, its
// *part*.
//
//   round   a shard                                   and replies with
//   open    takes a snapshot, and keeps it            its statistics if scores need them; otherwise as for rank
//   rank    ranks by the statistics of all shards     its best hits without content, up to a number of bytes. This
//                                                     round repeats until the page is known, so no offset is too deep
//   read    reads the keys of the page that it has    their content
//
// So the layout changes neither scores nor limits. A shard that has all slots usually finishes in the first round.
//
// A transaction over several shards is *torn* if one snapshot has its changes, and another gets them only later. It
// locks all its keys before it changes one, and each round waits for the locks that it meets. So in the second round,
// the shard that lacks the changes names the transaction as *late*. If no shard names one, nothing is torn. Otherwise
// the search opens again. From then on, each shard also names the transactions that it has *included* since the first
// snapshot, and only one that is both included and late is torn. A search that keeps finding such a transaction takes
// its snapshots under the locks of all shards, as KEYS does.
//
// Below cluster version 7, the request is `mneme.search INDEX PERMISSIONS QUERY OPTIONS...`. A shard ranks by its own
// statistics, and its part is only Results (results.h), with the content of all hits that could be on the page.
//
// Formats: the members in their order, as in results.h; a list begins with its length u32.
#pragma once

#include <optional>

#include "core/search/query/results.h"
#include "core/search/query/scoring.h"

namespace mneme::search {

inline constexpr std::string_view kRoundCommand = "mneme.searchround";
// The beginning of the error of a shard whose index is not complete yet.
inline constexpr std::string_view kStillBuilding = "TRYAGAIN the index is being built";

struct Round {
  enum class Kind : uint8_t { kOpen, kRank, kRead };

  Kind kind = Kind::kOpen;
  uint64_t search = 0;     // a random number, the same in all rounds
  uint64_t max_bytes = 0;  // Bounds the hits that a shard sends, but it sends at least one.
  // For kRank: how many hits of all shards the earlier rounds have brought, and the order and key of the last one.
  uint64_t known_hits = 0;
  std::string last_order;
  std::string last_key;
  ScoreStatistics statistics;
  // For kRead.
  std::vector<std::string_view> keys;
  bool closes = false;      // True if no further round follows, unless `is_checked` finds a torn transaction.
  bool is_checked = false;  // True if the replies to this round are checked for torn transactions.

  std::string encoded() const;
  static std::optional<Round> decode(std::string_view bytes);  // `bytes` must outlive the result.
};

// Names a state of a shard.
struct Snapshot {
  uint64_t layout = 0;  // a reshard makes new shards, whose logs begin again
  LogIndex entry;       // the last one that is applied

  bool operator==(const Snapshot&) const = default;
};

struct Part {
  enum class Kind : uint8_t {
    kLost,        // this replica does not have the snapshot, so the search must open again
    kStatistics,  // Only statistics, without hits.
    kSomeHits,    // The best hits; `max_bytes` has cut off the others.
    kAllHits,     // All hits that can matter for the page.
    kPage,        // The page with its content, from the only shard. The search is closed.
  };

  Kind kind = Kind::kLost;
  Snapshot snapshot;
  LogIndex watched_from;               // The list of included transactions is complete from this entry on.
  std::vector<uint64_t> transactions;  // for kOpen the included ones, otherwise the late ones
  ScoreStatistics statistics;
  std::string_view results;  // the rest of the bytes

  std::string encoded_head() const;                    // without the results
  static Result<Part> decode(std::string_view bytes);  // `bytes` must outlive the result.
};

}  // namespace mneme::search
