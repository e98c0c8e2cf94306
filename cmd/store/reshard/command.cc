// The cluster carries out an attempt by itself (core/service/admin/reshard_commands.cc), so it goes on if this program
// is interrupted. The program shows the progress, and begins another attempt if a fault has ended one.
#include "cmd/store/reshard/command.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/store/cluster/replica_health.h"
#include "cmd/store/cluster_asker.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/reshard/forecast.h"
#include "core/base/printable.h"
#include "core/shard/layout.h"

namespace mneme::cmd {

namespace {

constexpr Duration kReshardPoll = 100ms;
constexpr Duration kReshardRetry = 1s;
constexpr Duration kLongestOutage = 60s;  // The max wait for an answer, or for an attempt to begin.
constexpr size_t kMaxReshardAttempts = 5;
constexpr size_t kMaxSampledNodes = 5;

struct ReshardFlags {
  std::string node = "127.0.0.1:6399";
  int64_t timeout_ms = 5'000;
  uint32_t shards = 0;  // 0 keeps the current number.
  std::vector<std::string> together;
  bool no_rules = false;
  int64_t max_pause_ms = 2'000;
  bool abort = false;
  bool dry_run = false;
  bool json = false;
};

// The memory of search indexes after the reshard.
struct IndexForecast {
  uint64_t bytes = 0;                 // The need of the node with the most replicas.
  uint64_t limit_bytes = UINT64_MAX;  // The limit of the node with the least memory.
};

std::string describe_layout(uint64_t shards, std::string_view rules) {
  return fmt::format("{} {}", number_of(shards, "shard"),
                     rules.empty() ? "without placement rules" : fmt::format("with --together '{}'", printable(rules)));
}

class ReshardCommand {
 public:
  ReshardCommand(fiber::Scheduler& scheduler, net::EventLoop& loop, const ReshardFlags& flags, const std::string& node)
      : scheduler_(scheduler), loop_(loop), flags_(flags), addresses_{node} {}

  Result<void> run();

 private:
  Asker asker_of(const std::string& address) const { return {scheduler_, loop_, address, 1ms * flags_.timeout_ms}; }
  Asker asker() const { return asker_of(addresses_.front()); }
  std::vector<std::string> begin_command() const;
  Result<void> choose_layout(const Json& map);
  Result<Json> status();
  Result<void> check_room(const Json& nodes, const IndexForecast& indexes) const;
  IndexForecast forecast_indexes() const;
  uint64_t needed_bytes(const Json& nodes) const;
  Result<void> forecast(const Json& nodes);
  Result<uint64_t> begin();
  Result<Json> await_end(uint64_t attempt);
  Result<void> reshard();

