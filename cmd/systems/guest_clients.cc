// Reads the section [clients] of a scenario (docs/reference/SCENARIOS.md).
#ifdef __x86_64__

#include <fmt/format.h>

#include <algorithm>

#include "cmd/systems/guest_reader.h"
#include "sim/guest/clients/clients.h"

namespace mneme::cmd {

namespace {

namespace guest = sim::guest;

class ClientsParser {
 public:
  ClientsParser(GuestReader& reader, const toml::table& table, guest::Scenario& scenario)
      : reader_(reader), table_(table), scenario_(scenario), clients_(scenario.clients) {}

  Result<void> parse() {
    const int64_t max_count = GuestReader::kMaxServers + 2 - std::ssize(reader_.servers());
    clients_.count = static_cast<uint32_t>(TRY(reader_.number(table_, "count", 3, max_count)));
    const std::string protocol = TRY(reader_.text(table_, "protocol"));
    const bool is_known = protocol == "resp" || protocol == "http" || protocol == "python";
    if (table_.contains("run") ? !protocol.empty() : !is_known)
      return reader_.wrong(table_, R"(clients need either a command in run, or protocol = "resp", "http" or "python")");
    const std::pair<std::string_view, std::string_view> owners[] = {
        {"put", "http"}, {"get", "http"}, {"script", "python"}, {"read_back", ""}};
    for (const auto& [key, owner] : owners)
      if (table_.contains(key) && protocol != owner)
        return reader_.wrong(*table_.get(key), owner.empty() ? fmt::format("{} needs a command in run", key)
                                                             : fmt::format("{} needs protocol = \"{}\"", key, owner));
    if (protocol.empty())
      return read_programs(TRY(reader_.text(table_, "run")), TRY(reader_.text(table_, "read_back")));
    TRY(read_nodes(protocol == "http" ? 8080 : 6379));
    if (protocol == "python") return read_python();
    if (protocol == "http") {
      guest::HttpApi& api = clients_.http.emplace();
      api.put = TRY(read_call("put", "PUT"));
      api.get = TRY(read_call("get", "GET"));
    }
    return {};
  }

 private:
  Result<void> read_programs(const std::string& run, const std::string& read_back) {
    const auto first = static_cast<uint32_t>(reader_.servers().size() + 1);
    for (uint32_t i = 0; i < clients_.count; ++i)
      clients_.programs.push_back(TRY(reader_.program(table_, run, first + i)));
    if (!read_back.empty()) clients_.read_back = TRY(reader_.program(table_, read_back, first)).command;
    return {};
  }

  Result<void> read_nodes(int64_t usual_port) {
    const auto port = static_cast<uint16_t>(TRY(reader_.number(table_, "port", usual_port, UINT16_MAX)));
    std::vector<uint32_t> machines = TRY(reader_.servers_in(table_, "nodes"));
    // A script may choose its servers itself, or use UDP.
    const bool are_needed = !machines.empty() || table_["protocol"] != "python";
    if (machines.empty())
      for (uint32_t n = 1; n <= reader_.servers().size(); ++n)
        if (!scenario_.servers[n - 1].is_spared) machines.push_back(n);
    const auto is_of_first_group = [&](uint32_t machine) { return reader_.group_of(machine) == reader_.group_of(1); };
    if (are_needed || std::ranges::all_of(machines, is_of_first_group)) clients_.asked = machines;
    for (const uint32_t machine : machines) {
      clients_.nodes.push_back({reader_.servers()[machine - 1], port});
      if (std::optional<bool>& listens = scenario_.servers[machine - 1].listens; !listens && are_needed) listens = true;
    }
    return {};
  }

