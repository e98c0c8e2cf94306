// An attacker in the cluster's network: a machine without the cluster secret that tries to harm the nodes.
//
// The attacker reads all that nodes write to each other, and opens connections that claim to come from another node
// (Intrusion). The attacker also knows everything that is no secret: nodes, incarnations, groups and replicas. The
// attacks must have no effect, so no property of a run has an exception for them.

#include "core/protocol/first_byte.h"
#include "core/raft/codec.h"
#include "sim/store/faults/faults.h"

namespace mneme::sim {

// Attacks `server`, and poses as `peer`.
class Intrusion final : public KvFault<LinkFault> {
 public:
  enum How : uint8_t {
    kForge,   // sends frames: heartbeats of a huge term, a write, a request to join
    kReplay,  // repeats what a node has said on an earlier connection
    kMangle,  // the same with one bit changed
    kEcho,    // begins like kReplay, and then sends back what the node answers
    kCrowd,   // makes many connections that begin like a node's and go no further
  };

  bool draw(const FaultDraws& d) override {
    duration = d.lasting(100, 8000);
    how = static_cast<How>(d.between(kForge, kCrowd, 5));
    choice = d.between(0, ~uint64_t{0}, 6);
    return draw_peer(d) || d.options[KvOption::nodes] == 1;
  }
  void strike(KvFaults& run) const override { run.intrude(*this); }
  std::string text() const override {
    static constexpr const char* kTexts[] = {"forges frames to", "replays a connection to",
                                             "replays a connection with a changed bit to", "returns the messages of",
                                             "opens many connections to"};
    return fmt::format("an attacker {} n{} as n{} for {}", kTexts[how], server, peer, format_seconds(duration));
  }
  void parameters(FaultParameters& p) override {
    static constexpr std::string_view kNames[] = {"forge", "replay", "mangle", "echo", "crowd"};
    LinkFault::parameters(p);
    p.named("how", how, kNames);
    p.add("choice", FaultParameters::Type::kChoice, choice);
  }

  How how = kForge;
  uint64_t choice = 0;  // of what is said or changed
};

namespace {

constexpr size_t kMostConnections = 64;               // recorded at a time
constexpr size_t kMostBytes = 16 * limits::kKiB;      // recorded of each connection
constexpr int kCrowd = 300;                           // more than limits::kMaxUnprovenPeers
constexpr uint64_t kHugeTerm = limits::kTermEnd - 2;  // the highest but one that a message may have

constexpr std::string_view kNoPlace = "-ERR max";  // a full node may end any unproven connection with this reply
const std::vector<std::string> kGuess{"a guess at the secret of the cluster"};

class KvHostile : public ErrandRunner {
 public:
  explicit KvHostile(KvFaults& faults) : ErrandRunner(faults.cluster()) {
    faults.intrude = [this](const Intrusion& plan) { post([this, plan](Env& env) { return intrude(env, plan); }); };
  }

  void before_healing() override {
    if (Machine* own = world_.find_machine("attacker")) own->crash(CrashKind::kKill);
  }

  void begin() override {
    if (options_["intrusions"] == 0) return;
    start("attacker", [this](Env& env) { return run_errands(env); });
    world_.network().overhear = [this, own = world_.machine_count()](uint64_t id, uint32_t from, uint32_t to,
                                                                     ByteView data) {
      hear(id, from, to, data);
      if (to == own && cluster_.white_box) judge_answer(id, from, data);
    };
  }

 private:
  // The beginning of the traffic on a connection between two nodes.
  struct Overheard {
    uint32_t connecting = 0;  // machine that connected
    uint32_t accepting = 0;   // machine that accepted
    struct Write {
      bool by_connecting = false;
      std::string bytes;
    };
    std::vector<Write> writes;
    size_t bytes = 0;  // written so far, those beyond the limit included
  };

