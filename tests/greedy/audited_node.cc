#include "tests/greedy/audited_node.h"

#include <fmt/format.h>
#include <malloc.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <ctime>
#include <new>
#include <numeric>

#include "core/node/node.h"
#include "core/protocol/request.h"
#include "core/service/server/server.h"
#include "sim/store/grammar/words.h"
#include "sim/world/machine.h"
#include "sim/world/memory_ledger.h"

namespace mneme::greedy {

namespace {

using limits::kMiB;
using replica::Consumer;

constexpr uint32_t kNodeMachine = 1;
constexpr size_t kBudget = 512 * kMiB;
// The size that the manual on sizing asks for. Beyond it, the measurement ends.
constexpr size_t kMachineBytes = 2 * kBudget;
constexpr uint16_t kPort = 6399;

// A request that a limit stops has cost that limit, so lower ones make the audit faster.
constexpr Tuning kTuning = [] {
  Tuning tuning;
  tuning.reply_bytes = 8 * kMiB;
  tuning.delivery_bytes = 2 * kMiB;
  tuning.base_unit_work = 50'000'000;
  tuning.script_total_work = 50'000'000;
  tuning.command_work = 32 * kMiB;
  return tuning;
}();

int64_t cpu_time_ns() {
  timespec now{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return now.tv_sec * 1'000'000'000 + now.tv_nsec;
}

// Follows the node's allocations and its memory account. Much memory is charged only within one time slice, which a
// timer would miss, so the allocator calls this class.
class PeakWatch {
 public:
  PeakWatch(const sim::MemoryLedger& ledger, replica::Storage& storage, Cost& cost)
      : ledger_(ledger), storage_(storage), cost_(cost), allocated_before_(ledger.bytes(kNodeMachine)) {
    for (const auto& [name, bytes] : storage.account.statement()) account_before_.push_back(bytes);
    storage.cache->largest_charges = {};
    current = this;
  }
  ~PeakWatch() {
    current = nullptr;
    read_charges();
  }
  PeakWatch(const PeakWatch&) = delete;
  PeakWatch& operator=(const PeakWatch&) = delete;

  // Call after an allocation, and before a block is freed.
  static void note_block(size_t bytes) {
    PeakWatch* const watch = std::exchange(current, nullptr);  // reading the account allocates
    if (watch == nullptr) return;
    watch->note(bytes);
    current = watch;
  }

 private:
  static size_t growth(size_t before, size_t now) { return now - std::min(before, now); }

  void note(size_t block_bytes) {
    constexpr size_t kBytesBetweenReadings = 16 * limits::kKiB;
    cost_.allocated_bytes = std::max(cost_.allocated_bytes, growth(allocated_before_, ledger_.bytes(kNodeMachine)));
    bytes_since_reading_ += block_bytes;
    if (bytes_since_reading_ < kBytesBetweenReadings) return;
    bytes_since_reading_ = 0;
    read_charges();
    if (ledger_.bytes(kNodeMachine) <= kMachineBytes) return;
    cost_.end = Cost::End::kOutOfMemory;
    ::_exit(0);
  }

  void read_charges() {
    const sim::NotCounted not_counted;
    const auto statement = storage_.account.statement();
    for (size_t at = 0; at < statement.size(); ++at)
      cost_.account_bytes[at] = std::max(cost_.account_bytes[at], growth(account_before_[at], statement[at].second));
    const kv::LargestCharges& charges = storage_.cache->largest_charges;
    cost_.metered_bytes = charges.unit_bytes;
    size_t& replies = cost_.account_bytes[std::to_underlying(Consumer::kReplies)];
    replies = std::max<size_t>(replies, charges.reply_bytes);
  }

  static inline constinit PeakWatch* current = nullptr;
  const sim::MemoryLedger& ledger_;
  replica::Storage& storage_;
  Cost& cost_;
  const size_t allocated_before_;
  std::vector<size_t> account_before_;
  size_t bytes_since_reading_ = 0;
};

// Notes the first error in `text`, which begins at the end of a line. Stored values have no line ends.
void note_error(std::string_view text, Cost& cost) {
  if (cost.error[0] != 0) return;
  for (size_t at = text.find("\r\n-"); at != std::string_view::npos; at = text.find("\r\n-", at + 1)) {
    const size_t end = text.find("\r\n", at + 3);
    if (end == std::string_view::npos || !std::isupper(static_cast<unsigned char>(text[at + 3]))) continue;
    text.substr(at + 3, end - at - 3).copy(cost.error.data(), cost.error.size() - 1);
    return;
  }
}

// Sends the request while it reads the replies. RESET ends a subscription or CLIENT REPLY OFF, so ECHO marks the end.
Result<void> exchange(Env& env, env::Stream& stream, const std::string& request, Cost& cost) {
  constexpr std::string_view kClosing = "RESET\r\nECHO end-of-the-replies\r\n";
  constexpr std::string_view kEnding = "$18\r\nend-of-the-replies\r\n";
  constexpr size_t kKeptBytes = 2048;
  cost.request_bytes = request.size();
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    scope.spawn_daemon("sender", [&] {
      if (stream.write(as_bytes(request))) (void)stream.write(as_bytes(kClosing));
    });
    for (std::string tail = "\r\n"; !tail.contains(kEnding);) {
      tail.erase(0, tail.size() - std::min(tail.size(), kKeptBytes));
      const size_t got = TRY(env::read_more(stream, tail, limits::kReadChunkBytes));
      if (got == 0) return fail(ErrorCode::kClosed, "closed");
      cost.reply_bytes += got;
      note_error(tail, cost);
    }
    return {};
  });
}

class SimulatedNode final : public AuditedNode {
 public:
  explicit SimulatedNode(const NodeOptions& options)
      : options_(options),
        shared_(static_cast<Cost*>(
            ::mmap(nullptr, sizeof(Cost), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0))) {
    CHECK(shared_ != MAP_FAILED);
  }
  ~SimulatedNode() { ::munmap(shared_, sizeof(Cost)); }
  SimulatedNode(const SimulatedNode&) = delete;
  SimulatedNode& operator=(const SimulatedNode&) = delete;

