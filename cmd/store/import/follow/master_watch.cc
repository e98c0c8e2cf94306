#include "cmd/store/import/follow/master_watch.h"

#include "cmd/common/messages.h"
#include "cmd/store/import/replayer.h"
#include "core/fiber/scope.h"

namespace mneme::cmd::importing {

namespace {

constexpr Duration kSampleInterval = 50ms;
constexpr Duration kProbeInterval = 200ms;
constexpr Duration kProbeTimeout = 2s;
constexpr size_t kMaxPeers = 16;

// Returns `usual` if the server does not tell the setting.
Result<int64_t> setting_of(Connection& server, std::string_view name, int64_t usual) {
  Commands command;
  command.add({"CONFIG", "GET", name});
  const protocol::Reply reply = TRY(server.exchange(command)).front();
  return reply.elements.size() == 2 ? parse_integer(reply.elements[1].text).value_or(usual) : usual;
}

// A server without replicas refuses FAILOVER. With the import as its only one, it would pause its writers for ever.
void abort_failover(Connection& server) {
  const bool is_aborted = server.call({"FAILOVER", "ABORT"}).has_value();
  show_progress("");
  warn(std::string("the source has got FAILOVER, but has no replica that could take over; ") +
       (is_aborted ? "the import has aborted the failover" : "its writers wait until you send FAILOVER ABORT"));
}

}  // namespace

MasterWatch::MasterWatch(const Job& job, const Source& source, Master master, const Position& applied,
                         std::vector<env::Address>& peers)
    : job_(job),
      source_(source),
      master_(std::move(master)),
      applied_(applied),
      peers_(peers),
      quiet_since_(job.clock.now()) {}

Result<void> MasterWatch::run() {
  return fiber::with_scope(job_.scheduler, [this](fiber::Scope& scope) -> Result<void> {
    scope.spawn_daemon("rivals", [this] {
      for (;; job_.clock.sleep_for(job_.scheduler, kProbeInterval)) look_for_rivals();
    });
    for (;; job_.clock.sleep_for(job_.scheduler, kProbeInterval)) {
      Result<void> ended = keep_sampling();
      if (!ended && ended.error().code == kLostTrack) return ended;
      failure_ = ended ? "the source has a new master" : ended.error().message;
      blocker_.clear();
    }
  });
}

Result<void> MasterWatch::keep_sampling() {
  const env::Address address = master_.address;
  Connection server = TRY(source_.log_in(address));
  for (; address == master_.address; job_.clock.sleep_for(job_.scheduler, kSampleInterval)) TRY(sample(server));
  return {};
}

Result<void> MasterWatch::sample() {
  Connection server = TRY(source_.log_in(master_.address));
  return sample(server);
}

// The slots are read after the offset, so no deletion of a moved key counts as progress.
Result<void> MasterWatch::sample(Connection& server) {
  const Instant asked_at = job_.clock.now();
  ServerState state = ServerState::parse(TRY(info_of(server)));
  std::string failure;
  if (!master_.slots.empty()) {
    if (has_other_slots(TRY(server.call({"CLUSTER", "NODES"})).text, master_.slots)) return slots_have_moved();
    if (const auto info = server.call({"CLUSTER", "INFO"}); info && info->text.contains("cluster_state:fail"))
      failure = "the source's cluster is down";
  }
  const bool had_doubt = !doubt().empty();
  const ServerState before = std::exchange(state_, std::move(state));
  failure_ = failure;
  if (!began_on_replica_) began_on_replica_ = state_.master.has_value();
  for (const ServerState::Replica& replica : state_.replicas) remember(replica.address);
  // The counter of changes tells a client's DEL from an expiry, which a master does not count.
  if (had_doubt || (!state_.master && state_.changes != before.changes)) quiet_since_ = job_.clock.now();
  if (state_.history != before.history) offsets_.clear();
  if (state_.history == applied_.history) offsets_.emplace_back(asked_at, state_.offset);
  note_progress(false);
  if (state_.is_failing_over && !before.is_failing_over && !before.history.empty() && !state_.master &&
      state_.replicas.empty() && before.replicas.empty())
    abort_failover(server);
  blocker_ = TRY(find_blocker(server));
  return {};
}

// The import acknowledges no offset, so WAIT and FAILOVER ignore it. But a shutdown and min-replicas-to-write count
// every replica.
Result<std::string> MasterWatch::find_blocker(Connection& server) const {
  if (state_.is_shutting_down && state_.offset <= applied_.offset) return "the source is shutting down";
  if (!state_.needs_replicas || state_.master) return "";
  const int64_t needed = TRY(setting_of(server, "min-replicas-to-write", 1));
  const int64_t max_lag_s = TRY(setting_of(server, "min-replicas-max-lag", 10));
  const auto good = std::ranges::count_if(state_.replicas, [&](const auto& one) { return one.silent_s <= max_lag_s; });
  return good + 1 == needed ? "the source lacks a replica for min-replicas-to-write, and would count the import" : "";
}

std::string MasterWatch::doubt() const {
  if (!failure_.empty()) return failure_;
  if (!rivals_.empty()) return rivals_.begin()->second;
  if (state_.is_failing_over || (state_.master && !master_.slots.empty())) return "the source is failing over";
  return state_.has_lost_master ? "the source is a replica that has lost its master" : blocker_;
}

void MasterWatch::note_progress(bool has_client_write) {
  if (has_client_write) quiet_since_ = job_.clock.now();
  if (state_.history != applied_.history) return;
  for (; !offsets_.empty() && offsets_.front().second <= applied_.offset; offsets_.pop_front())
    current_at_ = offsets_.front().first;
  if (offsets_.empty()) current_changes_ = state_.changes;
}

uint64_t MasterWatch::count_late_changes() const {
  const Result<ServerState> now = probe(master_.address);
  return now && !now->master && now->changes > current_changes_ ? now->changes - current_changes_ : 0;
}

void MasterWatch::remember(const env::Address& peer) {
  if (std::ranges::count(peers_, peer) != 0) return;
  peers_.insert(peers_.begin(), peer);
  if (peers_.size() > kMaxPeers) peers_.pop_back();
}

Result<ServerState> MasterWatch::probe(const env::Address& address) const {
  return fiber::with_deadline(job_.scheduler, job_.clock.timers(), job_.clock.now() + kProbeTimeout,
                              [&]() -> Result<ServerState> {
                                Connection server = TRY(source_.log_in(address));
                                return ServerState::parse(TRY(info_of(server)));
                              });
}

// Sentinel promotes a replica some seconds before it tells the old master.
void MasterWatch::look_for_rivals() {
  std::erase_if(rivals_, [this](const auto& one) { return std::ranges::count(peers_, one.first) == 0; });
  for (const env::Address& peer : std::vector(peers_)) {
    const auto replica = std::ranges::find(state_.replicas, peer, &ServerState::Replica::address);
    const bool is_in_step = peer == master_.address || (replica != state_.replicas.end() && replica->silent_s <= 1);
    const Result<ServerState> other = is_in_step ? Result<ServerState>(state_) : probe(peer);
    const std::string name = env::to_string(peer);
    // A server of a cluster may have become the master of other slots.
    if (other && !other->master && other->history != state_.history &&
        (master_.slots.empty() || other->former_history == state_.history))
      rivals_[peer] = name + " had the source's data, and is a master now, too; if that is intended, use --finish";
    else if (!other && other.error().code == ErrorCode::kRefused)
      rivals_[peer] = "a replica has left the source, and may be a master now, but " + other.error().message;
    else if (other || other.error().code != ErrorCode::kTimeout)
      rivals_.erase(peer);
  }
}

// An announced address may lead to another server from here, so servers are recognised only by their replication ids.
env::Address MasterWatch::find_successor() {
  const Result<ServerState> old = probe(master_.address);
  const std::string history = applied_.history.empty() ? state_.history : applied_.history;
  if (old && !old->master &&
      (old->history == history || (old->former_history == history && old->offset >= applied_.offset)))
    return master_.address;
  remember(master_.address);
  if (old && old->master) remember(*old->master);
  for (const env::Address& peer : std::vector(peers_)) {
    if (peer == master_.address) continue;
    const Result<ServerState> other = probe(peer);
    if (other && !other->master && (other->former_history == history || (old && other->history == old->history)))
      return peer;
  }
  return master_.address;
}

Result<void> MasterWatch::find_master() {
  if (master_.slots.empty()) {
    if (began_on_replica_ != true) master_.address = find_successor();
    return {};
  }
  const SourceState state = TRY(source_.survey(master_.peers));
  const auto same = std::ranges::find(state.masters, master_.slots, &Master::slots);
  if (same == state.masters.end()) return slots_have_moved();
  master_ = *same;
  return {};
}

}  // namespace mneme::cmd::importing
