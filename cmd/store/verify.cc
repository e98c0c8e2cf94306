// mneme verify: checks the data directory of a node that is not running. Never writes.
#include "core/node/verify.h"

#include <fmt/format.h>

#include <filesystem>

#include "cmd/common/command_line.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/input/values.h"
#include "cmd/store/backup/commands.h"
#include "cmd/store/backup/s3_request.h"
#include "cmd/store/backup/tool.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/sub_commands.h"
#include "disk/real_disk.h"
#include "net/event_loop.h"
#include "net/random.h"
#include "net/tcp.h"
#include "net/trace.h"

namespace mneme::cmd {

namespace {

// Prints the problems and the result, and returns the exit code. Suspends.
int verify_and_report(Env& env, const std::string& directory) {
  int exit = kOk;
  uint64_t problems = 0;
  auto problem = [&](const Error& error) {
    show_progress("");
    ++problems;
    exit = complain(error.code == ErrorCode::kUnsupported && exit != kIo ? kConfiguration : kIo, error.message);
  };
  auto warning = [](std::string_view warning_text) {
    show_progress("");
    warn(warning_text);
  };
  const auto counts = node::verify_directory(env, {.problem = problem, .warning = warning, .progress = show_progress});
  show_progress("");
  if (!counts && counts.error().code == ErrorCode::kNotFound)
    return complain(kUsage, fmt::format("{} is not a data directory: {}", directory, counts.error().message));
  if (!counts) return complain(kIo, counts.error().message);
  if (problems > 0) {
    fmt::print("{} has {}; \"Damaged disks\" in docs/store/RECOVERY.md says what to do\n", safe_line(directory),
               number_of(problems, "problem"));
    return exit;
  }
  fmt::print("{} is intact: {}, {}, {} of {}\n", safe_line(directory), number_of(counts->segments, "log segment"),
             number_of(counts->checkpoints, "checkpoint"), number_of(counts->sorted_files, "sorted file"),
             format_size(counts->sorted_bytes));
  if (counts->unused_files > 0)
    fmt::print("not read: {} that no checkpoint names\n", number_of(counts->unused_files, "sorted file"));
  return kOk;
}

int run_verify(const std::string& directory) {
  if (directory.starts_with(kS3Scheme)) return verify_backup(directory);
  std::error_code error;
  if (!std::filesystem::is_directory(directory, error))
    return complain(kUsage, fmt::format("there is no directory {}; give the --data of a node", directory));
  if (has_backup(directory)) return verify_backup(directory);
  const ReadersLock lock(directory);
  if (lock.is_refused())
    return complain(kUnavailable, fmt::format("the directory {} is in use by a node; stop the node first", directory));
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  net::TcpNetwork network(loop);
  net::SystemRandom random;
  net::StderrTrace trace(loop, env::Level::kError);
  int exit = kOk;
  scheduler.run(loop, nullptr, [&] {
    auto disk = disk::open_disk(scheduler, loop, {.root = directory, .way = disk::Way::kBlocking});
    if (!disk) {
      exit = complain(kIo, disk.error().message);
      return;
    }
    Env env{scheduler, loop, network, **disk, random, trace};
    exit = verify_and_report(env, directory);
  });
  return exit;
}

}  // namespace

void add_verify(CLI::App& app, Run& run) {
  CLI::App* verify = app.add_subcommand("verify", "Check all files of a stopped node, or of a backup; never writes");
  auto directory = std::make_shared<std::string>();
  verify->add_option("DIR", *directory, "the data directory, the folder of the backup, or s3://BUCKET/PREFIX")
      ->required()
      ->check(backup_place());
  verify->footer(
      "Exit codes: 0 intact, 69 a node uses the directory, 74 a file is damaged, missing or of another\n"
      "node, 78 a newer release has written a file.\n\n"
      "Examples:\n  mneme verify mneme-data\n  mneme verify n1 && cp -a n1 n1-copy");
  verify->callback([directory, &run] { run = [directory] { return run_verify(*directory); }; });
}

}  // namespace mneme::cmd
