#include "core/kv/machine/prefetcher.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

TEST_CASE("prefetching changes neither state nor replies, whatever the payloads") {
  SplitMix chance(7);
  Prefetcher prefetcher;
  Driver prefetched;
  Driver plain;
  for (uint64_t entry = 1; entry <= 3000; ++entry) {
    Batch batch(static_cast<int64_t>(entry));
    for (uint64_t commands = 1 + chance.below(6); commands > 0; --commands) {
      const std::string key = "key:" + std::to_string(chance.below(9000));
      if (chance.one_in(10))
        batch.add({"DEL", key});
      else if (chance.one_in(10))
        batch.add({"DBSIZE"});
      else
        batch.add({"SET", key, std::to_string(entry)});
    }
    const std::string payload = batch.finish();
    // Add the payload so often that the prefetcher gets full, and add truncated payloads and garbage. Without finish(),
    // the keys of earlier entries stay in the prefetcher.
    auto add = [&](std::string_view bytes) { prefetcher.add(prefetched.machine().table(), bytes); };
    for (uint64_t times = chance.below(40); times > 0; --times) add(payload);
    if (chance.one_in(3)) add(std::string_view(payload).substr(0, chance.below(payload.size())));
    if (chance.one_in(3)) add("no batch");
    if (!chance.one_in(4)) prefetcher.finish();
    REQUIRE(prefetched.apply(payload).replies == plain.apply(payload).replies);
    REQUIRE(prefetched.machine().digest() == plain.machine().digest());
  }
  CHECK(prefetched.machine().table().totals().keys > 4096);
}
