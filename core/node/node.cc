#include "core/node/node.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "core/control/reconciler.h"
#include "core/fiber/scope.h"
#include "core/node/data_directory.h"
#include "core/node/data_format.h"
#include "core/node/discovery.h"
#include "core/node/membership.h"
#include "core/node/old_shard_map.h"
#include "core/node/replica_manager.h"
#include "core/node/rescue.h"
#include "core/protocol/first_byte.h"
#include "core/service/admin/access/password.h"
#include "core/service/admin/access/replication.h"
#include "core/service/admin/client_commands.h"
#include "core/service/admin/config/cluster_settings.h"
#include "core/service/admin/config/eviction_settings.h"
#include "core/service/admin/observe/readings.h"
#include "core/service/admin/sentinel/ports.h"
#include "core/service/admin/sentinel/sentinel.h"
#include "core/service/admin/status.h"
#include "core/service/clients/write_admission.h"
#include "core/service/frontend/commands/replica_count.h"
#include "core/service/frontend/connection.h"
#include "core/service/frontend/disconnect.h"
#include "core/service/frontend/resp_session.h"
#include "core/service/frontend/sexp_session.h"
#include "core/service/routing/router.h"
#include "core/service/server/server.h"
#include "core/store/sites.h"
#include "core/transport/peers.h"

namespace mneme::node {

namespace {

// After an orderly end, connections get so long to send their last replies.
constexpr Duration kLastReplies = 5ms;
// Between attempts to listen on a name that does not resolve.
constexpr Duration kLookupPause = 500ms;

class Node {
 public:
  Node(Env& env, const Config& config, Identity& identity, MapCache& map, replica::DiskReserve& reserve)
      : env_(env),
        config_(config),
        identity_(identity),
        map_(map),
        storage_(env, {.owner = identity.incarnation,
                       .identity_seed = env.random.draw(Site::kFileIdentities, identity.incarnation.value, 0),
                       .open_files = descriptors_for_files(config, env.tuning),
                       .probes = &env.trace,
                       .on_damage = [this] { manager_.note_damage(); }}),
        replicas_(env.scheduler),
        peers_(
            env, config, identity, map, replicas_, storage_,
            [this](Incarnation incarnation, const std::string& address, const std::string& rack) {
              return membership_.admit(incarnation, address, rack);
            },
            [this] { return memory_flags(server_.clients); }),
        dispatcher_(env, config, identity, replicas_, map, peers_.liveness, peers_.forwarding),
        router_(env, config, identity, replicas_, map, peers_.liveness, dispatcher_, storage_),
        reconciler_(env, config, identity, replicas_, map, peers_.liveness, dispatcher_),
        membership_(env, config, identity, map, peers_.connections, peers_.joining, reconciler_),
        discovery_(env, config, identity, map, peers_.joining, reconciler_),
        server_{.local = {env, config, identity, map, replicas_, storage_, reserve, peers_},
                .router = router_,
                .reconciler = reconciler_},
        manager_(storage_.disk.env(), config, identity, map, replicas_, storage_, peers_.raft, peers_.liveness,
                 server_.notify.waiters.queues(), server_.monitoring.set_aside) {
    storage_.activity.syncs.on_sync = [this](Duration taken) { server_.monitoring.latency.note(kSyncEvent, taken); };
    if (config.usage) *config.usage = [this] { return usage(); };
    if (config.server) *config.server = &server_;
  }
  ~Node() {
    if (config_.usage) *config_.usage = nullptr;
    if (config_.server) *config_.server = nullptr;
  }

  Result<void> run(const Listening& listening, Ending* ending);

 private:
  Result<std::unique_ptr<env::Listener>> listen(const env::Address& address);
  Result<void> accept(env::Listener& listener, fiber::Scope& scope);
  void serve(Connection& connection);
  Result<std::string> answer(std::string_view question);
  void hand_over();
  void note_ends();
  Result<void> end_after_removal();
  void begin_serving(fiber::Scope& scope);
  Result<void> raise_and_serve(fiber::Scope& scope);
  Usage usage();

