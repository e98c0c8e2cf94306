#include "sim/store/grammar/variations.h"

#include <map>

namespace mneme::sim::grammar {

Variation variation_of(std::string_view name) {
  using enum Variation::Kind;
  static const std::map<std::string_view, Variation> kByName = {
      {"keys", {kOrder}},
      {"hgetall", {kOrderOfPairs}},
      {"hkeys", {kOrder}},
      {"hvals", {kOrder}},
      {"sdiff", {kOrder}},
      {"sinter", {kOrder}},
      {"smembers", {kOrder}},
      {"sunion", {kOrder}},
      {"ft.search", {kOrderInHits}},
      {"sort", {kTies}},
      {"sort_ro", {kTies}},

      {"randomkey", {kSample, "KEYS *"}},
      {"cluster|getkeysinslot", {kSample, "KEYS *"}},
      {"hrandfield", {kSample, "HGETALL KEY"}},
      {"srandmember", {kSample, "SMEMBERS KEY"}},
      {"zrandmember", {kSample, "ZRANGE KEY 0 -1 WITHSCORES"}},
      {"spop", {kTakenSample, "SMEMBERS KEY"}},

      {"scan", {kCursor}},
      {"hscan", {kCursor}},
      {"sscan", {kCursor}},
      {"zscan", {kCursor}},

      {"xadd", {kNewId}},

      {"ttl", {kSeconds}},
      {"expiretime", {kSeconds}},
      {"httl", {kSeconds}},
      {"hexpiretime", {kSeconds}},
      {"pttl", {kMilliseconds}},
      {"pexpiretime", {kMilliseconds}},
      {"hpttl", {kMilliseconds}},
      {"hpexpiretime", {kMilliseconds}},
      {"xinfo|consumers", {kMilliseconds}},
      {"xinfo|stream", {kMilliseconds}},
      {"xpending", {kMilliseconds}},

      {"dump", {kContent}},
      {"ft.info", {kContent}},
      {"json.debug|memory", {kContent}},
      {"memory|usage", {kContent}},
      {"object|encoding", {kContent}},

      {"object|freq", {kAll}},
      {"object|idletime", {kAll}},
  };
  const auto found = kByName.find(name);
  return found != kByName.end() ? found->second : Variation();
}

}  // namespace mneme::sim::grammar
