#include "core/transport/broadcast.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/store/sites.h"

namespace mneme::node {

namespace {

// How often a round looks at the connections of nodes that have not answered. An answer wakes it at once.
constexpr Duration kRecipientCheck = 10ms;
// A request whose number is less than this far behind the latest one is from the same process, and late.
constexpr uint64_t kLateRequests = uint64_t{1} << 32;
constexpr uint64_t kPartFollows = 0;  // in place of a number

}  // namespace

// One call of ask().
struct Broadcast::Round {
  ~Round() {
    for (const Recipient& recipient : recipients) {
      broadcast.unanswered_.erase(recipient.number);
      broadcast.partial_answers_.erase(recipient.number);
    }
  }

  Broadcast& broadcast;
  fiber::Condition answered;
  std::vector<Recipient> recipients;
  std::vector<std::string> answers;
};

Broadcast::Broadcast(Env& env, const Config& config, const Identity& identity, const MapCache& map,
                     Connections& connections, const Liveness& liveness)
    : env_(env),
      config_(config),
      identity_(identity),
      map_(map),
      connections_(connections),
      liveness_(liveness),
      last_number_(env.random.draw(Site::kRequestNumbers, identity.node.value, 2) / 2) {}

std::vector<std::string> Broadcast::ask(std::string_view request, const std::set<NodeId>* only, size_t enough) {
  Round round{*this, fiber::Condition(env_.scheduler)};
  address(round, only);
  collect(round, request, enough);
  return std::move(round.answers);
}

std::vector<std::string> Broadcast::ask(std::string_view request, const std::set<NodeId>& asked,
                                        const std::set<NodeId>& awaited, std::map<NodeId, Duration>& round_trips) {
  Round round{*this, fiber::Condition(env_.scheduler)};
  address(round, &asked);
  for (Recipient& recipient : round.recipients) recipient.is_awaited = awaited.contains(recipient.node);
  const Instant begun = env_.clock.now();
  collect(round, request, SIZE_MAX);
  for (const Recipient& recipient : round.recipients)
    if (recipient.is_awaited && recipient.answered_at) round_trips[recipient.node] = *recipient.answered_at - begun;
  return std::move(round.answers);
}

void Broadcast::address(Round& round, const std::set<NodeId>* only) const {
  for (const auto& [id, node] : map_.map().nodes())
    if (id != identity_.node && node.state != shard::NodeState::kRemoved && (!only || only->contains(id)))
      round.recipients.push_back({id});
}

void Broadcast::collect(Round& round, std::string_view request, size_t enough) {
  const Instant deadline = env_.clock.now() + 2 * config_.election_timeout;
  for (;;) {
    CHECK(round.answers.size() <= round.recipients.size());
    size_t expected = round.answers.size();
    for (Recipient& recipient : round.recipients)
      expected += advance(round, recipient, request) && recipient.is_awaited ? 1 : 0;
    expected = std::min(expected, enough);
    if (expected <= round.answers.size() || env_.clock.now() >= deadline) return;
    round.answered.wait_until(env_.clock.timers(), env_.clock.now() + kRecipientCheck,
                              [&] { return round.answers.size() >= expected; });
  }
}

// Sends the request if it is not sent yet and can be. Returns whether an answer is still expected.
bool Broadcast::advance(Round& round, Recipient& recipient, std::string_view request) {
  const Connections::Link* link = connections_.use(recipient.node);
  // Requests to a silent node would only fill its outbox.
  if (link == nullptr || liveness_.silent_for(recipient.node) >= config_.election_timeout) return false;
  if (recipient.number != 0)
    return unanswered_.contains(recipient.number) && link->connected && link->made == recipient.connection;
  if (!send(recipient.node, protocol::FrameType::kQuestion, last_number_ + 1, request))
    return link->failures == 0 || !link->inbound.empty();  // the connection will soon be there, or have room
  recipient.number = ++last_number_;
  recipient.connection = link->made;
  const bool is_new = unanswered_.try_emplace(recipient.number, &round).second;
  CHECK(is_new);
  return true;
}

bool Broadcast::send(NodeId to, protocol::FrameType type, uint64_t number, std::string_view content) {
  Outbox* outbox = connections_.outbox(to);
  if (outbox == nullptr) return false;
  if (!kv::needs_staging(content.size(), kNewestRules, env_.tuning)) {
    outbox->put(type, [&](std::string& out) {
      Writer(out).u64(number);
      out += content;
    });
    return true;
  }
  outbox->reserve(content.size());
  for (size_t offset = 0; offset < content.size(); offset += env_.tuning.staged_bytes)
    outbox->put(type, [&](std::string& out) {
      Writer(out).u64(kPartFollows);
      Writer(out).u64(number);
      kv::append_part(out, content, offset, env_.tuning.staged_bytes);
    });
  return true;
}

Result<void> Broadcast::take_broadcast_request(fiber::Scope& scope, NodeId from, std::string_view body,
                                               const Respond& respond) {
  Reader reader(body);
  const uint64_t first = reader.u64();
  const uint64_t number = first == kPartFollows ? reader.u64() : first;
  if (!reader.ok()) return fail(ErrorCode::kCorrupt, "a question has no number");
  const std::string_view rest = as_text(reader.raw(reader.remaining()));
  // The bytes of a broken connection may arrive after those of the next one.
  if (last_taken_[from] - number < kLateRequests) return {};
  if (first != kPartFollows) {
    partial_requests_.erase(from);
    return respond_to(scope, from, number, rest, respond);
  }
  PartialRequest& partial = partial_requests_[from];
  if (partial.number != number) partial = {.number = number};
  if (!partial.bytes.add(rest) || !partial.bytes.is_complete()) return {};
  return respond_to(scope, from, number, partial.bytes.take(), respond);
}

Result<void> Broadcast::respond_to(fiber::Scope& scope, NodeId from, uint64_t number, std::string_view request,
                                   const Respond& respond) {
  last_taken_[from] = number;
  std::string answer = TRY(respond(request));
  if (send(from, protocol::FrameType::kAnswer, number, answer)) return {};
  scope.spawn("answer", [this, from, number, answer = std::move(answer)] {
    Connections::Link& link = connections_.link(from);
    link.came.wait_until(env_.clock.timers(), env_.clock.now() + config_.election_timeout,
                         [&] { return link.connected; });
    send(from, protocol::FrameType::kAnswer, number, answer);
  });
  return {};
}

Result<void> Broadcast::take_answer(std::string_view body) {
  Reader reader(body);
  const uint64_t first = reader.u64();
  const uint64_t number = first == kPartFollows ? reader.u64() : first;
  if (!reader.ok()) return fail(ErrorCode::kCorrupt, "an answer has no number");
  if (!unanswered_.contains(number)) return {};
  std::string answer(as_text(reader.raw(reader.remaining())));
  if (first == kPartFollows) {
    kv::StagedBatch& partial = partial_answers_[number];
    if (!partial.add(answer) || !partial.is_complete()) return {};
    answer = partial.take();
  }
  Round& round = *unanswered_.extract(number).mapped();
  std::ranges::find(round.recipients, number, &Recipient::number)->answered_at = env_.clock.now();
  round.answers.push_back(std::move(answer));
  round.answered.notify_one();
  return {};
}

}  // namespace mneme::node
