// mneme bench: measures throughput and latency of a node, a cluster, or any other server that speaks Redis's protocol.
//
// This file has the flags and the output; load.h has the load generator.
#include <fmt/format.h>
#include <sys/resource.h>
#include <unistd.h>

#include <csignal>
#include <nlohmann/json.hpp>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/input/values.h"
#include "cmd/store/connect.h"
#include "cmd/store/load.h"
#include "cmd/store/sub_commands.h"
#include "cmd/store/tool_flags.h"
#include "core/protocol/request.h"

namespace mneme::cmd {

namespace {

using Json = nlohmann::ordered_json;

constexpr size_t kStackBytes = 64 * 1024;  // of each fiber; small, because there may be thousands of connections
constexpr size_t kBarWidth = 56;           // length of the histogram's longest bar, so that a line fits 100 columns
// The latencies to print: name, and fraction in millionths.
constexpr std::pair<std::string_view, uint64_t> kQuantiles[] = {
    {"p50", 500'000}, {"p90", 900'000}, {"p99", 990'000}, {"p99.9", 999'000}};

// The command line. check_flags() parses `nodes`, `time` and `mix` and puts the results into `plan`.
struct BenchFlags {
  std::function<Result<env::Address>()> address;  // of the only node, if `nodes` is empty
  std::vector<std::string> nodes;
  std::string time = "10s";
  std::string mix = "set";
  bool json = false;
  LoadPlan plan;
};

// Parses "set", "get" or "set:get=1:9". Returns the proportion of SET and GET.
Result<std::pair<uint32_t, uint32_t>> parse_mix(std::string_view text) {
  if (text == "set") return std::pair(1u, 0u);
  if (text == "get") return std::pair(0u, 1u);
  constexpr std::string_view kBoth = "set:get=";
  const size_t colon = text.rfind(':');
  if (text.starts_with(kBoth) && colon > kBoth.size()) {
    auto sets = parse_integer(text.substr(kBoth.size(), colon - kBoth.size()));
    auto gets = parse_integer(text.substr(colon + 1));
    if (sets && gets && *sets >= 0 && *gets >= 0 && *sets <= 1000 && *gets <= 1000 && *sets + *gets > 0)
      return std::pair(static_cast<uint32_t>(*sets), static_cast<uint32_t>(*gets));
  }
  return fail(ErrorCode::kInvalid, fmt::format("'{}' is not a mix; write set, get, or set:get=1:9", text));
}

// Checks the flags, and fills in flags.plan. `requests_given`: the number of requests ends the load, not --for.
Result<void> check_flags(BenchFlags& flags, bool requests_given) {
  LoadPlan& plan = flags.plan;
  auto mix = parse_mix(flags.mix);
  if (!mix) return fail(ErrorCode::kInvalid, "--mix: " + mix.error().message);
  std::tie(plan.sets, plan.gets) = *mix;
  if (!requests_given) {
    auto time = parse_duration(flags.time);
    if (!time) return fail(ErrorCode::kInvalid, "--for: " + time.error().message);
    plan.time = Duration(*time);
  }
  if (flags.nodes.empty()) plan.nodes.push_back(TRY(flags.address()));
  for (const std::string& node : split_list(flags.nodes)) plan.nodes.push_back(TRY(parse_address_of("--nodes", node)));
  if (plan.nodes.empty()) return fail(ErrorCode::kInvalid, "--nodes names no node; write HOST:PORT");
  if (plan.pipeline * plan.value_bytes > limits::kMaxCommandBytes * 4)
    return fail(ErrorCode::kInvalid, fmt::format("--pipeline times --size must be at most {} MiB",
                                                 limits::kMaxCommandBytes * 4 / limits::kMiB));
  return {};
}

// CPU time of this process so far, in nanoseconds.
int64_t cpu_ns() {
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  auto ns = [](const timeval& time) { return int64_t{time.tv_sec} * 1'000'000'000 + int64_t{time.tv_usec} * 1000; };
  return ns(usage.ru_utime) + ns(usage.ru_stime);
}

// The rate per second, rounded down; 0 if no time has passed.
uint64_t per_second(uint64_t count, Duration took) {
  if (took <= Duration(0)) return 0;
  return static_cast<uint64_t>(static_cast<unsigned __int128>(count) * 1'000'000'000 /
                               static_cast<uint64_t>(took.count()));
}

// Formats 1234 thousandths as "1.234".
std::string with_three_decimals(int64_t thousandths) {
  return fmt::format("{}.{:03}", thousandths / 1000, thousandths % 1000);
}

std::string as_ms(Duration duration) { return with_three_decimals((duration.count() + 500) / 1000); }

// --- Output. `cpu_permille`: CPU time of the load generator per second, in thousandths of a core.

Json to_json(const BenchFlags& flags, const LoadReport& report, int64_t cpu_permille) {
  const LoadPlan& plan = flags.plan;
  Json nodes = Json::array();
  for (const env::Address& node : plan.nodes) nodes.push_back(env::to_string(node));
  Json latency{{"mean", report.latency.mean().count()}};
  for (auto& [name, millionths] : kQuantiles) latency[std::string(name)] = report.latency.quantile(millionths).count();
  latency["max"] = report.latency.max().count();
  Json buckets = Json::array();  // [from, to, count]; each ends at twice the latency at which it begins
  for (int64_t from = 0, to = 1024; from < report.latency.max().count() + 1; from = std::exchange(to, to * 2))
    if (uint64_t count = report.latency.count_between(Duration(from), Duration(to)))
      buckets.push_back({from, to, count});
  return {{"nodes", nodes},
          {"cluster", plan.cluster},
          {"clients", plan.connections},
          {"pipeline", plan.pipeline},
          {"size", plan.value_bytes},
          {"keys", plan.keys},
          {"mix", flags.mix},
          {"seconds", static_cast<double>(report.took.count()) / 1e9},
          {"replies", report.replies},
          {"per_second", per_second(report.replies - report.error_replies(), report.took)},
          {"errors", report.errors},
          {"lost_connections", report.lost_connections},
          {"generator_cpu", static_cast<double>(cpu_permille) / 1000},
          {"latency_ns", latency},
          {"histogram_ns", buckets}};
}

// Rows of the histogram begin at 2^k and 1.5 * 2^k ns, so two rows cover a doubling of the latency. Returns the first
// such value above `ns`.
int64_t next_row(int64_t ns) {
  int64_t power = 1;
  while (power * 2 <= ns) power *= 2;
  return ns < power * 3 / 2 ? power * 3 / 2 : power * 2;
}

// Prints a histogram with one row per range of latencies, from the first that has replies.
void print_bars(const Histogram& latency) {
  struct Row {
    int64_t from, to;
    uint64_t count;
  };
  std::vector<Row> rows;
  uint64_t most = 1;
  for (int64_t from = 0, to = 1024; from <= latency.max().count(); from = std::exchange(to, next_row(to))) {
    const uint64_t count = latency.count_between(Duration(from), Duration(to));
    if (count == 0 && rows.empty()) continue;
    rows.push_back({from, to, count});
    most = std::max(most, count);
  }
  fmt::print("\n  from ms     to ms\n");
  for (const Row& row : rows) {
    const uint64_t permille = (row.count * 1000 + latency.count() / 2) / latency.count();
    const size_t width = static_cast<size_t>((row.count * kBarWidth + most - 1) / most);
    fmt::print("{:>9} {:>9}  {:>3}.{} %  {}\n", as_ms(Duration(row.from)), as_ms(Duration(row.to)), permille / 10,
               permille % 10, std::string(width, '#'));
  }
}

void print(const BenchFlags& flags, const LoadReport& report, int64_t cpu_permille) {
  const LoadPlan& plan = flags.plan;
  std::string nodes;
  for (const env::Address& node : plan.nodes) nodes += (nodes.empty() ? "" : ",") + env::to_string(node);
  fmt::print("{} connections to {}{}, pipeline {}, {}, values of {} bytes, {} keys\n\n", plan.connections,
             plan.cluster ? "the cluster of " : "", nodes, plan.pipeline, flags.mix, plan.value_bytes,
             grouped(plan.keys));
  fmt::print("  {} replies in {} s: {} per second\n", grouped(report.replies), with_three_decimals(report.took / 1ms),
             grouped(per_second(report.replies - report.error_replies(), report.took)));
  for (auto& [word, count] : report.errors)
    fmt::print("  {} of these replies were {} errors; the rate does not include them\n", grouped(count), word);
  if (report.lost_connections > 0)
    fmt::print("  {} connections were lost: {}\n", grouped(report.lost_connections), safe_line(report.why_lost));
  fmt::print("  the load generator used {}.{} % of a CPU core\n", cpu_permille / 10, cpu_permille % 10);
  if (report.latency.count() == 0) return;
  fmt::print("\n  latency in ms ");
  for (auto& [name, millionths] : kQuantiles) fmt::print("  {} {}", name, as_ms(report.latency.quantile(millionths)));
  fmt::print("  max {}\n", as_ms(report.latency.max()));
  print_bars(report.latency);
}

// Prints the current rate on stderr every second, until it is cancelled. Then clears the line.
void show_load(fiber::Scheduler& scheduler, net::EventLoop& loop, const Load& load) {
  struct ClearLine {
    ~ClearLine() { fmt::print(stderr, "\r{:60}\r", ""); }
  } clear_line;
  uint64_t replies_before = 0;
  for (;;) {
    loop.sleep_for(scheduler, 1s);
    const uint64_t replies = load.report().replies;
    fmt::print(stderr, "\r{:60}\r{} s  {} replies per second", "", load.elapsed() / 1s,
               grouped(replies - replies_before));
    std::fflush(stderr);
    replies_before = replies;
  }
}

// Sends the load and prints the report. Returns the exit code.
int run_bench(const BenchFlags& flags) {
  int exit_code = kOk;
  fiber::Scheduler scheduler(kStackBytes);
  net::EventLoop loop(scheduler);
  scheduler.run(loop, nullptr, [&] {
    Load load(loop, flags.plan);
    bool interrupted = false;
    const int64_t cpu_before = cpu_ns();
    auto ended = fiber::with_scope(scheduler, [&](fiber::Scope& scope) {
      loop.on_signals({SIGINT, SIGTERM}, [&](int) {
        if (interrupted) scope.cancel();  // the second signal does not wait for replies
        interrupted = true;
        load.stop();
      });
      if (::isatty(STDERR_FILENO)) scope.spawn_daemon("progress", [&] { show_load(scheduler, loop, load); });
      return load.run();
    });
    if (!ended) {
      exit_code = complain(kUnavailable, ended.error().message);
      return;
    }
    const LoadReport& report = load.report();
    const int64_t took = std::max<int64_t>(report.took.count(), 1);
    const int64_t cpu_permille = (cpu_ns() - cpu_before) * 1000 / took;
    if (flags.json)
      fmt::print("{}\n", to_json(flags, report, cpu_permille).dump());
    else
      print(flags, report, cpu_permille);
    if (report.lost_connections == flags.plan.connections)
      exit_code = complain(kUnavailable, fmt::format("all connections were lost: {}", report.why_lost));
    else if (interrupted)
      exit_code = kInterrupted;
  });
  return exit_code;
}

}  // namespace

void add_bench(CLI::App& app, Run& run) {
  auto flags = std::make_shared<BenchFlags>();
  CLI::App* bench = app.add_subcommand("bench", "Measure throughput and latency of a node, a cluster or Redis");
  flags->address = add_node_address(*bench);
  bench->add_option("--nodes", flags->nodes, "HOST:PORT,...: several nodes, to which connections are made in turn")
      ->excludes("--host", "--port", "--node");
  bench->add_flag("--cluster", flags->plan.cluster, "send each key to the node that CLUSTER SLOTS names as its owner");
  bench->add_option("--clients", flags->plan.connections, "number of connections")
      ->check(CLI::Range(size_t{1}, limits::kMaxClients))
      ->capture_default_str();
  auto* requests = bench->add_option("--requests", flags->plan.requests, "total number of requests, instead of --for")
                       ->check(CLI::Range(uint64_t{1}, uint64_t{1} << 50));
  bench->add_option("--for", flags->time, "how long to send requests, such as 500ms, 10s or 5m")
      ->excludes(requests)
      ->capture_default_str();
  bench->add_option("--pipeline", flags->plan.pipeline, "requests that a connection sends before it waits for replies")
      ->check(CLI::Range(1, 10'000))
      ->capture_default_str();
  add_size(*bench, "--size", flags->plan.value_bytes, {1, 0, limits::kMaxValueBytes},
           "size of a value, such as 4kb; without a unit: bytes");
  bench->add_option("--keys", flags->plan.keys, "number of different keys; each request draws one of them")
      ->check(CLI::Range(1, 100'000'000))
      ->capture_default_str();
  bench->add_option("--mix", flags->mix, "set, get, or a proportion of both such as set:get=1:9")
      ->capture_default_str();
  add_password(*bench);
  bench->add_flag("--json", flags->json, "print one JSON object, with latencies in nanoseconds");
  add_config(*bench, "MNEME_BENCH_");
  bench->footer(
      "Examples:\n  mneme bench --clients 50 --for 5s --mix set:get=1:9\n"
      "  mneme bench -p 7001 --requests 100000 --pipeline 16 --json");
  bench->callback([flags, requests, &run] {
    run = [flags, requests_given = requests->count() > 0]() -> int {
      if (auto checked = check_flags(*flags, requests_given); !checked)
        return complain(kUsage, checked.error().message);
      return run_bench(*flags);
    };
  });
}

}  // namespace mneme::cmd
