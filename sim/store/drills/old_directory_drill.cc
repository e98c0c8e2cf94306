// The drill of a data directory that an earlier release has left (tests/golden/data). A node starts on it, and is
// interrupted again and again while it converts the files and raises its cluster version. In some seeds the
// directory is first brought to the last version that no node serves any more.
//
//   - The node has all keys of the directory and all acknowledged writes, and no other key.
//   - `mneme verify` finds no problem after any interruption.
//   - Without an interruption, the node reaches the newest cluster version.
#include <fmt/ranges.h>

#include <functional>
#include <set>

#include "core/node/data_format.h"
#include "core/node/node.h"
#include "core/node/verify.h"
#include "sim/store/clients/workloads/caller.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/drills/drills.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

using namespace std::string_view_literals;

struct GoldenFile {
  uint32_t format = 0;
  std::string_view path;
  std::string_view content;
};
constexpr GoldenFile kGoldenFiles[] = {
#include <golden_directories.inc>
};

DiskImage golden_directory(uint32_t format) {
  DiskImage image;
  for (const GoldenFile& file : kGoldenFiles) {
    if (file.format != format) continue;
    if (file.path.contains('/')) image[std::string(file.path.substr(0, file.path.find('/')))] = std::nullopt;
    image[std::string(file.path)] = file_with(as_bytes(file.content));
  }
  return image;
}

class OldDirectoryDrill {
 public:
  explicit OldDirectoryDrill(ToolMachine& machine)
      : machine_(machine), format_(kGoldenFiles[machine.draw(0, std::size(kGoldenFiles) - 1)].format) {
    if (machine.draw(0, 1) == 0) tuning_ = with_small_storage(tuning_, Fate(machine.draw(0, UINT32_MAX)));
    tuning_.chunk_bytes = kRealTuning.chunk_bytes;  // is part of the format
    config_.request_timeout = config_.client_silence = kPatience;
    config_.segment_bytes = 8 * limits::kKiB << machine.draw(0, 1);
    config_.checkpoint_log_bytes = limits::kKiB << machine.draw(0, 4);
    // tests/unit/node/golden_test.cc has written these.
    for (int n = 0; n < kNumberedKeys; ++n) possible_[fmt::format("k{}", n)] = {fmt::format("value {}", n)};
    possible_["city"] = {"Oslo"};
    DiskImage image;
    mount(image, kDirectory, golden_directory(format_));
    install(machine.disk(), image);
    machine.tell(fmt::format("begins with a data directory of format {}", format_));
  }

  // A node that agrees only to that version raises the shard map to it, and does not serve.
  Result<void> stop_at_unserved_version() {
    node::Config held = config_;
    held.cluster_version = kLeastPeerClusterVersion - 1;
    const auto has_version = [&](Env& env) -> Result<void> {
      Caller caller = TRY(Caller::open(env, machine_.world(), held.listen, 2 * kPatience));
      return check_version(caller, held.cluster_version);
    };
    const Result<void> ended = machine_.run([&](Env& env) { return run_process(env, held, has_version); });
    TRY(machine_.verdict());
    if (!ended) return corrupt("on a data directory of format {}: {}", format_, ended.error().message);
    machine_.crash(machine_.draw_crash());
    machine_.tell(fmt::format("has stopped at cluster version {}", held.cluster_version));
    return {};
  }

  // See ToolMachine::run() for `kinds`.
  Result<void> run_round(uint64_t kinds) {
    const auto client = [this](Env& env) { return use_node(env); };
    const Result<void> ended = machine_.run([&](Env& env) { return run_process(env, config_, client); }, kinds);
    TRY(machine_.verdict());
    if (!ended && (kinds == 0 || ended.error().code != ErrorCode::kClosed))
      return corrupt("on a data directory of format {}: {}", format_, ended.error().message);
    machine_.crash(machine_.draw_crash());
    return machine_.run([this](Env& env) { return verify(env); });
  }

 private:
  static constexpr Duration kPatience = 60s;
  static constexpr char kDirectory[] = "old";
  static constexpr int kNumberedKeys = 40;

