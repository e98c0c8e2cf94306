#include "cmd/systems/containers/cache.h"

#include <cpuid.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/utsname.h>

#include "sim/guest/system/preparation.h"

namespace mneme::cmd {

namespace {

namespace fs = std::filesystem;

// Returns a hash that changes when the file changes. It uses the ctime, because no program can set that.
uint64_t stamp_of(const fs::path& path) {
  struct stat status{};
  ::stat(path.c_str(), &status);
  return xxh3(fmt::format("{} {} {} {} {}", path.string(), status.st_ino, status.st_size, status.st_ctim.tv_sec,
                          status.st_ctim.tv_nsec));
}

// Returns nullopt if the tree has so many files that looking at all of them would take too long.
std::optional<uint64_t> stamp_of_tree(const fs::path& path) {
  constexpr size_t kMaxFiles = 100'000;
  uint64_t sum = stamp_of(path), files = 0;
  std::error_code error;
  for (fs::recursive_directory_iterator at(path, fs::directory_options::skip_permission_denied, error); at != end(at);
       at.increment(error)) {
    if (++files > kMaxFiles) return {};
    sum += stamp_of(at->path());
  }
  return sum;
}

std::string host_in_words() {
  utsname host{};
  ::uname(&host);
  std::array<unsigned, 4> processor{};
  __get_cpuid(1, processor.data(), &processor[1], &processor[2], &processor[3]);
  return fmt::format("{} {} {} {}", stamp_of("/proc/self/exe"), &host.release[0], processor[0], processor[2]);
}

}  // namespace

Result<fs::path> cache_folder(std::string_view name) {
  const char *cache = std::getenv("XDG_CACHE_HOME"), *home = std::getenv("HOME");
  const fs::path folder = (cache && *cache ? fs::path(cache) : fs::path(home ?: ".") / ".cache") / "mneme" / name;
  std::error_code error;
  if (fs::create_directories(folder, error); !error) return fs::absolute(folder, error);
  return fail(ErrorCode::kInvalid, fmt::format("cannot make {}: {}; set XDG_CACHE_HOME to a writable folder",
                                               folder.string(), error.message()));
}

std::string path_of_kept_disks(const sim::guest::Scenario& scenario) {
  const std::optional<sim::guest::Scenario> first = sim::guest::first_start_of(scenario);
  const Result<fs::path> folder = cache_folder("disks");
  if (!first || !folder) return "";
  std::string inputs = host_in_words();
  const auto add = [&](const auto&... values) { inputs += fmt::format("{}", std::make_tuple(values...)); };
  add(first->layout.apart);
  for (const auto& [machine, one] : first->layout.given) add(machine, one.address.text(), one.prefix);
  for (const sim::guest::Server& server : first->servers) {
    const sim::guest::Command& command = server.program.command;
    add(server.name, server.group, server.is_spared, server.may_crash, server.restarts_in_setup, server.listens == true,
        server.listens == false);
    if (!command.container) continue;
    const sim::guest::Container& own = *command.container;
    add(command.arguments, command.environment, command.descriptors, command.aliases);
    add(stamp_of(own.image), own.directory, own.user, own.group, own.host_name, own.has_init, own.stop_signal,
        own.extra_hosts);
    if (server.health) add(server.health->arguments, server.health->timeout, server.health->start_period);
    for (const sim::guest::Volume& volume : own.volumes) {
      const std::optional<uint64_t> stamp = stamp_of_tree(volume.source);
      if (!stamp) return "";
      add(std::to_underlying(volume.kind), volume.target, *stamp);
    }
  }
  return *folder / fmt::format("{:016x}", xxh3(inputs));
}

}  // namespace mneme::cmd
