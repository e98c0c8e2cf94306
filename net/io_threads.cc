#include "net/io_threads.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <ranges>
#include <utility>

#include "core/base/check.h"

namespace mneme::net {

namespace {

// The events that an I/O thread finds in one iteration of its loop.
class Report {
 public:
  void add(std::shared_ptr<Channel> channel, const Channel::Events& found) {
    all_.emplace_back(std::move(channel), found);
  }
  void post_to(EventLoop& loop) {
    if (all_.empty()) return;
    loop.post([all = std::exchange(all_, {})] {
      // The call may close the channel, which destroys the function.
      for (const auto& [channel, found] : all)
        if (const auto take = channel->on_events) take(found);
    });
  }

 private:
  std::vector<std::pair<std::shared_ptr<Channel>, Channel::Events>> all_;
};

}  // namespace

IoThread::IoThread(EventLoop& loop)
    : loop_(loop), epoll_(::epoll_create1(EPOLL_CLOEXEC)), alarm_(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) {
  epoll_event event{.events = EPOLLIN | EPOLLET, .data = {.ptr = nullptr}};
  CHECK(::epoll_ctl(epoll_, EPOLL_CTL_ADD, alarm_, &event) == 0);
}

IoThread::~IoThread() {
  {
    const std::scoped_lock lock(mutex_);
    ending_ = true;
  }
  wake();
  thread_ = nullptr;
  ::close(alarm_);
  ::close(epoll_);
}

// The eventfd is watched edge-triggered, so its counter need not be read back.
void IoThread::wake() const { (void)::eventfd_write(alarm_, 1); }

bool IoThread::adopt(Channel& channel, int descriptor) {
  if (!has_begun_ && thread_->has_thread()) {
    has_begun_ = true;
    thread_->add([this] { serve(); });
  }
  if (!has_begun_) return false;
  channel.share();
  epoll_event event{.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, .data = {.ptr = &channel}};
  return ::epoll_ctl(epoll_, EPOLL_CTL_ADD, descriptor, &event) == 0;
}

// The thread may have an event that points to the channel. It takes a batch only after its events, so the batch keeps
// the channel long enough.
void IoThread::release(std::shared_ptr<Channel> channel, int descriptor) {
  ::epoll_ctl(epoll_, EPOLL_CTL_DEL, descriptor, nullptr);
  send_soon(std::move(channel));
}

void IoThread::send_soon(std::shared_ptr<Channel> channel) {
  batch_.push_back(std::move(channel));
  if (batch_.size() >= kBatch) hand_over();
}

void IoThread::hand_over() {
  if (batch_.empty()) return;
  std::unique_lock lock(mutex_);
  handed_.append_range(std::views::as_rvalue(batch_));
  const bool was_asleep = std::exchange(is_asleep_, false);
  lock.unlock();
  batch_.clear();
  if (was_asleep) wake();
}

void IoThread::serve() {
  constexpr int kEventsAtOnce = 256;
  std::array<epoll_event, kEventsAtOnce> events;
  Channels batch;
  Report report;
  for (bool sleeps = false;;) {
    const int count = ::epoll_wait(epoll_, events.data(), kEventsAtOnce, sleeps ? -1 : 0);
    for (const epoll_event& event : std::span(events).first(static_cast<size_t>(std::max(count, 0))))
      if (auto* channel = static_cast<Channel*>(event.data.ptr))
        report.add(channel->shared_from_this(), channel->receive_ahead(event.events));
    report.post_to(loop_);
    {
      const std::scoped_lock lock(mutex_);
      if (ending_) return;
      batch.swap(handed_);
      sleeps = is_asleep_ = batch.empty();
    }
    for (std::shared_ptr<Channel>& channel : batch)
      if (const Channel::Events found = channel->send_posted(); found.is_stuck) report.add(std::move(channel), found);
    batch.clear();
  }
}

IoThreads::IoThreads(EventLoop& loop, size_t threads) : loop_(loop) {
  CHECK(threads > 0);
  while (all_.size() < threads) all_.emplace_back(loop);
  loop_.before_turn = [this] {
    for (IoThread& io_thread : all_) io_thread.hand_over();
  };
}

}  // namespace mneme::net
