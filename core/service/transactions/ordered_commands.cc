#include "core/service/transactions/ordered_commands.h"

#include "core/base/check.h"
#include "core/kv/executor/blocker.h"
#include "core/replica/long_requests.h"
#include "core/service/elements.h"
#include "core/store/probes.h"
#include "core/transport/backoff.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

Request step_of_command(const char* name, uint64_t number) {
  return Request(std::vector<std::string>{name, std::to_string(number)});
}

}  // namespace

// A barrier stops the transactions of all shards, so none is raised while a shard is down.
bool OrderedCommands::with_all_shards(const kv::CommandSpec& spec, Instant deadline, const std::function<void()>& fn) {
  for (Backoff backoff; calls_.do_all_shards_answer(/*meta_too=*/false, deadline);) {
    if (!kv::concerns_all_keys(spec)) {
      fn();
      return true;
    }
    const auto duration_ms = static_cast<uint64_t>(std::min<Duration>(config_.request_timeout, 10s) / 1ms);
    ClusterBarrier barrier(env_, map_, calls_, {calls_.new_id(), duration_ms});
    const bool is_raised = barrier.raise(std::min(deadline, env_.clock.now() + config_.election_timeout));
    if (is_raised) fn();
    barrier.lift(env_.clock.now() + config_.election_timeout);
    if (is_raised || !backoff.sleep(env_, deadline)) return is_raised;
  }
  return false;
}

void OrderedCommands::execute(Request& request, Instant deadline) {
  if (!with_all_shards(*request.spec, deadline, [&] { order(request, deadline); }))
    request.settle(Outcome::kNotDone, "not all shards have answered");
  CHECK(request.outcome != Outcome::kPending);
}

void OrderedCommands::order(Request& request, Instant deadline) {
  const std::string command = kv::encode_word(kv::OrderedCommand{
      map_.map().cluster().value, request.meta.database, {request.words.begin(), request.words.end()}});
  uint64_t number = 0;
  for (Backoff backoff; number == 0;) {
    const Request ordered =
        calls_.send(shard::kMetaGroup, Request(std::vector<std::string>{"mneme.order", command}), deadline);
    if (!ordered.succeeded()) return request.settle(ordered.outcome, ordered.text);
    std::string_view reply = ordered.text;
    number = static_cast<uint64_t>(take_number(reply, ':').value_or(0));
    if (number == 0 && !backoff.sleep(env_, deadline))
      return request.settle(Outcome::kNotDone, "earlier commands for all shards took too long");
  }
  sending_.insert(number);
  const fiber::Finally end(env_.scheduler, [&] { sending_.erase(number); });
  request.settle(Outcome::kUnknown, "not all shards have confirmed the command yet");
  while (calls_.send(shard::kMetaGroup, step_of_command("mneme.turn", number), deadline).text != ":1\r\n")
    if (env_.clock.now() + Backoff::kFirstPause >= deadline) return;
  if (const auto reply = complete(number, command, deadline); reply && !reply->empty())
    request.settle(Outcome::kDone, *reply);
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

std::optional<std::string> OrderedCommands::complete(uint64_t number, std::string_view command, Instant deadline) {
  const std::string digits = std::to_string(number);
  const std::string_view words[] = {"mneme.apply", digits, command};
  const size_t at_once = std::max<size_t>(env_.tuning.group_commit_bytes / command.size(), 1);
  std::map<GroupId, uint64_t> confirmed_slots;
  std::string reply;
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
      if (applied && reply.empty()) reply = applied->reply;
    }
    const size_t gained = confirmed_slots.size() - before;
    if (gained == at_once) deadline = std::max(deadline, env_.clock.now() + config_.request_timeout);
    if ((gained == 0 || gained < batches.size()) && !backoff.sleep(env_, deadline)) return std::nullopt;
  }
  calls_.send(shard::kMetaGroup, step_of_command("mneme.done", number), env_.clock.now() + config_.election_timeout);
  return reply;
}

}  // namespace mneme::node