  Env& env_;
  const Config& config_;
  Identity& identity_;
  MapCache& map_;
  // Each part after those that it uses.
  replica::Storage storage_;
  replica::ReplicaTable replicas_;
  Peers peers_;
  Dispatcher dispatcher_;
  Router router_;
  Reconciler reconciler_;
  Membership membership_;
  Discovery discovery_;
  Server server_;
  ReplicaManager manager_;
  const PeerServices services_{.take_wait = std::bind_front(&Waiters::take_request, &server_.notify.waiters),
                               .take_wait_notice = std::bind_front(&Waiters::take_notice, &server_.notify.waiters),
                               .respond = std::bind_front(&Node::answer, this)};
  std::unique_ptr<env::Listener> listener_;
  std::unique_ptr<env::Listener> unix_listener_;      // may be null
  std::unique_ptr<env::Listener> sentinel_listener_;  // may be null
};

Usage Node::usage() {
  size_t longest_queue = 0;
  for (const auto& link : peers_.connections.links()) longest_queue = std::max(longest_queue, link->outbox.bytes());
  size_t stranded = 0;
  for (const auto& link : peers_.connections.links())
    stranded += link->connected ? 0 : replicas_.forwards().waiting_for(link->node);
  const replica::Replica* meta = replicas_.find(shard::kMetaGroup);
  const uint64_t newest_map = std::max(map_.version(), meta ? meta->machine().map().version() : 0);
  return {.clients = server_.clients.table.size() + server_.clients.table.unplaced(),
          .buffered_bytes = server_.clients.memory.buffers.bytes(),
          .unsent_bytes = server_.clients.memory.replies.unsent_bytes,
          .unproven_peers = peers_.handshakes.unproven(),
          .peer_queue_bytes = longest_queue,
          .forwards_served = peers_.forwarding.served(),
          .forwards_waiting = replicas_.forwards().size(),
          .forwards_stranded = stranded,
          .snapshots = peers_.snapshots.transfers(),
          .sorted_descriptors = storage_.files.descriptors(),
          .loaders = storage_.loader.fibers(),
          .pinned_keys = storage_.cache->pinned_keys(),
          .unsaved_map_versions = map_.version() - map_.saved_version(),
          .unused_map_versions = newest_map - map_.version(),
          .waiters = server_.notify.waiters.size(),
          .queued_waiters = server_.notify.waiters.queues().size(),
          .subscription_bytes = server_.notify.channels.subscriptions.bytes() + server_.notify.tracker.bytes()};
}

// Waits for the node's own name: an orchestrator may publish it only after the process has started.
Result<std::unique_ptr<env::Listener>> Node::listen(const env::Address& address) {
  for (std::string complaint;; env_.clock.sleep_for(env_.scheduler, kLookupPause)) {
    auto listener = env_.network.listen(address);
    if (listener || listener.error().code != ErrorCode::kUnavailable) return listener;
    if (std::exchange(complaint, listener.error().message) != listener.error().message)
      env::log(env_.trace, env::Level::kWarn, "node", "{}; trying again until it works", complaint);
  }
}

Result<void> Node::accept(env::Listener& listener, fiber::Scope& scope) {
  for (;;) {
    auto connection = Connection::accept(server_.clients, TRY(listener.accept()));
    connection->client().is_on_sentinel_port = &listener == sentinel_listener_.get();
    scope.spawn("connection", [this, connection] { serve(*connection); });
  }
}

void Node::serve(Connection& connection) {
  std::string first;
  if (!connection.read_first(first)) return;
  const auto protocol = protocol::detect(static_cast<uint8_t>(first[0]));
  if (connection.client().is_on_sentinel_port && protocol != protocol::Protocol::kResp) return;
  switch (protocol) {
    case protocol::Protocol::kPeer:
      return peers_.serve(connection.stream(), std::move(first), services_, [&] { connection.is_peer(); });
    case protocol::Protocol::kTls:
    case protocol::Protocol::kUnknown: return;
    case protocol::Protocol::kResp:
    case protocol::Protocol::kSexp: break;
  }
  if (!connection.take_place()) return;
  server_.clients.stats.received.add(first.size());
  if (protocol == protocol::Protocol::kSexp)
    return serve_sexp(server_, connection.client(), connection.stream(), std::move(first));
  RespSession(server_, connection.client(), connection.stream(), std::move(first)).run();
}

Result<std::string> Node::answer(std::string_view question) {
  if (question.starts_with(Census::kRequestTag)) return report_json(server_);
  if (question.starts_with(DigestWatch::kRequestTag)) return server_.monitoring.digest_watch.answer(question);
  if (question.starts_with(CommitResolver::kRequestTag)) return server_.resolver.answer(question);
  if (question.starts_with(DataCensus::kRequestTag)) return server_.upkeep.eviction.census.answer(question);
  if (question.starts_with(Resharding::kRequestTag)) return server_.upkeep.resharding.answer(question);
  if (question.starts_with(kRescueRequest)) return answer_halted_replica(server_.local, question);
  if (question.starts_with(kUsersRequest)) return answer_about_users(server_.clients);
  if (question.starts_with(kFlagsRequest)) return answer_about_flags(server_.local);
  if (question.starts_with(kClientsRequest)) return answer_about_clients(server_, question);
  if (question.starts_with(kReplicasRequest)) return answer_about_replicas(server_, question);
  if (question.starts_with(kSentinelPortRequest)) return answer_about_sentinel_port(server_);
  return server_.notify.channels.answer(question);
}

// Transfers leadership and waits for this node's proposals. The new leaders decide what becomes of entries that are not
// committed, and the calls that wait here learn it.
void Node::hand_over() {
  const Instant timeout = env_.clock.now() + config_.election_timeout;
  auto in_time = [&](Instant until, auto&& fn) {
    (void)fiber::with_deadline(env_.scheduler, env_.clock.timers(), until, [&]() -> Result<void> {
      fn();
      return {};
    });
  };
  std::vector<std::shared_ptr<replica::Replica>> led;
  for (const auto& [group, replica] : replicas_.all()) {
    if (replica->raft().status().role != raft::Role::kLeader) continue;
    (void)replica->leadership().hand_over();
    led.push_back(replica);
  }
  for (const auto& replica : led)
    in_time(timeout, [&] {
      while (replica->raft().status().transfer.to) replica->leadership().wait_for_change();
    });
  const Instant last = env_.clock.now() + config_.election_timeout;
  for (const auto& replica : led) in_time(last, [&] { replica->proposer().wait_for_proposals(); });
  env_.clock.sleep_for(env_.scheduler, kLastReplies);
}

// Notes where this node's log and those of its peers end, so that later starts notice if one of them is shorter.
void Node::note_ends() {
  if (!server_.local.ready) return;
  (void)fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + config_.election_timeout,
                             [this]() -> Result<void> {
                               manager_.replay_guard().close();
                               server_.upkeep.indexing.close();
                               manager_.log_writer().wait_until_anchored();
                               peers_.rollback_watch.wait_until_saved();
                               return {};
                             });
}

// Peers send a removed node no messages and no changes of users, so its clients must move to another node.
Result<void> Node::end_after_removal() {
  Result<void> removed = membership_.wait_for_removal();
  server_.monitoring.health.note_stopping();
  disconnect_clients(server_.clients, env_.clock.now() + config_.request_timeout);
  env_.clock.sleep_for(env_.scheduler, kLastReplies);
  return removed;
}

void Node::begin_serving(fiber::Scope& scope) {
  server_.local.ready = true;
  if (config_.monitored) scope.spawn("health", [this] { server_.monitoring.health.run(); });
}

Result<void> Node::raise_and_serve(fiber::Scope& scope) {
  TRY(raise_old_map(server_.local, reconciler_));
  begin_serving(scope);
  return {};
}

Result<void> Node::run(const Listening& listening, Ending* ending) {
  return fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    if (ending)
      scope.spawn("ending", [this, ending, &scope] {
        ending->wait();
        server_.monitoring.health.note_stopping();
        hand_over();
        // The messages of a committed script leave with its reply. Without them, all subscribers are disconnected.
        disconnect_clients(server_.clients, env_.clock.now() + config_.heartbeat_interval);
        note_ends();
        scope.cancel();
      });
    TRY(server_.clients.table.check_descriptors());
    if (config_.monitored)
      scope.spawn("census", [this] { server_.monitoring.census.run([this] { return take_census(server_); }); });
    listener_ = TRY(listen(config_.listen));
    if (!config_.sentinel.host.empty()) sentinel_listener_ = TRY(listen(config_.sentinel));
    if (!config_.unix_socket.empty()) unix_listener_ = TRY(env_.network.listen({config_.unix_socket}));
    if (listening) listening(listener_->address());
    env_.scheduler.throw_if_cancelled();
    scope.spawn("accept", [this, &scope] { return accept(*listener_, scope); });
    if (unix_listener_) scope.spawn("accept", [this, &scope] { return accept(*unix_listener_, scope); });
    if (sentinel_listener_) scope.spawn("accept", [this, &scope] { return accept(*sentinel_listener_, scope); });
    peers_.start(scope);
    const bool is_new = !identity_.founded();
    if (is_new) TRY(config_.founders.empty() ? membership_.enter() : discovery_.enter());
    if (!map_.map().cluster()) TRY(membership_.fetch_map());
    membership_.watch(scope, is_new);
    TRY(check_cluster_version(config_, map_.map()));
    warn_of_late_options(env_, config_, map_.map());
    server_.clients.memory.set_cache_limit();
    TRY(listen_for_old_peers(server_.local));
    TRY(manager_.open(is_new));
    if (identity_.data_format != kDataFormat) {
      if (!is_saved(env_.disk, identity_)) TRY(save_identity(env_.disk, identity_));  // later formats have the copy
      identity_.data_format = kDataFormat;
      TRY(save_identity(env_.disk, identity_));
    }
    peers_.rollback_watch.open(
        [&log = manager_.log_writer().log()] { return LogEnd{log.segments().back().number, log.durable_sequence()}; });
    peers_.open();
    if (is_old(map_.map()))
      scope.spawn("old map", [this, &scope] { return raise_and_serve(scope); });
    else
      begin_serving(scope);
    manager_.start(scope);
    router_.start(scope);
    server_.local.storage.account.watch(replica::Consumer::kPeers,
                                        [this] { return peer_queue_bytes(server_.clients); });
    router_.coordinator().start(scope);
    scope.spawn("loans", [this] { return server_.resolver.run(); });
    reconciler_.start(scope);
    scope.spawn("rescue", [this] { rescue_halted_replicas(server_.local); });
    scope.spawn("users", [this] { follow_users(server_.clients); });
    scope.spawn("password", [this] { seed_password(server_.clients, reconciler_); });
    scope.spawn("settings", [this] { settle_cluster_settings(server_); });
    if (config_.monitored)
      scope.spawn("digests", [this] {
        server_.monitoring.digest_watch.run(std::bind_front(&ReplicaManager::set_aside, &manager_));
      });
    scope.spawn("waiters", [this] { server_.notify.waiters.run(); });
    scope.spawn("events", [this] { server_.notify.channels.run(); });
    scope.spawn("sentinel", [this] { announce_masters(server_); });
    if (sentinel_listener_) scope.spawn("sentinel ports", [this] { follow_sentinel_ports(server_); });
    scope.spawn("tracker", [this] { server_.notify.tracker.run(); });
    scope.spawn("memory", [this] { return server_.clients.memory.run(); });
    scope.spawn("upkeep", [this] { return server_.upkeep.run(); });
    if (!config_.eviction_policy.empty() || !config_.max_data.empty())
      scope.spawn("eviction flags", [this] { tell_eviction_flags(server_); });
    scope.spawn("reserve", [this] { return server_.local.reserve.run(); });
    scope.spawn("removal", [this] { return end_after_removal(); });
    scope.spawn("address", [this] { return membership_.keep_address(); });
    if (!config_.rack.empty()) scope.spawn("rack", [this] { membership_.tell_rack(); });
    if (!config_.founders.empty()) scope.spawn("replaced nodes", [this] { discovery_.retire_replaced_nodes(); });
    return map_.run(identity_.node);
  });
}

