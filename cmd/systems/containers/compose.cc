#include "cmd/systems/containers/compose.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "cmd/common/child_program.h"
#include "cmd/input/values.h"
#include "cmd/systems/containers/compose_reader.h"
#include "cmd/systems/containers/container.h"
#include "cmd/systems/guest_reader.h"
#include "cmd/systems/guest_tests.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr size_t kMaxMachines = 60;
constexpr size_t kMaxHooks = 20;
constexpr const char* kTestFolder = "/opt/antithesis/test/v1";

// Lists of the keys of a service. Each key has a blank before and after it.
constexpr std::string_view kHonouredKeys =
    " build command configs container_name depends_on deploy entrypoint env_file environment extra_hosts healthcheck"
    " hostname image init links networks post_start profiles restart scale secrets stop_signal tmpfs ulimits user"
    " volumes working_dir ";
constexpr std::string_view kKeysWithoutMeaning =  // These mean nothing in a simulation.
    " annotations attach develop expose label_file labels logging platform ports pull_policy pull_refresh_after"
    " stdin_open tty ";
constexpr std::string_view kIgnoredKeys =  // Each of these is ignored with a remark.
    " blkio_config cap_add cap_drop cgroup cgroup_parent cpu_count cpu_percent cpu_period cpu_quota cpu_shares cpus "
    "cpuset cpu_rt_period cpu_rt_runtime credential_spec device_cgroup_rules isolation"
    " dns dns_opt dns_search domainname external_links group_add mac_address mem_limit mem_reservation"
    " mem_swappiness memswap_limit oom_kill_disable oom_score_adj pids_limit privileged read_only runtime security_opt"
    " shm_size stop_grace_period storage_opt sysctls userns_mode ";
constexpr std::string_view kRefusedKeys =
    " devices extends gpus ipc models network_mode pid pre_start pre_stop provider use_api_socket uts "
    "volumes_from ";

bool is_among(std::string_view keys, const std::string& key) {
  return !key.contains(' ') && keys.contains(" " + key + " ");
}

std::string name_of_built_image(const std::string& project, const Yaml& service) {
  std::string name = project + "-" + service.key;
  std::ranges::transform(name, name.begin(), [](char c) { return to_lower(c); });
  return name;
}

class ComposeParser {
 public:
  ComposeParser(ComposeReader reader, const Yaml& top, const std::function<decltype(find_image)>& find)
      : reader_(std::move(reader)), top_(top), find_(find), servers_(file_.scenario.servers) {}

  Result<ComposeFile> parse() {
    const Yaml* services = top_.find("services");
    if (!services || services->kind != Yaml::Kind::kMap)
      return reader_.wrong(top_, "this is no Compose file: it has no map `services`");
    for (const Yaml& node : top_.items)
      if (!node.key.starts_with("x-") &&
          !is_among(" configs name networks secrets services version volumes ", node.key))
        return reader_.wrong(
            node, fmt::format("the key '{}' is not supported; `docker compose config` writes a file without `include`",
                              node.key));
    for (const char* section : {"networks", "volumes"})
      if (const Yaml* definitions = top_.find(section)) remark_on_definitions(*definitions);
    for (const Yaml& service : services->items)
      if (TRY(is_enabled(service))) TRY(read_service(service));
    if (servers_.empty())
      return reader_.wrong(*services, "no service is to start; set COMPOSE_PROFILES if all have profiles");
    std::ranges::stable_partition(servers_, [](const sim::guest::Server& server) { return server.tests.empty(); });
    TRY(connect_services(*services));
    sim::guest::Scenario& scenario = file_.scenario;
    scenario.what = fmt::format("{} containers of a Compose file", servers_.size());
    scenario.is_compose_file = true;
    spare_test_machines(scenario);
    scenario.awaits_setup_complete = may_send_setup_complete(scenario);
    if (const Yaml* own = top_.find("x-mneme")) TRY(read_settings(*own));
    TRY(read_checks(reader_, checks_, scenario));
    scenario.remarks = std::move(reader_.remarks);
    return std::move(file_);
  }

