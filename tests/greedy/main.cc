// Audits what greedy requests (sim/store/grammar/greed.h) are charged; see kUsage and docs/internals/TESTING.md.
#include <fmt/format.h>
#include <fnmatch.h>
#include <getopt.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <set>

#include "core/base/hash.h"
#include "core/kv/replies/errors.h"
#include "core/service/admin/commands.h"
#include "sim/store/grammar/greed.h"
#include "tests/greedy/audited_node.h"

namespace mneme::greedy {

namespace {

using namespace sim::grammar;

constexpr std::string_view kUsage = R"(usage: greedy_requests [OPTION...] [PATTERN...]

Sends greedy requests to a simulated node. Fails if one ends the node, allocates more than twice its charge plus 1 MiB,
or keeps other clients waiting. A PATTERN selects cases by name: 'json.*', 'hmget: wide*', 'ft.search: *, alone'.

  --except PATTERN  leaves these cases out
  --sample N        only N cases that the seed draws, spread over the commands
  --seed N          also chooses the options of the commands (1)
  --shards N        only this layout, instead of 1 and 4 shards
  --version N       the cluster version, whose rules decide the charges (the newest)
  --times           also judges CPU time
  --verbose         shows the cases that pass, too
  --plain N         instead sends N ordinary forms of each command, which must be accepted
  --print           instead writes the commands for the data and then each case, as its name, its length and its RESP
)";

constexpr size_t kAllowance = limits::kMiB;
constexpr int64_t kMaxCountedSliceNs = 250'000'000;
constexpr int64_t kMaxRealSliceNs = 1'000'000'000;  // an election timeout

struct Options {
  std::vector<std::string> patterns;
  std::vector<std::string> exceptions;
  size_t sample = 0;
  uint64_t seed = 1;
  std::vector<uint32_t> layouts{1, 4};
  uint32_t version = kClusterVersion;
  size_t plain = 0;
  bool judges_times = false;
  bool is_verbose = false;
  bool prints = false;

  bool selects(const std::string& name) const {
    const auto matches = [&](const std::string& pattern) {
      return ::fnmatch(pattern.c_str(), name.c_str(), FNM_CASEFOLD) == 0 ||
             ::fnmatch((pattern + ":*").c_str(), name.c_str(), FNM_CASEFOLD) == 0;
    };
    return (patterns.empty() || std::ranges::any_of(patterns, matches)) && std::ranges::none_of(exceptions, matches);
  }
};

struct Trial {
  GreedyCase greedy;
  Way way;
  std::string name;
  uint64_t hash;  // A hash of the name and --seed.
  bool is_bare;

