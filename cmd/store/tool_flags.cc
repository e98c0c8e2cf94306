#include "cmd/store/tool_flags.h"

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <string>

#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/input/values.h"
#include "cmd/store/secret.h"

namespace mneme::cmd {

namespace {

bool is_on_command_line(const CLI::App& command, const std::string& flag) {
  return std::ranges::count(command.parse_order(), command.get_option(flag)) > 0;
}

void read_password_file(CLI::App& command, const std::string& path) {
  CLI::Option& password = *command.get_option("--password");
  const bool is_typed = is_on_command_line(command, "--password-file");
  if (is_typed && is_on_command_line(command, "--password"))
    throw CLI::ValidationError("--password and --password-file both set the password; give only one of them");
  if (!is_typed && password.count() > 0) return;
  const Result<std::string> found = take_password("", path);
  if (!found && is_typed) throw CLI::ValidationError(found.error().message);
  // The variable also reaches commands that need no password, such as `cluster secret` and --help.
  if (!found) return warn(found.error().message + "; going on without a password");
  password.clear();
  password.add_result(*found);
  password.run_callback();
}

}  // namespace

std::function<Result<env::Address>()> add_node_address(CLI::App& command) {
  const auto address = std::make_shared<env::Address>(env::Address{"127.0.0.1", 6399});
  const auto node = std::make_shared<std::string>();
  command.set_help_flag("--help", "print this help");
  command.add_option("-h,--host", address->host, "host of the node")->transform(as_host())->capture_default_str();
  command.add_option("-p,--port", address->port, "port of the node")
      ->check(CLI::Range(1, 65535))
      ->capture_default_str();
  command.add_option("--node", *node, "HOST:PORT in place of -h and -p; without all three, MNEME_NODE counts")
      ->excludes("--host", "--port");
  return [&command, address, node]() -> Result<env::Address> {
    if (!node->empty()) return parse_address_of("--node", *node);
    const char* variable = std::getenv("MNEME_NODE");
    if (variable == nullptr || *variable == '\0' || command.count("--host") + command.count("--port") > 0)
      return *address;
    return parse_address_of("MNEME_NODE", variable);
  };
}

void add_password_file(CLI::App& command) {
  command
      .add_option_function<std::string>(
          "--password-file", [&command](const std::string& path) { read_password_file(command, path); },
          "file with that password as its only line")
      ->type_name("FILE")
      ->envname("MNEME_PASSWORD_FILE");
}

}  // namespace mneme::cmd