 private:
  Result<bool> is_enabled(const Yaml& service) {
    const std::vector<std::string> profiles = TRY(reader_.texts(service, "profiles"));
    const std::vector<std::string> chosen = split_list({reader_.variable("COMPOSE_PROFILES").value_or("")});
    return profiles.empty() || std::ranges::find_first_of(profiles, chosen) != profiles.end();
  }

  // `definitions`: the section `networks` or `volumes` of the file.
  void remark_on_definitions(const Yaml& definitions) {
    for (const Yaml& definition : definitions.items)
      for (const Yaml& node : definition.items) {
        const bool is_default = node.text == "local" || node.text == "bridge" || node.text == "false";
        if (!is_default && !node.key.starts_with("x-") && !is_among(" attachable internal ipam labels name ", node.key))
          reader_.ignore(node);
      }
  }

  Result<void> check_keys(const Yaml& service) {
    if (service.kind != Yaml::Kind::kMap) return reader_.wrong(service, "a service must be a map with the key `image`");
    for (const Yaml& node : service.items) {
      if (node.key.starts_with("x-") || is_among(kHonouredKeys, node.key) || is_among(kKeysWithoutMeaning, node.key))
        continue;
      if (is_among(kRefusedKeys, node.key) && node.text != "bridge")
        return reader_.wrong(node,
                             fmt::format("{} is not supported: {}", node.key,
                                         node.key == "extends" ? "`docker compose config` writes a file without it"
                                                               : "each service is a machine of its own"));
      if (!is_among(kIgnoredKeys, node.key) && node.text != "bridge")
        return reader_.wrong(node, fmt::format("unknown key '{}' of a service", node.key));
      reader_.ignore(node);
    }
    for (const auto& [key, honoured] : {std::pair("deploy", "replicas"), std::pair("ulimits", "nofile")})
      for (const Yaml& node : service.find(key) ? service.find(key)->items : std::vector<Yaml>())
        if (node.key != honoured) reader_.ignore(node);
    return {};
  }

  Result<uint64_t> number(const Yaml* node, uint64_t missing, uint64_t highest) {
    if (!node) return missing;
    const auto given = whole_number<uint64_t>(TRY(reader_.text(*node)));
    if (given && *given <= highest) return *given;
    return reader_.wrong(*node, fmt::format("{} must be a whole number of up to {}", node->key, highest));
  }

  Result<Image> image_of(const Yaml& service) {
    std::string name = TRY(reader_.text(service, "image"));
    if (name.empty() && !service.find("build"))
      return reader_.wrong(service, fmt::format("the service {} needs an image", service.key));
    const bool is_unnamed = name.empty();
    if (is_unnamed) name = name_of_built_image(reader_.project(), service);
    Result<Image> image = find_(name, reader_.folder());
    if (image) return image;
    if (is_unnamed && image.error().code == ErrorCode::kNotFound) {
      // Earlier versions took the key `name` or the folder's name as it stands, so archives may have such tags.
      std::string project = TRY(reader_.text(top_, "name"));
      if (project.empty()) project = reader_.path_of(".").parent_path().filename();
      if (Result<Image> older = find_(name_of_built_image(project, service), reader_.folder())) return older;
    }
    const std::string first =
        service.find("build") ? "docker compose build " + service.key : "docker pull " + shell_word(name);
    return reader_.wrong(service.find("image") ? *service.find("image") : service,
                         fmt::format("{}: {}{}", name, image.error().message,
                                     image.error().code == ErrorCode::kNotFound ? ", after `" + first + "`" : ""));
  }

