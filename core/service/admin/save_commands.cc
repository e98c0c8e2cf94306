// SAVE, BGSAVE and LASTSAVE (core/service/monitoring/saves.h).
#include "core/kv/commands/replying.h"
#include "core/protocol/reply.h"
#include "core/service/admin/commands.h"

namespace mneme::node {

namespace {

void save_now(Server& server, Client& client, kv::Args /*args*/, std::string& out) {
  constexpr Duration kPause = 10ms;
  constexpr Duration kLongestSave = 10min;
  if (!server.local.ready) return protocol::put_error(out, kStarting);
  server.monitoring.saves.begin();
  for (const Instant deadline = server.local.env.clock.now() + kLongestSave; server.monitoring.saves.is_running();) {
    if (server.local.env.clock.now() >= deadline || client.killed || client.stream->has_ended())
      return protocol::put_error(out, "ERR the checkpoints are not complete yet; see the node's log, and INFO storage");
    server.local.env.clock.sleep_for(server.local.env.scheduler, kPause);
  }
  server.monitoring.saves.last_s();
  protocol::put_ok(out);
}

template <bool as_rewrite>
void save_in_background(Server& server, Client& /*client*/, kv::Args args, std::string& out) {
  if (args.size() > 2 || (args.size() == 2 && !kv::has_option(args, 1, "schedule")))
    return protocol::put_error(out, kv::kSyntaxError);
  if (!server.local.ready) return protocol::put_error(out, kStarting);
  server.monitoring.saves.begin();
  protocol::put_simple(out, as_rewrite ? "Background append only file rewriting started" : "Background saving started");
}

void get_last_save(Server& server, Client& /*client*/, kv::Args /*args*/, std::string& out) {
  protocol::put_integer(out, server.monitoring.saves.last_s());
}

}  // namespace

std::span<const kv::CommandSpec> saving_commands() {
  using namespace kv;  // the flags
  constexpr CommandFlags kSaves = kLocal | kAdmin | kNoScript | kAfterEarlier;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"bgrewriteaof", 1, kSaves, 0, 0, 0, "server", "1.0.0", "The same as BGSAVE", save_in_background<true>},
    {"bgsave", -1, kSaves, 0, 0, 0, "server", "1.0.0", "Begins a checkpoint of each replica on this node", save_in_background<false>},
    {"lastsave", 1, kAnywhere | kFast | kDangerous, 0, 0, 0, "server", "1.0.0", "Returns the time of the last SAVE or BGSAVE", get_last_save, {.subject = acl::categories({"admin"})}},
    {"save", 1, kSaves | kNoMulti, 0, 0, 0, "server", "1.0.0", "Takes a checkpoint of each replica on this node", save_now},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
