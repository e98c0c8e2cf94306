// mneme inspect: prints the contents of files in a data directory. Needs no running node, and never writes.
#include "core/wal/inspect.h"

#include <fmt/format.h>

#include <csignal>
#include <filesystem>

#include "cmd/common/command_line.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/local_path.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/store/sub_commands.h"
#include "core/node/inspect.h"
#include "disk/real_disk.h"
#include "net/event_loop.h"

namespace mneme::cmd {

namespace {

// What a sub-command of `inspect` reads.
struct InspectedKind {
  std::string_view prefix;  // of the names of such files
  std::string_view one;     // "a segment file"
  std::string_view many;    // "write-ahead log segments"
  // The error names the file.
  std::function<Result<void>(env::Disk& disk, const std::string& name)> describe;
};

void print_inspected(std::string_view line) { fmt::print("{}\n", safe_line(line)); }

// Makes InspectedKind::describe of a function of core/node/inspect.h.
auto with_file(std::function<Result<void>(env::File&)> describe) {
  return [describe = std::move(describe)](env::Disk& disk, const std::string& name) -> Result<void> {
    const std::unique_ptr<env::File> file = TRY(disk.open(name, env::OpenMode::kRead));
    print_inspected(name);
    if (auto done = describe(*file); !done) return fail(done.error().code, name + ": " + done.error().message);
    return {};
  };
}

// `path`: a file, or a directory with such files.
int inspect_path(const std::string& path, const InspectedKind& kind) {
  namespace fs = std::filesystem;
  std::error_code error;
  std::vector<fs::path> files;
  if (fs::is_directory(path, error)) {
    for (auto& entry : fs::directory_iterator(path, error))
      if (entry.path().filename().string().starts_with(kind.prefix) && !entry.is_directory(error))
        files.push_back(entry.path());
    std::sort(files.begin(), files.end());
    if (files.empty())
      return complain(kUsage, fmt::format("{} has no {} (files named {}*); give {} or its directory", path, kind.many,
                                          kind.prefix, kind.one));
  } else if (fs::is_regular_file(path, error)) {
    files.push_back(path);
  } else if (fs::exists(path, error)) {
    return complain(kUsage, fmt::format("{} is a pipe or a device; give {} or its directory", path, kind.one));
  } else {
    return complain(kUsage, fmt::format("there is no file or directory {}", path));
  }
  std::signal(SIGPIPE, SIG_DFL);  // ends this program quietly if `head` or `less` closes the pipe
  int exit = kOk;
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  scheduler.run(loop, nullptr, [&] {
    for (const fs::path& file : files) {
      const fs::path absolute = fs::absolute(file);
      auto disk =
          disk::open_disk(scheduler, loop, {.root = absolute.parent_path().string(), .way = disk::Way::kBlocking});
      const Result<void> done =
          disk ? kind.describe(**disk, absolute.filename().string()) : Result<void>(std::unexpected(disk.error()));
      if (done) continue;
      std::fflush(stdout);
      exit = complain(done.error().code == ErrorCode::kUnsupported ? kConfiguration : kIo, done.error().message);
    }
  });
  return exit;
}

// Adds the argument PATH to `command`, and makes it run inspect_path().
void describe_path(CLI::App& command, Run& run, const std::string& help, InspectedKind kind) {
  auto path = std::make_shared<std::string>();
  command.add_option("PATH", *path, help)->required()->check(local_path());
  command.callback([path, kind = std::move(kind), &run] { run = [path, kind] { return inspect_path(*path, kind); }; });
}

}  // namespace

void add_inspect(CLI::App& app, Run& run) {
  CLI::App* inspect = app.add_subcommand("inspect", "Print the contents of files in a data directory; never writes");
  inspect->require_subcommand(1);
  inspect->footer("Examples:\n  mneme inspect wal mneme-data/wal\n  mneme inspect manifest mneme-data/group-2");

  CLI::App* wal = inspect->add_subcommand("wal", "Print one segment of the write-ahead log, or all in a directory");
  describe_path(*wal, run, "a segment file, or the directory wal",
                {"wal-", "a segment file", "write-ahead log segments",
                 [](env::Disk& disk, const std::string& name) { return wal::inspect(disk, name, print_inspected); }});
  wal->footer("Examples:\n  mneme inspect wal mneme-data/wal\n  mneme inspect wal mneme-data/wal/wal-0000000000000001");

  CLI::App* manifest =
      inspect->add_subcommand("manifest", "Print a checkpoint: its position, its counts and its sorted files");
  describe_path(*manifest, run, "a checkpoint file, or the directory of a group",
                {"checkpoint-", "a checkpoint file", "checkpoints",
                 with_file([](env::File& file) { return node::inspect_manifest(file, print_inspected); })});
  manifest->footer(
      "Examples:\n  mneme inspect manifest mneme-data/group-2\n"
      "  mneme inspect manifest mneme-data/group-2/checkpoint-0000000000000001");

  CLI::App* sorted = inspect->add_subcommand("file", "Print the blocks of one sorted file, or of all in a directory");
  auto entries = std::make_shared<bool>(false);
  describe_path(*sorted, run, "a sorted file, or the directory sorted",
                {"group-", "a sorted file", "sorted files", with_file([entries](env::File& file) {
                   return node::inspect_sorted_file(file, *entries, print_inspected);
                 })});
  sorted->add_flag("--entries", *entries, "also print the keys and values; times are log time in milliseconds");
  sorted->footer(
      "Examples:\n  mneme inspect file mneme-data/sorted\n  mneme inspect file mneme-data/sorted/group-2-1 --entries");
}

}  // namespace mneme::cmd
