// The load generator of `mneme bench`: sends SET and GET requests over many connections, and measures the latency.
//
//   Load load(loop, plan);
//   TRY(load.run());                          // suspends until the load has ended
//   const LoadReport& report = load.report();
//
// One fiber per connection works in rounds: it writes `pipeline` requests at once, then reads until all replies have
// arrived. The latency of a request is the time from that write to the read that completed the reply.
//
// The generator uses little CPU time, so on a small machine the server remains the bottleneck: requests are copies of
// an encoded template, replies are counted but not decoded, and nothing is allocated per request.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/store/connect.h"
#include "core/base/histogram.h"
#include "core/env/network.h"
#include "core/fiber/scope.h"
#include "net/event_loop.h"

namespace mneme::cmd {

struct LoadPlan {
  std::vector<env::Address> nodes;  // connections are assigned to them in turn
  bool cluster = false;             // ask the first of `nodes` for CLUSTER SLOTS, and send each key to its owner
  size_t connections = 50;
  size_t pipeline = 1;    // requests per round
  uint64_t requests = 0;  // in total; 0: send until `time` has passed
  Duration time{0};
  size_t value_bytes = 100;
  uint32_t keys = 100'000;      // number of different keys, from key:000000000000 on; drawn uniformly
  uint32_t sets = 1, gets = 0;  // the proportion of SET and GET
};

struct LoadReport {
  uint64_t replies = 0;                    // error replies included
  std::map<std::string, uint64_t> errors;  // error replies by first word; see Load::kMaxErrorWords
  uint64_t lost_connections = 0;
  std::string why_lost;  // why the first of them was lost
  Duration took{0};      // from the first request to the end
  Histogram latency;

  uint64_t error_replies() const;
};

// Counts replies to SET and GET in a RESP2 stream that arrives in pieces of any size.
class ReplyCounter {
 public:
  static constexpr size_t kMaxErrorWord = 24;  // longer ones are truncated

  // Returns the number of replies that end in `bytes`. Calls error(word) with the first word of each error reply. If
  // the stream contains anything else, broken() becomes true, and nothing more is counted.
  template <class F>
  uint64_t count(std::string_view bytes, F&& error);
  bool broken() const { return broken_; }

 private:
  // The next byte is the type of a reply, belongs to its first line, or to the content of a bulk string.
  enum class Part : uint8_t { kType, kLine, kRest };
  bool end_line();

  Part part_ = Part::kType;
  char type_ = 0;  // first byte of the reply
  bool broken_ = false;
  uint64_t rest_ = 0;  // kRest: remaining bytes of the bulk string, including CR LF
  size_t line_size_ = 0;
  char line_[kMaxErrorWord];  // the beginning of the current line
};

class Load {
 public:
  static constexpr size_t kMaxErrorWords = 64;  // in LoadReport::errors; all further words count as "other"

  // `loop` and `plan` must outlive this object.
  Load(net::EventLoop& loop, const LoadPlan& plan) : loop_(loop), network_(loop), plan_(plan) {}

  // Connects, sends the load, and waits for the last replies: with LoadPlan::time at most 5 s after the planned end,
  // with LoadPlan::requests without a limit. Returns an error only if the load could not begin. Call it once. Suspends.
  Result<void> run();
  // Stops sending. run() returns when the requests that were sent are answered. Thread: the loop's.
  void stop() { stopped_ = true; }
  bool begun() const { return begun_; }  // all connections exist, and requests are sent

  const LoadReport& report() const { return report_; }
  // The time from the first request until now, or until run() has ended.
  Duration elapsed() const { return ended_ ? report_.took : begun_ ? loop_.now() - begin_ : Duration(0); }

 private:
  struct Connection {
    std::unique_ptr<env::Stream> stream;
    const std::vector<uint32_t>* keys = nullptr;  // keys that its node owns; null: all keys
    uint64_t random = 0;                          // state of its random numbers
  };
  Result<void> find_owners();
  Result<void> connect();
  Result<void> drive(Connection& connection);
  size_t take_round();
  void put_round(Connection& connection, size_t requests, std::string& out);
  void count_error(std::string_view word);

  net::EventLoop& loop_;
  ToolNetwork network_;
  const LoadPlan& plan_;
  std::vector<env::Address> nodes_;
  std::vector<std::vector<uint32_t>> keys_of_;  // with LoadPlan::cluster: the keys that each of nodes_ owns
  std::vector<Connection> connections_;
  std::string set_, get_;  // encoded requests; the digits of the key are replaced in each copy
  LoadReport report_;
  uint64_t sent_ = 0;  // with LoadPlan::requests: how many were sent
  bool stopped_ = false;
  bool begun_ = false;
  bool ended_ = false;
  Instant begin_;
  Instant until_ = kNever;  // when to stop sending; kNever: LoadPlan::requests decides
};

}  // namespace mneme::cmd
