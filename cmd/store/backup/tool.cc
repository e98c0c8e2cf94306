#include "cmd/store/backup/tool.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <sstream>
#include <thread>

#include "cmd/common/exit_code.h"
#include "cmd/common/local_path.h"
#include "cmd/common/messages.h"
#include "cmd/common/text_layout.h"
#include "cmd/store/backup/s3_bucket.h"
#include "cmd/store/backup/s3_request.h"
#include "cmd/store/backup/scratch.h"
#include "cmd/store/connect.h"
#include "cmd/store/directory_tools.h"
#include "core/backup/folder.h"
#include "core/base/printable.h"
#include "disk/real_disk.h"
#include "net/event_loop.h"
#include "net/random.h"
#include "net/trace.h"

namespace mneme::cmd {

namespace {

void show_backup_phase(backup::Phase phase, GroupId group, uint64_t done, uint64_t total) {
  using enum backup::Phase;
  if (phase == kCheckpoint) return show_progress(fmt::format("shard {}: waiting for its checkpoint", group.value));
  if (phase == kDownloading)
    return show_progress(fmt::format("downloaded {} of {}", format_size(done), format_size(total)));
  if (phase == kExporting)
    return show_progress(fmt::format("exported {} of {}", grouped(done), number_of(total, "key")));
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
  return {show_backup_phase, [](std::string_view warning) {
            show_progress("");
            warn(warning);
          }};
}

bool has_frequent_backups(const std::string& directory) {
  std::ostringstream bytes;
  bytes << std::ifstream(directory + "/" + backup::kCatalogueFile).rdbuf();
  const Result<backup::Catalogue> catalogue = backup::Catalogue::decode(bytes.view());
  return catalogue && catalogue->keep_for_ms != 0;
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
    case ErrorCode::kNoSpace:
      return complain(kIo, error.message + "; make room, or keep fewer generations with --keep-for or --keep");
    default: return complain(kIo, error.message);
  }
}

}  // namespace

void add_backup_flags(CLI::App& command, BackupToolFlags& flags) {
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

void add_generation(CLI::App& command, uint64_t& generation) {
  command.add_option("--generation", generation, "one of `mneme backup --list`; default: the newest")
      ->check(CLI::Range(1, INT32_MAX));
}

CLI::Validator backup_place() {
  const auto complaint = [](const std::string& place) -> std::string {
    if (place.empty()) return "the name is empty";
    return place.starts_with(kS3Scheme) ? "" : local_path(" and s3://")(place);
  };
  return {complaint, ""};
}

Result<backup::Catalogue> BackupTool::catalogue() const {
  if (bucket == nullptr) return backup::Catalogue::read(env.disk);
  Result<backup::Catalogue> read = backup::read_catalogue(*bucket);
  if (read || read.error().code != ErrorCode::kNotFound) return read;
  return fail(ErrorCode::kInvalid, "there is no catalogue; give a place at which `mneme backup` has succeeded");
}

Result<void> BackupTool::fetch(const backup::Catalogue& wanted) const {
  return bucket != nullptr ? backup::download(env, *bucket, wanted, progress) : Result<void>();
}

bool has_backup(const std::string& directory) {
  std::error_code error;
  // If access is denied, assume a backup; opening the folder then reports the error.
  return std::filesystem::exists(directory + "/" + backup::kCatalogueFile, error) || error ||
         std::filesystem::exists(directory + "/" + backup::kIncomingFile, error);
}

int run_backup_tool(const BackupToolFlags& flags, const BackupWork& work) {
  const auto address = parse_address_of("--node", flags.node);
  if (!address) return complain(kUsage, address.error().message);
  ::umask(::umask(0) | S_IRWXG | S_IRWXO);  // a backup has all values, and the hashes of passwords
  const bool is_in_bucket = flags.place.starts_with(kS3Scheme);
  const bool is_temporary = is_in_bucket || flags.place.empty();
  ScratchFolder scratch;
  const Result<std::string> root = is_temporary ? scratch.make() : flags.place;
  if (!root) return complain(kIo, root.error().message);
  const auto bucket = is_in_bucket ? open_s3_bucket(flags.place, 1ms * flags.timeout_ms) : nullptr;
  if (!bucket)
    return complain(bucket.error().code == ErrorCode::kInvalid ? kUsage : kConfiguration, bucket.error().message);
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  ToolNetwork network(loop);
  net::SystemRandom random;
  net::StderrTrace trace(loop, env::Level::kError);
  const backup::Access access{.node = *address,
                              .connect = [&](const env::Address& node) { return connect(network, node); },
                              .retry = {std::chrono::milliseconds(flags.timeout_ms), show_backup_retry}};
  int exit = kOk;
  scheduler.run(loop, nullptr, [&] {
    auto disk = disk::open_disk(scheduler, loop, {.root = *root, .make_root = true, .way = disk::Way::kBlocking});
    if (!disk) {
      exit = complain(kIo, disk.error().message);
      return;
    }
    Env env{scheduler, loop, network, **disk, random, trace};
    const Result<std::string> text = work({env, access, bucket->get(), backup_progress()});
    show_progress("");
    if (!text && is_temporary && !flags.writes_place && text.error().code == ErrorCode::kNoSpace)
      exit = complain(kIo, text.error().message + "; set TMPDIR to a folder with room for the data");
    else if (!text && flags.place.empty() && text.error().code == ErrorCode::kInvalid)
      exit = complain(kUsage, text.error().message);
    else if (!text)
      exit = report_backup_error(flags.place.empty() ? *root : flags.place, text.error());
    else if (!text->empty())
      fmt::print("{}\n", *text);
  });
  return exit;
}

int read_backup(const BackupToolFlags& flags, const BackupWork& work) {
  if (flags.place.starts_with(kS3Scheme)) return run_backup_tool(flags, work);
  if (!has_backup(flags.place))
    return complain(kUsage, fmt::format("{} has no file '{}'; give a folder in which `mneme backup` has succeeded",
                                        flags.place, backup::kCatalogueFile));
  std::optional<ReadersLock> lock(flags.place);
  // With --every, a backup is often running, and soon over.
  if (lock->is_refused() && has_frequent_backups(flags.place))
    for (auto left = 1ms * flags.timeout_ms; left > 0s && lock.emplace(flags.place).is_refused(); left -= 50ms) {
      show_progress("waiting for the end of a backup");
      std::this_thread::sleep_for(50ms);
    }
  if (lock->is_refused())
    return complain(kUnavailable, fmt::format("a backup into {} is running; wait for its end", flags.place));
  return run_backup_tool(flags, work);
}

}  // namespace mneme::cmd
