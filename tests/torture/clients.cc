// Runs the simulator's clients and workloads (sim/store/clients, sim/store/clients/workloads) against real nodes.
//
//   torture_clients SEED LONGEST HISTORY HOST:PORT...        with MNEME_TLS_CA: over TLS
//
// The clients work until SIGTERM, for at most the duration LONGEST. The signal says that all faults have ended. The
// program then reads every key, lets the workloads audit their data, and writes HISTORY for `mneme check`. Its output:
//
//   operations 1200 3 40        of the history so far: acknowledged, of unknown outcome, refused
//   finding PROPERTY: SUMMARY
//   audited PROPERTY            this workload has done work, and passed its audit
//
// The clients take their time and their draws from a World. This one has no machines, and follows the real clock.
#include <fmt/format.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <set>

#include "cmd/input/values.h"
#include "cmd/store/tls/files.h"
#include "core/store/probes.h"
#include "disk/real_disk.h"
#include "net/event_loop.h"
#include "net/random.h"
#include "net/tcp.h"
#include "net/tls.h"
#include "net/trace.h"
#include "sim/check/formats.h"
#include "sim/store/clients/client_factory.h"
#include "sim/store/faults/swarm.h"
#include "sim/store/oracles/oracle.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr Duration kReplyTimeout = 2s;  // during faults; a slower reply only makes the outcome unknown
constexpr Duration kPatience = 120s;    // for each step after the faults
constexpr Duration kPollInterval = 100ms;

// The clients move on to new keys at intervals. So a key gathers few operations of unknown outcome, which keeps the
// checker's search short, and no later write hides the loss of its last value.
constexpr WorldTime kKeyInterval = 3000 * kMillisecond;
constexpr uint32_t kKeysAtATime = 24;  // a multiple of 3, because every third key has times to live (plan.cc)

struct Role {
  ClientStyle style;
  int64_t per_second;  // planned operations
  bool pipelines = false;
  bool readonly = false;
};
using enum ClientStyle;
constexpr Role kRoles[] = {
    {kPlain, 30},
    {kPlain, 40, true},
    {kPlain, 30, false, true},
    {kRetrying, 30},
    {kSession, 30},
    {kSession, 40, true},
    {kLibrary, 40, true},
    {kLibrarySession, 40, true},
    {kKeyspace, 2},
    {kHashes, 20},
    {kCollections, 10},
    {kWorkQueue, 10},
    {kBank, 10},
    {kListAppend, 10},
    {kRivals, 10},
    {kConsumerGroup, 10},
    {kSubscribers, 5},
};
constexpr auto kAuditor = static_cast<uint32_t>(std::size(kRoles) + 1);

// An audit proves little unless its workload has come this far.
constexpr Probe kSignsOfWork[] = {Probe::job_delivered, Probe::script_moved_amount, Probe::pending_job_claimed};

struct Arguments {
  uint64_t seed = 0;
  Duration longest{};
  std::string history;
  std::vector<env::Address> nodes;
};

Result<Arguments> parse_arguments(std::span<char*> words) {
  if (words.size() < 4) return fail(ErrorCode::kInvalid, "usage: torture_clients SEED LONGEST HISTORY HOST:PORT...");
  Arguments arguments{.history = words[2]};
  arguments.seed = TRY(cmd::parse_seeds(words[0])).first;
  arguments.longest = Duration(TRY(cmd::parse_duration(words[1])));
  for (const char* word : words.subspan(3)) arguments.nodes.push_back(TRY(env::parse_address(word)));
  return arguments;
}

Result<Options> options_with(const Fate& fate, std::initializer_list<std::pair<const char*, int64_t>> fixed) {
  KvOptions options;
  for (const auto& [name, value] : fixed) TRY(options.set(name, OptionRange{value, value}));
  return options.expand(fate);
}

// The simulator's planner draws the operations, as for a run with this one client.
Result<PlannedClient> plan_client(const Role& role, const Fate& fate, Duration longest) {
  const Options options = TRY(options_with(fate, {{"clients", 1},
                                                  {"duration", longest / 1ms},
                                                  {"operations", role.per_second * (longest / 1s)},
                                                  {"keys", kKeysAtATime},
                                                  {"hot_key", 0},
                                                  {"pipeline", 6},
                                                  {"pipelining", role.pipelines ? 100 : 0}}));
  Plan plan = TRY(make_plan(fate, options, {}));
  PlannedClient client{.style = role.style,
                       .pipelines = role.pipelines,
                       .readonly = role.readonly,
                       .timeout_factor = 2,
                       .max_requests = 1024,
                       .operations = std::move(plan.clients[0].operations)};
  for (PlannedOp& op : client.operations) {
    op.key += static_cast<uint32_t>(op.at / kKeyInterval) * kKeysAtATime;
    op.by_wall = false;  // Such an operation would use the simulator's time of day.
  }
  return client;
}

