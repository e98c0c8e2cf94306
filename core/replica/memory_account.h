// The memory of a node by consumer. The cache gets what the others leave of the budget (core/service/clients/memory.h).
//
//   MemoryAccount::Reservation held(account, Consumer::kTransactions);
//   if (!held.try_resize(bytes)) ...   // wait, shed or refuse
//   held.resize(bytes);                // for work that must not be refused
//
// A consumer that counts its bytes by itself, under a bound that follows from the budget, has a gauge here instead.
// Only work that is not proposed yet may be refused. No function suspends.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <numeric>
#include <string_view>
#include <utility>
#include <vector>

namespace mneme::replica {

enum class Consumer : uint8_t {
  kCache,
  kLogs,
  kSessions,
  kScripts,
  kRequests,
  kReplies,
  kSubscriptions,
  kTracking,
  kTransactions,
  kPeers,
  kUpkeep,
  kIndexes,
  kSearches
};

class MemoryAccount {
 public:
  // The consumers' names in INFO and the metrics.
  static constexpr std::array<std::string_view, 13> kNames{
      "cache",    "logs",         "sessions", "scripts", "requests", "replies", "subscriptions",
      "tracking", "transactions", "peers",    "upkeep",  "indexes",  "searches"};

  size_t budget = 0;  // 0: none

  class Reservation {
   public:
    Reservation(MemoryAccount& account, Consumer consumer) : account_(account), consumer_(consumer) {}
    ~Reservation() { resize(0); }
    Reservation(const Reservation&) = delete;
    Reservation& operator=(const Reservation&) = delete;

    size_t bytes() const { return bytes_; }
    [[nodiscard]] bool try_resize(size_t bytes) {
      if (bytes > bytes_ && !account_.has_room(consumer_, bytes - bytes_)) return false;
      resize(bytes);
      return true;
    }
    void resize(size_t bytes) {
      account_.reserved_[std::to_underlying(consumer_)] += bytes - std::exchange(bytes_, bytes);
    }

   private:
    MemoryAccount& account_;
    const Consumer consumer_;
    size_t bytes_ = 0;
  };

  // `gauge` must stay valid while the node's fibers run.
  void watch(Consumer consumer, std::function<size_t()> gauge) {
    gauges_[std::to_underlying(consumer)] = std::move(gauge);
  }
  // Some gauges go through all replicas, so decisions use the values of the last call.
  void read_gauges() {
    for (size_t at = 0; at < gauges_.size(); ++at) gauged_[at] = gauges_[at] ? gauges_[at]() : 0;
  }

  // The present bytes of each consumer, with its name.
  std::vector<std::pair<std::string_view, size_t>> statement() const {
    std::vector<std::pair<std::string_view, size_t>> lines;
    for (size_t at = 0; at < kNames.size(); ++at)
      lines.emplace_back(kNames[at], reserved_[at] + (gauges_[at] ? gauges_[at]() : 0));  // NOLINT(performance-*)
    return lines;
  }
  size_t bytes(Consumer consumer) const {
    return gauged_[std::to_underlying(consumer)] + reserved_[std::to_underlying(consumer)];
  }
  size_t bytes_beside_cache() const {
    return std::reduce(gauged_.begin(), gauged_.end()) + std::reduce(reserved_.begin(), reserved_.end()) -
           bytes(Consumer::kCache);
  }

 private:
  // A consumer may reserve an eighth of the budget. While the account is full, it gets a quarter of that.
  bool has_room(Consumer consumer, size_t bytes) const {
    const size_t share = budget / (bytes_beside_cache() + bytes <= budget ? 8 : 32);
    return budget == 0 || reserved_[std::to_underlying(consumer)] + bytes <= share;
  }

  std::array<std::function<size_t()>, kNames.size()> gauges_;
  std::array<size_t, kNames.size()> gauged_{};
  std::array<size_t, kNames.size()> reserved_{};
};

}  // namespace mneme::replica