  Result<sim::guest::Command> command_of(const Yaml& service, const Image& image) {
    constexpr uint64_t kUsualDescriptors = 4096, kMaxDescriptors = 65'536;
    sim::guest::Command command;
    const bool has_entrypoint = service.find("entrypoint") != nullptr;  // An entrypoint cancels the image's command.
    command.arguments = has_entrypoint ? TRY(reader_.command(service, "entrypoint")) : image.entrypoint;
    std::erase(command.arguments, "");
    const std::vector<std::string> rest =
        has_entrypoint || service.find("command") ? TRY(reader_.command(service, "command")) : image.command;
    command.arguments.insert(command.arguments.end(), rest.begin(), rest.end());
    if (command.arguments.empty())
      return reader_.wrong(service, fmt::format("neither {} nor its image has a command", service.key));
    const Yaml* limit = service.find("ulimits") ? service.find("ulimits")->find("nofile") : nullptr;
    command.descriptors =
        std::min(TRY(number(limit && limit->find("soft") ? limit->find("soft") : limit, kUsualDescriptors, INT64_MAX)),
                 kMaxDescriptors);
    Variables variables = TRY(reader_.environment(service));
    const Result<sim::guest::Container> container =
        container_of(image, TRY(reader_.text(service, "user")), TRY(reader_.text(service, "working_dir")), variables);
    if (!container) return reader_.wrong(service, container.error().message);
    command.container = *container;
    command.container->volumes = TRY(read_volumes(reader_, top_, service));
    command.container->host_name = TRY(reader_.text(service, "hostname"));
    command.container->extra_hosts = TRY(read_extra_hosts(reader_, service));
    command.container->has_init = reader_.flag(service, "init", false).value_or(false);
    if (const std::optional<int> signal = signal_named(reader_.text(service, "stop_signal").value_or("")))
      command.container->stop_signal = *signal;
    else if (service.find("stop_signal"))
      reader_.ignore(*service.find("stop_signal"));
    for (const auto& [name, value] : variables) command.environment.push_back(fmt::format("{}={}", name, value));
    return command;
  }

  Result<std::optional<sim::guest::HealthCheck>> health_check_of(const Yaml& service, const Image& image) {
    const Yaml none, &given = service.find("healthcheck") ? *service.find("healthcheck") : none;
    std::vector<std::string> test = given.find("test") ? TRY(reader_.texts(given, "test")) : image.health_test;
    if (given.find("test") && given.find("test")->kind == Yaml::Kind::kText) test.emplace(test.begin(), "CMD-SHELL");
    if (test.empty() || test[0] == "NONE" || TRY(reader_.flag(given, "disable", false))) return std::nullopt;
    const std::string line = fmt::format("{}", fmt::join(test.begin() + 1, test.end(), " "));
    if (test.size() < 2 || (test[0] != "CMD" && test[0] != "CMD-SHELL") ||
        line.size() > sim::guest::kMaxErrandBytes / 2)
      return reader_.wrong(service.find("healthcheck") ? given : service,
                           R"(a health check must be ["CMD", PROGRAM...] or ["CMD-SHELL", LINE], of up to 32 KiB)");
    sim::guest::HealthCheck check{test[0] == "CMD" ? std::vector(test.begin() + 1, test.end())
                                                   : std::vector<std::string>{"/bin/sh", "-c", line}};
    check.timeout = TRY(reader_.nanoseconds(given, "timeout", check.timeout));
    const Result<int64_t> period = reader_.nanoseconds(given, "start_period", image.start_period);
    if (!period) reader_.ignore(*given.find("start_period"));
    check.start_period = std::clamp<int64_t>(period.value_or(0), 0, Duration(1h).count());
    return check;
  }

  // `hook`: an entry of post_start.
  Result<sim::guest::Errand> errand_of(const Yaml& hook, const Yaml& service, const Image& image) {
    sim::guest::Errand errand{"post_start", TRY(reader_.command(hook, "command"))};
    if (errand.arguments.empty()) return reader_.wrong(hook, "each entry of post_start needs a `command`");
    for (const Yaml& node : hook.items)
      if (!is_among(" command environment user working_dir ", node.key)) reader_.ignore(node);
    Variables variables = TRY(reader_.environment(hook));
    variables.merge(TRY(reader_.environment(service)));
    const auto inherited = [&](std::string_view key) { return reader_.text(hook.find(key) ? hook : service, key); };
    const auto container = container_of(image, TRY(inherited("user")), TRY(inherited("working_dir")), variables);
    if (!container) return reader_.wrong(hook, container.error().message);
    errand.container = *container;
    for (const auto& [name, value] : variables) errand.environment.push_back(fmt::format("{}={}", name, value));
    if (fmt::format("{}{}{}", container->directory, errand.arguments, errand.environment).size() >
        sim::guest::kMaxErrandBytes)
      return reader_.wrong(hook, "the command of post_start and its variables are larger than the limit of 64 KiB");
    return errand;
  }

