#include "core/transport/connections.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/store/probes.h"
#include "core/store/sites.h"
#include "core/store/tuning.h"

namespace mneme::node {

using protocol::Progress;

namespace {

constexpr Duration kFirstReconnectDelay = 20ms;

// A hash of all that decides the cluster id, except for the incarnations.
uint32_t founding_settings_of(const Config& config) {
  std::vector<std::pair<NodeId, Incarnation>> founders;
  founders.reserve(config.cluster.size());
  for (const Member& member : config.cluster) founders.emplace_back(member.id, Incarnation());
  return static_cast<uint32_t>(cluster_id_of(founders, config).value);
}

// Waking a thread takes as long as encrypting some 100 kB, so only long frames go to another core. May suspend.
template <class Work>
auto run_cipher(Env& env, size_t bytes, Work work) {
  return bytes >= env.tuning.job_bytes ? env.workers.run(work) : work();
}

}  // namespace

Connections::Connections(Env& env, const Config& config, const Identity& identity, MapCache& map,
                         const Directory& directory, Handshakes& handshakes, Liveness& liveness,
                         replica::ReplicaTable& replicas)
    : env_(env),
      identity_(identity),
      founding_settings_(founding_settings_of(config)),
      map_(map),
      directory_(directory),
      handshakes_(handshakes),
      liveness_(liveness),
      replicas_(replicas),
      news_(env.scheduler) {
  if (!identity_.founded())
    for (const Member& member : config.cluster)
      if (member.id != identity_.node) keep(entry(member.id));
}

void Connections::start(fiber::Scope& scope) {
  scope_ = &scope;
  for (auto& link : links_) connect_soon(*link);
  scope.spawn("links", [this] { return keep_links(); });
}

// --- Which nodes are connected

Connections::Link* Connections::find(NodeId peer) {
  auto at =
      std::lower_bound(links_.begin(), links_.end(), peer, [](const auto& link, NodeId id) { return link->node < id; });
  return at != links_.end() && (*at)->node == peer ? at->get() : nullptr;
}

Connections::Link& Connections::entry(NodeId peer) {
  auto at =
      std::lower_bound(links_.begin(), links_.end(), peer, [](const auto& link, NodeId id) { return link->node < id; });
  if (at != links_.end() && (*at)->node == peer) return **at;
  return **links_.insert(at, std::make_unique<Link>(env_, peer));
}

// The link to another node of the cluster. Null: there is no such node, or it was removed.
Connections::Link* Connections::known(NodeId peer) { return directory_.is_member(peer) ? &entry(peer) : nullptr; }

Connections::Link* Connections::use(NodeId peer) {
  Link* link = find(peer);
  if (!link || !link->kept) {
    if (!link) link = known(peer);
    if (!link) return nullptr;
    keep(*link);
  }
  link->used_at = env_.clock.now();
  return link;
}

Outbox* Connections::outbox(NodeId to) {
  Link* link = use(to);
  return link && link->connected && link->outbox.has_room() ? &link->outbox : nullptr;
}

void Connections::wait_for_connection(NodeId to) {
  Link& link = *use(to);
  link.came.wait_until([&] { return link.connected; });
}

void Connections::wait_for_room(NodeId to, size_t reply_bytes, Instant until) {
  Link& link = this->link(to);
  link.came.wait_until(env_.clock.timers(), until,
                       [&] { return !link.connected || link.outbox.has_room_for_reply(reply_bytes); });
}

void Connections::wait_for_short_queue(NodeId to, size_t bytes, Instant until) {
  Link& link = this->link(to);
  link.came.wait_until(env_.clock.timers(), until, [&] { return !link.connected || link.outbox.bytes() <= bytes; });
}

void Connections::keep(Link& link) {
  if (link.kept) return;
  link.kept = true;
  link.used_at = env_.clock.now();
  liveness_.watch(link.node);
  connect_soon(link);
}

void Connections::drop(Link& link) {
  link.kept = false;
  liveness_.ignore(link.node);
  link.outbox.wake();
}

// Half the time is enough, because the two nodes have noted the last message at different moments.
void Connections::peer_closed(Link& link) {
  if (directory_.is_small_cluster() || env_.clock.now() < link.used_at + env_.tuning.neighbour_kept / 2) return;
  if (link.kept && !directory_.neighbours().contains(link.node)) drop(link);
}

void Connections::connect_soon(Link& link) {
  if (!scope_ || link.running) return;
  link.running = true;
  scope_->spawn("link", [this, &link] { return keep_connected(link); });
}

// Keeps the link to a removed node: that node may not know yet that it was removed.
void Connections::update_links() {
  const std::set<NodeId> wanted = directory_.neighbours();
  for (NodeId id : wanted)
    if (Link* link = known(id)) keep(*link);
  if (directory_.is_small_cluster()) return;
  for (auto& link : links_) {
    if (!link->kept || wanted.contains(link->node) || env_.clock.now() < link->used_at + env_.tuning.neighbour_kept)
      continue;
    drop(*link);
  }
}

// The map of a large cluster changes all the time, so neighbours are determined at intervals, not after each change.
// use() connects earlier if there is a message.
Result<void> Connections::keep_links() {
  for (;;) {
    const uint64_t version = map_.version();
    if (identity_.founded()) update_links();
    if (directory_.is_small_cluster())
      map_.wait_for_change(version);
    else
      env_.clock.sleep_for(env_.scheduler, env_.tuning.neighbour_interval);
  }
}

// --- Outgoing connections

Result<env::Address> Connections::address_of(const Link& link) const {
  if (link.connected) return *link.reached_at;
  std::vector<env::Address> addresses = directory_.addresses_of(link.node);
  if (link.reported_address && std::ranges::count(addresses, *link.reported_address) == 0)
    addresses.push_back(*link.reported_address);
  if (addresses.empty()) return fail(ErrorCode::kNotFound, fmt::format("node {} has no address", link.node.value));
  const auto first =
      static_cast<size_t>(std::find(addresses.begin(), addresses.end(), link.reached_at) - addresses.begin());
  return addresses[(first + link.failures) % addresses.size()];
}

void Connections::set_reported_address(NodeId node, const env::Address& address) {
  if (Link* link = known(node)) link->reported_address = address;
}

Result<Handshakes::Connected> Connections::connect(NodeId peer, protocol::Purpose purpose) {
  Link& link = entry(peer);
  const env::Address address = TRY(address_of(link));
  auto made = TRY(handshakes_.connect(address, {.purpose = purpose,
                                                .cluster = identity_.cluster,
                                                .sender = identity_.node,
                                                .incarnation = identity_.incarnation,
                                                .receiver = peer,
                                                .founding_settings = identity_.founded() ? 0 : founding_settings_}));
  if (!made.said.accepted) {
    if (made.said.sender == peer) {
      refused_at_ = address;
      news_.notify_all();
    }
    return fail(ErrorCode::kInvalid, made.said.refusal);
  }
  if (made.said.sender != peer)
    return fail(ErrorCode::kInvalid,
                fmt::format("{} is node {}, not node {}", env::to_string(address), made.said.sender.value, peer.value));
  note(link, made.said.cluster, made.said.incarnation);
  if (identity_.founded() && directory_.incarnation_of(peer) != made.said.incarnation)
    return fail(ErrorCode::kUnavailable, fmt::format("node {} has another data directory than the cluster knows; "
                                                     "it was wiped or replaced",
                                                     peer.value));
  link.reached_at = address;
  link.failures = 0;
  return made;
}

Result<void> Connections::keep_connected(Link& link) {
  CHECK(link.running);
  struct Leave {
    Link& link;
    ~Leave() { link.running = false; }
  } leave{link};
  Duration delay = kFirstReconnectDelay;
  while (link.kept) {
    Instant pause_from = env_.clock.now();  // an attempt that has timed out needs no further pause
    const bool names_cluster = identity_.founded();
    auto made = connect(link.node, protocol::Purpose::kControl);
    if (made && !names_cluster) {
      made->stream.reset();
      while (!identity_.founded()) map_.wait_for_change(map_.version());
      continue;
    }
    if (made) {
      delay = kFirstReconnectDelay;
      link.complaint.clear();
      env::log(env_.trace, env::Level::kInfo, "peers", "connected to n{}", link.node.value);
      CHECK(!link.connected);           // only one fiber keeps a link
      CHECK(link.outbox.bytes() == 0);  // frames are put only while there is a connection
      link.connected = true;
      ++link.made;
      link.came.notify_all();
      const auto ended = write_outbox(link, *made);
      link.connected = false;
      link.came.notify_all();
      link.outbox.end();
      env::log_event(env_.trace, {env::TraceEvent::kRoutine}, env::Level::kInfo, "peers",
                     "lost the connection to n{}: {}", link.node.value, ended ? "closed" : ended.error().message);
      if (link.kept) replicas_.connection_lost(link.node);
      pause_from = env_.clock.now();
    } else {
      failed(link, made.error());
    }
    if (!link.kept) break;
    const Duration jitter = env_.random.draw_below(delay, Site::kReconnectDelay, link.node.value, ++link.attempts);
    env_.clock.sleep_until(env_.scheduler, pause_from + delay / 2 + jitter);
    delay = std::min(delay * 2, env_.tuning.reconnect_delay);
  }
  return {};
}

// Writes the frames in the outbox until the connection ends, or the node is no neighbour any more.
Result<void> Connections::write_outbox(Link& link, const Handshakes::Connected& made) {
  CHECK(identity_.founded());
  env::Stream& stream = *made.stream;
  return fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    // The other side never sends on this connection, so a read returns only when the connection ends.
    scope.spawn_daemon("watch", [&]() -> Result<void> {
      uint8_t byte;
      if (auto got = stream.read({&byte, 1}); !got) return std::unexpected(std::move(got).error());
      return fail(ErrorCode::kClosed, "the other side closed the connection");
    });
    std::string sending;
    protocol::PeerFrameWriter writer(made.keys.connecting);
    for (;;) {
      link.outbox.wait(env_.clock, [&] { return !link.kept; });
      if (!link.kept) return {};
      CHECK(sending.empty());
      CHECK(link.outbox.bytes() > 0);
      link.outbox.take(sending);
      link.came.notify_all();
      run_cipher(env_, sending.size(), [&] { writer.seal(sending); });
      TRY(stream.write(as_bytes(sending)));
      reuse(sending, limits::kKeptPeerBufferBytes);
    }
  });
}

