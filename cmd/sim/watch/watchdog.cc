#include "cmd/sim/watch/watchdog.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <ctime>

#include "cmd/common/flags.h"
#include "cmd/sim/watch/crash_note.h"

namespace mneme::cmd {

// Null in a program without AddressSanitizer.
[[gnu::weak]] void start_address_sanitizer() asm("__asan_init");

namespace {

constexpr Duration kDefaultHangLimit = 5s;
constexpr Duration kLongestHangLimit = 24h;
constexpr int kSanitizerSlowdown = 4;
constexpr int kSamplesPerLimit = 50;
constexpr Duration kShortestSamplePeriod = 10ms;
constexpr int kHangLimitsPerRun = 60;
constexpr Duration kShortestRunLimit = 300s;
constexpr int kSampleSignal = SIGURG;  // debuggers pass it on without stopping
constexpr const char* kHangVariable = "MNEME_HANG_AFTER";

struct ProcessSample {
  Duration cpu{};
  long sleeps = 0;
  long page_reads = 0;
  sim::WorldTime at = -1;  // -1: no fiber runs
  uint64_t events = 0;
};

Duration given_hang_limit = kDefaultHangLimit * (start_address_sanitizer ? kSanitizerSlowdown : 1);
Duration shortened_hang_limit = Duration::max();  // see shorten_hang_limit()
std::atomic<bool> watchdog_paused = false;
ProcessSample last_sample;
Duration stalled_for{};

Duration stall_limit() { return std::min(given_hang_limit, shortened_hang_limit); }
Duration sample_period() { return std::max(stall_limit() / kSamplesPerLimit, kShortestSamplePeriod); }

ProcessSample sample_process() {
  rusage usage{};
  timespec cpu{};
  ::getrusage(RUSAGE_THREAD, &usage);
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
  const sim::World* world = running_world();
  return {.cpu = std::chrono::seconds(cpu.tv_sec) + Duration(cpu.tv_nsec),
          .sleeps = usage.ru_nvcsw,
          .page_reads = usage.ru_majflt,
          .at = world ? world->now() : -1,
          .events = world ? world->trace().event_count() : 0};
}

bool output_is_full() {
  pollfd output{.fd = STDOUT_FILENO, .events = POLLOUT, .revents = 0};
  return ::poll(&output, 1, 0) == 0;
}

void look_for_stall() {
  const ProcessSample now = sample_process();
  const ProcessSample before = std::exchange(last_sample, now);
  if (now.at < 0 || now.at != before.at) return note_ended_stall(std::exchange(stalled_for, {}));
  if (watchdog_paused) return;

  const fiber::Fiber& fiber = *fiber::Scheduler::current_on_thread();
  // A sample counts for one period at most, however long the process or its virtual machine was stopped.
  const Duration cpu = std::min(now.cpu - before.cpu, sample_period());
  const bool blocked = now.sleeps > before.sleeps && cpu < sample_period() / 10 && now.events == before.events;
  if (blocked ? now.page_reads > before.page_reads || output_is_full() : fiber.actor() == 0) return;
  const bool was_over_limit = stalled_for >= stall_limit();
  stalled_for += blocked ? sample_period() : cpu;
  if (stalled_for < stall_limit()) return;

  const bool cancelled = fiber.context().cancelled();
  if (is_traced())
    stalled_for = {};
  else if (blocked)
    end_as_hung(CrashCause::kBlocked);
  else if (cancelled && !was_over_limit)
    end_at_next_cancelled();  // this signal has probably interrupted the unwinder, whose stack says little
  else if (now.events != before.events)
    end_as_hung(CrashCause::kNeverWaitsForTime);
  else
    end_as_hung(cancelled ? CrashCause::kIgnoresCancel : CrashCause::kNeverSuspends);
}

template <void (*kHandler)()>
void call_at_signal(int signal) {
  struct sigaction action = {};
  action.sa_handler = [](int) {
    const int error = errno;
    kHandler();
    errno = error;
  };
  action.sa_flags = SA_RESTART | SA_ONSTACK;
  ::sigaction(signal, &action, nullptr);
}

void end_long_run() {
  if (!is_traced() && !output_is_full()) end_as_hung(CrashCause::kSignal);
  limit_time_of_run();
}

}  // namespace

void add_hang_limit(CLI::App& app) {
  const auto set = [](const std::string& text) {
    const Result<int64_t> limit = text == "0" ? 0 : parse_duration(text);
    if (!limit) throw CLI::ValidationError("--hang-after", limit.error().message);
    given_hang_limit = std::min(Duration(*limit), kLongestHangLimit);
    ::setenv(kHangVariable, text.c_str(), 1);
  };
  app.add_option_function<std::string>("--hang-after", set,
                                       "a simulated run fails if its virtual time stands still for so long;\n"
                                       "default: 5s, with AddressSanitizer 20s; 0: never")
      ->envname(kHangVariable);
}

Duration hang_limit() { return given_hang_limit; }

void shorten_hang_limit(Duration longest_stall) {
  constexpr Duration kShortest = 250ms;
  constexpr int kMargin = 4;
  if (shortened_hang_limit == Duration::max())
    shortened_hang_limit = std::max(kShortest, kMargin * (longest_stall + sample_period()));
}

void watch_for_stalls(const sim::SystemKind& system) {
  if (given_hang_limit == 0s || system.has_guests) return;
  last_sample = {};
  watchdog_paused = false;
  call_at_signal<look_for_stall>(kSampleSignal);
  sigevent event{};
  event.sigev_notify = SIGEV_SIGNAL;
  event.sigev_signo = kSampleSignal;
  const timespec period{.tv_sec = sample_period() / 1s, .tv_nsec = (sample_period() % 1s).count()};
  const itimerspec schedule{.it_interval = period, .it_value = period};
  timer_t timer{};  // lasts as long as the process
  if (::timer_create(CLOCK_MONOTONIC, &event, &timer) == 0) ::timer_settime(timer, 0, &schedule, nullptr);
}

void limit_time_of_run() {
  if (given_hang_limit == 0s) return;
  call_at_signal<end_long_run>(SIGALRM);
  ::alarm(static_cast<unsigned>(std::max(kShortestRunLimit, kHangLimitsPerRun * given_hang_limit) / 1s));
}

WatchdogPause::WatchdogPause() : seconds_left_(::alarm(0)) { watchdog_paused = true; }

WatchdogPause::~WatchdogPause() {
  watchdog_paused = false;
  ::alarm(seconds_left_);
}

bool is_traced() {
  std::array<char, 1024> text{};  // The TracerPid line is among the first ten.
  const int file = ::open("/proc/self/status", O_RDONLY | O_CLOEXEC);
  const ssize_t size = ::read(file, text.data(), text.size());
  ::close(file);
  return size > 0 && !std::string_view(text.data(), static_cast<size_t>(size)).contains("TracerPid:\t0\n");
}

}  // namespace mneme::cmd
