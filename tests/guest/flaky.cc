// Tests that fail now and then on Linux, each for one common cause, and a sound twin of each.
// usage: flaky KIND [sound]
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <ctime>
#include <future>
#include <map>
#include <mutex>
#include <string>
#include <thread>

using namespace std::chrono_literals;

namespace {

bool sound = false;

void compute(int laps) {
  for (volatile int lap = 0; lap < laps;) lap = lap + 1;
}

template <class First, class Second>
void side_by_side(First first, Second second) {
  std::thread one(first), other(second);
  one.join();
  other.join();
}

bool early_start() {
  std::atomic<int> setting = sound ? 1 : 0;
  int seen = 0;
  std::thread worker([&] { seen = setting; });
  compute(10'000);
  setting = 1;
  worker.join();
  return seen == 1;
}

long total = 0;

[[gnu::noinline]] void deposit() {
  const long before = total;
  compute(50);
  total = before + 1;
}

bool lost_update() {
  std::mutex lock;
  const auto work = [&] {
    for (int n = 0; n < 100; ++n) {
      if (sound) lock.lock();
      deposit();
      if (sound) lock.unlock();
    }
  };
  side_by_side(work, work);
  return total == 200;
}

bool lost_wake_up() {
  std::mutex lock;
  std::condition_variable changed;
  std::atomic<bool> ready = false;
  side_by_side(
      [&] {
        std::unique_lock held(lock);
        while (!ready) changed.wait(held);
      },
      [&] {
        if (sound) lock.lock();
        ready = true;
        if (sound) lock.unlock();
        changed.notify_one();
      });
  return true;
}

bool deadlock() {
  std::mutex left, right;
  const auto take = [](std::mutex& first, std::mutex& second) {
    for (int n = 0; n < 100; ++n) {
      const std::lock_guard outer(first);
      compute(100);
      const std::lock_guard inner(second);  // the line of the deadlock
    }
  };
  side_by_side([&] { take(left, right); },
               [&] {
                 if (sound)
                   take(left, right);
                 else
                   take(right, left);
               });
  return true;
}

bool order_of_output() {
  std::mutex lock;
  std::string output;
  const auto print = [&](char letter) {
    const std::lock_guard held(lock);
    output += letter;
  };
  side_by_side([&] { print('a'); }, [&] { print('b'); });
  return output == "ab" || (sound && output == "ba");
}

bool tight_timeout() {
  return std::async(std::launch::async, compute, 2'000'000).wait_for(sound ? 60s : 20ms) == std::future_status::ready;
}

bool sleep_for_join() {
  std::atomic<bool> done = false;
  std::jthread worker([&] {
    compute(1'000'000);
    done = true;
  });
  if (sound)
    worker.join();
  else
    std::this_thread::sleep_for(20ms);
  return done;
}

bool clock_boundary() {
  const std::time_t stamped = std::time(nullptr);
  compute(1'000'000);
  return std::time(nullptr) - stamped <= (sound ? 60 : 0);
}

}  // namespace

int main(int argc, char** argv) {
  const std::map<std::string, bool (*)()> kinds{
      {"start", early_start},     {"update", lost_update},    {"wake-up", lost_wake_up}, {"deadlock", deadlock},
      {"order", order_of_output}, {"timeout", tight_timeout}, {"sleep", sleep_for_join}, {"clock", clock_boundary}};
  if (argc < 2 || !kinds.contains(argv[1])) return 2;
  sound = argc > 2;
  return kinds.at(argv[1])() ? 0 : 1;
}