  Result<void> read_service(const Yaml& service) {
    if (!is_host_name(service.key) || service.key == "admin1")
      return reader_.wrong(service,
                           "the name of a service has up to 63 letters, digits, '-', '_' and '.', and is not admin1");
    TRY(check_keys(service));
    const Image image = TRY(image_of(service));
    sim::guest::Server server{.group = service.key,
                              .program = {TRY(command_of(service, image))},
                              .health = TRY(health_check_of(service, image))};
    const Result<std::vector<sim::guest::TestCommand>> tests = find_test_commands(server.program.command, kTestFolder);
    if (!tests) return reader_.wrong(service, tests.error().message);
    server.tests = *tests;
    if (const Yaml* hooks = service.find("post_start")) {
      if (hooks->kind != Yaml::Kind::kList || hooks->items.size() > kMaxHooks)
        return reader_.wrong(*hooks, fmt::format("post_start must be a list of up to {} entries", kMaxHooks));
      for (const Yaml& hook : hooks->items) server.after_first_start.push_back(TRY(errand_of(hook, service, image)));
    }
    server.may_complete = server.tests.empty();
    const std::string restart = reader_.text(service, "restart").value_or("");
    server.restarts_in_setup = restart == "always" || restart == "unless-stopped" || restart.starts_with("on-failure");
    const Yaml* replicas = service.find("deploy") ? service.find("deploy")->find("replicas") : nullptr;
    const uint64_t count = TRY(number(replicas ? replicas : service.find("scale"), 1, kMaxMachines));
    for (uint64_t n = 1; n <= count; ++n) {
      server.name = count == 1 ? service.key : fmt::format("{}-{}", service.key, n);
      if (servers_.size() == kMaxMachines || std::ranges::count(servers_, server.name, &sim::guest::Server::name) > 0)
        return reader_.wrong(
            service, fmt::format("{} is there twice, or beyond the limit of {} containers", server.name, kMaxMachines));
      sim::guest::Command& command = servers_.emplace_back(server).program.command;
      const std::string& host_name = command.container->host_name;
      command.environment.push_back("HOSTNAME=" + (host_name.empty() ? server.name : host_name));
    }
    return {};
  }

  std::vector<uint32_t> machines_of(std::string_view service) const {
    std::vector<uint32_t> machines;
    for (uint32_t n = 1; n <= servers_.size(); ++n)
      if (servers_[n - 1].group == service || servers_[n - 1].name == service) machines.push_back(n);
    return machines;
  }

  // PROJECT-SERVICE-N, as Compose calls a container that has no container_name.
  std::string container_name_of(uint32_t machine) const {
    const sim::guest::Server& server = servers_[machine - 1];
    return fmt::format("{}-{}{}", reader_.project(), server.name, server.name == server.group ? "-1" : "");
  }

  // Another name of a service.
  struct Alias {
    std::string service;
    std::string name;
    std::string network = {};  // The network on which the name is known, or empty for all networks.
  };

  Result<std::vector<Alias>> aliases_in(const Yaml& service) {
    std::vector<Alias> aliases{{service.key, service.key}};
    for (const char* key : {"hostname", "container_name"})
      if (service.find(key)) aliases.push_back({service.key, TRY(reader_.text(service, key))});
    for (const std::string& link : TRY(reader_.texts(service, "links")))
      aliases.push_back({link.substr(0, link.find(':')), link.substr(link.find(':') + 1)});
    for (const Yaml& network : service.find("networks") ? service.find("networks")->items : std::vector<Yaml>()) {
      for (const std::string& alias : TRY(reader_.texts(network, "aliases")))
        aliases.push_back({service.key, alias, name_of_network(reader_, top_, network.key)});
      for (const Yaml& node : network.items)
        if (node.key != "aliases" && node.key != "ipv4_address") reader_.ignore(node);
    }
    return aliases;
  }

