#include "sim/store/faults/hostile.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/fiber/scope.h"
#include "core/kv/batch.h"
#include "core/protocol/first_byte.h"
#include "core/protocol/handshake.h"
#include "core/protocol/peer.h"
#include "core/raft/codec.h"
#include "core/replica/call.h"
#include "sim/world/network.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr size_t kMostConnections = 64;               // recorded at a time
constexpr size_t kMostBytes = 16 * limits::kKiB;      // recorded of each connection
constexpr int kCrowd = 300;                           // more than limits::kMaxUnprovenPeers
constexpr uint64_t kHugeTerm = limits::kTermEnd - 2;  // the highest but one that a message may have

constexpr std::string_view kNoPlace = "-ERR max";  // a full node may end any unproven connection with this reply
const std::vector<std::string> kGuess{"a guess at the secret of the cluster"};

}  // namespace

std::string_view text_of(Intrusion how) {
  switch (how) {
    case Intrusion::kForge: return "forges frames to";
    case Intrusion::kReplay: return "replays a connection to";
    case Intrusion::kMangle: return "replays a connection with a changed bit to";
    case Intrusion::kEcho: return "returns the messages of";
    case Intrusion::kCrowd: return "opens many connections to";
  }
  return "";
}

KvHostile::KvHostile(World& world, const KvNodes& nodes, const KvShape& shape)
    : world_(world), nodes_(nodes), shape_(shape), wanted_(world.scheduler()) {}

void KvHostile::begin(const PlannedIntrusion& intrusion) {
  if (ended_) return;
  to_do_.push_back(intrusion);
  wanted_.notify_one();
}

void KvHostile::end() {
  ended_ = true;
  to_do_.clear();
  if (busy_) busy_->cancel();
}

Result<void> KvHostile::run(Env& env) {
  const Machine* const own = world_.find_machine("attacker");
  world_.network().overhear = [this, own, others = std::move(world_.network().overhear)](
                                  uint64_t connection, uint32_t from, uint32_t to, ByteView data) {
    if (others) others(connection, from, to, data);
    hear(connection, from, to, data);
    if (to > nodes_.size() && &world_.machine(to) == own) judge_answer(connection, from, data);
  };
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    busy_ = &scope;
    scope.on_release([this] { busy_ = nullptr; });
    for (;;) {
      wanted_.wait_until([this] { return !to_do_.empty(); });
      const PlannedIntrusion plan = to_do_.front();
      to_do_.pop_front();
      scope.spawn("intrusion", [this, &env, plan] {
        const auto ended =
            fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + Duration(plan.duration),
                                 [&] { return intrude(env, plan); });
        return !ended && ended.error().code == ErrorCode::kCorrupt ? ended : Result<void>();
      });
    }
  });
}

void KvHostile::hear(uint64_t connection, uint32_t from, uint32_t to, ByteView data) {
  if (from > nodes_.size() || to > nodes_.size()) return;
  auto known = overheard_.find(connection);
  if (known == overheard_.end()) {
    if (data.empty() || data[0] != protocol::kPeerFirstByte) return;
    if (overheard_.size() == kMostConnections) overheard_.erase(std::next(overheard_.begin(), kMostConnections / 2));
    known = overheard_.emplace(connection, Overheard{.connecting = from, .accepting = to}).first;
  }
  Overheard& one = known->second;
  one.bytes += data.size();
  if (one.bytes > kMostBytes) return;
  one.writes.push_back({from == one.connecting, std::string(as_text(data))});
}

void KvHostile::judge_answer(uint64_t connection, uint32_t from, ByteView data) {
  constexpr size_t kJudgedBytes = protocol::kGreetingBytes + protocol::kAnswerHeadBytes;
  std::string& answer = answers_[connection];
  answer += as_text(data).substr(0, kJudgedBytes - answer.size());
  if (answer.size() < kJudgedBytes || !protocol::decode_greeting(answer.substr(0, protocol::kGreetingBytes))) return;
  const std::string_view verdict = std::string_view(answer).substr(protocol::kGreetingBytes);
  if (!protocol::is_refusal(verdict) && !verdict.starts_with(kNoPlace)) deceived_ = from;
}

Result<void> KvHostile::intrude(Env& env, const PlannedIntrusion& plan) {
  switch (plan.how) {
    case Intrusion::kForge: return forge(env, plan);
    case Intrusion::kReplay: return replay(env, plan, false);
    case Intrusion::kMangle: return replay(env, plan, true);
    case Intrusion::kEcho: return echo(env, plan);
    case Intrusion::kCrowd: return crowd(env, plan);
  }
  return {};
}

const KvHostile::Overheard* KvHostile::pick(const PlannedIntrusion& plan) const {
  std::vector<const Overheard*> fitting;
  for (const auto& [id, one] : overheard_)
    if (one.accepting == plan.target) fitting.push_back(&one);
  return fitting.empty() ? nullptr : fitting[Fate::scale(mix(plan.choice), fitting.size())];
}

// --- Attacks

