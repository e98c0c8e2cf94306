#include "disk/blocking.h"
#include "disk/engine.h"

namespace mneme::disk {

namespace {

// Copying this much from the page cache takes about 20 us.
constexpr size_t kSmallBytes = size_t{64} << 10;

class AdaptiveEngine final : public Engine {
 public:
  AdaptiveEngine(fiber::Scheduler& scheduler, std::unique_ptr<Engine> usual, std::unique_ptr<Engine> for_commits)
      : scheduler_(scheduler), usual_(std::move(usual)), for_commits_(std::move(for_commits)) {}

  int64_t read(int descriptor, uint64_t offset, std::span<uint8_t> into) override {
    if (into.size() <= kSmallBytes) {
      scheduler_.yield_if_due();
      if (read_if_cached(descriptor, offset, into)) return std::ssize(into);
    }
    return usual_->read(descriptor, offset, into);
  }
  int64_t write(int descriptor, uint64_t offset, ByteView data) override {
    return usual_->write(descriptor, offset, data);
  }
  int64_t write_and_sync(int descriptor, uint64_t offset, ByteView data, bool only_these) override {
    return (for_commits_ ? for_commits_ : usual_)->write_and_sync(descriptor, offset, data, only_these);
  }
  int64_t sync(int descriptor) override { return usual_->sync(descriptor); }
  void call(const std::function<void()>& work) override { usual_->call(work); }

 private:
  fiber::Scheduler& scheduler_;
  std::unique_ptr<Engine> usual_;
  std::unique_ptr<Engine> for_commits_;  // null: the operations of `usual_` do not wait for each other
};

}  // namespace

Result<std::unique_ptr<Engine>> make_adaptive_engine(fiber::Scheduler& scheduler, env::Completions& completions) {
  if (auto uring = make_uring_engine(scheduler, completions))
    return std::make_unique<AdaptiveEngine>(scheduler, std::move(*uring), nullptr);
  auto usual = TRY(make_thread_engine(scheduler, completions));
  auto for_commits = TRY(make_thread_engine(scheduler, completions));
  return std::make_unique<AdaptiveEngine>(scheduler, std::move(usual), std::move(for_commits));
}

}  // namespace mneme::disk