  void hear(uint64_t connection, uint32_t from, uint32_t to, ByteView data) {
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

  // A node may send the attacker only a greeting and a refusal. Most intrusions would do no harm even if they
  // succeeded, so other oracles would seldom notice.
  void judge_answer(uint64_t connection, uint32_t from, ByteView data) {
    constexpr size_t kJudgedBytes = protocol::kGreetingBytes + protocol::kAnswerHeadBytes;
    std::string& answer = answers_[connection];
    answer += as_text(data).substr(0, kJudgedBytes - answer.size());
    if (answer.size() < kJudgedBytes || !protocol::decode_greeting(answer.substr(0, protocol::kGreetingBytes))) return;
    const std::string_view verdict = std::string_view(answer).substr(protocol::kGreetingBytes);
    if (!protocol::is_refusal(verdict) && !verdict.starts_with(kNoPlace))
      report("authentication", "n{} accepts the proof of a machine without the cluster secret", from);
  }

  // kCorrupt: a node's refusal is malformed.
  Result<void> intrude(Env& env, const Intrusion& plan) {
    constexpr std::array kAttacks{&KvHostile::forge, &KvHostile::replay, &KvHostile::replay, &KvHostile::echo,
                                  &KvHostile::crowd};
    const auto ended =
        with_timeout(env, Duration(plan.duration), [&] { return (this->*kAttacks[plan.how])(env, plan); });
    return is_corrupt(ended) ? ended : Result<void>();
  }

  Result<void> forge(Env& env, const Intrusion& plan) {
    const auto purpose = static_cast<protocol::Purpose>(1 + Fate::scale(mix(plan.choice + 1), 3));
    protocol::Hello hello{.purpose = purpose,
                          .cluster = map_.cluster(),
                          .sender = nodes_.id(plan.peer),
                          .receiver = nodes_.id(plan.server)};
    if (const shard::Node* node = map_.node(hello.sender)) hello.incarnation = node->incarnation;
    const std::string own = protocol::encode(protocol::Greeting{.nonce = {plan.choice}});
    std::string theirs(protocol::kGreetingBytes, '\0');
    auto stream = TRY(env.network.connect(nodes_.address(plan.server)));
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
    return corrupt("n{} refuses a wrong secret with a malformed reply: {}", plan.server, refusal.error().message);
  }

  Result<void> replay(Env& env, const Intrusion& plan) {
    const Overheard* picked = overheard_at(plan);
    if (!picked) return {};
    Overheard said = *picked;  // a copy, because the record may be removed meanwhile
    if (plan.how == Intrusion::kMangle) {
      std::string& bytes = said.writes[Fate::scale(mix(plan.choice + 1), said.writes.size())].bytes;
      const uint64_t bit = Fate::scale(mix(plan.choice + 2), 8 * bytes.size());
      bytes[bit / 8] = static_cast<char>(bytes[bit / 8] ^ (1 << bit % 8));
    }
    auto stream = TRY(env.network.connect(nodes_.address(plan.server)));
    for (const Overheard::Write& write : said.writes) {
      uint8_t answer[4096];
      if (write.by_connecting)
        TRY(stream->write(as_bytes(write.bytes)));
      else if (TRY(stream->read(answer)) == 0)
        return {};
    }
    sleep_for(env, Duration(plan.duration));
    return {};
  }

  Result<void> echo(Env& env, const Intrusion& plan) {
    const Overheard* picked = overheard_at(plan);
    if (!picked) return {};
    const std::string greeting = picked->writes.front().bytes;
    auto stream = TRY(env.network.connect(nodes_.address(plan.server)));
    TRY(stream->write(as_bytes(greeting)));
    for (uint8_t said[4096];;) {
      const size_t size = TRY(stream->read(said));
      if (size == 0) return {};
      TRY(stream->write(ByteView(said, size)));
    }
  }

  Result<void> crowd(Env& env, const Intrusion& plan) {
    std::vector<std::unique_ptr<env::Stream>> streams;
    for (int i = 0; i < kCrowd; ++i) {
      streams.push_back(TRY(env.network.connect(nodes_.address(plan.server))));
      TRY(streams.back()->write(as_bytes("\xD7mne")));
    }
    sleep_for(env, Duration(plan.duration));
    return {};
  }

  // A recorded connection to the node that is attacked; null: there is none.
  const Overheard* overheard_at(const Intrusion& plan) const {
    std::vector<const Overheard*> fitting;
    for (const auto& [id, one] : overheard_)
      if (one.accepting == plan.server) fitting.push_back(&one);
    return fitting.empty() ? nullptr : fitting[Fate::scale(mix(plan.choice), fitting.size())];
  }

  std::string forged_frames(const Intrusion& plan) const {
    const NodeId self = nodes_.id(plan.peer);
    const NodeId target = nodes_.id(plan.server);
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
    for (const auto& [group, shard] : map_.shards()) {
      std::string body;
      Writer writer(body);
      writer.u64(plan.choice);
      writer.id(group);
      writer.raw(replica::encode(requests, {.epoch = shard.epoch(), .origin = {self, Incarnation(1), plan.choice}}));
      frames.put(out, protocol::FrameType::kForward, body);
    }
    return out;
  }

  std::map<uint64_t, Overheard> overheard_;  // by connection id
  std::map<uint64_t, std::string> answers_;  // the first bytes that nodes have sent the attacker, by connection id
};

}  // namespace

FaultKind kv_intrusion_kind() {
  return fault_kind<Intrusion>(49, {"faults", "intrusions", "", 0, 1000, 0, 8,
                                    "connections of an attacker who forges or replays messages between nodes"});
}

PartPtr make_attacker(KvFaults& faults) { return std::make_unique<KvHostile>(faults); }

}  // namespace mneme::sim