  Commands request(size_t reductions) const { return greedy_request(greedy, way, is_bare ? kBare : hash, reductions); }
  const kv::CommandSpec& row() const { return *node::commands().find(greedy.description->name); }
};

std::vector<Trial> trials_of(const Description& description, const Options& options) {
  const kv::CommandSpec& row = *node::commands().find(description.name);
  std::vector<std::pair<Way, std::string_view>> ways{{Way::kAlone, "bare"}, {Way::kAlone, "alone"}};
  if (!row.is(kv::kNoMulti) && !row.is(kv::kImmediate)) ways.emplace_back(Way::kTransaction, "transaction");
  if (!row.is(kv::kNoScript) || row.is(kv::kBlocking)) ways.emplace_back(Way::kScript, "script");
  std::vector<Trial> trials;
  for (const GreedyCase& greedy : greedy_cases(description)) {
    for (const auto& [way, way_name] : ways) {
      const std::string name = fmt::format("{}, {}", greedy.name(), way_name);
      if (options.selects(name)) trials.push_back({greedy, way, name, xxh3(name, options.seed), way_name == "bare"});
    }
  }
  return trials;
}

// A sample takes one case of each command in turn. Commands with few cases come last in each round.
std::vector<Trial> choose_trials(const Options& options) {
  std::vector<std::pair<double, Trial>> ranked;
  for (const Description& description : descriptions()) {
    std::vector<Trial> trials = trials_of(description, options);
    if (options.sample != 0) std::ranges::sort(trials, {}, &Trial::hash);
    for (size_t nth = 0; nth < trials.size(); ++nth)
      ranked.emplace_back(static_cast<double>(nth) + 1 / static_cast<double>(trials.size()), std::move(trials[nth]));
  }
  if (options.sample != 0) std::ranges::stable_sort(ranked, {}, &std::pair<double, Trial>::first);
  std::vector<Trial> chosen;
  for (auto& [rank, trial] : ranked)
    if (options.sample == 0 || chosen.size() < options.sample) chosen.push_back(std::move(trial));
  return chosen;
}

std::string size_text(size_t bytes) {
  if (bytes < limits::kKiB) return fmt::format("{} B", bytes);
  if (bytes < limits::kMiB) return fmt::format("{} KiB", bytes / limits::kKiB);
  return fmt::format("{:.1f} MiB", static_cast<double>(bytes) / limits::kMiB);
}

std::string outline(const Commands& commands, Way way) {
  constexpr size_t kShownWords = 16;
  constexpr size_t kShownBytes = 48;
  constexpr size_t kWordsOfEval = 5;
  const std::vector<std::string>& words = commands[way == Way::kTransaction ? 2 : 0];
  const size_t first = way == Way::kScript ? kWordsOfEval : 0;
  std::string text;
  for (size_t at = first; at < std::min(words.size(), first + kShownWords); ++at) {
    for (const char c : words[at].substr(0, kShownBytes)) text += c >= ' ' && c <= '~' ? c : '?';
    text += words[at].size() > kShownBytes ? fmt::format("...({}) ", size_text(words[at].size())) : " ";
  }
  return fmt::format("{}({} words, {} commands)", text, words.size() - first, commands.size());
}

void report(std::string_view verdict, const Trial& trial, uint32_t shards, const Commands& commands, const Cost& cost) {
  std::string charges = fmt::format("meter {}", size_text(cost.metered_bytes));
  for (size_t at = 0; at < cost.account_bytes.size(); ++at)
    if (cost.account_bytes[at] >= limits::kKiB)
      charges += fmt::format(", {} {}", replica::MemoryAccount::kNames[at], size_text(cost.account_bytes[at]));
  fmt::print("{}: {}; --shards {}\n  request    {}: {}\n  reply      {} {}\n", verdict, trial.name, shards,
             size_text(cost.request_bytes), outline(commands, trial.way), size_text(cost.reply_bytes),
             cost.error.data());
  fmt::print("  allocated  {}\n  charged    {}: {}\n  turn       {} ms counted, {} ms of CPU time\n",
             size_text(cost.allocated_bytes), size_text(cost.charged_bytes()), charges,
             cost.longest_counted_slice_ns / 1'000'000, cost.longest_real_slice_ns / 1'000'000);
  std::fflush(stdout);
}

// Returns an empty text if the request has ended as it should.
std::string_view fault_of_end(const kv::CommandSpec& row, const Cost& cost) {
  switch (cost.end) {
    case Cost::End::kAnswered: return {};
    case Cost::End::kClosed: return row.name == "quit" ? "" : "CLOSES THE CONNECTION";
    case Cost::End::kSilent: return "GETS NO REPLY";
    case Cost::End::kOutOfMemory: return "EXHAUSTS THE MEMORY";
    case Cost::End::kOutOfTime: return "DOES NOT END";
    case Cost::End::kCrashed:
    case Cost::End::kNodeEnded: break;
  }
  return "ENDS THE NODE";
}

std::string_view fault_of(const Trial& trial, const Cost& cost, const Options& options) {
  if (const std::string_view fault = fault_of_end(trial.row(), cost); !fault.empty()) return fault;
  if (cost.allocated_bytes > 2 * cost.charged_bytes() + kAllowance) return "EXCEEDS ITS CHARGE";
  if (cost.longest_counted_slice_ns > kMaxCountedSliceNs) return "DOES NOT PAUSE";
  if (options.judges_times && cost.longest_real_slice_ns > kMaxRealSliceNs) return "STALLS THE NODE";
  return {};
}

// True if a smaller request may get further. A request that has reached a budget or the limit on replies has already
// done its worst.
bool was_refused_early(const Trial& trial, const Cost& cost) {
  const std::string_view error = cost.error.data();
  return !error.empty() && !trial.greedy.greeds.empty() && !trial.greedy.description->allows_error(error) &&
         !error.contains(kv::kReplyTooLong) && !error.contains("work");
}

NodeOptions node_options(const Options& options, uint32_t shards) {
  return {
      .shards = shards, .cluster_version = options.version, .has_large_data = options.plain == 0, .cpu_seconds = 300};
}

// Returns the exit code, as the next two do.
int audit(const Options& options) {
  const std::vector<Trial> trials = choose_trials(options);
  std::map<std::string, size_t> faults;  // The count for each command.
  std::set<std::string> answered_searches;
  size_t requests = 0;
  for (const uint32_t shards : options.layouts) {
    with_audited_node(node_options(options, shards), [&](AuditedNode& node) {
      for (const Trial& trial : trials) {
        constexpr ptrdiff_t kCasesPerLine = 500;
        if (const ptrdiff_t done = &trial - trials.data(); done % kCasesPerLine == 0)
          fmt::print(stderr, "--shards {}: {} of {} cases done, at {}\n", shards, done, trials.size(),
                     trial.row().name);
        std::string previous;
        for (size_t reductions = 0; reductions <= kMaxReductions; ++reductions) {
          const Commands commands = trial.request(reductions);
          std::string request = encode(commands);
          if (request == previous) break;
          const Cost cost = node.measure(request);
          previous = std::move(request);
          ++requests;
          std::string_view fault = fault_of(trial, cost, options);
          if (trial.row().is(kv::kSearches) && fault.empty()) {
            const std::string search = fmt::format("{} {}", trial.name, reductions);
            if (cost.error[0] == 0) answered_searches.insert(search);
            if (cost.error[0] != 0 && answered_searches.contains(search)) fault = "IS ANSWERED ONLY BY ONE SHARD";
          }
          if (!fault.empty()) ++faults[trial.greedy.description->name];
          if (!fault.empty() || options.is_verbose) report(fault.empty() ? "ok" : fault, trial, shards, commands, cost);
          if (!fault.empty() || !was_refused_early(trial, cost)) break;
        }
      }
    });
  }
  fmt::print("{} cases, {} requests, {} commands with faults\n", trials.size(), requests, faults.size());
  for (const auto& [command, count] : faults) fmt::print("  {}: {}\n", command, count);
  return faults.empty() && requests > 0 ? 0 : 1;
}

int send_plain_commands(const Options& options) {
  size_t requests = 0;
  size_t faults = 0;
  for (const uint32_t shards : options.layouts) {
    with_audited_node(node_options(options, shards), [&](AuditedNode& node) {
      for (const Description& description : descriptions()) {
        if (!options.selects(description.name + ":")) continue;
        std::set<Commands> drawn;
        PlainChooser chooser(xxh3(description.name, options.seed));
        for (size_t nth = 0; nth < options.plain; ++nth) drawn.insert(Commands{expand(description, chooser)->words});
        for (const Commands& commands : drawn) {
          const Cost cost = node.measure(encode(commands));
          ++requests;
          std::string_view fault = fault_of_end(*node::commands().find(description.name), cost);
          if (fault.empty() && !description.allows_error(cost.error.data())) fault = cost.error.data();
          if (fault.empty()) continue;
          ++faults;
          fmt::print("{}: {}\n", outline(commands, Way::kAlone), fault);
        }
      }
    });
  }
  fmt::print("{} commands, of which {} were not accepted\n", requests, faults);
  return faults == 0 && requests > 0 ? 0 : 1;
}

int print_requests(const Options& options) {
  const auto print = [](std::string_view name, const Commands& commands) {
    const std::string bytes = encode(commands);
    fmt::print("{}\n{}\n{}", name, bytes.size(), bytes);
  };
  for (const Shape shape : kShapes) print("data", commands_for_data(shape));
  for (const Trial& trial : choose_trials(options)) print(trial.name, trial.request(trial.hash % 3));
  return 0;
}

// Returns nullopt if the command line is wrong.
std::optional<Options> parse_options(int argc, char** argv) {
  constexpr option kOptions[] = {{"except", 1, nullptr, 'e'},  {"sample", 1, nullptr, 'n'},
                                 {"seed", 1, nullptr, 's'},    {"shards", 1, nullptr, 'l'},
                                 {"plain", 1, nullptr, 'o'},   {"times", 0, nullptr, 't'},
                                 {"verbose", 0, nullptr, 'v'}, {"print", 0, nullptr, 'p'},
                                 {"version", 1, nullptr, 'c'}, {}};
  Options options;
  for (int letter = 0; (letter = ::getopt_long(argc, argv, "", kOptions, nullptr)) != -1;) {
    const int64_t number = optarg != nullptr ? parse_integer(optarg).value_or(0) : 0;
    if (letter == '?' || (std::string_view("nsloc").contains(static_cast<char>(letter)) && number <= 0))
      return std::nullopt;
    if (letter == 'e') options.exceptions.emplace_back(optarg);
    if (letter == 'n') options.sample = static_cast<size_t>(number);
    if (letter == 's') options.seed = static_cast<uint64_t>(number);
    if (letter == 'l') options.layouts = {static_cast<uint32_t>(number)};
    if (letter == 'c') options.version = static_cast<uint32_t>(number);
    if (letter == 'o') options.plain = static_cast<size_t>(number);
    options.judges_times |= letter == 't';
    options.is_verbose |= letter == 'v';
    options.prints |= letter == 'p';
  }
  options.patterns.assign(argv + optind, argv + argc);
  return options;
}

}  // namespace

}  // namespace mneme::greedy

int main(int argc, char** argv) {
  using namespace mneme::greedy;
  const std::optional<Options> options = parse_options(argc, argv);
  if (!options) {
    fmt::print(stderr, "{}", kUsage);
    return 2;
  }
  if (options->prints) return print_requests(*options);
  return options->plain != 0 ? send_plain_commands(*options) : audit(*options);
}