void Connections::failed(Link& link, const Error& error) {
  ++link.failures;
  // The machine answers and nothing listens on the port, so the node's process has ended.
  if (error.code == ErrorCode::kRefused) replicas_.process_ended(link.node);
  if (error.code == ErrorCode::kInvalid && !identity_.founded()) {
    refusal_ = Error{ErrorCode::kRefused, error.message};
    news_.notify_all();
  }
  // Another secret or version, or a name that does not resolve.
  const bool new_complaint = (error.code == ErrorCode::kUnsupported || error.code == ErrorCode::kUnavailable) &&
                             link.complaint != error.message;
  if (new_complaint) link.complaint = error.message;
  env::log_event(env_.trace, {env::TraceEvent::kPeerProblem}, new_complaint ? env::Level::kWarn : env::Level::kDebug,
                 "peers", "cannot connect to n{}: {}", link.node.value, error.message);
}

// --- Incoming connections

protocol::Answer Connections::judge(const protocol::Hello& hello) {
  protocol::Answer answer{.cluster = identity_.cluster, .sender = identity_.node, .incarnation = identity_.incarnation};
  auto refuse = [&](std::string why) {
    answer.refusal = std::move(why);
    return answer;
  };
  if (hello.receiver != identity_.node)
    return refuse(
        fmt::format("this is node {}, not node {}: check --cluster", identity_.node.value, hello.receiver.value));
  if (const shard::Node* node = map_.map().node(hello.sender); node && node->state == shard::NodeState::kRemoved)
    return refuse(fmt::format("node {} was removed from the cluster", hello.sender.value));
  if (!find(hello.sender) && !known(hello.sender))
    return refuse(
        fmt::format("node {} does not know node {}: check --cluster", identity_.node.value, hello.sender.value));
  if (identity_.founded() && directory_.incarnation_of(hello.sender) != hello.incarnation) {
    env_.trace.reached(Probe::wiped_node_refused);
    return refuse(
        fmt::format("node {} is known with another data directory; a wiped or replaced node cannot come back "
                    "under its old id, or the cluster could forget what it acknowledged: start it with an empty "
                    "directory and --join",
                    hello.sender.value));
  }
  if (identity_.founded() && hello.cluster && hello.cluster != identity_.cluster)
    return refuse(fmt::format("node {} belongs to another cluster", identity_.node.value));
  if (!identity_.founded() && !hello.cluster && hello.founding_settings != founding_settings_)
    return refuse(fmt::format(
        "node {} was started with another --cluster, --together, --shards or --copies: give all nodes the same",
        identity_.node.value));
  answer.accepted = true;
  return answer;
}

