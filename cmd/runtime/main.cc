// Implements main() of runtime.h: the command line of a server and its clients.
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/input/values.h"
#include "cmd/runtime/runtime.h"
#include "core/base/units.h"
#include "disk/real_disk.h"
#include "net/trace.h"

namespace mneme::runtime {

namespace {

constexpr int kFirstPort = 7001;
constexpr size_t kLeastStackKiB = 64;
constexpr size_t kMaxStackKiB = 65'536;

int exit_code_of(ErrorCode code) {
  switch (code) {
    case ErrorCode::kInvalid: return cmd::kUsage;
    case ErrorCode::kBusy:
    case ErrorCode::kRefused:
    case ErrorCode::kUnavailable: return cmd::kUnavailable;
    case ErrorCode::kIo:
    case ErrorCode::kNoSpace:
    case ErrorCode::kCorrupt: return cmd::kIo;
    default: return cmd::kViolated;
  }
}

void print_json(const nlohmann::json& object) {
  fmt::print("{}\n", object.dump(-1, ' ', true, nlohmann::json::error_handler_t::replace));
}

// Records the server's id in a new data folder. Refuses the folder of another server, because this server has not made
// the promises that are stored there.
Result<void> claim_folder(env::Disk& disk, const std::string& folder, uint32_t id) {
  auto read = env::read_file(disk, disk::kServerIdName, limits::kKiB);
  if (!read && read.error().code == ErrorCode::kNotFound)
    return env::replace_file(disk, "", disk::kServerIdName, as_bytes(fmt::format("{}\n", id)));
  const Bytes content = TRY(read);
  const std::string_view owner = without_blanks(as_text(content));
  if (owner == std::to_string(id)) return disk.sync_dir("");
  return fail(ErrorCode::kInvalid,
              fmt::format("{}/{} says that the data is of server '{}', not {}; correct --id or --data", folder,
                          disk::kServerIdName, owner, id));
}

class CommandLine {
 public:
  explicit CommandLine(const Program& program) : program_(program), app_(program.what) {
    for (int i = 0; i < program.servers; ++i) cluster_.push_back(fmt::format("127.0.0.1:{}", kFirstPort + i));
    app_.require_subcommand(1);
  }

  int execute(int argc, char** argv) {
    if (program_.serve) add_serve();
    for (const Command& command : program_.commands)
      if (const auto added = add_command(command); !added) return complain(added.error());
    return cmd::parse_and_run(app_, chosen_, argc, argv);
  }

 private:
  void add_serve();
  Result<void> add_command(const Command& command);
  void add_shared_flags(CLI::App& app);
  Result<message::Cluster> cluster_of_client() const;
  Result<message::Cluster> cluster_of_server() const;
  Options options(std::string data) const {
    return {std::move(data), net::level_named(log_), log_format_ == "json", stack_kib_ * limits::kKiB};
  }
  int serve() const;
  int ask(const Command& command, std::span<const std::string> arguments) const;
  int complain(const Error& error) const;