// A node that works with others needs the cluster secret.
Result<void> check_secret(const Config& config, const Identity& identity, const shard::Map& map) {
  bool others = config.cluster.size() > 1 || !config.join.empty() || !config.founders.empty();
  for (const auto& [id, node] : map.nodes()) others |= id != identity.node && node.state != shard::NodeState::kRemoved;
  if (!others || !config.secrets.empty()) return {};
  return fail(ErrorCode::kInvalid, std::string(kSecretNeeded));
}

}  // namespace

Result<void> run_node(Env& env, const Config& config, const Listening& listening, Ending* ending) {
  CHECK(std::is_sorted(config.cluster.begin(), config.cluster.end(),
                       [](const Member& a, const Member& b) { return a.id < b.id; }));
  const auto lock = TRY(env.disk.lock(""));
  replica::DiskReserve reserve(env, config.segment_bytes);
  reserve.measure();
  Identity identity = TRY(config.ends_for({Loss::Part::kIdentity}, open_identity(reserve.env(), config)));
  MapCache map(reserve.env());
  if (identity.founded()) TRY(load_map(reserve.env(), config, identity, map));
  TRY(check_secret(config, identity, map.map()));
  return std::make_unique<Node>(reserve.env(), config, identity, map, reserve)->run(listening, ending);
}

}  // namespace mneme::node
