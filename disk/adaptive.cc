#include <algorithm>
#include <chrono>

#include "disk/blocking.h"
#include "disk/engine.h"

namespace mneme::disk {

namespace {

// A sync on the reactor's thread ("inline") saves two thread switches. Requests that arrive during the sync form one
// large group commit instead of several small ones. A sync elsewhere lets the reactor read requests in the meantime.
// Thousands of synced SETs per second, by number of connections (two cores, shared with the load generator):
//
//     connections    1    4    16    50   256  1000
//     inline       7.8   17    58   100   100    79
//     thread       5.6   14    48    94    96    65
//     io_uring     5.0   14    48    71   100    74
//
// Inline is faster until the connections keep the thread busy all the time. From this number of connections on, the
// other engine costs little throughput, and heartbeats and reads do not wait for syncs.
constexpr size_t kBusyFrom = 256;
// Largest read or write inline. Copying this much to the page cache takes about 20 us.
constexpr size_t kSmallBytes = 64 * 1024;
// Largest synced write inline. The sync takes longer than the copy, so the limit is higher: 800 pipelined commands, 130
// KiB, take 10 % less time inline.
constexpr size_t kSmallSyncedBytes = 256 * 1024;

// While the disk is busy with a checkpoint or with other programs, a sync may take a second, and an inline sync would
// delay all clients. Therefore no operation runs inline
//   - while the other engine executes an operation except write_and_sync(), and for kQuietAfterOther after it;
//   - for kQuietAfterSlow after an inline operation that took longer than kSlow.
constexpr std::chrono::milliseconds kQuietAfterOther{100};
constexpr std::chrono::milliseconds kSlow{20};
constexpr std::chrono::seconds kQuietAfterSlow{1};

class AdaptiveEngine final : public Engine {
 public:
  AdaptiveEngine(fiber::Scheduler& scheduler, std::unique_ptr<Engine> other, std::function<size_t()> busy)
      : scheduler_(scheduler), other_(std::move(other)), busy_(std::move(busy)) {}

  int64_t read(int descriptor, uint64_t offset, std::span<uint8_t> into) override {
    if (may_block(into.size(), kSmallBytes)) return here([&] { return blocking_read(descriptor, offset, into); });
    if (into.size() <= kSmallBytes) {  // a busy disk does not delay the page cache
      scheduler_.yield_if_due();
      if (read_if_cached(descriptor, offset, into)) return std::ssize(into);
    }
    return elsewhere([&] { return other_->read(descriptor, offset, into); });
  }
  int64_t write(int descriptor, uint64_t offset, ByteView data) override {
    if (may_block(data.size(), kSmallBytes)) return here([&] { return blocking_write(descriptor, offset, data); });
    return elsewhere([&] { return other_->write(descriptor, offset, data); });
  }
  int64_t write_and_sync(int descriptor, uint64_t offset, ByteView data, bool only_these) override {
    if (may_block(data.size(), kSmallSyncedBytes))
      return here([&] { return blocking_write_and_sync(descriptor, offset, data); });
    // No elsewhere() here: the log syncs all the time, so the quiet period would never end.
    return other_->write_and_sync(descriptor, offset, data, only_these);
  }
  // sync() and call() never run inline. No client waits for them, and they may take long: the sync of a new log segment
  // full of zeros takes 0.1 s.
  int64_t sync(int descriptor) override {
    return elsewhere([&] { return other_->sync(descriptor); });
  }
  void call(const std::function<void()>& work) override {
    elsewhere([&] {
      other_->call(work);
      return int64_t{0};
    });
  }

 private:
  using Clock = std::chrono::steady_clock;

  bool may_block(size_t size, size_t small) const {
    return size <= small && busy_() < kBusyFrom && elsewhere_ == 0 && Clock::now() >= quiet_until_;
  }
  void stay_away(Clock::duration time) { quiet_until_ = std::max(quiet_until_, Clock::now() + time); }

  template <class F>
  int64_t here(F&& operation) {
    scheduler_.yield_if_due();
    const Clock::time_point begun = Clock::now();
    const int64_t result = operation();
    if (Clock::now() - begun > kSlow) stay_away(kQuietAfterSlow);
    return result;
  }
  template <class F>
  int64_t elsewhere(F&& operation) {
    ++elsewhere_;
    const int64_t result = operation();
    --elsewhere_;
    stay_away(kQuietAfterOther);
    return result;
  }

  fiber::Scheduler& scheduler_;
  std::unique_ptr<Engine> other_;
  std::function<size_t()> busy_;
  size_t elsewhere_ = 0;           // operations in progress in the other engine, except write_and_sync()
  Clock::time_point quiet_until_;  // no inline operation before this time
};

}  // namespace

std::unique_ptr<Engine> make_adaptive_engine(fiber::Scheduler& scheduler, std::unique_ptr<Engine> other,
                                             std::function<size_t()> busy) {
  return std::make_unique<AdaptiveEngine>(scheduler, std::move(other), std::move(busy));
}

}  // namespace mneme::disk
