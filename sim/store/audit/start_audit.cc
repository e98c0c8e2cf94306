#include "sim/store/audit/start_audit.h"

#include <fmt/format.h>

#include "core/service/server.h"

namespace mneme::sim {

namespace {

constexpr NodeId kUnknownNode{999};
constexpr uint16_t kOtherPort = 7399;

struct WrongStart {
  std::string_view mistake;
  void (*make)(node::Config&);
  ErrorCode code;
  std::string_view advice;  // a part of the error's message
};

constexpr WrongStart kWrongStartsOfMembers[] = {
    {"another id", [](node::Config& c) { c.id = kUnknownNode; }, ErrorCode::kInvalid, "check --id"},
    {"another list of founders",
     [](node::Config& c) {
       c.cluster.push_back({kUnknownNode, c.listen});
     },
     ErrorCode::kInvalid, "--cluster differs"},
    {"no secret", [](node::Config& c) { c.secrets.clear(); }, ErrorCode::kInvalid, "--secret-file"},
    {"too few descriptors", [](node::Config& c) { c.max_descriptors = 1; }, ErrorCode::kInvalid, "ulimit"},
};
constexpr WrongStart kDowngrade = {"an earlier cluster version", [](node::Config& c) { --c.cluster_version; },
                                   ErrorCode::kUnsupported, "--cluster-version"};
constexpr WrongStart kWrongStartsOfNewNodes[] = {
    {"a loopback address",
     [](node::Config& c) {
       c.advertise = {"127.0.0.1", kOtherPort};
     },
     ErrorCode::kRefused, "is a loopback address"},
    {"the address of no host",
     [](node::Config& c) {
       c.advertise = {"0.0.0.0", kOtherPort};
     },
     ErrorCode::kRefused, "cannot connect"},
};

class StartAudit {
 public:
  StartAudit(const KvAudit::Parts& run, uint32_t machine, const RunOnMachine& run_on)
      : run_(run), machine_(machine), run_on_(run_on) {}

  Result<void> run() {
    TRY(start_new_nodes());
    stop();
    Result<void> result = start_member();
    run_.cluster.let_go(machine_);
    return result;
  }

 private:
  Result<void> start_new_nodes() {
    const node::Config config{.id = {},
                              .listen = {run_.machine.name(), kOtherPort},
                              .join = {run_.nodes.address(machine_)},
                              .secrets = run_.cluster.config(machine_).secrets,
                              .election_timeout = run_.cluster.config(machine_).election_timeout};
    for (const WrongStart& start : kWrongStartsOfNewNodes) TRY(expect_refusal(run_.machine, config, start));
    run_.machine.disk().wipe();
    return {};
  }

  Result<void> start_member() {
    Machine& machine = run_.world.machine(machine_);
    const node::Config& config = run_.cluster.config(machine_);
    for (const WrongStart& start : kWrongStartsOfMembers) TRY(expect_refusal(machine, config, start));
    if (has_saved_version_) TRY(expect_refusal(machine, config, kDowngrade));
    return start_on_other_port();
  }

  Result<void> start_on_other_port() {
    env::Address& listen = run_.cluster.flags(machine_).listen;
    const uint16_t usual = std::exchange(listen.port, kOtherPort);
    run_.world.trace().record(machine_, "fault", "starts on another port");
    run_.cluster.let_go(machine_);
    run_.world.sleep_for(2 * run_.options[KvOption::election_timeout] * kMillisecond);
    stop();
    listen.port = usual;
    const std::string& known = run_.oracle.shape().map().node(run_.nodes.id(machine_))->peer_address;
    if (known == env::to_string(listen)) return {};
    return fail(ErrorCode::kInvalid, fmt::format("n{} takes the address {} without advertising it", machine_, known));
  }

  Result<void> expect_refusal(Machine& machine, node::Config config, const WrongStart& start) {
    start.make(config);
    config.observer = nullptr;
    run_.world.trace().record(machine.actor(), "fault", fmt::format("starts with {}", start.mistake));
    const Duration timeout = std::chrono::milliseconds(run_.options[WorldOption::heal_timeout]);
    const Result<void> ended = run_on_(machine, [&](Env& env) {
      return fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + timeout,
                                  [&] { return node::run_node(env, config); });
    });
    if (!ended && ended.error().code == start.code && ended.error().message.contains(start.advice)) return {};
    return fail(ErrorCode::kInvalid, fmt::format("a node on {} with {} is not refused for that: {}", machine.name(),
                                                 start.mistake, ended ? "it ends" : ended.error().message));
  }

  void stop() {
    run_.cluster.hold_down(machine_);
    run_.world.sleep_for(kMillisecond);  // until its fibers have ended
  }

  const KvAudit::Parts& run_;
  const uint32_t machine_;
  const RunOnMachine& run_on_;
  // At rest, a node has saved its map.
  const bool has_saved_version_ = run_.cluster.service(machine_)->map.map().cluster_version() == node::kClusterVersion;
};

}  // namespace

Result<void> audit_starts(const KvAudit::Parts& run, uint32_t machine, const RunOnMachine& run_on) {
  return StartAudit(run, machine, run_on).run();
}

}  // namespace mneme::sim
