// mneme inspect: prints the contents of files in a data directory. Needs no running node, and never writes.
#include "core/wal/inspect.h"

#include <fmt/format.h>

#include <csignal>
#include <filesystem>

#include "cmd/common/common.h"
#include "cmd/common/flags.h"
#include "disk/real_disk.h"
#include "net/event_loop.h"

namespace mneme::cmd {

namespace {

int inspect_wal(const std::string& path) {
  namespace fs = std::filesystem;
  std::error_code error;
  std::vector<fs::path> files;
  if (fs::is_directory(path, error)) {
    for (auto& entry : fs::directory_iterator(path, error))
      if (entry.path().filename().string().starts_with("wal-")) files.push_back(entry.path());
    std::sort(files.begin(), files.end());
    if (files.empty())
      return complain(kUsage, fmt::format("{} has no write-ahead log segments (files named wal-*)", path));
  } else if (fs::is_regular_file(path, error)) {
    files.push_back(path);
  } else if (fs::exists(path, error)) {
    return complain(kUsage, fmt::format("{} is a pipe or a device; give a segment file or its directory", path));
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
      Result<void> done = disk ? wal::inspect(**disk, absolute.filename().string(),
                                              [](std::string_view line) { fmt::print("{}\n", safe_line(line)); })
                               : Result<void>(std::unexpected(disk.error()));
      if (!done) {
        exit = complain(kIo, done.error().message);
        return;
      }
    }
  });
  return exit;
}

}  // namespace

void add_inspect(CLI::App& app, Run& run) {
  CLI::App* inspect = app.add_subcommand("inspect", "Print the contents of files in a data directory; never writes");
  inspect->require_subcommand(1);
  CLI::App* wal = inspect->add_subcommand("wal", "Print one segment of the write-ahead log, or all in a directory");
  auto path = std::make_shared<std::string>();
  wal->add_option("PATH", *path, "a segment file, or the directory wal")->required();
  const char* examples =
      "Examples:\n  mneme inspect wal mneme-data/wal\n  mneme inspect wal mneme-data/wal/wal-0000000000000001";
  wal->footer(examples);
  inspect->footer(examples);
  wal->callback([path, &run] { run = [path] { return inspect_wal(*path); }; });
}

}  // namespace mneme::cmd
