#include "core/service/frontend/commands/replica_count.h"

#include <algorithm>

#include "core/kv/commands/replying.h"
#include "core/protocol/reply.h"
#include "core/service/admin/commands.h"

namespace mneme::node {

namespace {

constexpr Duration kFirstCountPause = 1ms;
constexpr Duration kLongestCountPause = 100ms;

struct WaitArguments {
  int64_t replicas = 0;
  Duration timeout{0};  // 0: none
};

// WAIT replicas timeout, or WAITAOF local replicas timeout.
Result<WaitArguments> parse_wait(kv::Args args) {
  constexpr int64_t kEndlessMs = std::chrono::years(100) / 1ms;
  const int64_t replicas = TRY(kv::checked_integer(args[args.size() - 2]));
  if (args.size() == 4) {
    const int64_t local = TRY(kv::checked_integer(args[1]));
    if (local != 0 && local != 1) return kv::rejected("ERR value is out of range, value must between 0 and 1");
    if (replicas < 0) return kv::rejected("ERR value is out of range, must be positive");
  }
  const int64_t ms = TRY(kv::checked_integer(args.back(), "ERR timeout is not an integer or out of range"));
  if (ms < 0) return kv::rejected("ERR timeout is negative");
  return WaitArguments{replicas, std::min(ms, kEndlessMs) * 1ms};
}

// Returns the shards that `written_slots` touches. Without writes, returns the shard of slot 0.
std::vector<const shard::Shard*> written_shards(const shard::Map& map, uint64_t written_slots) {
  constexpr unsigned kSlotsPerBit = kSlots / 64;
  const auto is_written = [&](shard::SlotRange range) {
    const uint64_t bits =
        UINT64_MAX << range.begin / kSlotsPerBit & UINT64_MAX >> (63 - (range.end - 1U) / kSlotsPerBit);
    return written_slots == 0 ? range.begin == 0 : (bits & written_slots) != 0;
  };
  std::vector<const shard::Shard*> shards;
  for (const auto& [group, shard] : map.shards())
    if (std::ranges::any_of(shard.slots.ranges(), is_written)) shards.push_back(&shard);
  return shards;
}

// Builds the request for the other nodes. Returns an empty string if a shard has not answered. Suspends.
std::string request_about(Server& server, const std::vector<const shard::Shard*>& shards) {
  std::vector<replica::Request> reads;
  reads.reserve(shards.size());
  for (const shard::Shard* shard : shards)
    reads.emplace_back(
        std::vector<std::string>{"mneme.index", "0", std::to_string(shard->slots.ranges().front().begin)});
  server.router.read(reads, 0);
  std::string request(1, kReplicasRequest);
  Writer out(request);
  for (size_t i = 0; i < shards.size(); ++i) {
    const std::string_view reply = reads[i].text;
    const auto index = reads[i].succeeded() ? parse_integer(reply.substr(1, reply.size() - 3)) : std::nullopt;
    if (!index) return {};
    out.id(shards[i]->group());
    out.u64(static_cast<uint64_t>(*index));
  }
  return request;
}

// Returns the lowest number of replicas that have the entry, over the shards of the request. Suspends.
int64_t ask_for_copies(Server& server, const std::string& request, size_t shards) {
  std::vector<std::string> answers = server.local.peers.broadcast.ask(request);
  answers.push_back(*answer_about_replicas(server, request));
  int64_t least = std::ssize(answers);
  for (size_t i = 0; i < shards; ++i)
    least = std::min<int64_t>(
        least, std::ranges::count_if(answers, [&](const std::string& one) { return i < one.size() && one[i] == 1; }));
  return least;
}

int64_t count_replicas(Server& server, const Client& client, WaitArguments wanted, bool may_wait) {
  const std::shared_ptr<const shard::Map> map = server.local.map.shared();
  const std::vector<const shard::Shard*> shards = written_shards(*map, client.written_slots);
  // A write is acknowledged when a majority has it.
  int64_t count = client.written_slots != 0 ? INT64_MAX : 0;
  for (const shard::Shard* shard : shards)
    count = std::min<int64_t>(
        count, std::ranges::count(shard->configuration(), shard::Role::kVoter, &shard::Member::role) / 2);
  if ((wanted.replicas > 0 && count >= wanted.replicas) || (wanted.replicas <= 0 && map->nodes().size() == 1))
    return count;

  Env& env = server.local.env;
  const Instant deadline = !may_wait || wanted.timeout == 0s ? kNever : env.clock.now() + wanted.timeout;
  (void)fiber::with_deadline(env.scheduler, env.clock.timers(), deadline, [&]() -> Result<void> {
    std::string request;
    for (Duration pause = kFirstCountPause;; pause = std::min(2 * pause, kLongestCountPause)) {
      if (request.empty()) request = request_about(server, shards);
      if (!request.empty()) count = std::max(count, ask_for_copies(server, request, shards.size()) - 1);
      if (count >= wanted.replicas || !may_wait || client.killed) return {};
      env.clock.sleep_for(env.scheduler, pause);
    }
  });
  return count;
}

// The variant for a transaction, which never waits.
void count_at_once(Server& server, Client& client, kv::Args args, std::string& out) {
  put_replica_count(server, client, args, /*may_wait=*/false, out);
}

}  // namespace

void put_replica_count(Server& server, Client& client, kv::Args args, bool may_wait, std::string& out) {
  const Result<WaitArguments> wanted = parse_wait(args);
  if (!wanted) return protocol::put_error(out, wanted.error().message);
  if (!server.local.ready) return protocol::put_error(out, kStarting);
  const int64_t count = count_replicas(server, client, *wanted, may_wait);
  if (args.size() == 4) {
    protocol::put_array(out, 2);
    protocol::put_integer(out, 1);
  }
  protocol::put_integer(out, count);
}

Result<std::string> answer_about_replicas(const Server& server, std::string_view request) {
  Reader in(request.substr(1));
  std::string answer;
  while (in.ok() && !in.at_end()) {
    const replica::Replica* here = server.local.replicas.find(in.id<GroupId>());
    const auto index = in.id<LogIndex>();
    answer += static_cast<char>(here != nullptr &&
                                std::min(here->raft().status().commit, here->raft().log().persisted()) >= index);
  }
  if (!in.ok()) return fail(ErrorCode::kCorrupt, "a question about replicas is malformed");
  return answer;
}

std::span<const kv::CommandSpec> waiting_commands() {
  using namespace kv;  // the flags
  constexpr CommandFlags kWaits = kLocal | kNoScript | kUsesShards | kAwaitsReplicas;
  constexpr acl::Categories kSubject = acl::categories({"connection", "blocking"});
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"wait", 3, kWaits, 0, 0, 0, "generic", "3.0.0", "Counts the further replicas that have the connection's writes", count_at_once, {.subject = kSubject}},
    {"waitaof", 4, kWaits, 0, 0, 0, "generic", "7.2.0", "The same, because a replica counts only when it has synced them", count_at_once, {.subject = kSubject}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
