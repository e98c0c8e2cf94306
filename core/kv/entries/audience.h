// The subscriptions of a cluster, as the log entry of a script has them. PUBLISH in the script takes its reply from
// there, so the reply is the same on all replicas and in each replay. core/service/notify/pubsub/survey.h gathers them.
//
// Format; integers are little-endian:
//
//   1 if the list is whole u8
//   number of channels u32; for each, ascending: channel_hash() u64, receivers u32
//   for each pattern: subscribers u32, the pattern with a 4-byte length in front
//
// A whole list has all subscriptions. Any other has no patterns, and only the channels to which the script is likely to
// publish, also those with 0 receivers; their numbers include the subscribers of matching patterns.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace mneme::kv {

struct Audience {
  static constexpr size_t kChannelBytes = 12;

  // Adds the subscriptions of an encoded list. Returns false if the list is malformed.
  bool add(std::string_view encoded);
  std::string encode() const;

  bool is_whole = false;
  std::map<uint64_t, uint32_t> channels;
  std::map<std::string, uint32_t, std::less<>> patterns;
};

uint64_t channel_hash(std::string_view channel, bool is_sharded);

// Computes the reply of PUBLISH or SPUBLISH from an encoded list, which may be empty or malformed. If the list does not
// tell, the reply is 1: a script that stops at 0 must not leave a subscriber without its messages. Adds the steps of
// pattern matching to `work`.
uint64_t receivers_in(std::string_view encoded, std::string_view channel, bool is_sharded, uint64_t& work);

}  // namespace mneme::kv
