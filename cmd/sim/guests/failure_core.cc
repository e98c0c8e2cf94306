#include "cmd/sim/guests/failure_core.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <fstream>
#include <map>

#include "cmd/common/messages.h"
#include "cmd/input/values.h"
#include "cmd/sim/case_file.h"
#include "cmd/sim/seed_process.h"
#include "cmd/sim/stopped_run.h"
#include "core/base/printable.h"
#include "sim/run/guest_inspector.h"

namespace mneme::cmd {

namespace {

namespace fs = std::filesystem;

constexpr size_t kMaxKeptFailures = 10;
constexpr uint64_t kMaxKeptCoreBytes = 1 << 30;
constexpr uint64_t kMaxBytesOfFailure = kMaxKeptCoreBytes / 2;
constexpr std::string_view kPrefixOfFolders = "failure-";  // Other folders are the user's, and stay.
constexpr char kListOfCores[] = "list";                    // a file with the paths that export_processes() has returned

// Returns the bytes that the folder's files occupy on disk. Holes take no space.
uint64_t space_of(const fs::path& folder) {
  uint64_t bytes = 0;
  std::error_code error;
  for (fs::recursive_directory_iterator at(folder, error); at != fs::end(at); at.increment(error))
    if (struct stat status{}; ::lstat(at->path().c_str(), &status) == 0)
      bytes += static_cast<uint64_t>(status.st_blocks) * S_BLKSIZE;
  return bytes;
}

// Makes room for one more failure.
void remove_old_cores(const fs::path& all) {
  std::error_code error, ignored;
  std::multimap<fs::file_time_type, fs::path, std::greater<>> newest_first;
  for (fs::directory_iterator at(all, error); at != fs::end(at); at.increment(error))
    if (at->path().filename().string().starts_with(kPrefixOfFolders))
      newest_first.emplace(at->last_write_time(ignored), at->path());
  uint64_t bytes = kMaxBytesOfFailure;
  for (size_t count = 1; const auto& [time, folder] : newest_first) {
    bytes += space_of(folder);
    if (++count > kMaxKeptFailures || bytes > kMaxKeptCoreBytes) fs::remove_all(folder, ignored);
  }
}

Result<std::string> make_folder_for_cores() {
  const fs::path all = state_folder() / "cores";
  std::error_code ignored;
  fs::create_directories(all, ignored);
  remove_old_cores(all);
  std::string folder = fs::absolute(all / (std::string(kPrefixOfFolders) + "XXXXXX"), ignored);
  if (::mkdtemp(folder.data())) return folder;
  return fail(ErrorCode::kIo, fmt::format("cannot write in {}: {}; set XDG_STATE_HOME to a writable folder",
                                          all.string(), std::strerror(errno)));
}

// Returns the paths of the files of gdb commands. The first is for the process that most likely caused the failure.
Result<std::vector<std::string>> repeat_for_cores(const sim::Recipe& recipe, const sim::RunResult& failure,
                                                  const std::string& folder) {
  constexpr uint32_t kMachineOfTest = 1;
  const fs::path list = fs::path(folder) / kListOfCores;
  std::vector<sim::GuestProcess> all;
  sim::World* world = nullptr;
  sim::GuestInspector* guests = nullptr;
  sim::RunHooks hooks;
  hooks.begins = [&](sim::World& its_world, const sim::Inspector& inspector) {
    world = &its_world;
    guests = inspector.guests();
    guests->watch({&all, kMaxBytesOfFailure});
  };
  hooks.after_event = [&](uint64_t, uint64_t) {
    if (!guests || world->now() < time_of_failure(failure)) return;
    const auto paths =
        std::exchange(guests, nullptr)->export_processes(kMachineOfTest, {folder, kMaxBytesOfFailure, true});
    if (!paths) return;
    std::ofstream file(list);
    for (const std::string& path : *paths) file << path << '\n';
  };
  if (run_in_child(recipe, hooks).result.trace_hash != failure.trace_hash)
    return fail(ErrorCode::kInvalid, "the failure has not repeated; --verify shows where its runs differ");
  std::ifstream file(list);
  if (!file) return fail(ErrorCode::kIo, "cannot write in " + folder);
  std::vector<std::string> paths;
  for (std::string path; std::getline(file, path);) paths.push_back(path);
  std::error_code ignored;
  fs::remove(list, ignored);
  if (!paths.empty()) return paths;
  return fail(ErrorCode::kInvalid,
              fmt::format("the process was killed, or has more than {}; replay the case with --gdb",
                          format_size(kMaxBytesOfFailure)));
}

}  // namespace

fs::path state_folder() {
  const char *state = std::getenv("XDG_STATE_HOME"), *home = std::getenv("HOME");
  return (state && *state == '/' ? fs::path(state)
                                 : fs::path(home && *home == '/' ? home : "/nonexistent") / ".local/state") /
         "mneme";
}

Result<FailureCore> write_failure_core(const sim::Recipe& recipe, const sim::RunResult& failure,
                                       const std::string& case_path) {
  const fs::path commands = fs::path(case_path).replace_extension(".gdb");
  std::error_code ignored;
  fs::remove(commands, ignored);  // An earlier failure with this name may have left the file.
  const std::string folder = TRY(make_folder_for_cores());
  const Result<std::vector<std::string>> paths = repeat_for_cores(recipe, failure, folder);
  if (!paths) {
    fs::remove_all(folder, ignored);
    return std::unexpected(paths.error());
  }
  TRY(save_text(
      commands,
      fmt::format("# Opens the core file of this failure. That file holds the values of the test's variables, so\n"
                  "# it stays on the machine that ran the test. Elsewhere, use `{} replay CASE --gdb`.\n"
                  "source {}\nbacktrace\n",
                  printable(program), paths->front())));
  return FailureCore{commands,
                     fmt::format("{}{}", fs::path(paths->front()).replace_extension(".core").string(),
                                 paths->size() == 1 ? "" : fmt::format(", and {} more beside it", paths->size() - 1))};
}

}  // namespace mneme::cmd
