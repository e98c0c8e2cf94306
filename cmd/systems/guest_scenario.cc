#include "cmd/systems/guest_scenario.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <list>

#include "cmd/input/toml_file.h"
#include "core/base/limits.h"
#include "core/base/text.h"

#ifdef __x86_64__
#include "sim/guest/scenario.h"
#include "sim/world/ip.h"

namespace mneme::cmd {

namespace {

namespace guest = sim::guest;

constexpr int64_t kMostGuests = 60;      // machines
constexpr size_t kMostListTexts = 1000;  // mounts, setup commands, or nodes of the clients
// Each machine has its own copy of its command, variables and files. This limits all copies together.
constexpr size_t kMostGuestTextBytes = 128 * limits::kMiB;

class GuestParser {
 public:
  explicit GuestParser(const std::string& where) : where_(where) {}

  Result<guest::Scenario> parse(const toml::table& file) {
    guest::Scenario scenario{.what = file["what"].value_or("")};
    for (const std::string& path : TRY(texts(file, "mounts"))) {
      std::error_code error;
      mounts_.push_back(std::filesystem::canonical(std::filesystem::path(where_).parent_path() / path, error));
      if (error) return wrong(*file.get("mounts"), fmt::format("cannot mount {}: {}", path, error.message()));
    }
    scenario.loses_power = !file["faults"] || (file["faults"]["power_losses"] && file["faults"]["power_losses"] != 0);
    scenario.damages_disk = file.contains("faults");
    TRY(read_servers(*TRY(section(file, "machine", {})), scenario));
    if (const toml::table* setup = TRY(section(file, "setup", {"run"})))
      for (const std::string& line : TRY(texts(*setup, "run")))
        scenario.setup.push_back(TRY(command(*setup, line, {})));
    if (const toml::table* clients =
            TRY(section(file, "clients", {"protocol", "nodes", "port", "count", "run", "files", "env"})))
      TRY(read_clients(*clients, scenario));
    const toml::table none, *given = TRY(section(file, "properties", {})), &properties = given ? *given : none;
    scenario.acknowledged_writes_survive = TRY(value(properties, "acknowledged_writes_survive", false));
    scenario.linearizable = TRY(value(properties, "linearizable", !scenario.acknowledged_writes_survive));
    if (scenario.acknowledged_writes_survive && scenario.resp_clients == 0)
      return wrong(properties, "acknowledged_writes_survive needs [clients] with protocol = \"resp\"");
    if (const std::string line = TRY(value<std::string>(properties, "after_healing", "")); !line.empty())
      scenario.after_healing = TRY(command(properties, line, {}));
    return scenario;
  }

 private:
  using Values = std::map<std::string, std::string>;  // of the placeholders, by name

  std::unexpected<Error> wrong(const toml::node& node, std::string_view what) const {
    return fail(ErrorCode::kInvalid, fmt::format("{}:{}: {}", where_, node.source().begin.line, what));
  }

  // Null: there is no such section. `keys`: all that it may have; empty: any.
  Result<const toml::table*> section(const toml::table& table, std::string_view name,
                                     std::vector<std::string_view> keys) const {
    const toml::node* node = table.get(name);
    if (!node) return nullptr;
    if (!node->is_table()) return wrong(*node, fmt::format("{} must be a section or a table", name));
    for (const auto& [key, inner] : *node->as_table())
      if (!keys.empty() && std::ranges::count(keys, key.str()) == 0)
        return wrong(inner, fmt::format("unknown key '{}'; known are: {}", key.str(), fmt::join(keys, ", ")));
    return node->as_table();
  }

  template <class T>
  Result<T> value(const toml::table& table, std::string_view key, T missing) const {
    const toml::node* node = table.get(key);
    if (!node) return missing;
    if (const auto given = node->value_exact<T>()) return *given;
    return wrong(*node,
                 fmt::format("{} must be {}", key, std::is_same_v<T, bool> ? "true or false" : "text in quotes"));
  }

  Result<int64_t> number(const toml::table& table, std::string_view key, int64_t missing, int64_t highest) const {
    const int64_t given = table.contains(key) ? table[key].value_exact<int64_t>().value_or(0) : missing;
    if (given >= 1 && given <= highest) return given;
    return wrong(table.contains(key) ? *table.get(key) : table,
                 fmt::format("{} must be a whole number from 1 to {}", key, highest));
  }

