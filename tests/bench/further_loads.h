// Loads that requests.cc times beside those of application_loads.h, and whose steps no test counts.
#pragma once

#include "tests/bench/application_loads.h"

namespace mneme::bench {

inline constexpr std::string_view kJsonLua =
    "local job = cjson.decode(ARGV[1]) job.attempts = job.attempts + 1 "
    "return redis.call('SET', KEYS[1], cjson.encode(job))";

// About 1 kB.
inline const std::string& job_as_json() {
  static const std::string job = [] {
    std::string text = R"({"attempts":0,"queue":"mail","items":[)";
    for (int item = 0; item < 14; ++item)
      text +=
          R"({"id":)" + std::to_string(1000 + item) + R"(,"name":"item","price":12.5,"tags":["new","red"],"ok":true},)";
    text.back() = ']';
    return text + '}';
  }();
  return job;
}

template <size_t kBytes>
RoundTrip set_one(RequestDraw draw, size_t /*nth*/) {
  return RoundTrip{true}.add({"SET", draw.key("value:"), value_of(kBytes)});
}

inline RoundTrip set_many(RequestDraw draw, size_t /*nth*/) {
  std::vector<std::string> words{"MSET"};
  for (uint64_t key = 0; key < 20; ++key)
    words.insert(words.end(), {draw.key("key:", key), std::string(value_of(100))});
  return RoundTrip{true}.add(std::vector<std::string_view>(words.begin(), words.end()));
}

inline RoundTrip work_in_one_pipeline(RequestDraw draw, size_t /*nth*/) {
  RoundTrip all{.writes = true, .commands = 3};
  for (size_t step = 0; step < all.commands; ++step) all.bytes += work_on_job(draw, step).bytes;
  return all;
}

inline constexpr ApplicationLoad kFurtherLoads[] = {
    {"SET of 100 bytes", 0, 1, set_one<100>},
    {"SET of 500 kB", 0, 1, set_one<500'000>},
    {"MSET of 20 keys", 0, 1, set_many},
    {"LPUSH, BLMOVE, LREM in one pipeline", 0, 1, work_in_one_pipeline},
    {"script with JSON", 0, 1,
     [](RequestDraw draw, size_t) {
       return RoundTrip{true}.add({"EVAL", kJsonLua, "1", draw.key("job:"), job_as_json()});
     }},
};

}  // namespace mneme::bench
