// mneme backup: its flags and output. core/backup does the work.
#include "cmd/store/backup/commands.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <random>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/input/values.h"
#include "cmd/store/backup/description.h"
#include "cmd/store/backup/tool.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/sub_commands.h"
#include "core/backup/reader.h"
#include "core/backup/take.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

struct BackupFlags : BackupToolFlags {
  backup::CopyOptions copying;
  int64_t every_ms = 0;
  bool lists = false;
  bool is_single_writer = false;
};

std::string in_largest_unit(int64_t ms) {
  for (const auto& [length, unit] : {std::pair(86'400'000, 'd'), {3'600'000, 'h'}, {60'000, 'm'}, {1000, 's'}})
    if (ms % length == 0) return fmt::format("{}{}", ms / length, unit);
  return fmt::format("{}ms", ms);
}

Result<std::string> list_generations(const BackupFlags& flags, const BackupTool& tool) {
  const backup::Catalogue newest = TRY(tool.catalogue());
  uint64_t bytes = 0;
  for (const auto& [number, file] : TRY(newest.kept_files())) bytes += file.bytes;
  const uint32_t keep = std::max(newest.keep, 1U);
  nlohmann::ordered_json json{{"keep", keep}, {"bytes", bytes}};
  constexpr std::string_view kRow = "{:>10}  {:<23}  {:>13}  {:>10}\n";
  std::string text = fmt::format(kRow, "generation", "time", "keys", "size");
  TRY(newest.visit_generations([&](const backup::Catalogue& one) -> Result<void> {
    text += fmt::format(kRow, one.generation, utc_text(one.began.ms), grouped(one.keys()), format_size(one.bytes()));
    json["generations"].push_back(
        {{"generation", one.generation}, {"began_ms", one.began.ms}, {"keys", one.keys()}, {"bytes", one.bytes()}});
    return {};
  }));
  json["keep_for_ms"] = newest.period_ms();
  const std::string rule =
      newest.period_ms() != 0 ? "--keep-for " + in_largest_unit(newest.period_ms()) : fmt::format("--keep {}", keep);
  return flags.json ? json.dump() : fmt::format("{}together {}, with {}", text, format_size(bytes), rule);
}

Result<backup::Taken> take_to_place(const BackupFlags& flags, const BackupTool& tool) {
  const backup::CopyOptions& options = flags.copying;
  if (tool.bucket == nullptr) return backup::take(tool.env, tool.access, options, tool.progress);
  std::random_device random;
  auto writer =
      TRY(backup::BucketWriter::open(*tool.bucket, std::uniform_int_distribution<uint64_t>()(random), tool.progress,
                                     flags.is_single_writer ? backup::Writers::kSingle : backup::Writers::kAny));
  return backup::take(tool.env, tool.access, options, tool.progress, writer);
}

std::string describe_taken(const BackupFlags& flags, const backup::Taken& taken, Duration took) {
  const auto& [catalogue, files, bytes, paused, nodes] = taken;
  if (flags.json)
    return backup_json(
        catalogue,
        {{"copied_files", files}, {"copied_bytes", bytes}, {"took_ms", took / 1ms}, {"paused_ms", paused / 1ms}});
  const std::string head = flags.every_ms == 0 ? describe_backup(catalogue)
                                               : fmt::format("{} generation {}, {}: ", utc_text(catalogue.began.ms),
                                                             catalogue.generation, number_of(catalogue.keys(), "key"));
  return fmt::format("{}copied {} of {} to {} in {}{}", head, number_of(files, "new file"), format_size(bytes),
                     safe_line(flags.place), format_seconds(took.count()),
                     paused > 0s ? fmt::format("; writes paused for {} ms", paused / 1ms) : "");
}

Result<std::string> take_backup(const BackupFlags& flags, const BackupTool& tool) {
  const Instant began = tool.env.clock.now();
  const backup::Taken taken = TRY(take_to_place(flags, tool));
  return describe_taken(flags, taken, tool.env.clock.now() - began);
}

// Tries the `nodes` in order, and rotates them so that the node that worked is first.
Result<backup::Taken> take_through_any(std::vector<env::Address>& nodes, const BackupFlags& flags,
                                       const BackupTool& tool) {
  for (size_t left = nodes.size();;) {
    backup::Access access = tool.access;
    access.node = nodes.front();
    bool is_locked_out = false;
    access.connect = [&](const env::Address& node) {
      auto stream = tool.access.connect(node);
      is_locked_out = !stream && stream.error().code == ErrorCode::kRefused;
      return stream;
    };
    Result<backup::Taken> taken = take_to_place(flags, {tool.env, access, tool.bucket, tool.progress});
    if (taken) return taken;
    if (is_locked_out) return fail(ErrorCode::kRefused, taken.error().message);
    std::ranges::rotate(nodes, nodes.begin() + 1);
    // A node's address may have gone to another cluster.
    const ErrorCode code = taken.error().code;
    if (--left == 0 || (code != ErrorCode::kUnavailable && code != ErrorCode::kRefused && code != ErrorCode::kInvalid))
      return taken;
  }
}

// Returns false if the error lasts until somebody restarts the command, for example after its token has expired.
bool may_pass(const Error& error) {
  using enum ErrorCode;
  return error.code == kUnavailable || error.code == kBusy || error.code == kNoSpace || error.code == kIo;
}

// Takes backups at the interval of --every. Ends at a permanent error, or if the first backup fails, which is likely a
// mistake in the flags.
Result<std::string> take_series(BackupFlags flags, const BackupTool& tool) {
  // Reading all files each minute would keep a disk busy. Downloads from a bucket may cost money.
  const Duration trusted_for = tool.bucket != nullptr ? 24h : 1h;
  Env& env = tool.env;
  std::vector<env::Address> nodes{tool.access.node};
  Instant trusted_until = env.clock.now();
  flags.copying.is_frequent = true;
  for (bool has_begun = false;;) {
    const Instant began = env.clock.now();
    flags.copying.trusts_last_generation = began < trusted_until;
    const Result<backup::Taken> taken = take_through_any(nodes, flags, tool);
    const Duration took = env.clock.now() - began;
    if (taken) {
      has_begun = true;
      if (began >= trusted_until) trusted_until = began + trusted_for;
      nodes.resize(1);
      if (nodes.front() != tool.access.node) nodes.push_back(tool.access.node);
      for (const env::Address& node : taken->nodes)
        if (std::ranges::count(nodes, node) == 0) nodes.push_back(node);
      show_progress("");
      fmt::print("{}\n", describe_taken(flags, *taken, took));
      (void)std::fflush(stdout);
    } else if ((has_begun && may_pass(taken.error())) || taken.error().code == ErrorCode::kBusy) {
      trusted_until = began;
      tool.progress.warn("this backup has failed, and another will follow: " + taken.error().message);
    } else {
      return std::unexpected(taken.error());
    }
    const Duration interval = taken ? 1ms * flags.every_ms : std::min<Duration>(1ms * flags.every_ms, 1min);
    // Readers of a folder need a gap, however slow the backups are.
    env.clock.sleep_for(env.scheduler, std::max<Duration>(interval - took, 500ms));
  }
}

// A unit is needed: --keep-for 30 must not mean milliseconds.
void add_period(CLI::App& command, const char* name, int64_t& ms, const char* help) {
  const auto take = [name, &ms](const std::string& text) {
    const Result<int64_t> ns = parse_duration(text);
    if (!ns || Duration(*ns) < 1s) throw CLI::ValidationError(name, "give at least 1s, with a unit: s, m, h or d");
    ms = Duration(*ns) / 1ms;
  };
  command.add_option_function<std::string>(name, take, help);
}

Result<std::string> check_backup(const BackupToolFlags& flags, const BackupTool& tool) {
  TRY(tool.catalogue());
  if (tool.bucket != nullptr) TRY(backup::download_all(tool.env, *tool.bucket, tool.progress));
  const backup::Catalogue catalogue = TRY(backup::verify(tool.env.disk, tool.env.scheduler, tool.progress));
  TRY(catalogue.check_complete());
  return fmt::format("{}{} is intact", describe_backup(catalogue), safe_line(flags.place));
}

}  // namespace

int verify_backup(const std::string& place) {
  const BackupToolFlags flags{place};
  return read_backup(flags, std::bind_front(check_backup, flags));
}

void add_backup_and_restore(CLI::App& app, Run& run) {
  auto flags = std::make_shared<BackupFlags>();
  CLI::App* take = app.add_subcommand("backup", "Copy the data of a running cluster into a folder, or to S3");
  flags->writes_place = true;
  take->add_option("DIR", flags->place, kPlaceHelp)->required()->check(backup_place());
  take->add_option("--keep", flags->copying.keep,
                   "keep so many generations from now on, instead of thinning them by age")
      ->check(CLI::Range(1U, backup::kMaxGenerations));
  add_period(*take, "--every", flags->every_ms, "go on, with a backup at this interval, such as 1m");
  add_period(*take, "--keep-for", flags->copying.keep_for_ms,
             "thin the generations over this time, from now on; at first 30d");
  take->add_flag("--list", flags->lists, "only show the generations");
  take->add_flag("--single-writer", flags->is_single_writer,
                 "no other backup to this place runs, so S3 needs no conditional writes");
  add_backup_flags(*take, *flags);
  add_size(*take, "--rate", flags->copying.bytes_per_second, {.lowest = 16 * limits::kKiB, .highest = 1ULL << 40},
           "most bytes to copy in a second, such as 50mb; default: no limit")
      ->default_str("");
  take->footer(
      "Generations share their files, so a backup copies only new ones. S3 needs AWS_ACCESS_KEY_ID,\n"
      "AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL.\n"
      "Exit codes: 0 done, 2 the folder has something else, 69 the cluster is unavailable or refuses,\n"
      "74 the folder or bucket cannot be written or is damaged, 78 the server needs --single-writer.\n\n"
      "Examples:\n  mneme backup nightly\n  mneme backup nightly --node 127.0.0.1:6399 --keep-for 7d --rate 50mb");
  add_config(*take, "MNEME_BACKUP_", Configurable::kFlagsOnly);
  take->callback([flags, &run] {
    run = [flags] {
      if (flags->every_ms != 0 && !flags->lists) return run_backup_tool(*flags, std::bind_front(take_series, *flags));
      return flags->lists ? read_backup(*flags, std::bind_front(list_generations, *flags))
                          : run_backup_tool(*flags, std::bind_front(take_backup, *flags));
    };
  });
  add_restore(app, run);
}

}  // namespace mneme::cmd
