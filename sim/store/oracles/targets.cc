#include "sim/store/oracles/targets.h"

#include <fmt/format.h>

#include "core/kv/batch.h"
#include "core/shard/command.h"
#include "sim/world/network.h"

namespace mneme::sim {

KvTargets::KvTargets(World& world, const KvNodes& nodes, const Options& options)
    : world_(world),
      nodes_(nodes),
      election_timeout_(std::chrono::milliseconds(options[KvOption::election_timeout])),
      all_connected_(options[KvOption::link_all_up_to] >= nodes.size() + options["replacements"]),
      last_(nodes.size() + 1, std::vector<Read>(nodes.size() + 1)) {
  world_.network().after_read = [this](uint32_t reader, uint32_t writer) {
    if (std::max(reader, writer) > nodes_.size()) return;
    const Machine& machine = world_.machine(reader);
    last_[reader][writer] = {machine.boots(), machine.monotonic()};
    if (const NodeId node = nodes_.id(writer)) home_[node] = writer;
  };
}

std::optional<std::string> KvTargets::proposed(NodeId leader, const raft::Entry& entry) const {
  if (entry.kind == raft::EntryKind::kConfig && all_connected_) {
    const raft::Configuration next = raft::decode_configuration(*entry.payload).value();
    const auto heard = std::ranges::count_if(next.voters, [&](ReplicaId id) { return !check(leader, id.node()); });
    if (next.joint() && 2 * heard <= std::ssize(next.voters))
      return fmt::format("n{} changes its group to {} voters, of which it has lately heard only {}", leader.value,
                         next.voters.size(), heard);
  }
  if (entry.kind != raft::EntryKind::kData) return {};
  auto reader = kv::BatchReader::open(*entry.payload);
  if (!reader) return {};
  kv::CommandMeta meta;
  std::vector<std::string_view> args;
  while (reader->next(meta, args)) {
    if (args[0] != "mneme.alter") continue;
    const auto command = shard::decode_command(args[1]);
    const auto* begin = command ? std::get_if<shard::BeginOperation>(&*command) : nullptr;
    if (!begin) continue;
    if (auto wrong = check(leader, begin->action.target)) return wrong;
  }
  return {};
}

std::optional<std::string> KvTargets::check(NodeId leader, NodeId target) const {
  if (!target || target == leader) return {};
  const uint32_t reader = nodes_.machine_of(leader);
  if (reader == 0) return {};
  const Machine& machine = world_.machine(reader);
  const auto home = home_.find(target);
  const Read& last = last_[reader][home == home_.end() ? 0 : home->second];
  if (last.boots != machine.boots())
    return fmt::format("n{} begins an operation with the target n{}, from which it has never heard", leader.value,
                       target.value);
  const Duration silence = machine.monotonic() - last.at;
  if (silence <= election_timeout_) return {};
  return fmt::format("n{} begins an operation with the target n{}, which has been silent for {} ms", leader.value,
                     target.value, silence / 1ms);
}

}  // namespace mneme::sim
