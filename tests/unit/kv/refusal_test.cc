// Tests how refusals are found in the error messages that sessions keep.
#include "core/kv/replies/refusal_messages.h"
#include "tests/test.h"
#include "tests/unit/kv/host.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

TEST_CASE("the sentences of released nodes give their refusals", "[kv]") {
  CHECK(refusal_in_reply("-TRYAGAIN not executed, because a key is locked by grant 17\r\n") ==
        Refusal{Refusal::kLocked, 17});
  CHECK(refusal_in_reply("-TRYAGAIN not executed, because it needs other shards\r\n").is(Refusal::kNeedsOtherShards));
  CHECK(refusal_in_reply("-TRYAGAIN not executed, because earlier commands of the batch took long\r\n")
            .is(Refusal::kDeferred));
  CHECK(refusal_in_reply("-EXPIRED the reply to number 3 of session 9 was acknowledged\r\n") ==
        Refusal{Refusal::kAcknowledged, 3, 9});
  CHECK(refusal_in_reply("-ERR command exceeded the limit of \r\n").is_over_budget());
  CHECK_FALSE(refusal_in_reply("-ERR command exceeded the limit of 5\r\n"));
  CHECK_FALSE(refusal_in_reply("+CLUSTERDOWN Hash slot not served\r\n"));
}

TEST_CASE("only a whole sentence is a refusal", "[kv]") {
  for (uint64_t seed = 1; seed <= 2000; ++seed) {
    const auto reason = static_cast<Refusal::Reason>(1 + seed % Refusal::kLastReason);
    const std::string sentence = error_message_of({reason, mix(seed) >> seed % 64, seed});
    INFO(sentence);
    REQUIRE(error_message_of(refusal_in_reply(error(sentence))) == sentence);
    std::string changed = sentence;
    changed.insert(mix(seed + 1) % (sentence.size() + 1), "x");
    REQUIRE_FALSE(refusal_in_reply(error(changed)));
  }
}

TEST_CASE("a session tells a refusal from a script's copy of its sentence", "[kv]") {
  const Refusal overrun{Refusal::kOverWork, 5};
  const auto kept = [&](const Refusal& refusal, uint32_t version) {
    UnitReplies replies;
    put_refusal(replies.buffer(), overrun);
    replies.end_reply(refusal);
    return encode_for_session(replies, rules_of(version), limits::kKiB);
  };
  CHECK(refusal_in_session(kept(overrun, kClusterVersion)) == overrun);
  CHECK_FALSE(refusal_in_session(kept({}, kClusterVersion)));
  CHECK(kept({}, 4) == kept(overrun, 4));  // released logs replay to their digests
  CHECK(kept(overrun, 4) == kept(overrun, kClusterVersion));
  CHECK(refusal_in_session("").is(Refusal::kReplyNotKept));
}
