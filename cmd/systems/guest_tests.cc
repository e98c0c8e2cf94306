#ifdef __x86_64__

#include "cmd/systems/guest_tests.h"

#include <fmt/format.h>
#include <sys/mman.h>

#include <algorithm>
#include <cstring>
#include <filesystem>

#include "cmd/systems/containers/container.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

using sim::guest::HostFd;

// The names in a folder of the machine, and those that its volumes add.
std::set<std::string> names_in(const sim::guest::Command& command, const std::string& folder) {
  std::set<std::string> names;
  std::error_code error;
  const HostFd found = open_in_machine(command, folder);
  for (std::filesystem::directory_iterator at(found.link(), error); at != end(at); at.increment(error))
    names.insert(at->path().filename());
  for (const sim::guest::Volume& volume : command.container.value_or(sim::guest::Container()).volumes)
    if (const size_t from = folder.size() + 1; volume.target.starts_with(folder + "/"))
      names.insert(volume.target.substr(from, volume.target.find('/', from) - from));
  return names;
}

bool mentions_setup_complete(std::string_view text) {
  const auto has = [&](std::string_view word) {
    return ::memmem(text.data(), text.size(), word.data(), word.size()) != nullptr;
  };
  return has("antithesis_setup") || (has("setup_complete") && has("antithesis"));
}

bool file_mentions_setup_complete(const HostFd& found) {
  if (!S_ISREG(found.status().st_mode)) return false;
  const HostFd file(::open(found.link().c_str(), O_RDONLY));
  const auto size = static_cast<size_t>(file.status().st_size);
  void* bytes = ::mmap(nullptr, size, PROT_READ, MAP_PRIVATE, file.get(), 0);
  if (bytes == MAP_FAILED) return false;
  const bool mentions = mentions_setup_complete({static_cast<const char*>(bytes), size});
  ::munmap(bytes, size);
  return mentions;
}

// Ignores the host's own programs, because some contain the SDK but never send the message.
bool may_send(const sim::guest::Program& program, std::set<ino_t>& examined) {
  const sim::guest::Command& command = program.command;
  std::string text = command.line;
  for (const std::string& argument : command.arguments) text += " " + argument;
  const auto is_in_file = [](const auto& file) { return mentions_setup_complete(file.second); };
  if (mentions_setup_complete(text) || std::ranges::any_of(program.files, is_in_file)) return true;
  for (size_t at = 0, end = 0; at < text.size(); at = end + 1) {
    end = std::min(text.find_first_of(" \t\n;&|'\"()<>", at), text.size());
    const std::string word = text.substr(at, end - at);
    const auto is_below = [&](const std::string& mount) { return word.starts_with(mount); };
    if (word.empty() || (!command.container && std::ranges::none_of(command.mounts, is_below))) continue;
    const HostFd file =
        open_in_machine(command, word.starts_with('/') ? word : command.container->directory + "/" + word);
    if (examined.insert(file.status().st_ino).second && file_mentions_setup_complete(file)) return true;
  }
  return false;
}

}  // namespace

Result<std::vector<sim::guest::TestCommand>> find_test_commands(const sim::guest::Command& command,
                                                                const std::string& folder) {
  std::vector<sim::guest::TestCommand> commands;
  std::set<std::string> tests = names_in(command, folder);
  tests.insert("");
  for (const std::string& test : tests) {
    const std::string inner = test.empty() ? folder : fmt::format("{}/{}", folder, test);
    for (const std::string& name : test.starts_with("helper_") ? std::set<std::string>() : names_in(command, inner)) {
      const std::string path = fmt::format("{}/{}", inner, name);
      const mode_t mode = open_in_machine(command, path).status().st_mode;
      const auto begins_name = [&](std::string_view prefix) { return name.starts_with(prefix); };
      if (!S_ISREG(mode) || std::ranges::none_of(sim::guest::kTestPrefixes, begins_name)) continue;
      if (!(mode & S_IXUSR))
        return fail(ErrorCode::kInvalid, fmt::format("the test command {} is not executable; use chmod +x", path));
      commands.push_back({test, name, path});
    }
  }
  return commands;
}

void spare_test_machines(sim::guest::Scenario& scenario) {
  if (!scenario.servers.front().tests.empty()) return;
  for (sim::guest::Server& server : scenario.servers) {
    server.is_spared = !server.tests.empty();
    if (server.is_spared && !server.listens) server.listens = false;
  }
}

bool may_send_setup_complete(const sim::guest::Scenario& scenario) {
  std::set<ino_t> examined;
  return std::ranges::any_of(scenario.servers, [&](const sim::guest::Server& server) {
    return (scenario.is_compose_file && !server.tests.empty()) || may_send(server.program, examined);
  });
}

bool is_name_of_own_machine(std::string_view name) {
  while (!name.empty() && is_digit(name.back())) name.remove_suffix(1);
  return name == "c" || name == "admin";
}

}  // namespace mneme::cmd

#endif