  const Program& program_;
  CLI::App app_;
  cmd::Run chosen_;
  // The values of the flags.
  std::vector<std::string> cluster_;
  uint32_t id_ = 0;
  std::string listen_;
  std::string data_;
  std::string log_ = "info";
  std::string log_format_ = "text";
  size_t stack_kib_ = Options().stack_bytes / limits::kKiB;
  bool json_ = false;
};

void CommandLine::add_serve() {
  CLI::App& app = *app_.add_subcommand("serve", "Run a server, until SIGTERM or Ctrl-C");
  app.add_option("--id", id_, "this server's place in --cluster, from 1");
  app.add_option("--data", data_, fmt::format("the folder of its files; default: {}-ID", program_.name))
      ->type_name("DIR");
  app.add_option("--listen", listen_, "where to listen; default: its address in --cluster")->type_name("HOST:PORT");
  add_shared_flags(app);
  app.footer(fmt::format("Examples:\n  {0} serve --id 1\n  {0} serve --id 1 --data first --log debug", cmd::program));
  app.callback([this] { chosen_ = [this] { return serve(); }; });
}

Result<void> CommandLine::add_command(const Command& command) {
  const std::vector<std::string> words = cmd::split_list({command.usage});
  if (words.size() != command.parameters + 1)
    return fail(ErrorCode::kInvalid, fmt::format("the command \"{}\" needs a name, and a word for each of the {} "
                                                 "parameters of its function",
                                                 command.usage, command.parameters));
  CLI::App& app = *app_.add_subcommand(words.front(), command.what);
  const auto arguments = std::make_shared<std::vector<std::string>>(command.parameters);
  for (size_t i = 0; i < command.parameters; ++i)
    app.add_option(words[i + 1], (*arguments)[i])->required()->type_name("");
  app.add_flag("--json", json_, "print one JSON object");
  add_shared_flags(app);
  app.callback(
      [this, &command, arguments] { chosen_ = [this, &command, arguments] { return ask(command, *arguments); }; });
  return {};
}

void CommandLine::add_shared_flags(CLI::App& app) {
  app.add_option("--cluster", cluster_, fmt::format("all servers; default: {}", fmt::join(cluster_, ",")))
      ->type_name("HOST:PORT,")
      ->allow_extra_args(false);
  app.add_option("--log", log_, "the lowest level that is logged")
      ->check(cmd::one_of({"debug", "info", "notice", "warn", "error"}))
      ->capture_default_str();
  app.add_option("--log-format", log_format_, "of the lines on stderr")
      ->check(cmd::one_of({"text", "json"}))
      ->capture_default_str();
  app.add_option("--stack", stack_kib_, "KiB for each fiber")
      ->check(CLI::Range(kLeastStackKiB, kMaxStackKiB))
      ->capture_default_str();
  for (const Flag& flag : program_.flags) {
    if (bool* const* on = std::get_if<bool*>(&flag.variable))
      app.add_flag(flag.name, **on, flag.what);
    else
      std::visit([&](auto* value) { app.add_option(flag.name, *value, flag.what)->capture_default_str(); },
                 flag.variable);
  }
  std::string prefix;
  for (const unsigned char c : program_.name + "_")
    prefix += std::isalnum(c) ? static_cast<char>(std::toupper(c)) : '_';
  cmd::add_config(app, prefix, cmd::Configurable::kFlagsOnly);
}

Result<message::Cluster> CommandLine::cluster_of_client() const {
  message::Cluster cluster;
  for (const std::string& item : cmd::split_list(cluster_)) {
    env::Address address = TRY(cmd::parse_address_of("--cluster", item));
    if (std::ranges::count(cluster.servers, address) > 0)
      return fail(ErrorCode::kInvalid, fmt::format("--cluster names {} twice", to_string(address)));
    cluster.servers.push_back(std::move(address));
  }
  if (cluster.servers.empty()) return fail(ErrorCode::kInvalid, "--cluster names no server; write HOST:PORT,HOST:PORT");
  if (cluster.servers.size() != program_.servers && !program_.any_size)
    return fail(ErrorCode::kInvalid, fmt::format("--cluster must name all servers: {} has {}, not {}", program_.name,
                                                 program_.servers, cluster.servers.size()));
  return cluster;
}

Result<message::Cluster> CommandLine::cluster_of_server() const {
  message::Cluster cluster = TRY(cluster_of_client());
  cluster.id = id_ == 0 && cluster.servers.size() == 1 ? 1 : id_;
  if (cluster.id == 0 || cluster.id > cluster.servers.size())
    return fail(ErrorCode::kInvalid,
                fmt::format("say which server this is, with an --id from 1 to {}", cluster.servers.size()));
  cluster.listen = cluster.server(cluster.id);
  if (!listen_.empty()) cluster.listen = TRY(cmd::parse_address_of("--listen", listen_));
  return cluster;
}

int CommandLine::serve() const {
  const auto cluster = cluster_of_server();
  if (!cluster) return complain(cluster.error());
  const std::string data = data_.empty() ? fmt::format("{}-{}", program_.name, cluster->id) : data_;
  const auto ended = run(options(data), [&](Env& env) -> Result<void> {
    TRY(claim_folder(env.disk, data, cluster->id));
    env::log(env.trace, env::Level::kNotice, "process", "server {} of {} starts, with its data in {}", cluster->id,
             cluster->servers.size(), data);
    return program_.serve(env, *cluster);
  });
  return ended ? cmd::kOk : complain(ended.error());
}

int CommandLine::ask(const Command& command, std::span<const std::string> arguments) const {
  std::optional<Command::Lines> lines;
  const auto ended = run(options(""), [&](Env& env) -> Result<void> {
    const message::Cluster cluster = TRY(cluster_of_client());
    lines = TRY(command.run(env, cluster, arguments));
    return {};
  });
  if (!ended) return complain(ended.error());
  if (!lines) return cmd::kInterrupted;
  if (json_)
    print_json({{"lines", *lines}});
  else
    for (const std::string& line : *lines) fmt::print("{}\n", cmd::safe_line(line));
  return cmd::kOk;
}

int CommandLine::complain(const Error& error) const {
  if (json_) print_json({{"error", name_of(error.code)}, {"message", error.message}});
  if (log_format_ != "json") return cmd::complain(exit_code_of(error.code), error.message);
  const WallTime now{std::chrono::system_clock::now().time_since_epoch() / 1ms};
  net::LineOutput(STDERR_FILENO).write(net::format_json_line(now, env::Level::kError, "process", error.message) + "\n");
  return exit_code_of(error.code);
}

}  // namespace

int main(int argc, char** argv, const Program& program) {
  cmd::program = argv[0];
  try {
    return CommandLine(program).execute(argc, argv);
  } catch (const CLI::ConstructionError& error) {
    return cmd::complain(
        cmd::kUsage, fmt::format("give a command, parameter or flag of this program another name: {}", error.what()));
  }
}

}  // namespace mneme::runtime