  Result<std::vector<std::string>> texts(const toml::table& table, std::string_view key) const {
    std::vector<std::string> all;
    const toml::node* node = table.get(key);
    if (!node) return all;
    const toml::array* list = node->as_array();
    if (!list || !(list->empty() || list->is_homogeneous<std::string>()))
      return wrong(*node, fmt::format("{} must be a list of texts in quotes", key));
    if (list->size() > kMostListTexts)
      return wrong(*node, fmt::format("{} has {} entries; the limit is {}", key, list->size(), kMostListTexts));
    for (const toml::node& one : *list) all.push_back(one.value_or(""));
    return all;
  }

  Result<uint32_t> server_named(const toml::node& node, std::string_view name) const {
    const auto found = std::ranges::find(servers_, name);
    if (found != servers_.end()) return static_cast<uint32_t>(found - servers_.begin() + 1);
    return wrong(node, fmt::format("there is no machine '{}'; the machines are {}", name, fmt::join(servers_, ", ")));
  }

  Result<void> count_text(const toml::node& node, size_t bytes) const {
    text_bytes_ += bytes;
    if (text_bytes_ <= kMostGuestTextBytes) return {};
    return wrong(node, fmt::format("the commands and files of all machines together are larger than the limit of {} "
                                   "MiB; put large files in a folder, and name it in mounts",
                                   kMostGuestTextBytes / limits::kMiB));
  }

  // Replaces {r1.ip} and the machine's own placeholders. Other braces, and ${n}, stay.
  Result<std::string> filled(const toml::node& node, const std::string& text, const Values& own) const {
    std::string out;
    size_t copied = 0;  // bytes of `text`
    for (size_t at = 0; (at = text.find('{', at)) != text.npos; ++at) {
      const size_t end = text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.", at + 1);
      if (end == text.npos || text[end] != '}' || (at > 0 && text[at - 1] == '$')) continue;
      const std::string name = text.substr(at + 1, end - at - 1);
      if (!own.contains(name) && !name.ends_with(".ip")) continue;
      out.append(text, copied, at - copied);
      out += own.contains(name)
                 ? own.at(name)
                 : sim::ip::Address::of_machine(TRY(server_named(node, name.substr(0, name.size() - 3)))).text();
      copied = end + 1;
    }
    out.append(text, copied);
    TRY(count_text(node, std::max(out.size(), text.size())));
    return out;
  }

  Result<Values> named_texts(const toml::table& table, std::string_view key, const Values& own) const {
    Values all;
    if (const toml::table* given = TRY(section(table, key, {})))
      for (const auto& [name, node] : *given) {
        TRY(count_text(node, name.str().size() + sizeof(Values::value_type)));
        all[std::string(name.str())] = TRY(filled(node, TRY(value<std::string>(*given, name.str(), "")), own));
      }
    return all;
  }

  Result<guest::Command> command(const toml::table& table, const std::string& line, const Values& own) const {
    for (const std::string& mount : mounts_) TRY(count_text(table, mount.size()));
    guest::Command made{.mounts = mounts_};
    made.line = TRY(filled(table.contains("run") ? *table.get("run") : table, line, own));
    made.descriptors = static_cast<uint64_t>(TRY(number(table, "descriptors", 1024, 1 << 20)));
    Values variables = TRY(named_texts(table, "env", own));
    variables.try_emplace("PATH", "/run/bin:/usr/bin:/usr/sbin:/bin:/sbin:/usr/local/bin");
    for (const auto& [name, text] : variables) made.environment.push_back(name + "=" + text);
    return made;
  }

  // `first`: the number of the first of these machines in the world.
  Result<std::vector<guest::Program>> programs(const toml::table& table, std::string_view prefix, uint32_t first,
                                               int64_t count) const {
    const std::string line = TRY(value<std::string>(table, "run", ""));
    if (line.empty()) return wrong(table, "run is missing: the command that these machines execute");
    std::vector<guest::Program> all;
    for (uint32_t n = 1; n <= count; ++n) {
      const Values own{{"n", std::to_string(n)},
                       {"name", fmt::format("{}{}", prefix, n)},
                       {"ip", sim::ip::Address::of_machine(first + n - 1).text()}};
      guest::Program& program = all.emplace_back();
      program.command = TRY(command(table, line, own));
      program.files = TRY(named_texts(table, "files", own));
      for (const auto& [name, text] : program.files)
        if (name.contains('/') || !env::check_path(name, false))
          return wrong(*table.get("files"), fmt::format("'{}' is not the name of a file without a folder", name));
    }
    return all;
  }

