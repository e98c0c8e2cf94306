#include "core/service/monitoring/flush_log.h"

#include <fmt/format.h>

#include "core/base/printable.h"

namespace mneme::node {

namespace {

std::string name_in_capitals(const kv::CommandSpec& spec) {
  std::string name(spec.name);
  for (char& letter : name) letter = static_cast<char>(letter - 'a' + 'A');
  return name;
}

std::string user_and_address(const Client& client) {
  return fmt::format("user '{}' at {}", printable(client.login.user->name, 128), env::to_string(client.stream->peer()));
}

}  // namespace

void log_flush(Env& env, const Client& client, const kv::CommandSpec& spec, const replica::Request& request) {
  const bool is_uncertain = request.outcome == replica::Outcome::kUnknown;
  if (!request.succeeded() && !is_uncertain) return;
  std::string command = name_in_capitals(spec);
  if (spec.traits.find_databases == nullptr) command += fmt::format(" of database {}", int{request.meta.database});
  if (const kv::Args args = request.args(); args.size() == 3)
    command += fmt::format(" {} {}", printable(args[1], 20), printable(args[2], 20));
  env::log(env.trace, env::Level::kNotice, "client", "{} by {}{}", command, user_and_address(client),
           is_uncertain ? "; its outcome is unknown" : "");
}

void log_flush_in_script(Env& env, const Client* client, const kv::CommandSpec& spec) {
  env::log(env.trace, env::Level::kNotice, "client", "{} in a script by {}", name_in_capitals(spec),
           client != nullptr ? user_and_address(*client) : "a client of another node");
}

}  // namespace mneme::node