  fiber::Scheduler& scheduler_;
  net::EventLoop& loop_;
  const ReshardFlags& flags_;
  std::vector<std::string> addresses_;  // the first gets the commands; the others take its place if it fails
  std::vector<std::string> nodes_;      // the address of each node, once
  std::string before_;                  // the layout, in words
  uint64_t copies_ = 0;
  uint32_t shards_ = 0;
  shard::SlotRules rules_;
};

std::vector<std::string> ReshardCommand::begin_command() const {
  return {"MNEME.RESHARD", "BEGIN", std::to_string(shards_), std::string(rules_.text()),
          std::to_string(flags_.max_pause_ms)};
}

Result<void> ReshardCommand::choose_layout(const Json& map) {
  const std::string rules = map.value("together", "");
  before_ = describe_layout(map["shards"].size() - 1, rules);
  shards_ = flags_.shards != 0 ? flags_.shards : static_cast<uint32_t>(map["shards"].size() - 1);
  copies_ = map["copies"];
  const bool keeps_rules = flags_.together.empty() && !flags_.no_rules;
  rules_ = TRY(shard::SlotRules::parse(keeps_rules ? rules : fmt::to_string(fmt::join(flags_.together, ","))));
  for (const Json& node : map["nodes"])
    if (node["state"] == "up") nodes_.push_back(node["address"]);
  addresses_.insert(addresses_.end(), nodes_.begin(), nodes_.end());
  return {};
}

Result<Json> ReshardCommand::status() {
  for (const Instant last = loop_.now() + kLongestOutage;; loop_.sleep_for(scheduler_, kReshardPoll)) {
    const Result<protocol::Reply> reply = asker().ask({"MNEME.RESHARD", "STATUS"});
    if (Json json = reply ? Json::parse(reply->text, nullptr, false) : Json(); json.contains("nodes")) return json;
    if (reply) return fail(ErrorCode::kUnsupported, "the node's reply about the reshard is malformed");
    if (reply.error().code == ErrorCode::kInvalid) return std::unexpected(reply.error());
    if (loop_.now() >= last)
      return fail(ErrorCode::kUnavailable,
                  fmt::format("no node answers ({}); the cluster ends the reshard by itself, and "
                              "`mneme cluster status` then shows its shards",
                              reply.error().message));
    std::ranges::rotate(addresses_, addresses_.begin() + 1);
  }
}

// The disk space needed on each node that gets a replica. The new shards have as many replicas as the old ones, spread
// evenly.
uint64_t ReshardCommand::needed_bytes(const Json& nodes) const {
  uint64_t all = 0;
  for (const Json& node : nodes) all += node["data_bytes"].get<uint64_t>();
  return all / std::max<uint64_t>(std::min<uint64_t>(nodes.size(), copies_ * shards_), 1);
}

// A node that does not answer is left out, as is one of an earlier release.
IndexForecast ReshardCommand::forecast_indexes() const {
  IndexForecast forecast;
  uint64_t bytes = 0;
  uint64_t slots = 0;
  for (const std::string& address : nodes_.size() == 1 ? std::span(addresses_).first(1) : std::span(nodes_)) {
    const Result<protocol::Reply> reply =
        asker_of(address).change({"MNEME.RESHARD", "INDEXES", std::to_string(shards_)});
    if (!reply || reply->elements.size() != 3) continue;
    bytes += static_cast<uint64_t>(reply->elements[0].integer);
    slots += static_cast<uint64_t>(reply->elements[1].integer);
    forecast.limit_bytes = std::min(forecast.limit_bytes, static_cast<uint64_t>(reply->elements[2].integer));
  }
  if (slots == 0) return forecast;
  const uint64_t replicas = std::min<uint64_t>((copies_ * shards_ + nodes_.size() - 1) / nodes_.size(), shards_);
  forecast.bytes = bytes * kSlots / slots * replicas / shards_;
  return forecast;
}

Result<void> ReshardCommand::check_room(const Json& nodes, const IndexForecast& indexes) const {
  if (indexes.bytes > indexes.limit_bytes)
    return fail(ErrorCode::kNoSpace,
                fmt::format("with {}, the search indexes need about {} on a node, which has {} for them; raise "
                            "--max-memory, take fewer shards, or drop an index; nothing was changed",
                            number_of(shards_, "shard"), format_size(indexes.bytes), format_size(indexes.limit_bytes)));
  for (const Json& node : nodes)
    if (node["free_bytes"] < needed_bytes(nodes))
      return fail(
          ErrorCode::kNoSpace,
          fmt::format(
              "n{} has {} of free disk space, and the second copy of the data needs about {}; nothing was changed",
              node["node"].get<uint64_t>(), format_size(node["free_bytes"]), format_size(needed_bytes(nodes))));
  return {};
}

Result<void> ReshardCommand::forecast(const Json& nodes) {
  SampledUnits units;
  for (const std::string& address : nodes_.size() == 1
                                        ? std::span(addresses_).first(1)
                                        : std::span(nodes_).first(std::min(nodes_.size(), kMaxSampledNodes))) {
    show_progress(fmt::format("watching the requests of {}", safe_line(address)));
    const Result<protocol::Reply> sample = asker_of(address).change({"MNEME.RESHARD", "SAMPLE", "1000"});
    if (!sample) {
      warn(fmt::format("the requests of {} are left out: {}", safe_line(address), sample.error().message));
      continue;
    }
    for (const protocol::Reply& unit : sample->elements) {
      std::vector<std::string>& keys = units.emplace_back();
      for (const protocol::Reply& key : unit.elements) keys.push_back(key.text);
    }
  }
  show_progress("");
  uint64_t least_free = UINT64_MAX;
  for (const Json& node : nodes) least_free = std::min(least_free, node["free_bytes"].get<uint64_t>());
  const IndexForecast indexes = forecast_indexes();
  const size_t crossing = count_crossing(units, shards_, rules_);
  const std::vector<RuleAdvice> advice = advise_rules(units, shards_, rules_);
  if (flags_.json) {
    Json rules = Json::array();
    for (const RuleAdvice& one : advice) rules.push_back({{"rule", printable(one.rule)}, {"crossing", one.crossing}});
    fmt::print("{}\n", Json{{"dry_run", true},
                            {"shards", shards_},
                            {"together", printable(rules_.text())},
                            {"needed_bytes", needed_bytes(nodes)},
                            {"free_bytes", least_free},
                            {"index_bytes", indexes.bytes},
                            {"sampled", units.size()},
                            {"crossing", crossing},
                            {"rules", rules}}
                           .dump());
    return check_room(nodes, indexes);
  }
  const auto share = [&](size_t count) { return (100 * count + units.size() - 1) / units.size(); };
  fmt::print("would: reshard from {} to {}\n", before_, describe_layout(shards_, rules_.text()));
  fmt::print("disk space: about {} more on each node meanwhile; the fullest has {} free\n",
             format_size(needed_bytes(nodes)), format_size(least_free));
  if (indexes.bytes > 0)
    fmt::print("search indexes: about {} on each node afterwards; the smallest has {} for them\n",
               format_size(indexes.bytes), format_size(indexes.limit_bytes));
  if (units.empty())
    fmt::print(
        "no request has arrived meanwhile; repeat this while the application works to see how many would cross "
        "shards\n");
  else
    fmt::print("{} % of {} would cross shards\n", share(crossing), number_of(units.size(), "sampled request"));
  for (const RuleAdvice& one : advice)
    fmt::print("  {} % with --together '{}'{}\n", share(one.crossing), printable(one.rule),
               &one == advice.data() ? "" : ", too");
  return check_room(nodes, indexes);
}

// The cluster refuses while a replica moves, or the attempt of an unanswered command lasts.
Result<uint64_t> ReshardCommand::begin() {
  for (const Instant last = loop_.now() + kLongestOutage;; loop_.sleep_for(scheduler_, kReshardRetry)) {
    const Result<protocol::Reply> begun = asker().change(begin_command());
    if (begun) return static_cast<uint64_t>(begun->integer);
    if (begun.error().code == ErrorCode::kInvalid || loop_.now() >= last) return std::unexpected(begun.error());
    show_progress("trying again: " + safe_line(begun.error().message));
    TRY(status());
  }
}

Result<Json> ReshardCommand::await_end(uint64_t attempt) {
  Instant copies_since = loop_.now();
  for (;; loop_.sleep_for(scheduler_, kReshardPoll)) {
    Json now = TRY(status());
    if (now["attempts"] > attempt || (now["attempts"] == attempt && now["under_way"] == false)) return now;
    uint64_t copied = 0;
    uint64_t keys = 0;
    bool is_first_pass = false;
    for (const Json& node : now["nodes"]) {
      copied += node["copied_keys"].get<uint64_t>();
      keys += std::max(node["keys"].get<uint64_t>(), node["copied_keys"].get<uint64_t>());
      is_first_pass |= node["step"] == "first pass";
    }
    if (!is_first_pass) {
      log_progress("copying the keys that have changed meanwhile");
    } else if (copied == 0) {
      copies_since = loop_.now();
      log_progress("starting the new shards");
    } else {
      const auto taken_ms = static_cast<uint64_t>((loop_.now() - copies_since) / 1ms);
      log_progress(fmt::format("copied {} of {}, {}", grouped(copied), number_of(keys, "key"),
                               time_left(taken_ms * (keys - copied) / copied / 1000)));
    }
  }
}

Result<void> ReshardCommand::reshard() {
  const Instant begun = loop_.now();
  for (size_t attempts = 1;; ++attempts) {
    const uint64_t attempt = TRY(begin());
    const Json end = TRY(await_end(attempt));
    show_progress("");
    if (end["layout"] == attempt) {
      const int64_t ms = (loop_.now() - begun) / 1ms;
      if (flags_.json)
        fmt::print("{}\n", Json{{"shards", shards_},
                                {"together", printable(rules_.text())},
                                {"ms", ms},
                                {"pause_ms", end["pause_ms"]},
                                {"attempts", attempts}}
                               .dump());
      else
        fmt::print("the cluster has {}, after {:.1f} s; the shards stood still for {} ms\n",
                   describe_layout(shards_, rules_.text()), static_cast<double>(ms) / 1000,
                   end["pause_ms"].get<uint64_t>());
      return {};
    }
    const std::string reason = printable(end.value("reason", "another reshard has followed it"));
    if (end["attempts"] != attempt || end["outcome"] != "interrupted" || attempts == kMaxReshardAttempts)
      return fail(ErrorCode::kRefused, fmt::format("the reshard has ended without effect: {}", reason));
    warn(fmt::format("beginning again: {}", reason));
    loop_.sleep_for(scheduler_, kReshardRetry);
  }
}

Result<void> ReshardCommand::run() {
  if (flags_.abort) {
    TRY(asker().change({"MNEME.RESHARD", "ABORT"}));
    fmt::print("{}\n",
               flags_.json ? R"({"aborted":true})" : "the reshard is aborted, and the cluster keeps its shards");
    return {};
  }
  TRY(choose_layout(TRY(asker().map())));
  if (!flags_.dry_run && before_ == describe_layout(shards_, rules_.text())) {
    if (flags_.json)
      fmt::print(
          "{}\n",
          Json{{"shards", shards_}, {"together", printable(rules_.text())}, {"ms", 0}, {"pause_ms", 0}, {"attempts", 0}}
              .dump());
    else
      fmt::print("the cluster has {} already\n", before_);
    return {};
  }
  std::vector<std::string> check = begin_command();
  check.emplace_back("DRYRUN");
  // An operation on a shard ends by itself, so it stops neither the forecast nor the reshard, which waits for it.
  if (const auto checked = asker().ask(check); !checked && checked.error().code != ErrorCode::kBusy)
    return std::unexpected(checked.error());
  const Json nodes = TRY(status())["nodes"];
  if (flags_.dry_run) return forecast(nodes);
  TRY(check_room(nodes, forecast_indexes()));
  return reshard();
}

int run_reshard(const ReshardFlags& flags) {
  const auto address = parse_address_of("--node", flags.node);
  if (!address) return complain(kUsage, address.error().message);
  if (flags.shards == 0 && flags.together.empty() && !flags.no_rules && !flags.abort && !flags.dry_run)
    return complain(kUsage, "say what should change: --shards, --together or --no-rules");
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  Result<void> done;
  scheduler.run(loop, nullptr, [&] { done = ReshardCommand(scheduler, loop, flags, env::to_string(*address)).run(); });
  show_progress("");
  if (done) return kOk;
  return complain(done.error().code == ErrorCode::kInvalid ? kUsage : kUnavailable, done.error().message);
}

}  // namespace

void add_reshard(CLI::App& cluster, Run& run) {
  CLI::App* command = cluster.add_subcommand("reshard", "Change the number of shards, or the placement rules");
  const auto flags = std::make_shared<ReshardFlags>();
  command->add_option("--node", flags->node, "HOST:PORT of any node of the cluster")
      ->envname("MNEME_NODE")
      ->capture_default_str();
  command
      ->add_option("--timeout", flags->timeout_ms,
                   "milliseconds to wait for a reply of a node; for changes at least 15 s")
      ->transform(as_milliseconds())
      ->check(CLI::Range(1, 3'600'000))
      ->capture_default_str();
  command->add_flag("--json", flags->json, "print one JSON object");
  command->add_flag(
      "--dry-run", flags->dry_run,
      "show the disk space needed, how many requests would cross shards,\nand which rules would help; change nothing");
  command->add_option("--max-pause", flags->max_pause_ms, "milliseconds for which clients may have to wait at the end")
      ->transform(as_milliseconds())
      ->check(CLI::Range(int64_t{1}, static_cast<int64_t>(shard::kLongestPauseMs)))
      ->capture_default_str();
  add_config(*command, "MNEME_CLUSTER_", Configurable::kFlagsOnly);
  // After add_config(), so that a forgotten variable never chooses the layout.
  CLI::Option* shards = command->add_option("--shards", flags->shards, "number of shards; default: as now")
                            ->check(CLI::Range(1, int{kSlots}));
  CLI::Option* together = command
                              ->add_option("--together", flags->together,
                                           "placement rule, such as 'bull:*:'; may be repeated. The rules\nreplace the "
                                           "present ones; default: those stay")
                              ->allow_extra_args(false);
  CLI::Option* no_rules =
      command->add_flag("--no-rules", flags->no_rules, "remove all placement rules")->excludes(together);
  command->add_flag("--abort", flags->abort, "end the reshard that is under way, and keep the old shards")
      ->excludes(shards, together, no_rules, "--dry-run");
  command->footer(
      "Also takes the options for login and TLS that `mneme cluster --help` lists.\n\n"
      "Copies all keys into new shards while clients go on, so it needs room for a second copy of the data.\n\n"
      "Examples:\n  mneme cluster reshard --shards 8 --together 'bull:*:' --dry-run\n  mneme cluster reshard --shards "
      "1");
  command->callback([flags, &run] { run = [flags] { return run_reshard(*flags); }; });
}

}  // namespace mneme::cmd