  Result<void> verify(Env& own) const {
    GuardedDisk directory(own, nullptr, kDirectory);
    Env env = directory.env(tuning_);
    std::vector<std::string> problems;
    TRY(node::verify_directory(env, {.problem = [&](const Error& problem) { problems.push_back(problem.message); },
                                     .warning = [](std::string_view) {},
                                     .progress = [](std::string_view) {}}));
    return demand(problems.empty(), "verify of a directory that had format {}: {}", format_, fmt::join(problems, "; "));
  }

  // Runs the node, and repeats `client` while the node refuses it.
  Result<void> run_process(Env& env, const node::Config& config, const std::function<Result<void>(Env&)>& client) {
    GuardedDisk directory(env, nullptr, kDirectory);
    Env node_env = directory.env(tuning_);
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      scope.spawn_daemon("node", [&] { return node::run_node(node_env, config); });
      Result<void> result = client(env);
      for (Duration pause = 10ms; is_refused(result) && pause < kPatience; pause *= 2) {
        sleep_for(env, pause);
        result = client(env);
      }
      return is_corrupt(result) ? machine_.violation(result.error().message) : result;
    });
  }

  Result<void> use_node(Env& env) {
    Caller caller = TRY(Caller::open(env, machine_.world(), config_.listen, 2 * kPatience));
    TRY(compare(caller));
    for (uint64_t left = machine_.draw(0, 8); left > 0; --left) {
      const std::string key = fmt::format("k{}", machine_.draw(0, kNumberedKeys - 1));
      const std::string value = fmt::format("{:{}}", ++writes_, machine_.draw(1, 1000));
      possible_[key].insert(value);
      TRY(caller.call({"SET", key, value}));
      possible_[key] = {value};
    }
    return check_version(caller, kClusterVersion);
  }

  static Result<void> check_version(Caller& caller, uint32_t version) {
    if (TRY(caller.call({"INFO", "consensus"})).text.contains(fmt::format("\ncluster_version:{}", version))) return {};
    return fail(ErrorCode::kUnavailable, fmt::format("the node does not reach cluster version {}", version));
  }

  Result<void> compare(Caller& caller) {
    Words read{"MGET"};
    for (const auto& [key, values] : possible_) read.push_back(key);
    const protocol::Reply found = TRY(caller.call(read));
    for (size_t at = 0; auto& [key, values] : possible_) {
      const std::string& value = found.elements.at(at++).text;
      TRY(demand(values.contains(value), "a directory of format {} has '{}' in {}, and not '{}'", format_, value, key,
                 fmt::join(values, "' or '")));
      values = {value};
    }
    const bool has_pages = format_ > node::kFirstFormatWithManifests;
    if (has_pages)
      TRY(demand(TRY(caller.call({"ZRANGE", "{large}z", "0", "-1"})).elements.size() == 200 &&
                     TRY(caller.call({"GETRANGE", "{large}s", "9000", "-1"})).text == "end",
                 "a directory of format {} has lost a part of its large values", format_));
    const size_t keys = TRY(caller.call({"KEYS", "*"})).elements.size();
    return demand(keys == possible_.size() + (has_pages ? 2 : 0), "a directory of format {} has {} keys", format_,
                  keys);
  }

  ToolMachine& machine_;
  const uint32_t format_;
  Tuning tuning_ = kRealTuning;
  node::Config config_{.id = NodeId(1), .listen = {machine_.name(), 7200}};
  // Each key's possible values; several after a write without a reply.
  std::map<std::string, std::set<std::string>> possible_;
  uint64_t writes_ = 0;
};

}  // namespace

Result<void> drill_old_directory(ToolMachine& machine, uint64_t rounds) {
  OldDirectoryDrill drill(machine);
  if (machine.draw(0, 3) == 0) TRY(drill.stop_at_unserved_version());
  // The conversion is among the first kinds of call of the first starts.
  for (; rounds > 0; --rounds) TRY(drill.run_round(uint64_t{24} << machine.draw(0, 2)));
  return drill.run_round(0);
}

}  // namespace mneme::sim