std::string KvHostile::forged_frames(const PlannedIntrusion& plan) const {
  const NodeId self = nodes_.id(plan.impersonated);
  const NodeId target = nodes_.id(plan.target);
  std::string out;
  protocol::PeerFrameWriter frames(protocol::FrameKey{});
  for (GroupId group : shape_.groups())
    for (const raft::Configuration& configuration : shape_.configurations(group))
      for (ReplicaId to : configuration.members())
        for (ReplicaId from : configuration.members()) {
          if (to.node() != target || from.node() != self) continue;
          raft::Message heartbeat{
              .type = raft::MessageType::kHeartbeat, .from = from, .to = to, .term = Term(kHugeTerm)};
          std::string body;
          Writer writer(body);
          writer.id(group);
          writer.u32(to.generation());
          raft::encode(heartbeat, body);
          frames.put(out, protocol::FrameType::kRaft, body);
        }
  replica::Request set({"SET", "k0", "forged"});
  replica::Request* const requests[] = {&set};
  for (const auto& [group, shard] : shape_.map().shards()) {
    std::string body;
    Writer writer(body);
    writer.u64(plan.choice);
    writer.id(group);
    writer.raw(replica::encode(requests, {.epoch = shard.epoch(), .origin = {self, Incarnation(1), plan.choice}}));
    frames.put(out, protocol::FrameType::kForward, body);
  }
  return out;
}

Result<void> KvHostile::forge(Env& env, const PlannedIntrusion& plan) {
  const auto purpose = static_cast<protocol::Purpose>(1 + Fate::scale(mix(plan.choice + 1), 3));
  protocol::Hello hello{.purpose = purpose,
                        .cluster = shape_.map().cluster(),
                        .sender = nodes_.id(plan.impersonated),
                        .receiver = nodes_.id(plan.target)};
  if (const shard::Node* node = shape_.map().node(hello.sender)) hello.incarnation = node->incarnation;
  const std::string own = protocol::encode(protocol::Greeting{.nonce = {plan.choice}});
  std::string theirs(protocol::kGreetingBytes, '\0');
  auto stream = TRY(env.network.connect(nodes_.address(plan.target)));
  TRY(stream->write(as_bytes(own)));
  TRY(env::read_exactly(*stream, {reinterpret_cast<uint8_t*>(theirs.data()), theirs.size()}));
  std::string said = protocol::Handshake(kGuess, own, theirs).hello(hello);
  if (purpose == protocol::Purpose::kJoin) {
    std::string body;
    Writer writer(body);
    writer.blob("attacker:1");
    writer.blob("");
    protocol::PeerFrameWriter(protocol::FrameKey{}).put(said, protocol::FrameType::kJoin, body);
  } else {
    said += forged_frames(plan);
  }
  TRY(stream->write(as_bytes(said)));
  std::string answer;
  while (TRY(env::read_more(*stream, answer)) > 0) continue;
  // An operator who has mistyped the secret gets the same refusal, so it must be readable.
  const auto refusal = protocol::decode_refusal(answer);
  if (answer.empty() || refusal || answer.starts_with(kNoPlace)) return {};
  return fail(ErrorCode::kCorrupt, fmt::format("n{} refuses a wrong secret with a malformed reply: {}", plan.target,
                                               refusal.error().message));
}

Result<void> KvHostile::replay(Env& env, const PlannedIntrusion& plan, bool mangled) {
  const Overheard* picked = pick(plan);
  if (!picked) return {};
  Overheard said = *picked;  // a copy, because the record may be removed meanwhile
  if (mangled) {
    std::string& bytes = said.writes[Fate::scale(mix(plan.choice + 1), said.writes.size())].bytes;
    const uint64_t bit = Fate::scale(mix(plan.choice + 2), 8 * bytes.size());
    bytes[bit / 8] = static_cast<char>(bytes[bit / 8] ^ (1 << bit % 8));
  }
  auto stream = TRY(env.network.connect(nodes_.address(plan.target)));
  for (const Overheard::Write& write : said.writes) {
    uint8_t answer[4096];
    if (write.by_connecting)
      TRY(stream->write(as_bytes(write.bytes)));
    else if (TRY(stream->read(answer)) == 0)
      return {};
  }
  env.clock.sleep_for(env.scheduler, Duration(plan.duration));
  return {};
}

Result<void> KvHostile::echo(Env& env, const PlannedIntrusion& plan) {
  const Overheard* picked = pick(plan);
  if (!picked) return {};
  const std::string greeting = picked->writes.front().bytes;
  auto stream = TRY(env.network.connect(nodes_.address(plan.target)));
  TRY(stream->write(as_bytes(greeting)));
  for (uint8_t said[4096];;) {
    const size_t size = TRY(stream->read(said));
    if (size == 0) return {};
    TRY(stream->write(ByteView(said, size)));
  }
}

Result<void> KvHostile::crowd(Env& env, const PlannedIntrusion& plan) {
  std::vector<std::unique_ptr<env::Stream>> streams;
  for (int i = 0; i < kCrowd; ++i) {
    streams.push_back(TRY(env.network.connect(nodes_.address(plan.target))));
    TRY(streams.back()->write(as_bytes("\xD7mne")));
  }
  env.clock.sleep_for(env.scheduler, Duration(plan.duration));
  return {};
}

}  // namespace mneme::sim
