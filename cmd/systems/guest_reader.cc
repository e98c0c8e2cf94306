#ifdef __x86_64__

#include "cmd/systems/guest_reader.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>

#include "cmd/input/text_file.h"
#include "cmd/systems/containers/container.h"
#include "cmd/systems/guest_tests.h"
#include "core/base/text.h"
#include "core/store/limits.h"
#include "sim/world/ip.h"

namespace mneme::cmd {

namespace {

constexpr size_t kMaxListTexts = 1000;  // mounts, setup commands, or nodes of the clients
// Each machine has its own copy of its command, variables and files. This limits all copies together.
constexpr size_t kMaxGuestTextBytes = 128 * limits::kMiB;

bool is_small_letter(char c) { return c >= 'a' && c <= 'z'; }

std::string number_of_machine(const std::string& name, std::string_view group) {
  const std::string number = name.substr(name == group ? name.find_last_not_of("0123456789") + 1 : group.size());
  return number.empty() ? "1" : number;
}

}  // namespace

Result<GuestReader> GuestReader::open(const std::string& where, const toml::table& file) {
  GuestReader reader(where);
  for (const std::string& path : TRY(reader.texts(file, "mounts"))) {
    std::error_code error;
    reader.mounts_.push_back(std::filesystem::canonical(std::filesystem::path(where).parent_path() / path, error));
    if (error) return reader.wrong(*file.get("mounts"), fmt::format("cannot mount {}: {}", path, error.message()));
  }
  reader.strict_ = TRY(reader.flag(file, "strict", false));
  if (file.contains("yield_at")) TRY(reader.read_yield_points(*TRY(reader.section(file, "yield_at", {}))));
  const toml::table* machines = TRY(reader.section(file, "machine", {}));
  if (!machines) return reader.wrong(file, "there is no machine: write [machine.NAME]");
  TRY(reader.name_servers(*machines));
  return reader;
}

GuestReader::GuestReader(std::string where, const std::vector<sim::guest::Server>& servers) : where_(std::move(where)) {
  for (const sim::guest::Server& server : servers) {
    servers_.push_back(server.name);
    groups_.push_back(server.group);
    for (const char* kind : {"ip", "ip6"}) addresses_[fmt::format("{}.{}", server.name, kind)] = server.name;
  }
}

Result<void> GuestReader::read_yield_points(const toml::table& programs) {
  constexpr size_t kMaxPrograms = 20, kMaxNameBytes = 15, kMaxAddresses = sim::guest::Tracee::kMaxBreakpoints;
  if (programs.size() > kMaxPrograms)
    return wrong(programs, fmt::format("yield_at may name at most {} programs", kMaxPrograms));
  for (const auto& [name, node] : programs) {
    const toml::array* list = node.as_array();
    if (!list || !list->is_homogeneous<int64_t>() || list->size() > kMaxAddresses)
      return wrong(node, fmt::format("write yield_at.PROGRAM = [ADDRESS], with 1 to {} addresses", kMaxAddresses));
    // Linux truncates the name of a program in the same way.
    auto& addresses = yield_points_[std::string(name.str().substr(0, kMaxNameBytes))];
    for (const toml::node& address : *list) addresses.push_back(static_cast<uint64_t>(address.value_or(int64_t{0})));
  }
  return {};
}

Result<void> GuestReader::name_servers(const toml::table& machines) {
  if (machines.empty()) return wrong(machines, "machines need a name: write [machine.NAME]");
  for (const bool has_tests : {false, true})  // see Server::is_spared
    for (const auto& [key, node] : machines)
      if (has_tests == static_cast<bool>(machines[key]["tests"])) TRY(name_group(key.str(), node));
  return {};
}

Result<void> GuestReader::name_group(std::string_view group, const toml::node& node) {
  const auto is_allowed = [](char c) { return is_small_letter(c) || is_digit(c) || c == '-'; };
  if (!node.is_table() || group.empty() || group.size() > 40 || !is_small_letter(group[0]) ||
      !std::ranges::all_of(group, is_allowed))
    return wrong(
        node, "write [machine.NAME]; a name has up to 40 small letters, digits and hyphens, and begins with a letter");
  const toml::table& table = *node.as_table();
  const bool is_numbered = table.contains("count") || std::ranges::all_of(group, is_small_letter);
  const int64_t count = TRY(number(table, "count", 1, kMaxServers - std::ssize(servers_)));
  for (int64_t n = 1; n <= count; ++n) {
    const std::string name = is_numbered ? fmt::format("{}{}", group, n) : std::string(group);
    if (name.ends_with('-') || is_name_of_own_machine(name) || std::ranges::count(servers_, name) > 0)
      return wrong(node, fmt::format("a machine cannot be called {}: that name is taken, or ends with a hyphen", name));
    servers_.push_back(name);
    groups_.emplace_back(group);
    const Texts own = placeholders_of(static_cast<uint32_t>(servers_.size()));
    for (const char* kind : {"ip", "ip6"}) addresses_[fmt::format("{}.{}", name, kind)] = own.at(kind);
  }
  return {};
}

std::unexpected<Error> GuestReader::wrong(const toml::node& node, std::string_view what) const {
  return fail(ErrorCode::kInvalid, fmt::format("{}:{}: {}", where_, node.source().begin.line, what));
}

Result<const toml::table*> GuestReader::section(const toml::table& table, std::string_view name,
                                                const std::vector<std::string_view>& keys) const {
  const toml::node* node = table.get(name);
  if (!node) return nullptr;
  if (!node->is_table()) return wrong(*node, fmt::format("{} must be a section or a table", name));
  for (const auto& [key, inner] : *node->as_table())
    if (!keys.empty() && std::ranges::count(keys, key.str()) == 0)
      return wrong(inner, fmt::format("unknown key '{}'; known are: {}", key.str(), fmt::join(keys, ", ")));
  return node->as_table();
}

Result<std::string> GuestReader::text(const toml::table& table, std::string_view key, std::string_view missing) const {
  const toml::node* node = table.get(key);
  if (node && !node->is_string()) return wrong(*node, fmt::format("{} must be text in quotes", key));
  return std::string(table[key].value_or(missing));
}

Result<bool> GuestReader::flag(const toml::table& table, std::string_view key, bool missing) const {
  const toml::node* node = table.get(key);
  if (node && !node->is_boolean()) return wrong(*node, fmt::format("{} must be true or false", key));
  return table[key].value_or(missing);
}

Result<int64_t> GuestReader::number(const toml::table& table, std::string_view key, int64_t missing,
                                    int64_t highest) const {
  const int64_t given = table.contains(key) ? table[key].value_exact<int64_t>().value_or(0) : missing;
  if (given >= 1 && given <= highest) return given;
  return wrong(table.contains(key) ? *table.get(key) : table,
               fmt::format("{} must be a whole number from 1 to {}", key, highest));
}

Result<std::vector<std::string>> GuestReader::texts(const toml::table& table, std::string_view key) const {
  std::vector<std::string> all;
  const toml::node* node = table.get(key);
  if (!node) return all;
  const toml::array* list = node->as_array();
  if (!list || !(list->empty() || list->is_homogeneous<std::string>()))
    return wrong(*node, fmt::format("{} must be a list of texts in quotes", key));
  if (list->size() > kMaxListTexts)
    return wrong(*node, fmt::format("{} has {} entries; the limit is {}", key, list->size(), kMaxListTexts));
  for (const toml::node& one : *list) all.emplace_back(one.value_or(""));
  return all;
}

Result<uint32_t> GuestReader::server_named(const toml::node& node, std::string_view name) const {
  const auto found = std::ranges::find(servers_, name);
  if (found != servers_.end()) return static_cast<uint32_t>(found - servers_.begin() + 1);
  return wrong(node, fmt::format("there is no machine '{}'; the machines are {}", name, fmt::join(servers_, ", ")));
}

Result<std::vector<uint32_t>> GuestReader::servers_in(const toml::table& table, std::string_view key) const {
  std::vector<uint32_t> machines;
  for (const std::string& name : TRY(texts(table, key))) {
    const size_t before = machines.size();
    for (uint32_t n = 1; n <= servers_.size(); ++n)
      if (group_of(n) == name) machines.push_back(n);
    if (machines.size() == before) machines.push_back(TRY(server_named(*table.get(key), name)));
  }
  return machines;
}

Result<void> GuestReader::count_text(const toml::node& node, size_t bytes) {
  text_bytes_ += bytes;
  if (text_bytes_ <= kMaxGuestTextBytes) return {};
  return wrong(node, fmt::format("the commands and files of all machines together are larger than the limit of {} "
                                 "MiB; put large files in a folder, and name it in mounts",
                                 kMaxGuestTextBytes / limits::kMiB));
}

GuestReader::Texts GuestReader::placeholders_of(uint32_t machine) const {
  if (machine == 0) return {};
  const std::string name =
      machine <= servers_.size() ? servers_[machine - 1] : fmt::format("c{}", machine - servers_.size());
  return {{"n", number_of_machine(name, machine <= servers_.size() ? group_of(machine) : "c")},
          {"name", name},
          {"ip", sim::ip::Address::of_machine(machine).text()},
          {"ip6", sim::ip::Address::of_machine(machine, sim::ip::Version::k6).text()}};
}

// Replaces {r1.ip} and the machine's own placeholders. Other braces, and ${n}, stay.
Result<std::string> GuestReader::filled(const toml::node& node, const std::string& text, const Texts& own) {
  std::string out;
  size_t copied = 0;  // bytes of `text`
  for (size_t at = 0; (at = text.find('{', at)) != text.npos; ++at) {
    const size_t end = text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-", at + 1);
    if (end == text.npos || text[end] != '}' || (at > 0 && text[at - 1] == '$')) continue;
    const std::string name = text.substr(at + 1, end - at - 1);
    const bool is_address =
        name.contains('-') ? addresses_.contains(name) : name.ends_with(".ip") || name.ends_with(".ip6");
    if (!own.contains(name) && !is_address) continue;
    if (is_address) TRY(server_named(node, name.substr(0, name.rfind('.'))));
    out.append(text, copied, at - copied);
    out += (is_address ? addresses_ : own).at(name);
    copied = end + 1;
  }
  out.append(text, copied);
  TRY(count_text(node, std::max(out.size(), text.size())));
  return out;
}

Result<GuestReader::Texts> GuestReader::named_texts(const toml::table& table, std::string_view key, uint32_t machine) {
  Texts all;
  const Texts own = placeholders_of(machine);
  if (const toml::table* given = TRY(section(table, key, {})))
    for (const auto& [name, node] : *given) {
      TRY(count_text(node, name.str().size() + sizeof(Texts::value_type)));
      all[std::string(name.str())] = TRY(filled(node, TRY(text(*given, name.str())), own));
    }
  return all;
}

Result<std::string> GuestReader::file_beside(const toml::node& node, const std::string& path, size_t copies) {
  Result<std::string> content = read_text(std::filesystem::path(where_).parent_path() / path, kMaxScenarioBytes);
  if (!content) return wrong(node, content.error().message);
  TRY(count_text(node, copies * content->size()));
  return content;
}

Result<sim::guest::Program> GuestReader::program(const toml::table& table, const std::string& line, uint32_t machine) {
  if (line.empty() && machine != 0 && !table.contains("image"))
    return wrong(table, "run is missing: the command that these machines execute");
  for (const std::string& mount : mounts_) TRY(count_text(table, mount.size()));
  sim::guest::Command command{.mounts = mounts_, .strict = strict_, .yield_points = yield_points_};
  command.line = TRY(filled(table.contains("run") ? *table.get("run") : table, line, placeholders_of(machine)));
  command.descriptors = static_cast<uint64_t>(TRY(number(table, "descriptors", 1024, 1 << 20)));
  Texts variables = TRY(named_texts(table, "env", machine));
  if (table.contains("image")) {
    const Result<Image> image = find_image(TRY(text(table, "image")), std::filesystem::path(where_).parent_path());
    if (!image) return wrong(*table.get("image"), image.error().message);
    const Result<sim::guest::Container> container = container_of(*image, "", line.empty() ? "" : "/", variables);
    if (!container) return wrong(*table.get("image"), container.error().message);
    command.container = *container;
    command.container->has_init = !line.empty();  // so the line means the same as on other machines
    for (const std::vector<std::string>& words : {image->entrypoint, image->command})
      if (line.empty()) command.arguments.insert(command.arguments.end(), words.begin(), words.end());
  }
  variables.try_emplace("PATH", sim::guest::kDefaultPath);
  for (const auto& [name, value] : variables) command.environment.push_back(fmt::format("{}={}", name, value));
  Texts files = TRY(named_texts(table, "files", machine));
  for (const auto& [name, content] : files)
    if (name.contains('/') || !env::check_path(name, false))
      return wrong(*table.get("files"), fmt::format("'{}' is not the name of a file without a folder", name));
  return sim::guest::Program{std::move(command), std::move(files)};
}

}  // namespace mneme::cmd

#endif
