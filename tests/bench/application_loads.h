// The requests that applications typically send. requests.cc times them on real servers, and
// tests/unit/node/request_costs_test.cc counts their steps in the simulator.
#pragma once

#include <charconv>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace mneme::bench {

// Commands that a client sends at once. It sends no more until it has all their replies.
struct RoundTrip {
  RoundTrip&& add(std::span<const std::string_view> words) {
    ((bytes += '*') += std::to_string(words.size())) += "\r\n";
    for (const std::string_view word : words)
      ((((bytes += '$') += std::to_string(word.size())) += "\r\n") += word) += "\r\n";
    ++commands;
    return std::move(*this);
  }
  RoundTrip&& add(std::initializer_list<std::string_view> words) { return add(std::span(words)); }

  bool writes = false;
  std::string bytes = {};
  size_t commands = 0;
};

// The unique number of a request, from which its keys are drawn.
struct RequestDraw {
  std::string key(std::string_view prefix, uint64_t nth = 0) const {
    constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;
    uint64_t hash = (32 * number + nth) * kGoldenRatio;
    hash = (hash ^ hash >> 32) * kGoldenRatio;
    return std::string(prefix) + std::to_string((hash >> 32) % keys);
  }
  std::string id() const { return std::to_string(number); }

  uint64_t number;
  uint64_t keys;
};

inline std::string_view value_of(size_t bytes) {
  static const std::string digits = [] {
    std::string text(500'000, '0');
    for (uint64_t number = 0; char& digit : text) digit = RequestDraw{++number, 10}.key("")[0];
    return text;
  }();
  return std::string_view(digits).substr(0, bytes);
}

struct ApplicationLoad {
  RoundTrip preparation(uint64_t key) const {
    return RoundTrip{true}.add({"SET", "key:" + std::to_string(key), value_of(stored_bytes)});
  }

  std::string_view name;
  size_t stored_bytes;  // The size of the values that must exist beforehand.
  size_t round_trips;
  RoundTrip (*round_trip)(RequestDraw draw, size_t nth);
};

inline constexpr std::string_view kCounterLua =
    "return redis.call('SET', 'item:' .. redis.call('INCR', KEYS[1]), ARGV[1])";
inline constexpr std::string_view kReadingLua = "return {redis.call('STRLEN', KEYS[1]), redis.call('GET', KEYS[1])}";

inline RoundTrip multi(std::initializer_list<std::string_view> first, std::initializer_list<std::string_view> second) {
  return RoundTrip{true}.add({"MULTI"}).add(first).add(second).add({"EXEC"});
}

inline RoundTrip get_one(RequestDraw draw, size_t /*nth*/) { return RoundTrip().add({"GET", draw.key("key:")}); }

inline RoundTrip get_many(RequestDraw draw, size_t /*nth*/) {
  std::vector<std::string> words{"MGET"};
  for (uint64_t key = 0; key < 20; ++key) words.push_back(draw.key("key:", key));
  return RoundTrip().add(std::vector<std::string_view>(words.begin(), words.end()));
}

inline RoundTrip work_on_job(RequestDraw /*draw*/, size_t nth) {
  if (nth == 0) return RoundTrip{true}.add({"LPUSH", "waiting", value_of(100)});
  if (nth == 1) return RoundTrip{true}.add({"BLMOVE", "waiting", "active", "RIGHT", "LEFT", "5"});
  return RoundTrip{true}.add({"LREM", "active", "1", value_of(100)});
}

inline constexpr ApplicationLoad kApplicationLoads[] = {
    {"GET of 1 kB", 1000, 1, get_one},
    {"MGET of 20 keys", 1000, 1, get_many},
    {"GET and SETEX", 100, 2,
     [](RequestDraw draw, size_t nth) {
       return nth == 0 ? get_one(draw, 0) : RoundTrip{true}.add({"SETEX", draw.key("key:"), "600", value_of(100)});
     }},
    {"SET of 50 kB", 0, 1,
     [](RequestDraw draw, size_t) { return RoundTrip{true}.add({"SET", draw.key("key:"), value_of(50'000)}); }},
    {"GET of 50 kB", 50'000, 1, get_one},
    {"MULTI, one key", 0, 1,
     [](RequestDraw draw, size_t) { return multi({"INCR", draw.key("rate:")}, {"EXPIRE", draw.key("rate:"), "600"}); }},
    {"MULTI, two hot keys", 0, 1,
     [](RequestDraw, size_t) {
       return multi({"SADD", "{q}queues", "default"}, {"LPUSH", "{q}default", value_of(100)});
     }},
    {"MULTI with an index", 0, 1,
     [](RequestDraw draw, size_t) {
       return multi({"HSET", "object:" + draw.id(), "name", value_of(100)}, {"ZADD", "index", draw.id(), draw.id()});
     }},
    {"script with a counter", 0, 1,
     [](RequestDraw, size_t) { return RoundTrip{true}.add({"EVAL", kCounterLua, "1", "counter", value_of(100)}); }},
    {"script that reads", 100, 1,
     [](RequestDraw draw, size_t) { return RoundTrip().add({"EVAL", kReadingLua, "1", draw.key("key:")}); }},
    {"LPUSH, BLMOVE, LREM", 0, 3, work_on_job},
    {"PUBLISH", 0, 1, [](RequestDraw, size_t) { return RoundTrip().add({"PUBLISH", "news", value_of(100)}); }},
};

// Finds the end of some replies in RESP2, without keeping them.
class ReplyCounter {
 public:
  void expect(size_t replies) { missing_ = replies; }
  bool is_done() const { return missing_ == 0 && skipped_ == 0; }
  // None of the loads gets an error or a null from a server that works.
  const std::string& wrong_reply() const { return wrong_reply_; }

  void take(std::string_view bytes) {
    while (!bytes.empty()) {
      const size_t used =
          skipped_ > 0 ? std::min(skipped_, bytes.size()) : std::min(bytes.find('\n'), bytes.size() - 1) + 1;
      if (skipped_ > 0)
        skipped_ -= used;
      else if (line_.append(bytes.substr(0, used)).ends_with('\n'))
        end_line();
      bytes.remove_prefix(used);
    }
  }

 private:
  void end_line() {
    size_t length = 0;
    std::from_chars(line_.data() + 1, line_.data() + line_.size(), length);
    --missing_;
    if (line_[0] == '-' || line_[1] == '-')
      wrong_reply_ = line_;
    else if (line_[0] == '$')
      skipped_ = length + 2;
    else if (line_[0] == '*')
      missing_ += length;
    line_.clear();
  }

  size_t missing_ = 0;  // replies and their elements
  size_t skipped_ = 0;  // bytes of the current bulk string
  std::string line_;
  std::string wrong_reply_;
};

}  // namespace mneme::bench