  Result<void> read_servers(const toml::table& machines, guest::Scenario& scenario) {
    if (machines.empty()) return wrong(machines, "machines need a name: write [machine.NAME]");
    for (const auto& [key, node] : machines) {
      const std::string_view prefix = key.str();
      if (!node.is_table() || prefix.empty() || prefix.size() > 20 || prefix == "c" || prefix == "admin" ||
          !std::ranges::all_of(prefix, [](char c) { return c >= 'a' && c <= 'z'; }))
        return wrong(node, "write [machine.NAME], with up to 20 small letters other than 'c' and 'admin' as the name");
      TRY(section(machines, prefix, {"count", "run", "files", "env", "restart", "descriptors"}));
      const int64_t count = TRY(number(*node.as_table(), "count", 1, kMostGuests - std::ssize(servers_)));
      for (int64_t n = 1; n <= count; ++n) servers_.push_back(fmt::format("{}{}", prefix, n));
    }
    for (const auto& [key, node] : machines) {
      const toml::table& table = *node.as_table();
      const std::string restart = TRY(value<std::string>(table, "restart", "always"));
      if (restart != "always" && restart != "never")
        return wrong(*table.get("restart"), "restart must be \"always\" or \"never\"");
      const std::string prefix(key.str());
      auto all = TRY(programs(table, prefix, *server_named(node, prefix + "1"), table["count"].value_or(1)));
      scenario.servers.push_back({prefix, std::move(all), restart == "always"});
    }
    return {};
  }

  Result<void> read_clients(const toml::table& clients, guest::Scenario& scenario) const {
    const int64_t count = TRY(number(clients, "count", 3, kMostGuests + 2 - std::ssize(servers_)));
    if (clients.contains("run") && !clients.contains("protocol")) {
      scenario.client_programs = TRY(programs(clients, "c", static_cast<uint32_t>(servers_.size() + 1), count));
      return {};
    }
    if (clients["protocol"] != "resp" || clients.contains("run"))
      return wrong(clients, "clients need either protocol = \"resp\" or a command in run");
    scenario.resp_clients = static_cast<uint32_t>(count);
    const auto port = static_cast<uint16_t>(TRY(number(clients, "port", 6379, UINT16_MAX)));
    const std::vector<std::string> nodes = TRY(texts(clients, "nodes"));
    for (const std::string& node : nodes) TRY(server_named(*clients.get("nodes"), node));
    for (const std::string& node : nodes.empty() ? servers_ : nodes) scenario.resp_nodes.push_back({node, port});
    return {};
  }

  const std::string& where_;
  std::vector<std::string> mounts_;
  std::vector<std::string> servers_;  // names, from machine 1 on
  mutable size_t text_bytes_ = 0;     // so far; see kMostGuestTextBytes
};

}  // namespace

Result<GuestScenario> load_guest_scenario(const std::string& where, std::string_view text) {
  static std::list<sim::SystemKind> systems;  // recipes point to them
  const toml::table file = TRY(parse_toml(where, std::string(text)));
  const sim::SystemKind& system = systems.emplace_back(guest::system_of(TRY(GuestParser(where).parse(file))));
  sim::Options options(*system.options);
  for (size_t i = 0; i < system.options->size() && file.contains("faults"); ++i)
    if (const sim::OptionSpec& spec = (*system.options)[i]; spec.section == "faults" && spec.unit.empty())
      options.fix(spec.name, spec.benign());
  options.fix("bandwidth", 0);    // drawn values are too small for many programs
  options.fix("short_reads", 0);  // Linux has none on local files, and many programs rely on that
  options.fix("disk_blocks", 0);  // the disk blocks only the calling thread
  TRY(options.set("file_system", "ext4"));
  return GuestScenario{&system,
                       std::move(options),
                       {"machine", "mounts", "setup", "clients", "properties.linearizable",
                        "properties.acknowledged_writes_survive", "properties.after_healing"}};
}

}  // namespace mneme::cmd

#else

mneme::Result<mneme::cmd::GuestScenario> mneme::cmd::load_guest_scenario(const std::string& where, std::string_view) {
  return fail(ErrorCode::kUnsupported, where + ": stock programs can be simulated only on x86-64");
}

#endif
