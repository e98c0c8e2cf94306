#include "core/service/notify/blocking/waiters.h"

#include "core/kv/table/table.h"
#include "core/service/notify/blocking/waiter.h"
#include "core/store/sites.h"

namespace mneme::node {

namespace {

// An element may pass through a chain of blocked BLMOVEs. A busy key is always claimed, so a read waits for at most
// this many grants to end.
constexpr uint64_t kMaxAwaitedGrants = 4;

template <class Message>
bool send_message(Peers& peers, NodeId to, protocol::FrameType type, const Message& message) {
  Outbox* outbox = peers.connections.outbox(to);
  if (outbox != nullptr) outbox->put(type, [&](std::string& out) { message.encode(out); });
  return outbox != nullptr;
}

}  // namespace

Waiters::Waiters(Env& env, const Config& config, const Identity& identity, replica::ReplicaTable& replicas,
                 Peers& peers)
    : env_(env),
      config_(config),
      identity_(identity),
      replicas_(replicas),
      peers_(peers),
      queues_(env, config, replicas, [this](NodeId to, const WaitNotice& notice) { return notify(to, notice); }),
      last_number_(env.random.draw(Site::kRequestNumbers, identity.node.value, 1) / 2),
      in_use_(env.scheduler),
      released_(env.scheduler) {}

void Waiters::run() {
  for (;;) {
    in_use_.wait_until([this] { return !waiters_.empty() || queues_.has_waiters(); });
    replicas_.wait_for_change(env_.clock.timers(), env_.clock.now() + config_.heartbeat_interval);
    queues_.review([this](NodeId node, uint64_t number) { return is_asleep_here(node, number); });
    for (const auto& [number, waiter] : waiters_) waiter->follow_leader();
  }
}

// A sleeping waiter on this node is late only if the whole process is. It must not lose its element to a waiter that
// happens to run first.
bool Waiters::is_asleep_here(NodeId node, uint64_t number) const {
  const auto found = waiters_.find(number);
  return node == identity_.node && found != waiters_.end() && found->second->is_asleep();
}

uint64_t Waiters::add(Waiter& waiter) {
  waiters_[++last_number_] = &waiter;
  in_use_.notify_one();
  return last_number_;
}

bool Waiters::send(NodeId leader, const WaitRequest& request) {
  if (leader != identity_.node) return send_message(peers_, leader, protocol::FrameType::kWait, request);
  queues_.take(leader, request);
  return true;
}

Result<void> Waiters::take_request(NodeId from, std::string_view body) {
  queues_.take(from, TRY(WaitRequest::decode(body)));
  in_use_.notify_one();
  return {};
}

bool Waiters::notify(NodeId to, const WaitNotice& notice) {
  if (to != identity_.node)
    return peers_.liveness.is_heard(to) && send_message(peers_, to, protocol::FrameType::kWaitNotice, notice);
  deliver(to, notice);
  return true;
}

Result<void> Waiters::take_notice(NodeId from, std::string_view body) {
  const WaitNotice notice = TRY(WaitNotice::decode(body));
  // The waiter may be one of this node's previous process. Its grant would delay the others until it expires.
  if (notice.kind == WaitNotice::Kind::kGrant && !waiters_.contains(notice.waiter))
    send(from, {.waiter = notice.waiter});
  deliver(from, notice);
  return {};
}

void Waiters::deliver(NodeId from, const WaitNotice& notice) {
  if (const auto found = waiters_.find(notice.waiter); found != waiters_.end()) found->second->take(from, notice);
}

void Waiters::claim(const replica::Request& request) {
  kv::for_each_key(*request.spec, request.args(), [this](std::string_view key) { claimed_keys_.emplace(key); });
}

void Waiters::release(const replica::Request& request) {
  kv::for_each_key(*request.spec, request.args(),
                   [this](std::string_view key) { claimed_keys_.erase(claimed_keys_.find(key)); });
  ++releases_;
  released_.notify_all();
}

bool Waiters::reads_claimed_key(std::span<replica::Request* const> requests) const {
  bool found = false;
  for (const replica::Request* request : requests)
    kv::for_each_key(*request->spec, request->args(),
                     [&](std::string_view key) { found = found || claimed_keys_.contains(key); });
  return found;
}

void Waiters::let_grants_finish(std::span<replica::Request* const> requests) {
  if (claimed_keys_.empty()) return;
  if (replica::writes(requests)) {
    // A write follows the attempts in the log.
    for (replica::Request* const& request : requests) request->follows_pops = reads_claimed_key({&request, 1});
    return;
  }
  const uint64_t last = releases_ + kMaxAwaitedGrants;
  released_.wait_until(env_.clock.timers(), env_.clock.now() + config_.heartbeat_interval,
                       [&] { return releases_ >= last || !reads_claimed_key(requests); });
}

std::string Waiters::reply_without_keys(const replica::Request& request) {
  if (!empty_table_) empty_table_ = std::make_unique<kv::Table>(std::make_shared<kv::Cache>());
  std::string reply;
  std::get<kv::WriteFunction>(request.spec->execute)(request.args(), *empty_table_, reply);
  return reply;
}

}  // namespace mneme::node
