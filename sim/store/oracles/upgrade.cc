#include "sim/store/oracles/upgrade.h"

#include <fmt/format.h>

#include "core/base/store_probes.h"
#include "core/kv/batch.h"
#include "core/kv/command.h"
#include "sim/store/clients/resp_connection.h"

namespace mneme::sim {

namespace {

static_assert(node::kClusterVersion == 4, "name the commands of the new version in the next two functions");

// Each succeeds once the cluster has version 3. Version 4 has no new command.
std::vector<std::vector<std::string>> new_commands() {
  using namespace std::string_literals;
  const std::string payload = "\x00\x01\x76\x0a\x00\x91\x08\xce\xb2\x19\x38\x8a\xce"s;  // the string "v"
  return {{"DUMP", "upgraded"},
          {"RESTORE", "upgraded", "0", payload, "REPLACE"},
          {"EVAL", "return redis.call('RESTORE', KEYS[1], 0, ARGV[1], 'REPLACE')", "1", "upgraded", payload},
          {"ACL", "SETUSER", "upgraded"}};
}

// Names the part of the entry that a release of this cluster version would execute differently, if there is one.
std::optional<std::string> new_part_of(const raft::Entry& entry, uint32_t version) {
  if (entry.kind == raft::EntryKind::kConfig || !entry.payload) return {};
  auto batch = kv::BatchReader::open(*entry.payload);
  if (!batch) return {};
  if (batch->header().cluster_version >= node::kClusterVersion) return "a batch of the new version";
  kv::CommandMeta meta;
  for (std::vector<std::string_view> args; batch->next(meta, args);) {
    std::string error;
    const kv::CommandSpec* spec = kv::store_commands().check(args, error, kv::Sender::kNode);
    if (spec && version < 3 && spec->is(kv::kVersion3)) return fmt::format("the command {}", spec->name);
  }
  return {};
}

}  // namespace

std::optional<Finding> KvUpgrade::applied(GroupId group, const raft::Entry& entry) const {
  if (!has_risen()) {
    const std::optional<std::string> part = new_part_of(entry, version());
    if (!part) return {};
    return Finding{.property = "upgrade",
                   .summary = fmt::format("entry {} of group {} has {} before the cluster version has risen",
                                          entry.index.value, group.value, *part),
                   .group = group};
  }
  for (uint32_t n = 1; n <= nodes_.founders(); ++n)
    if (cluster_.runs_previous_release(n) && cluster_.is_serving(n))
      return Finding{"upgrade", fmt::format("the cluster version has risen while n{} runs the previous release", n)};
  return {};
}

Finding KvUpgrade::try_new_commands(Env& env, Duration timeout) const {
  constexpr Duration kPause = 100ms;
  const auto commands = new_commands();
  for (uint32_t nth = 0;; ++nth) {
    env.clock.sleep_for(env.scheduler, kPause);
    const uint32_t n = 1 + nth % nodes_.size();
    const auto& command = commands[nth / nodes_.size() % commands.size()];
    auto connection = RespConnection::open(env, nodes_.address(n), timeout);
    if (!connection) continue;
    const Result<std::string> reply = connection->ask(command);
    if (!reply) continue;
    if (reply->contains("needs cluster version")) world_.trace().note(Probe::command_waited_for_upgrade);
    if (reply->starts_with('-')) continue;
    if (version() < 3)
      return {"upgrade",
              fmt::format("n{} executes {} {} before the cluster version has risen", n, command[0], command[1])};
    world_.trace().note(Probe::command_followed_upgrade);
  }
}

}  // namespace mneme::sim