  void run(const std::function<void(AuditedNode&)>& body) {
    world_.run([&] {
      world_.add_machine("n1", {.compute_ns = kTimeSliceNs, .disk = {.tail_ppm = 0}});
      sim::Machine& client = world_.add_machine("client", {});
      (void)fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
        world_.machine(kNodeMachine).boot(scope, std::bind_front(&SimulatedNode::run_node, this), [this](const auto&) {
          shared_->end = Cost::End::kNodeEnded;
          CHECK(is_fork_);
          ::_exit(0);
        });
        const auto run_client = [&](Env& env) -> Result<void> {
          env_ = &env;
          sleep(3s);
          const std::unique_ptr<env::Stream> stream = TRY(env.network.connect({"n1", kPort}));
          stream_ = stream.get();
          load_data();
          body(*this);
          return {};
        };
        client.boot(scope, run_client, [this](const Result<void>& ended) {
          CHECK(ended.has_value());
          world_.machine(kNodeMachine).crash(sim::CrashKind::kKill);
        });
      });
    });
  }

  Cost measure(const std::string& request) override {
    *shared_ = {};
    const pid_t child = ::fork();
    CHECK(child >= 0);
    if (child == 0) {
      measure_in_fork(request, *shared_);
      ::_exit(0);
    }
    int status = 0;
    CHECK(::waitpid(child, &status, 0) == child);
    if (WIFSIGNALED(status)) shared_->end = WTERMSIG(status) == SIGXCPU ? Cost::End::kOutOfTime : Cost::End::kCrashed;
    return *shared_;
  }

 private:
  static constexpr int64_t kTimeSliceNs = 20'000;

  Result<void> run_node(Env& own) {
    node::Config config{.id = NodeId(1), .listen = {"n1", kPort}};
    config.shards = options_.shards;
    config.cluster_version = options_.cluster_version;
    config.max_memory_bytes = kBudget;
    config.request_timeout = 1min;
    config.balance = false;
    config.server = &server_;
    Env env{own.scheduler, own.clock, own.network, own.disk, own.random, own.trace, kTuning, own.workers};
    return node::run_node(env, config);
  }

  void sleep(Duration time) { env_->clock.sleep_for(env_->scheduler, time); }

  void load_data() {
    for (const sim::grammar::Shape shape : sim::grammar::kShapes) {
      if (shape != sim::grammar::Shape::kSmall && !options_.has_large_data) continue;
      Cost cost;
      CHECK(exchange(*env_, *stream_, encode(sim::grammar::commands_for_data(shape)), cost).has_value());
      if (cost.error[0] != 0) fmt::print(stderr, "the {} data gets {}\n", name_of(shape), cost.error.data());
      CHECK(cost.error[0] == 0);
    }
    sleep(20s);        // for indexes, flushes and merges
    ::malloc_trim(0);  // a fork takes time for each page
  }

  void measure_in_fork(const std::string& request, Cost& cost) {
    constexpr Duration kAfterwards = 100ms;
    constexpr Duration kPatience = 2min;
    is_fork_ = true;
    const auto seconds = static_cast<rlim_t>(options_.cpu_seconds);
    const rlimit cpu{seconds, seconds + 1};
    const rlimit no_core{};
    CHECK(::setrlimit(RLIMIT_CPU, &cpu) == 0 && ::setrlimit(RLIMIT_CORE, &no_core) == 0);
    const int64_t earlier_slice = world_.machine(kNodeMachine).cpu().longest_work();
    const PeakWatch watch(ledger_, server_->local.storage, cost);
    (void)fiber::with_scope(env_->scheduler, [&](fiber::Scope& scope) {
      scope.spawn_daemon("clock", [&] { measure_time_slices(cost); });
      const Result<void> ended =
          fiber::with_deadline(env_->scheduler, env_->clock.timers(), env_->clock.now() + kPatience,
                               [&] { return exchange(*env_, *stream_, request, cost); });
      sleep(kAfterwards);
      if (ended)
        cost.end = Cost::End::kAnswered;
      else
        cost.end = ended.error().code == ErrorCode::kTimeout ? Cost::End::kSilent : Cost::End::kClosed;
    });
    const int64_t longest_slice = world_.machine(kNodeMachine).cpu().longest_work();
    cost.longest_counted_slice_ns = longest_slice > earlier_slice ? longest_slice : 0;
  }

  // Each time slice of the node takes kTimeSliceNs of virtual time, so at most ten lie between two readings of the real
  // clock.
  [[noreturn]] void measure_time_slices(Cost& cost) {
    for (;;) {
      const int64_t before = cpu_time_ns();
      sleep(Duration(10 * kTimeSliceNs));
      cost.longest_real_slice_ns = std::max(cost.longest_real_slice_ns, cpu_time_ns() - before);
    }
  }

  const NodeOptions options_;
  Cost* const shared_;  // Shared with the forks.
  sim::World world_{1, {.latency_tail_ppm = 0}, nullptr};
  sim::MemoryLedger ledger_{world_.trace(), kNodeMachine};
  node::Server* server_ = nullptr;
  Env* env_ = nullptr;  // The client's Env.
  env::Stream* stream_ = nullptr;
  bool is_fork_ = false;
};

}  // namespace

size_t Cost::charged_bytes() const { return std::reduce(account_bytes.begin(), account_bytes.end(), metered_bytes); }

void with_audited_node(const NodeOptions& options, const std::function<void(AuditedNode&)>& body) {
  SimulatedNode(options).run(body);
}

std::string encode(const Commands& commands) {
  std::string bytes;
  for (const std::vector<std::string>& words : commands)
    protocol::put_command(bytes, std::vector<std::string_view>(words.begin(), words.end()));
  return bytes;
}

}  // namespace mneme::greedy

// The library's other forms, for arrays and without exceptions, call these.
[[gnu::noinline]] void* operator new(size_t bytes) {
  void* block = mneme::sim::MemoryLedger::allocate(bytes);
  if (block == nullptr) throw std::bad_alloc();
  mneme::greedy::PeakWatch::note_block(bytes);
  return block;
}
[[gnu::noinline]] void operator delete(void* block) noexcept {
  mneme::greedy::PeakWatch::note_block(::malloc_usable_size(block));
  mneme::sim::MemoryLedger::release(block);
}
[[gnu::noinline]] void operator delete(void* block, size_t /*bytes*/) noexcept { operator delete(block); }