// Sets the world's time before each time slice of a fiber.
class RealTime final : public fiber::SchedulingPolicy {
 public:
  RealTime(World& world, const env::Clock& clock) : world_(world), clock_(clock), begun_(clock.now()) {}
  size_t choose(const std::deque<fiber::Fiber*>&) override {
    world_.follow_real_time((clock_.now() - begun_).count());
    return 0;
  }

 private:
  World& world_;
  const env::Clock& clock_;
  Instant begun_;
};

void say(const std::string& line) {
  fmt::print("{}\n", line);
  std::fflush(stdout);
}

class Load {
 public:
  Load(Env& env, World& world, const KvNodes& nodes, std::vector<PlannedClient> plans)
      : env_(env), world_(world), nodes_(nodes), plans_(std::move(plans)) {
    for (uint32_t c = 1; c <= plans_.size(); ++c) clients_.push_back(factory_.make(plans_[c - 1], c));
    for (uint32_t n = 1; n <= nodes.size(); ++n) machines_.push_back(n);
  }

  // Lets the clients work until `healed` becomes true. Suspends.
  Result<void> work(const bool& healed) {
    return fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
      for (const auto& client : clients_) scope.spawn_daemon("client", [&] { return client->run(env_); });
      for (; !healed; env_.clock.sleep_for(env_.scheduler, kPollInterval)) report_counts();
      for (const Probe probe : kSignsOfWork)
        wait_until(fmt::format("no workload reaches {}", name_of(probe)),
                   [&] { return world_.trace().times_reached(probe) > 0; });
      for (PlannedClient& plan : plans_)
        for (PlannedOp& op : plan.operations) op.at = -kKeyInterval;  // clients skip overdue operations
      wait_until("a client does not finish", [&] { return std::ranges::all_of(clients_, &KvClientProcess::finished); });
      for (const auto& [style, workload] : factory_.workloads()) check(*workload, &Workload::release);
    });
  }

  // Suspends.
  void audit() {
    std::set<uint32_t> keys;
    for (const OpRecord& record : history_.records)
      if (!record.on_collection) keys.insert(static_cast<uint32_t>(std::stoul(record.args[1].substr(1))));
    const PlannedClient plan;
    const auto read =
        factory_.make_plain(plan, kAuditor)->read_all(env_, keys, world_.now() + kPatience.count(), kPatience.count());
    if (!read) found({"liveness", read.error().message});
    for (const auto& [style, workload] : factory_.workloads()) {
      check(*workload, &Workload::audit);
      // The replies of `collections` are judged only by the replicas' logs, which real nodes do not show.
      if (style != kCollections && !violated_.contains(workload->property()))
        say(fmt::format("audited {}", workload->property()));
    }
    for (OpRecord& record : history_.records)
      if (record.outcome == ClientOutcome::kOpen) record.outcome = ClientOutcome::kUnknown;
    report_counts();
  }

  const ClientHistory& history() const { return history_; }

 private:
  // Reports only the first finding of each property, because the later ones mostly follow from it.
  void found(Finding finding) {
    std::ranges::replace_if(finding.summary, [](char c) { return c == '\r' || c == '\n'; }, ' ');
    if (violated_.insert(finding.property).second)
      say(fmt::format("finding {}: {}", finding.property, finding.summary));
  }

  void report_counts() {
    const std::vector<OpRecord>& records = history_.records;
    for (; counted_ < records.size(); ++counted_)
      if (!records[counted_].on_collection) open_.push_back(counted_);
    std::erase_if(open_, [&](size_t at) {
      if (records[at].outcome == ClientOutcome::kOpen) return false;
      ++counts_[records[at].outcome];
      return true;
    });
    say(fmt::format("operations {} {} {}", counts_[ClientOutcome::kOk], counts_[ClientOutcome::kUnknown],
                    counts_[ClientOutcome::kFailed]));
  }

  // Repeats an attempt until it succeeds or finds a violation. After any finding, it is not worth waiting for another.
  void repeat(const char* property, const std::function<Result<void>()>& attempt) {
    for (const Instant deadline = env_.clock.now() + kPatience;; env_.clock.sleep_for(env_.scheduler, kPollInterval)) {
      const Result<void> result = attempt();
      if (result) return;
      if (result.error().code == ErrorCode::kCorrupt || env_.clock.now() >= deadline)
        return found({property, result.error().message});
      if (violated_.empty()) continue;
      violated_.insert(property);
      return;
    }
  }

  void wait_until(const std::string& complaint, const std::function<bool()>& condition) {
    repeat("workloads", [&] { return condition() ? Result<void>() : fail(ErrorCode::kTimeout, complaint); });
  }

  void check(Workload& workload, Result<void> (Workload::*step)(ClientStep&, Workload::Machines)) {
    repeat(workload.property(), [&] {
      ++steps_;
      ClientStep client_step{env_, world_, nodes_, 5 * kReplyTimeout, kAuditor, steps_, steps_};
      return (workload.*step)(client_step, machines_);
    });
  }

  Env& env_;
  World& world_;
  const KvNodes& nodes_;
  std::vector<PlannedClient> plans_;
  std::vector<uint32_t> machines_;
  ClientHistory history_;
  KvClientFactory factory_{world_, nodes_, history_, kReplyTimeout, [this](Finding one) { found(std::move(one)); }};
  std::vector<std::unique_ptr<KvClientProcess>> clients_;
  std::set<std::string> violated_;  // properties that have a finding, or were given up after another's
  uint32_t steps_ = 0;              // The steps that the auditor has taken.
  size_t counted_ = 0;              // records that are in counts_ or open_
  std::vector<size_t> open_;        // records without an outcome
  std::map<ClientOutcome, uint64_t> counts_;
};

