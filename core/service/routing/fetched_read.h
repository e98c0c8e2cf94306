// Reads several shards as of one moment, without locks. It takes commands that name their keys, or one listing.
//
//   FetchedRead read(reads, map);
//   read.first_round();    // send these. Each shard: a token for its keys, then its part of the commands
//   read.second_round();   // send these. Each shard: whether those keys have changed since
//   read.finish(...);      // kDone: the reads have their replies
//
// If no key has changed, all had their values between the two rounds. Both rounds wait at locks, so a transaction that
// has committed is seen on all shards. snapshot_reads.h does the same with the replicas of this node. Pure.
#pragma once

#include <deque>
#include <list>
#include <vector>

#include "core/service/routing/scatter.h"
#include "core/service/routing/waves.h"

namespace mneme::node {

class FetchedRead {
 public:
  FetchedRead(Requests reads, const shard::Map& map);  // the requests outlive this object

  // The requests are routed by that map, and must not be sent under another.
  std::vector<replica::Request*> first_round();
  std::vector<replica::Request*> second_round();  // none if the first has failed

  enum class Result : uint8_t {
    kDone,
    kChanged,  // A key has changed, or is locked.
    kFailed,   // a shard has not answered, or was split
  };
  // Unless the result is kDone, the reads are kNotDone. `pick`: see Scatter.
  Result finish(uint64_t pick, size_t reply_bytes);

 private:
  static Result result_of(const replica::Request& request);
  Result result_of_first_round() const;
  bool is_listing() const { return reads_.front()->spec->lists(); }
  bool needs_checks() const;

  const Requests reads_;
  std::list<Scatter> scatters_;           // One for each read that needs several shards.
  std::vector<replica::Request*> parts_;  // their parts, and the other reads
  std::deque<replica::Request> tokens_;   // one for each shard and database
  std::deque<replica::Request> checks_;   // one for each token
};

}  // namespace mneme::node
