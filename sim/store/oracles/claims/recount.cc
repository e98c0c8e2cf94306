#include "sim/store/oracles/claims/recount.h"

#include <fmt/format.h>

#include <algorithm>

namespace mneme {

namespace {

// What the node counts for the containers around an item.
constexpr size_t kAroundEntry = 64;
constexpr size_t kAroundReply = 96;
constexpr size_t kAroundScript = 512;
constexpr size_t kAroundSubscription = 256;

}  // namespace

Recount::Recount(const node::Server& node, Moment moment) : node_(node), tuning_(node.env.tuning), moment_(moment) {
  if (!node.ready) return;
  for (const auto& [group, replica] : node.replicas.all()) count_replica(*replica);
  count_cache(*node.storage.cache);
  count_files(node.storage.files);
  count_clients();
  count_peers();
}

void Recount::compare(std::string_view what, uint64_t counted, uint64_t truth) {
  if (counted == truth || finding_) return;
  finding_ = {"account", fmt::format("n{} counts {} {}, but has {}", node_.identity.node.value, counted, what, truth)};
}

void Recount::bound(std::string_view what, uint64_t amount, uint64_t most) {
  if (amount <= most || finding_) return;
  finding_ = {"resources",
              fmt::format("n{} has {} {}; the bound is {}", node_.identity.node.value, amount, what, most)};
}

void Recount::count_replica(const replica::Replica& replica) {
  const raft::Status& status = replica.raft().status();
  const raft::EntryLog& log = replica.raft().log();
  size_t uncommitted = 0, backlog = 0, pinned = 0;
  for (LogIndex index = status.commit.next(); index <= log.last() && status.role == raft::Role::kLeader;
       index = index.next())
    if (const raft::Entry& entry = log.at(index); entry.term == status.term && entry.kind == raft::EntryKind::kData)
      uncommitted += entry.payload_bytes();
  compare("uncommitted bytes", status.uncommitted_bytes, uncommitted);
  for (const raft::Entry& entry : replica.backlog_) backlog += entry.payload_bytes();
  compare("bytes of entries that are not applied", replica.backlog_bytes_, backlog);
  for (const auto& wanted : replica.look_ahead_.wanted_) {
    bound("keys pinned ahead before another entry", pinned, tuning_.look_ahead_keys - 1);
    pinned += wanted.demand->pinned_keys();
  }
  compare("keys pinned ahead", replica.look_ahead_.pinned_keys_, pinned);
  if (log.base().index <= replica.machine().applied()) count_applied_entries(replica);  // else a snapshot comes next
  count_sessions(replica.machine().sessions());
  count_scripts(replica.machine().scripts());
}

void Recount::count_applied_entries(const replica::Replica& replica) {
  const raft::EntryLog& log = replica.raft().log();
  const replica::Checkpointer& checkpointer = replica.checkpointer();
  size_t bytes = 0, covered = 0, covered_bytes = 0;
  for (LogIndex index = log.first(); index <= replica.machine().applied(); index = index.next(), ++items_) {
    bytes += log.at(index).payload_bytes() + kAroundEntry;
    if (index > checkpointer.index()) continue;
    ++covered;
    covered_bytes = bytes;
  }
  compare("applied entries", replica.raft().status().applied.value, replica.machine().applied().value);
  compare("bytes of applied entries", checkpointer.log_bytes(), bytes);
  bound("entries in memory that a checkpoint covers", covered, node_.config.keep_entries);
  bound("bytes of entries in memory that a checkpoint covers", covered_bytes, node_.config.checkpoint_log_bytes);
  if (!checkpointer.asked_ && !checkpointer.taking() && !replica.machine().waiting())
    bound("bytes of entries for which no checkpoint is planned", bytes - covered_bytes,
          node_.config.checkpoint_log_bytes - 1);
}

void Recount::count_sessions(const kv::SessionTable& sessions) {
  size_t bytes = 0, ordered = 0;
  uint64_t digest = 0;
  for (const auto& [id, session] : sessions.all()) {
    size_t kept = 0, largest = 0;
    for (const kv::KeptReplies& reply : session.kept) {
      kept += reply.replies.size() + kAroundReply;
      largest = std::max(largest, reply.replies.size() + kAroundReply);
    }
    compare("bytes of a session's replies", session.kept_bytes, kept);
    bound("replies in a session", session.kept.size(), tuning_.session_replies);
    bound("bytes of replies in a session, beside the largest", kept - largest, tuning_.session_bytes - 1);
    bytes += kv::kSessionBytes + kept;
    ordered += sessions.by_use_.count({session.last_used_ms, id});
    digest += kv::SessionTable::digest_of(id, session);
    items_ += 1 + session.kept.size();
  }
  compare("bytes of sessions", sessions.bytes_used(), bytes);
  compare("as the digest of sessions", sessions.digest(), digest);
  compare("sessions", sessions.by_use_.size(), sessions.size());
  compare("sessions with the right time of use", ordered, sessions.size());
  bound("sessions", sessions.size(), tuning_.max_sessions);
}

void Recount::count_scripts(const kv::ScriptTable& scripts) {
  size_t loaded = 0, evaluated = 0, evaluated_scripts = 0;
  for (const auto& [sha, script] : scripts.all()) {
    (script.order == 0 ? loaded : evaluated) += script.source->size() + kAroundScript;
    evaluated_scripts += script.order == 0 ? 0 : 1;
  }
  compare("bytes of scripts", scripts.bytes(), loaded + evaluated);
  bound("bytes of loaded scripts", loaded, tuning_.loaded_script_bytes);
  if (evaluated_scripts > 1) bound("bytes of scripts of EVAL", evaluated, tuning_.eval_script_bytes);
}

void Recount::count_clients() {
  size_t buffered = 0, unsent = 0, name_bytes = 0, message_bytes = 0, names = 0, listed = 0;
  for (const node::Buffers::Share* share : node_.memory.buffers.by_progress_) buffered += share->bytes_;
  compare("bytes of unfinished requests", node_.memory.buffers.bytes(), buffered);
  bound("bytes of unfinished requests", buffered, node_.config.max_buffered_bytes);
  for (const auto& [id, client] : node_.clients) {
    const node::Subscriber* subscriber = client->subscriber;
    if (!subscriber) continue;
    unsent += subscriber->unsent_bytes_;
    message_bytes += subscriber->messages_.size();
    bound("bytes of messages for a subscriber", subscriber->messages_.size(), tuning_.subscriber_bytes);
    names += subscriber->count_;
    for (const node::Topic topic : node::kTopics)
      for (const std::string& name : subscriber->names(topic)) name_bytes += 2 * name.size() + kAroundSubscription;
  }
  for (const node::Topic topic : node::kTopics)
    for (const auto& [name, subscribers] : node_.channels.subscriptions.of(topic)) listed += subscribers.size();
  compare("bytes of unsent replies", node_.memory.replies.unsent_bytes, unsent);
  compare("subscriptions", names, listed);
  compare("bytes of subscriptions", node_.channels.subscriptions.name_bytes_, name_bytes);
  compare("bytes of messages", node_.channels.subscriptions.message_bytes_, message_bytes);
  bound("bytes of subscriptions", name_bytes, tuning_.subscription_bytes);
  bound("connections above the limit of clients", node_.clients.unplaced(), tuning_.unplaced_connections);
  items_ += node_.clients.size();
}

void Recount::count_peers() {
  constexpr size_t kInboundConnections = 2;  // the newest, and the one before it
  size_t bytes = 0;
  for (const auto& received : node_.map.received_) bytes += received.change->size();
  compare("bytes of changes of the shard map", node_.map.received_bytes_, bytes);
  bound("bytes of changes of the shard map", bytes, tuning_.map_change_bytes);
  bound("earlier shard maps", node_.map.earlier_.size(), tuning_.earlier_maps);
  bound("incoming snapshots", node_.peers.snapshots.receiving_, tuning_.snapshot_transfers);
  for (const auto& link : node_.peers.connections.links())
    bound("control connections from one peer", link->inbound.size(), kInboundConnections);
}

}  // namespace mneme