// Suspends.
Result<void> load_nodes(const Arguments& arguments, World& world, net::EventLoop& loop, const bool& healed) {
  std::vector<PlannedClient> plans;
  for (const Role& role : kRoles)
    plans.push_back(TRY(plan_client(role, Fate(fold(mix(arguments.seed), plans.size())), arguments.longest)));
  const Options options = TRY(options_with(world.fate(), {{"nodes", std::ssize(arguments.nodes)}, {"joins", 0}}));
  const KvOracle idle_oracle({}, 1);
  KvNodes nodes(options, idle_oracle);
  for (uint32_t n = 1; n <= nodes.size(); ++n) nodes.set_address(n, arguments.nodes[n - 1]);

  net::TcpNetwork tcp(loop);
  std::optional<net::TlsNetwork> tls;
  if (const char* authority = std::getenv("MNEME_TLS_CA"))
    tls.emplace(tcp, TRY(cmd::load_tls({.authority = authority})));
  net::SystemRandom random;
  net::StderrTrace trace(loop, env::Level::kError);
  const auto unused_disk = TRY(disk::open_disk(world.scheduler(), loop, {.root = "."}));
  Env env{world.scheduler(), loop, tls ? static_cast<env::Network&>(*tls) : tcp, *unused_disk, random, trace};

  Load load(env, world, nodes, std::move(plans));
  TRY(load.work(healed));
  load.audit();
  std::ofstream file(arguments.history);
  file << check::write_jsonl(to_history(load.history().records)) << std::flush;
  if (!file) return fail(ErrorCode::kIo, "cannot write " + arguments.history);
  return {};
}

Result<void> run_clients(std::span<char*> words) {
  const Arguments arguments = TRY(parse_arguments(words));
  World world(arguments.seed, {}, nullptr);
  net::EventLoop loop(world.scheduler());
  RealTime real_time(world, loop);
  bool healed = false;
  loop.on_signals({SIGTERM}, [&](int) { healed = true; });
  Result<void> result;
  world.scheduler().run(loop, &real_time, [&] { result = load_nodes(arguments, world, loop, healed); });
  return result;
}

}  // namespace

}  // namespace mneme::sim

// NOLINTNEXTLINE(bugprone-exception-escape): an exception ends the program, which its caller reports
int main(int argc, char** argv) {
  const auto result = mneme::sim::run_clients({argv + 1, argv + argc});
  if (!result) fmt::print(stderr, "{}\n", result.error().message);
  return result ? EXIT_SUCCESS : EXIT_FAILURE;
}
