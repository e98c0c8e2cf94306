// Fuzz target for Compose files and the small languages in them. No input crashes a reader, and an error names the
// file. Any text stays as it is if it is quoted: as a word of a command, as a value with variables, and in a file of
// these.
#include "cmd/systems/containers/compose.h"
#include "cmd/systems/containers/compose_merge.h"
#include "cmd/systems/containers/variables.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using fuzz::require;

namespace {

constexpr const char* kWhere = "/no-such-folder/compose.yaml";

Result<cmd::ComposeFile> compose_file_of(const std::string& text) {
  return cmd::read_compose(kWhere, text, [](const std::string&, const std::filesystem::path&) -> Result<cmd::Image> {
    return cmd::Image{.folder = "/no-such-folder", .command = {"serve"}};
  });
}

std::string with_escapes(std::string_view text, std::string_view special, char escape) {
  std::string escaped;
  for (const char c : text) escaped += special.contains(c) ? std::string{escape, c} : std::string{c};
  return escaped;
}

void check_quoting(const std::string& text) {
  const auto look_up = [](const std::string& name) {
    return name == "SET" ? std::optional<std::string>("x") : std::nullopt;
  };
  (void)cmd::parse_variables(kWhere, text, look_up);
  (void)cmd::parse_raw_variables(text, look_up);
  (void)cmd::split_command(text);
  (void)cmd::as_typed_text(text.substr(0, text.find(' ')));
  if (Result<cmd::Yaml> top = cmd::parse_yaml(kWhere, text)) cmd::merge_compose(*top, *top);
  require(cmd::split_command("a \"" + with_escapes(text, "\"\\", '\\') + "\"")->words ==
              std::vector<std::string>{"a", text},
          "a word stays");
  require(cmd::with_variables(with_escapes(text, "$", '$'), look_up) == text, "a value stays");
  const std::string line = "A=\"" + with_escapes(text, "\"\\$", '\\') + "\" # comment\n";
  require(cmd::parse_variables(kWhere, line, look_up) == cmd::Variables{{"A", text}}, "a variable stays");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(data, data + std::min<size_t>(size, 100'000));
  check_quoting(text);
  const Result<cmd::ComposeFile> file = compose_file_of(text);
  if (!file) return require(file.error().message.starts_with(kWhere), "an error names the file"), 0;
  require(!file->scenario.servers.empty(), "an accepted file has a server");
  for (const sim::guest::Server& server : file->scenario.servers) {
    require(!server.program.command.arguments.empty(), "a server has a command");
    for (const sim::guest::Dependency& other : server.dependencies)
      require(other.machine >= 1 && other.machine <= file->scenario.servers.size(), "a dependency is a server");
  }
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  std::vector<std::string> inputs = {
      "    command: a 'b c' \"${X:-${Y+z}}\" $$d\n    environment: [A=1, B]\n    user: '7:7'\n    working_dir: w\n",
      "    entrypoint: [a]\n    environment: {A: 1, B: }\n    env_file: [{path: e, required: false}]\n",
      "    depends_on: {a: {condition: service_healthy}}\n    deploy: {replicas: 2}\n",
      "    privileged: true\n    ulimits: {nofile: {soft: 9}}\n",
      "    volumes: [/v, 'n:/w:ro', ./h:/h, {type: tmpfs, target: /t}]\n    tmpfs: /run\n    links: ['a:c']\n",
      "    networks: {n: {ipv4_address: 10.0.0.1}}\nnetworks: {n: {ipam: {config: [subnet: 10.0.0.0/29]}}}\n",
      "    post_start: [{command: a b, user: '7', environment: [A=1]}]\n    init: true\n    stop_signal: SIGINT\n",
      "    extra_hosts: ['h:10.0.0.1', 'i=[::1]', 'j:host-gateway']\nx-mneme: {faults: {targets: [a]}}\n",
      "x-mneme: {clients: {protocol: resp, nodes: [a], count: 2}, linearizable: true}\n",
      "    networks: {n: {aliases: [c]}}\nx-mneme: {duration: 1s, faults: {kills: [1, 2]}, may_fail: [b]}\n",
  };
  for (std::string& input : inputs) {
    input.insert(0,
                 "services:\n  a: &a\n    image: i\n    healthcheck: {test: 'true', timeout: 1s}\n  b:\n    <<: *a\n");
    if (const auto file = compose_file_of(input); !file) require(false, file.error().message.c_str());
  }
  inputs.emplace_back("# comment\nexport A=1 # one\nB='x\ny'\nC=\"$A\\n${SET:?why}\"\nSET\n");
  return inputs;
}