  Result<void> read_python() {
    const std::string helper = ".helper.py", path = TRY(reader_.text(table_, "script", "client.py"));
    const std::string name = path.substr(path.rfind('/') + 1);
    if (!env::check_path(name, false)) return reader_.wrong(table_, "script must be the path of a file");
    std::string nodes;
    for (const env::Address& node : clients_.nodes) nodes += " " + node.host;
    const auto line = [&](std::string_view mode, std::string_view names) {
      return fmt::format("exec python3 -B {} \"$MNEME_SCRIPT\" {{name}} {}{}", helper, mode, names);
    };
    TRY(read_programs(line("work", nodes), line("read-back", nodes)));
    clients_.ask =
        TRY(reader_.program(table_, line("ask", ""), static_cast<uint32_t>(reader_.servers().size() + 1))).command;
    clients_.ask->environment.push_back("MNEME_SCRIPT=" + name);
    std::string script;
    if (!clients_.programs.front().files.contains(name))
      script = TRY(reader_.file_beside(table_, path, clients_.count));
    clients_.read_back->environment.push_back("MNEME_SCRIPT=" + name);
    for (guest::Program& program : clients_.programs) {
      program.command.environment.push_back("MNEME_SCRIPT=" + name);
      program.files.try_emplace(name, script);
      program.files[helper] = guest::kPythonHelper;
    }
    return {};
  }

  Result<guest::HttpCall> read_call(std::string_view name, std::string_view usual_method) {
    const bool is_read = name == "get";
    std::vector<std::string_view> keys{"method", "path", "body", "headers", "refused", "error"};
    if (is_read) keys.insert(keys.end(), {"absent", "value", "base64"});
    const toml::table* given = TRY(reader_.section(table_, name, keys));
    if (!given)
      return reader_.wrong(table_, fmt::format(R"({0} is missing; write {0} = {{ path = "/kv/{{key}}" }})", name));
    guest::HttpCall call;
    call.method = TRY(reader_.text(*given, "method", usual_method));
    call.path = TRY(reader_.text(*given, "path"));
    call.body = TRY(reader_.text(*given, "body", is_read || call.path.contains("{value") ? "" : "{value}"));
    call.headers = TRY(reader_.named_texts(*given, "headers"));
    call.refused = TRY(read_statuses(*given, "refused", {}));
    call.error = TRY(read_pointer(*given, "error"));
    if (is_read) call.absent = TRY(read_statuses(*given, "absent", {404}));
    if (given->contains("value")) call.value = TRY(read_pointer(*given, "value"));
    call.base64 = TRY(reader_.flag(*given, "base64", false));

    if (!call.path.starts_with('/') || (call.method + call.path).find_first_of(" \r\n") != std::string::npos)
      return reader_.wrong(*given, "path must begin with /, and neither path nor method may have blanks");
    std::string all = call.path + call.body;
    for (const auto& [header, text] : call.headers) all += text;
    if (!all.contains("{key") || (!is_read && !all.contains("{value")))
      return reader_.wrong(*given, fmt::format("{} must use {{key}}{}", name, is_read ? "" : " and {value}"));
    return call;
  }

  Result<std::vector<int64_t>> read_statuses(const toml::table& call, std::string_view key,
                                             std::vector<int64_t> missing) const {
    if (!call.contains(key)) return missing;
    const toml::array* list = call[key].as_array();
    std::vector<int64_t> statuses;
    for (size_t i = 0; list && i < list->size(); ++i) statuses.push_back((*list)[i].value_or(0));
    if (list && std::ranges::all_of(statuses, [](int64_t status) { return status >= 200 && status <= 599; }))
      return statuses;
    return reader_.wrong(*call.get(key), fmt::format("{} must be a list of statuses, such as [404, 503]", key));
  }

  Result<std::string> read_pointer(const toml::table& call, std::string_view key) const {
    std::string pointer = TRY(reader_.text(call, key));
    if (guest::is_json_pointer(pointer)) return pointer;
    return reader_.wrong(*call.get(key), fmt::format("{} must be a JSON pointer, such as \"/rows/0/{}\"", key, key));
  }

  GuestReader& reader_;
  const toml::table& table_;
  guest::Scenario& scenario_;
  guest::ClientGroup& clients_;
};

}  // namespace

Result<void> read_guest_clients(GuestReader& reader, const toml::table& file, guest::Scenario& scenario) {
  const toml::table* table = TRY(reader.section(
      file, "clients",
      {"protocol", "nodes", "port", "count", "put", "get", "script", "run", "read_back", "files", "env"}));
  return table ? ClientsParser(reader, *table, scenario).parse() : Result<void>();
}

}  // namespace mneme::cmd

#endif
