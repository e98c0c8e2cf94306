// Random log entries, for tests that compare state machines.
#pragma once

#include <map>

#include "tests/unit/kv/support.h"

namespace mneme::kv::testing {

// Generates random batches over few keys: commands with and without sessions, retries, transactions, and log time that
// advances.
class Stream {
 public:
  explicit Stream(uint64_t seed) : random_(seed) {}

  std::string next() {
    now_ += static_cast<int64_t>(random_.below(40));
    if (random_.one_in(300)) now_ += kSessionIdleMs / 2;
    Batch batch(random_.one_in(10) ? now_ - 100 : now_, epoch);
    for (uint64_t n = random_.below(4); n > 0; --n) {
      if (random_.one_in(6)) {
        std::vector<Words> commands(1 + random_.below(3));
        for (Words& words : commands) words = command();
        batch.transaction(commands, meta());
      } else {
        batch.add(command(), meta());
      }
    }
    return batch.finish();
  }
  // Learns the ids of sessions from the replies to the last batch.
  void note(const Collected& collected) {
    for (const std::string& reply : collected.replies)
      if (reply[0] == ':' && reply.size() > 8 && reply.size() < 14) sessions_.push_back(std::stoull(reply.substr(1)));
  }

  Epoch epoch{1};  // The epoch at which the next batches are routed.

 private:
  CommandMeta meta() {
    if (sessions_.empty() || random_.one_in(2)) return {};
    uint64_t session = sessions_[random_.below(sessions_.size())];
    if (random_.one_in(50)) session += 12345;
    uint64_t& sequence = sequences_[session];
    uint64_t number = random_.one_in(4) && sequence > 3 ? sequence - random_.below(4) : ++sequence;
    return {.session = SessionId(session), .sequence = number, .ack = sequence > 5 ? sequence - 5 : 0};
  }
  std::string key() { return "k" + std::to_string(random_.below(random_.one_in(3) ? 400 : 10)); }
  std::string value() {
    return std::string(random_.below(random_.one_in(20) ? 3000 : 30), static_cast<char>('a' + random_.below(26)));
  }
  Words command() {
    if (random_.one_in(8)) return listing();
    return random_.one_in(3) ? hash_command() : string_command();
  }

  Words listing() {
    switch (random_.below(4)) {
      case 0: return {"KEYS", key() + "*"};
      case 1: return {"RANGE", key(), "", "LIMIT", "5"};
      case 2: return {"RANDOMKEY"};
      default: return {"DBSIZE"};
    }
  }

  // The tagged keys share a slot, so RENAME among them keeps the elements of a large hash in place.
  std::string hash_key() { return random_.one_in(4) ? key() : "{h}" + std::to_string(random_.below(4)); }
  std::string field() { return "f" + std::to_string(random_.below(8)); }

  Words hash_command() {
    switch (random_.below(14)) {
      case 0: return {"HDEL", hash_key(), field(), field(), field()};
      case 1: return {"HINCRBY", hash_key(), field(), "3"};
      case 2: return {"HGETALL", hash_key()};
      case 3: return {"HRANDFIELD", hash_key(), "2", "WITHVALUES"};
      case 4: return {"HSCAN", hash_key(), "0", "COUNT", "2"};
      case 5: return {"RENAME", hash_key(), hash_key()};
      case 6: return {"COPY", hash_key(), hash_key(), "REPLACE"};
      case 7: return {"PEXPIRE", hash_key(), std::to_string(random_.below(2000))};
      case 8: return {"DEL", hash_key()};
      default: return {"HSET", hash_key(), field(), value(), field(), "1", field(), value()};
    }
  }

  Words string_command() {
    switch (random_.below(16)) {
      case 0:
      case 1:
      case 2: return {"SET", key(), value()};
      case 3: return {"SET", key(), value(), "PX", std::to_string(1 + random_.below(500))};
      case 4: return {"DEL", key(), key()};
      case 5: return {"INCR", key()};
      case 6: return {"APPEND", key(), value()};
      case 7: return {"PEXPIRE", key(), std::to_string(random_.below(300))};
      case 8: return {"PERSIST", key()};
      case 9: return {"RENAME", key(), key()};
      case 10: return {"MNEME.SETNUM", key(), std::to_string(random_.below(1000))};
      case 11: return {"COPY", key(), key(), "REPLACE"};
      case 12: return {"MSET", key(), value(), key(), value()};
      case 13: return {"GETSET", key(), value()};
      case 14: return random_.one_in(15) ? Words{"FLUSHALL"} : Words{"GET", key()};
      default: return random_.one_in(5) ? Words{"SESSION", "OPEN"} : Words{"CAS", key(), "1", value()};
    }
  }

  SplitMix random_;
  int64_t now_ = 1'000'000;
  std::vector<uint64_t> sessions_;
  std::map<uint64_t, uint64_t> sequences_;
};

}  // namespace mneme::kv::testing
