// Reads keys of several shards as of one moment, without locks: MGET, EXISTS and TOUCH.
//
//   OptimisticRead read(request, map);
//   read.first_round(requests);    // send them. Each shard: a token for its keys, then its part of the command
//   read.second_round(requests);   // send them. Each shard: whether those keys have changed since
//   read.finish(reply_bytes);      // kDone: the request has its reply
//
// If no key has changed, all had their values between the two rounds. Both rounds wait at locks, so a transaction that
// has committed is seen on all shards. Pure.
#pragma once

#include "core/service/routing/scatter.h"

namespace mneme::node {

class OptimisticRead {
 public:
  OptimisticRead(replica::Request& whole, const shard::Map& map);  // `whole` outlives this object

  void first_round(std::vector<replica::Request*>& requests);   // appends them
  void second_round(std::vector<replica::Request*>& requests);  // the same; none if the first has failed

  enum class Result : uint8_t {
    kDone,
    kChanged,  // or locked
    kFailed,   // a shard has not answered, or was split
  };
  Result finish(size_t reply_bytes);

 private:
  static Result result_of(const replica::Request& request);
  Result result_of_first_round();

  Scatter scatter_;
  std::deque<replica::Request> tokens_;  // one for each part
  std::deque<replica::Request> checks_;
};

}  // namespace mneme::node
