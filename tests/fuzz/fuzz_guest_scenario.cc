// Fuzz target for the parts of a scenario file that describe stock programs: no input crashes their reader, an error
// names the file, and an accepted scenario has a server.
#include "cmd/systems/guest_reader.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using fuzz::require;

namespace {

constexpr const char* kWhere = "guests.toml";

Result<sim::guest::Scenario> scenario_of(const std::string& text) {
  const toml::table file = TRY(cmd::parse_toml(kWhere, text));
  return cmd::read_guests(kWhere, file);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const Result<sim::guest::Scenario> scenario = scenario_of(std::string(data, data + size));
  if (scenario) require(!scenario->servers.empty(), "an accepted scenario has a server");
  if (!scenario) require(scenario.error().message.starts_with(kWhere), "an error names the file");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  std::vector<std::string> inputs = {
      "prepare = 'init {n}'\nenv.A = '{s2.ip}'\nfiles.b = '{name}'\n[setup]\nonce = ['a']\nrun = ['b {s1.ip}']\n",
      "[clients]\nprotocol = 'resp'\nnodes = ['s1']\nport = 7\n[properties]\nacknowledged_writes_survive = true\n",
      ("[clients]\nprotocol = 'http'\nput = { path = '/{key}', body = '{value}', refused = [503] }\n"
       "get = { path = '/{key}', value = '/a/0', absent = [404] }\n"),
      "[clients]\nprotocol = 'python'\nfiles.'client.py' = ''\n[properties]\nmodel = 'queue'\n",
      "[clients]\nrun = 'work'\nread_back = 'read'\n[properties]\nmodel = 'bank'\ntotal = 9\nmay_fail = ['s2']\n",
      "[yield_at]\nserve = [0x1234]\n[needs]\nserver = '/usr/bin/serve'\n",
  };
  for (std::string& input : inputs) {
    input.insert(0, "[machine.s]\ncount = 2\nrun = 'serve {ip}'\n");
    const Result<sim::guest::Scenario> scenario = scenario_of(input);
    if (!scenario) require(false, scenario.error().message.c_str());
  }
  return inputs;
}
