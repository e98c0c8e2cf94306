// mneme backup and mneme restore: their flags and output. core/backup does the work.
#include "cmd/store/backup/commands.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "cmd/common/common.h"
#include "cmd/common/flags.h"
#include "cmd/common/local_path.h"
#include "cmd/store/connect.h"
#include "cmd/store/directory_tools.h"
#include "core/backup/folder.h"
#include "core/backup/reader.h"
#include "core/backup/restore.h"
#include "core/backup/take.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "disk/real_disk.h"
#include "net/event_loop.h"
#include "net/random.h"
#include "net/trace.h"

namespace mneme::cmd {

namespace {

struct BackupFlags {
  std::string directory;
  std::string node = "127.0.0.1:6399";
  int64_t timeout_ms = backup::Access().retry_timeout / 1ms;
  backup::CopyOptions copying;
  backup::SendOptions sending;
  bool json = false;
};

void show_backup_phase(backup::Phase phase, GroupId group, uint64_t done, uint64_t total) {
  using enum backup::Phase;
  if (phase == kCheckpoint) return show_progress(fmt::format("shard {}: waiting for its checkpoint", group.value));
  if (phase == kCopying)
    return show_progress(fmt::format("shard {}: copied {} of {}", group.value, format_size(done), format_size(total)));
  show_progress(fmt::format("shard {}: {} {} of {}", group.value, phase == kVerifying ? "verified" : "restored",
                            grouped(done), number_of(total, "key")));
}

void show_backup_retry(const Error& error) {
  constexpr size_t kShownBytes = 62;  // so that the line fits a terminal
  show_progress("trying again: " + printable(error.message, kShownBytes));
}

backup::Progress backup_progress() {
  return {show_backup_phase, [](std::string_view sentence) {
            show_progress("");
            warn(sentence);
          }};
}

std::string describe_backup(const backup::Catalogue& catalogue) {
  std::string text = fmt::format("backup of cluster {:016x} from {}: {}, {}, {} of {}\n", catalogue.cluster.value,
                                 utc_text(catalogue.began.ms), number_of(catalogue.keys(), "key"),
                                 number_of(catalogue.users.size(), "user"), number_of(catalogue.files().size(), "file"),
                                 format_size(catalogue.bytes()));
  for (const auto& [group, node, manifest] : catalogue.shards)
    text +=
        fmt::format("  shard {} at index {}: slots {}, {}, from node {}\n", group.value, manifest.summary.index.value,
                    manifest.summary.shard.slots.text(), number_of(manifest.summary.keys, "key"), node.value);
  return text;
}

// `json`: the fields of the command itself.
std::string backup_json(const backup::Catalogue& catalogue, nlohmann::ordered_json json) {
  json["cluster"] = fmt::format("{:016x}", catalogue.cluster.value);
  json["began_ms"] = catalogue.began.ms;
  json["keys"] = catalogue.keys();
  json["files"] = catalogue.files().size();
  json["bytes"] = catalogue.bytes();
  for (const auto& [group, node, manifest] : catalogue.shards)
    json["shards"].push_back({{"group", group.value},
                              {"index", manifest.summary.index.value},
                              {"slots", manifest.summary.shard.slots.text()},
                              {"keys", manifest.summary.keys},
                              {"node", node.value}});
  return json.dump();
}

int report_backup_error(const std::string& directory, const Error& error) {
  const std::string in_folder = fmt::format("{}: {}", directory, error.message);
  switch (error.code) {
    case ErrorCode::kUnavailable:
    case ErrorCode::kRefused:
    case ErrorCode::kExists:
    case ErrorCode::kBusy: return complain(kUnavailable, error.message);
    case ErrorCode::kInvalid: return complain(kUsage, in_folder);
    case ErrorCode::kUnsupported: return complain(kConfiguration, in_folder);
    case ErrorCode::kCorrupt: return complain(kIo, in_folder + "; use another folder or copy");
    case ErrorCode::kNoSpace: return complain(kIo, error.message + "; make room, and repeat the command");
    default: return complain(kIo, error.message);
  }
}

// Returns the text for stdout. The disk of the Env is the folder.
using BackupWork = Result<std::string> (*)(Env&, const backup::Access&, const BackupFlags&);

int run_in_backup_folder(const BackupFlags& flags, BackupWork work) {
  const auto address = parse_address_of("--node", flags.node);
  if (!address) return complain(kUsage, address.error().message);
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  ToolNetwork network(loop);
  net::SystemRandom random;
  net::StderrTrace trace(loop, env::Level::kError);
  const backup::Access access{.node = *address,
                              .connect = [&](const env::Address& node) { return connect(network, node); },
                              .retry_timeout = std::chrono::milliseconds(flags.timeout_ms),
                              .on_retry = show_backup_retry};
  int exit = kOk;
  scheduler.run(loop, nullptr, [&] {
    auto disk =
        disk::open_disk(scheduler, loop, {.root = flags.directory, .make_root = true, .way = disk::Way::kBlocking});
    if (!disk) {
      exit = complain(kIo, disk.error().message);
      return;
    }
    Env env{scheduler, loop, network, **disk, random, trace};
    const Result<std::string> text = work(env, access, flags);
    show_progress("");
    if (text)
      fmt::print("{}\n", *text);
    else
      exit = report_backup_error(flags.directory, text.error());
  });
  return exit;
}

int read_backup_folder(const BackupFlags& flags, BackupWork work) {
  if (!has_backup(flags.directory))
    return complain(kUsage, fmt::format("{} has no file '{}'; give a folder in which `mneme backup` has succeeded",
                                        flags.directory, backup::kCatalogueFile));
  const ReadersLock lock(flags.directory);
  if (lock.is_refused())
    return complain(kUnavailable, fmt::format("a backup into {} is running; wait for its end", flags.directory));
  return run_in_backup_folder(flags, work);
}

Result<std::string> take_backup(Env& env, const backup::Access& access, const BackupFlags& flags) {
  const Instant began = env.clock.now();
  const auto [catalogue, files, bytes, paused] = TRY(backup::take(env, access, flags.copying, backup_progress()));
  const Duration took = env.clock.now() - began;
  if (flags.json)
    return backup_json(
        catalogue,
        {{"copied_files", files}, {"copied_bytes", bytes}, {"took_ms", took / 1ms}, {"paused_ms", paused / 1ms}});
  return fmt::format("{}copied {} of {} to {} in {}{}", describe_backup(catalogue), number_of(files, "new file"),
                     format_size(bytes), safe_line(flags.directory), format_seconds(took.count()),
                     paused > 0s ? fmt::format("; writes paused for {} ms", paused / 1ms) : "");
}

Result<std::string> restore_backup(Env& env, const backup::Access& access, const BackupFlags& flags) {
  const Instant began = env.clock.now();
  const auto [catalogue, expired, scripts, users] = TRY(backup::restore(env, access, flags.sending, backup_progress()));
  const Duration took = env.clock.now() - began;
  if (flags.json)
    return backup_json(
        catalogue, {{"expired_keys", expired}, {"scripts", scripts}, {"new_users", users}, {"took_ms", took / 1ms}});
  return fmt::format("{}restored {}, {} and {} in {}{}", describe_backup(catalogue),
                     number_of(catalogue.keys() - expired, "key"), number_of(scripts, "script"),
                     number_of(users, "new user"), format_seconds(took.count()),
                     expired == 0 ? "" : fmt::format("; {} had expired", number_of(expired, "more key")));
}

Result<std::string> check_backup(Env& env, const backup::Access& /*access*/, const BackupFlags& flags) {
  const backup::Catalogue catalogue = TRY(backup::verify(env.disk, env.scheduler, backup_progress()));
  TRY(catalogue.check_complete());
  return fmt::format("{}{} is intact", describe_backup(catalogue), safe_line(flags.directory));
}

void add_backup_flags(CLI::App& command, BackupFlags& flags) {
  command.add_option("DIR", flags.directory, "the folder of the backup")->required()->check(local_path());
  command.add_option("--node", flags.node, "HOST:PORT of any node of the cluster")
      ->envname("MNEME_NODE")
      ->capture_default_str();
  command.add_option("--timeout", flags.timeout_ms, "milliseconds for which a step that fails is tried again")
      ->transform(as_milliseconds())
      ->check(CLI::Range(1, 86'400'000))
      ->capture_default_str();
  command.add_flag("--json", flags.json, "print one JSON object");
  add_password(command);
}

}  // namespace

bool has_backup(const std::string& directory) {
  std::error_code error;
  // Without a permission this is not known, and opening the folder says why.
  return std::filesystem::exists(directory + "/" + backup::kCatalogueFile, error) || error ||
         std::filesystem::exists(directory + "/" + backup::kIncomingFile, error);
}

int verify_backup(const std::string& directory) { return read_backup_folder({.directory = directory}, check_backup); }

void add_backup_and_restore(CLI::App& app, Run& run) {
  auto flags = std::make_shared<BackupFlags>();
  CLI::App* take = app.add_subcommand("backup", "Copy the data of a running cluster into a folder");
  add_backup_flags(*take, *flags);
  add_size(*take, "--rate", flags->copying.bytes_per_second, {.lowest = 16 * limits::kKiB, .highest = 1ULL << 40},
           "most bytes to copy in a second, such as 50mb; default: no limit")
      ->default_str("");
  take->footer(
      "A backup into the folder of an earlier one copies only new files, and replaces it at the end.\n"
      "Exit codes: 0 done, 2 the folder has something else, 69 the cluster is unavailable or refuses,\n"
      "74 the folder cannot be written or is damaged.\n\n"
      "Examples:\n  mneme backup nightly\n  mneme backup nightly --node 127.0.0.1:6399 --rate 50mb");
  add_config(*take, "MNEME_BACKUP_", Configurable::kFlagsOnly);
  take->callback([flags, &run] {
    run = [flags] {
      ::umask(::umask(0) | S_IRWXG | S_IRWXO);  // a backup has all values, and the hashes of passwords
      return run_in_backup_folder(*flags, take_backup);
    };
  });

  CLI::App* restore = app.add_subcommand("restore", "Verify a backup, and write it into a running, empty cluster");
  add_backup_flags(*restore, *flags);
  restore->add_flag("--accept-partial", flags->sending.accepts_partial,
                    "also take a backup of a cluster whose own restore had not ended");
  restore->footer(
      "The cluster may have any number of nodes and shards. Repeat the command after an interruption.\n"
      "Exit codes: 0 done, 2 the folder has no backup, 69 the cluster is unavailable or not empty,\n"
      "74 the backup is damaged, 78 a newer release has written it.\n\n"
      "Examples:\n  mneme restore nightly\n  mneme restore nightly --node 127.0.0.1:6399 --json");
  add_config(*restore, "MNEME_RESTORE_", Configurable::kFlagsOnly);
  restore->callback([flags, &run] { run = [flags] { return read_backup_folder(*flags, restore_backup); }; });
}

}  // namespace mneme::cmd