  Result<void> read_dependencies(const Yaml& service, sim::guest::Server& server) {
    using Until = sim::guest::Dependency::Until;
    const std::map<std::string, Until> conditions{{"", Until::kStarted},
                                                  {"service_started", Until::kStarted},
                                                  {"service_healthy", Until::kHealthy},
                                                  {"service_completed_successfully", Until::kCompleted}};
    for (const std::string& name : TRY(reader_.texts(service, "depends_on"))) {
      const Yaml &all = *service.find("depends_on"), &entry = all.find(name) ? *all.find(name) : all;
      const auto condition = conditions.find(TRY(reader_.text(entry, "condition")));
      if (condition == conditions.end())
        return reader_.wrong(entry,
                             "condition must be service_started, service_healthy or service_completed_successfully");
      if (machines_of(name).empty() && TRY(reader_.flag(entry, "required", true)))
        return reader_.wrong(entry, fmt::format("there is no service '{}' that starts", name));
      for (const uint32_t machine : machines_of(name)) {
        if (condition->second == Until::kHealthy && !servers_[machine - 1].health)
          return reader_.wrong(entry, name + " has no health check");
        server.dependencies.push_back({machine, condition->second});
      }
    }
    return {};
  }

  Result<void> check_for_cycle(const Yaml& services) const {
    std::set<uint32_t> started;
    const auto is_met = [&](const sim::guest::Dependency& dependency) { return started.contains(dependency.machine); };
    for (size_t round = 0; round < servers_.size() && started.size() < servers_.size(); ++round)
      for (uint32_t n = 1; n <= servers_.size(); ++n)
        if (std::ranges::all_of(servers_[n - 1].dependencies, is_met)) started.insert(n);
    for (uint32_t n = 1; n <= servers_.size(); ++n)
      if (const std::string& name = servers_[n - 1].group; !started.contains(n))
        return reader_.wrong(*services.find(name), name + " can never start, because depends_on has a cycle");
    return {};
  }

  Result<void> connect_services(const Yaml& services) {
    constexpr size_t kMaxAliases = 1000;
    // The networks on which each alias of a machine is known.
    std::map<std::pair<uint32_t, std::string>, std::set<std::string>> aliases;
    std::vector<const Yaml*> of_machines;
    for (sim::guest::Server& server : servers_) {
      const Yaml& service = *services.find(server.group);
      of_machines.push_back(&service);
      TRY(read_dependencies(service, server));
      for (const auto& [whose, alias, network] : TRY(aliases_in(service))) {
        if (!is_host_name(alias) || aliases.size() > kMaxAliases)
          return reader_.wrong(service, fmt::format("'{}' is no host name, or one too many", alias));
        for (const uint32_t machine : machines_of(whose))
          if (alias != servers_[machine - 1].name) aliases[{machine, alias}].insert(network);
      }
    }
    for (uint32_t machine = 1; machine <= servers_.size(); ++machine)
      if (const std::string name = container_name_of(machine);
          !of_machines[machine - 1]->find("container_name") && is_host_name(name))
        aliases[{machine, name}].insert("");
    for (const auto& [alias, networks] : aliases) file_.scenario.aliases.insert(alias);
    for (sim::guest::Server& server : servers_) {
      const std::map<std::string, std::string> own = networks_of(reader_, top_, *services.find(server.group));
      const auto is_own = [&](const std::string& network) { return network.empty() || own.contains(network); };
      for (const auto& [alias, networks] : aliases)
        if (std::ranges::any_of(networks, is_own)) server.program.command.aliases.insert(alias);
    }
    settle_volumes(servers_, reader_.remarks);
    file_.scenario.layout = read_networks(reader_, top_, of_machines);
    TRY(check_for_cycle(services));
    for (sim::guest::Server& server : servers_) depend_on_links(services, server);
    return {};
  }

