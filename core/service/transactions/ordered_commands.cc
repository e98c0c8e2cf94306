#include "core/service/transactions/ordered_commands.h"

#include "core/kv/executor/blocker.h"
#include "core/replica/long_requests.h"
#include "core/store/probes.h"
#include "core/transport/backoff.h"

namespace mneme::node {

// A barrier stops the transactions of all shards, so none is raised while a shard is down.
void OrderedCommands::with_all_shards(const kv::CommandSpec& spec, Instant deadline, const std::function<void()>& fn) {
  for (Backoff backoff; calls_.do_all_shards_answer(/*meta_too=*/false, deadline);) {
    if (!kv::concerns_all_keys(spec)) return fn();
    const auto duration_ms = static_cast<uint64_t>(std::min<Duration>(config_.request_timeout, 10s) / 1ms);
    ClusterBarrier barrier(env_, map_, calls_, {calls_.new_id(), duration_ms});
    const bool is_raised = barrier.raise(std::min(deadline, env_.clock.now() + config_.election_timeout));
    if (is_raised) fn();
    barrier.lift(env_.clock.now() + config_.election_timeout);
    if (is_raised || !backoff.sleep(env_, deadline)) return;
  }
}

void OrderedCommands::adopt(uint64_t number, std::string_view command) {
  const auto decoded = kv::decode_word<kv::OrderedCommand>(command);
  std::string error;
  const kv::CommandSpec* spec =
      decoded && !decoded->words.empty() ? kv::store_commands().check(decoded->words, error) : nullptr;
  if (spec == nullptr) return;
  const Instant deadline =
      env_.clock.now() + replica::timeouts_to_stage(command.size(), env_.tuning) * config_.request_timeout;
  with_all_shards(*spec, deadline, [&] {
    if (complete(number, command, deadline)) env_.trace.reached(Probe::ordered_command_adopted);
  });
}

bool OrderedCommands::complete(uint64_t number, std::string_view command, Instant deadline) {
  const std::string digits = std::to_string(number);
  const std::string_view words[] = {"mneme.apply", digits, command};
  const size_t at_once = std::max<size_t>(env_.tuning.group_commit_bytes / command.size(), 1);
  std::map<GroupId, uint64_t> confirmed_slots;
  for (Backoff backoff;;) {
    ShardBatches batches;
    bool lacks_child = false;  // the map does not show a split yet
    for (const auto& [group, shard] : map_.map().shards()) {
      if (const auto confirmed = confirmed_slots.find(group); confirmed != confirmed_slots.end())
        lacks_child |= confirmed->second < shard.slots.size();
      else if (!shard.slots.empty() && batches.size() < at_once)
        batches[group].emplace_back(*kv::store_commands().find(words[0]), words);
    }
    if (batches.empty() && !lacks_child) break;
    calls_.send(batches, deadline);
    const size_t before = confirmed_slots.size();
    for (const auto& [group, requests] : batches) {
      const auto applied = reply_of<kv::OrderedReply>(requests.front());
      if (applied) confirmed_slots[group] = applied->slots;
    }
    const size_t gained = confirmed_slots.size() - before;
    if (gained == at_once) deadline = std::max(deadline, env_.clock.now() + config_.request_timeout);
    if ((gained == 0 || gained < batches.size()) && !backoff.sleep(env_, deadline)) return false;
  }
  calls_.send(shard::kMetaGroup, replica::Request(std::vector<std::string>{"mneme.done", digits}),
              env_.clock.now() + config_.election_timeout);
  return true;
}

}  // namespace mneme::node
