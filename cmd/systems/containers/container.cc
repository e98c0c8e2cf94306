#include "cmd/systems/containers/container.h"

#include <fmt/format.h>

#include <cstring>
#include <ranges>

#include "cmd/input/text_file.h"
#include "cmd/systems/containers/layers.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

// Returns the fields of the line in /etc/passwd or /etc/group that has this name or number, or an empty vector.
std::vector<std::string> account_in(const Image& image, const char* path, const std::string& name) {
  constexpr size_t kFields = 7;
  const sim::guest::HostFd file = open_in_root(sim::guest::HostFd(::open(image.folder.c_str(), O_PATH)), path);
  const std::string text = file ? read_text(file.link(), kMaxConfigBytes).value_or("") : "";
  for (const std::string_view line : lines_of(text)) {
    std::vector<std::string> fields;
    for (const auto field : std::views::split(line, ':')) fields.emplace_back(field.begin(), field.end());
    fields.resize(kFields);
    if (fields[0] == name || fields[2] == name) return fields;
  }
  return {};
}

}  // namespace

Result<sim::guest::Container> container_of(const Image& image, const std::string& user, const std::string& directory,
                                           Variables& variables) {
  const std::string both = !user.empty() ? user : image.user.empty() ? "0" : image.user;
  const std::string name = both.substr(0, both.find(':')), group = both.substr(std::min(name.size() + 1, both.size()));
  const std::vector<std::string> account = account_in(image, "etc/passwd", name == "root" ? "0" : name);
  const std::vector<std::string> of_group =
      group.empty() ? std::vector<std::string>() : account_in(image, "etc/group", group);
  const std::optional<uint32_t> user_id =
      name == "root" ? 0 : whole_number<uint32_t>(account.empty() ? name : account[2]);
  const std::optional<uint32_t> group_id = whole_number<uint32_t>(!of_group.empty() ? of_group[2]
                                                                  : !group.empty()  ? group
                                                                  : account.empty() ? "0"
                                                                                    : account[3]);
  if (!user_id || !group_id) return fail(ErrorCode::kInvalid, fmt::format("the image has no user or group '{}'", both));
  for (const std::string& variable : image.environment)
    if (const size_t equals = variable.find('='); equals != std::string::npos)
      variables.try_emplace(variable.substr(0, equals), variable.substr(equals + 1));
  variables.try_emplace("HOME", account.empty() ? "/" : account[5]);
  variables.try_emplace("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
  return sim::guest::Container{
      .image = image.folder,
      .directory = std::filesystem::path("/") / (directory.empty() ? image.directory : directory),
      .user = *user_id,
      .group = *group_id,
      .stop_signal = signal_named(image.stop_signal).value_or(SIGTERM)};
}

std::optional<int> signal_named(std::string_view name) {
  if (name.starts_with("SIG")) name.remove_prefix(3);
  for (int signal = 1; signal <= SIGSYS; ++signal)
    if (name == ::sigabbrev_np(signal) || name == std::to_string(signal)) return signal;
  return {};
}

sim::guest::HostFd open_in_machine(const sim::guest::Command& command, const std::string& path) {
  using sim::guest::Volume;
  const auto open_of_host = [](const std::string& real) { return sim::guest::HostFd(::open(real.c_str(), O_PATH)); };
  if (!command.container) return open_of_host(path);
  const std::string normal = std::filesystem::path(path).lexically_normal();
  for (const Volume& volume : std::views::reverse(command.container->volumes))
    if (!volume.source.empty() && (normal + "/").starts_with(volume.target + "/"))
      return open_of_host(volume.source + normal.substr(volume.target.size()));
  return open_in_root(open_of_host(command.container->image), normal);
}

}  // namespace mneme::cmd