  // A link implies depends_on, except in a cycle.
  void depend_on_links(const Yaml& services, sim::guest::Server& server) {
    const size_t named = server.dependencies.size();
    for (const std::string& link :
         reader_.texts(*services.find(server.group), "links").value_or(std::vector<std::string>()))
      for (const uint32_t machine : machines_of(link.substr(0, link.find(':'))))
        if (std::ranges::count(server.dependencies, machine, &sim::guest::Dependency::machine) == 0)
          server.dependencies.push_back({machine});
    if (server.dependencies.size() > named && !check_for_cycle(services)) server.dependencies.resize(named);
  }

  Result<void> read_allowance(const Yaml& section, const Yaml& node) {
    for (const std::string& name : TRY(reader_.texts(section, node.key))) {
      if (machines_of(name).empty())
        return reader_.wrong(node, fmt::format("there is no service '{}' that starts", name));
      for (const uint32_t machine : machines_of(name)) {
        sim::guest::Server& server = servers_[machine - 1];
        server.may_crash = true;
        if (node.key == "may_crash") continue;
        server.restart = sim::guest::Restart::kAlways;
        server.listens = false;
      }
    }
    return {};
  }

  Result<void> read_targets(const Yaml& section, const Yaml& node) {
    std::vector<uint32_t> machines;
    for (const std::string& name : TRY(reader_.texts(section, node.key))) {
      if (machines_of(name).empty())
        return reader_.wrong(node, fmt::format("there is no service '{}' that starts", name));
      std::ranges::copy(machines_of(name), std::back_inserter(machines));
    }
    const Result<void> aimed = aim_faults_at(machines, file_.scenario);
    return aimed ? aimed : reader_.wrong(node, aimed.error().message);
  }

  // Options may stand under the names of their sections.
  Result<void> read_settings(const Yaml& section) {
    sim::guest::Scenario& scenario = file_.scenario;
    if (section.kind != Yaml::Kind::kMap && section.kind != Yaml::Kind::kNull)
      return reader_.wrong(section, section.key + " must be a map of options");
    for (const Yaml& node : section.items) {
      if (node.key == "faults" && (node.items.empty() || std::ranges::any_of(node.items, may_name_fault, &Yaml::key))) {
        file_.lists_faults = scenario.damages_disk = true;
        scenario.loses_power = node.find("power_losses") && node.find("power_losses")->text != "0";
      }
      if (describes_checks(node)) {
        checks_.push_back(&node);
      } else if (node.key == "faults" || node.kind == Yaml::Kind::kMap) {
        TRY(read_settings(node));
      } else if (node.key == "setup_complete") {
        scenario.awaits_setup_complete = TRY(reader_.flag(section, node.key, true));
        scenario.ignores_setup_complete = !scenario.awaits_setup_complete;
      } else if (node.key == "may_fail" || node.key == "may_crash") {
        TRY(read_allowance(section, node));
      } else if (node.key == "targets") {
        TRY(read_targets(section, node));
      } else if (node.key != "overrides") {
        const std::vector<std::string> range = TRY(reader_.texts(section, node.key));
        file_.options.push_back({reader_.place_of(node), node.key, fmt::format("{}", fmt::join(range, ".."))});
      }
    }
    return {};
  }

  ComposeReader reader_;
  const Yaml& top_;
  const std::function<decltype(find_image)>& find_;
  ComposeFile file_;
  std::vector<sim::guest::Server>& servers_;  // Refers into file_.
  std::vector<const Yaml*> checks_;           // The nodes to pass to read_checks().
};

}  // namespace

Result<ComposeFile> read_compose(const std::string& where, std::string_view text,
                                 const std::function<decltype(find_image)>& find) {
  Yaml top = TRY(parse_yaml(where, text));
  ComposeReader reader = TRY(ComposeReader::open(where));
  TRY(reader.add_overrides(top));
  TRY(reader.name_project(top));
  return ComposeParser(std::move(reader), top, find).parse();
}

}  // namespace mneme::cmd