Result<void> Connections::serve(env::Stream& stream, const Handshakes::Accepted& peer, const Receive& receive) {
  const NodeId from = peer.hello.sender;
  note(peer.hello);
  liveness_.heard(from);
  // A peer that reconnects may leave its old connection half-open. The newest old one is read to its end. Older ones
  // are closed, so their number stays bounded.
  Link& link = *find(from);
  auto& streams = link.inbound;
  while (streams.size() >= 2) {
    streams.front()->close();
    streams.erase(streams.begin());
  }
  streams.push_back(&stream);
  struct Leave {
    std::vector<env::Stream*>& streams;
    env::Stream* stream;
    ~Leave() { std::erase(streams, stream); }
  } leave{streams, &stream};
  auto is_newest = [&] { return !streams.empty() && streams.back() == &stream; };

  std::string buffer;
  protocol::PeerFrameParser parser(peer.keys.connecting);
  size_t used = 0;
  size_t last_read = 0;
  for (;;) {
    const std::span<char> rest = std::span(buffer).subspan(used);
    auto step = run_cipher(env_, protocol::PeerFrameParser::whole_body_bytes(rest), [&] { return parser.next(rest); });
    if (step.progress == Progress::kError) {
      env_.trace.reached(Probe::changed_frame_refused);
      return std::unexpected(step.error);
    }
    if (step.progress == Progress::kDone) {
      // This node may have founded since judge() accepted the connection.
      if (identity_.founded() && peer.hello.cluster != identity_.cluster)
        return fail(ErrorCode::kRefused, "the node belongs to another cluster");
      if (!is_newest()) env_.trace.reached(Probe::old_connection_bytes_late);
      TRY(receive(step.type, step.body));
      used += step.consumed;
      continue;
    }
    if (used == buffer.size())
      reuse(buffer, limits::kKeptPeerBufferBytes);
    else
      buffer.erase(0, used);
    used = 0;
    Result<size_t> got =
        env::read_more(stream, buffer, std::max(step.need, std::min(2 * last_read, limits::kKeptPeerBufferBytes)));
    last_read = got.value_or(0);
    if (got.value_or(0) == 0 && is_newest()) peer_closed(link);
    if (TRY(std::move(got)) == 0) return {};
    keep(link);
    // Any bytes prove that the peer is alive: a long reply delays the pings behind it.
    if (is_newest()) liveness_.heard(from);
  }
}

// --- What other nodes said

void Connections::note(Link& link, ClusterId cluster, Incarnation incarnation) {
  link.cluster = cluster;
  if (link.incarnation == incarnation) return;
  link.incarnation = incarnation;
  news_.notify_all();
}

Incarnation Connections::known_incarnation(NodeId peer) const {
  const Link* link = find(peer);
  return link ? link->incarnation : Incarnation();
}

ClusterId Connections::known_cluster(NodeId peer) const {
  const Link* link = find(peer);
  return link ? link->cluster : ClusterId();
}

Result<void> Connections::wait_for_news() {
  if (!refusal_) news_.wait();
  if (refusal_) return std::unexpected(*refusal_);
  return {};
}

env::Address Connections::wait_for_refusal() {
  refused_at_.reset();
  news_.wait_until([this] { return refused_at_.has_value(); });
  return *refused_at_;
}

}  // namespace mneme::node
