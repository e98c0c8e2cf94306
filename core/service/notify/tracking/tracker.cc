#include "core/service/notify/tracking/tracker.h"

#include <algorithm>

#include "core/base/chance.h"
#include "core/base/hash.h"
#include "core/fiber/scope.h"
#include "core/kv/effects/script_reads.h"
#include "core/kv/executor/blocker.h"
#include "core/protocol/reply.h"
#include "core/replica/observer.h"
#include "core/service/clients/client.h"

namespace mneme::node {

namespace {

constexpr size_t kBytesOfTrackedText = 128;  // The overhead beside the text: a node of a tree, with a string and a set.
constexpr size_t kBytesOfTrackingClient = 48;

// For a client that speaks RESP3, or else for a subscriber. `keys`: a canonical array, or a null for all keys.
void push_invalidation(const Client& to, std::string_view keys) {
  std::string message;
  protocol::put_push(message, to.protocol == 3 ? 2 : 3);
  if (to.protocol != 3) protocol::put_bulk(message, "message");
  protocol::put_bulk(message, to.protocol == 3 ? "invalidate" : "__redis__:invalidate");
  to.subscriber->push(message.append(keys));
}

// One message for each prefix, or without prefixes for each key.
void push_changed_keys(const Client& to, const Tracking& tracking) {
  for (auto next = tracking.changed_keys.begin(); next != tracking.changed_keys.end();) {
    auto end = std::next(next);
    if (const auto after = tracking.mode.prefixes.upper_bound(*next); after != tracking.mode.prefixes.begin())
      while (end != tracking.changed_keys.end() && end->starts_with(*std::prev(after))) ++end;
    std::string keys;
    protocol::put_array(keys, static_cast<size_t>(std::distance(next, end)));
    while (next != end) protocol::put_bulk(keys, *next++);
    push_invalidation(to, keys);
  }
}

bool may_read_somewhere(const acl::User& user, std::string_view key, size_t databases) {
  for (size_t database = 0; database < databases; ++database)
    if (user.permissions.allows_reading(key, static_cast<uint8_t>(database))) return true;
  return false;
}

}  // namespace

Tracker::Tracker(Env& env, const Config& config, const Identity& identity, const MapCache& map,
                 const replica::ReplicaTable& replicas, replica::Storage& storage, Router& router,
                 const ClientTable& clients)
    : env_(env),
      map_(map),
      announcer_(storage.announcer),
      untold_bytes_(storage.account, replica::Consumer::kTracking),
      clients_(clients),
      feeds_(env, map, replicas, router, listener_for(config, identity)),
      woken_(env.scheduler),
      wanted_(env.scheduler),
      polled_(env.scheduler) {
  storage.account.watch(replica::Consumer::kTracking, [this, &replicas] {
    size_t all = bytes();
    for (const auto& [group, replica] : replicas.all()) all += replica->machine().store().recent_changes.bytes();
    return all;
  });
  announcer_.on_recent_changes = [this] {
    has_changes_ = true;
    if (!by_client_.empty()) woken_.notify_one();
  };
}

ChangeFeeds::Listener Tracker::listener_for(const Config& config, const Identity& identity) {
  const auto take = [this, &config, &identity](const kv::ChangeList::Change* change) {
    if (config.observer != nullptr) config.observer->change_reported(identity.node, change);
    if (change != nullptr)
      note_change(*change);
    else
      drop_all(/*has_changed=*/false);
  };
  return {.changed = [take](const kv::ChangeList::Change& change) { take(&change); },
          .lost = [take] { take(nullptr); }};
}

// A poll may take long, so another fiber watches the time.
void Tracker::run() {
  (void)fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
    scope.spawn("changes", [this] { keep_polling(); });
    for (;;) {
      woken_.wait_until([this] { return !by_client_.empty(); });
      woken_.wait_until(env_.clock.timers(), overdue_at(), [this] { return has_changes_; });
      catch_up();
      tell_clients();
    }
  });
}

void Tracker::keep_polling() {
  for (;;) {
    wanted_.wait_until([this] { return !by_client_.empty() || starting_ > 0; });
    const Duration pause = feeds_.poll();
    tell_clients();
    polled_.notify_all();
    env_.clock.sleep_for(env_.scheduler, pause);
  }
}

Instant Tracker::overdue_at() const {
  return std::max(feeds_.confirmed_at().value_or(dropped_at_), dropped_at_) + kBound;
}

void Tracker::catch_up() {
  if (has_changes_) {
    has_changes_ = false;
    feeds_.follow_replicas();
  }
  if (env_.clock.now() < overdue_at()) return;
  env_.trace.reached(Probe::caches_dropped_for_silence);
  drop_all(/*has_changed=*/false);
}

// --- Clients

bool Tracker::turn_on(Client& client, TrackingMode mode) {
  // The first poll finds that changes are lost. A client that has cached nothing yet need not hear of that.
  if (const Instant now = env_.clock.now(); by_client_.empty()) {
    ++starting_;
    const fiber::Finally end(env_.scheduler, [this] { --starting_; });
    wanted_.notify_one();
    polled_.wait_until(env_.clock.timers(), now + kBound, [&] { return feeds_.confirmed_at() >= now - kBound / 2; });
  }
  size_t added_bytes = 0;
  for (const std::string& prefix : mode.prefixes) added_bytes += 2 * (kBytesOfTrackedText + prefix.size());
  if (prefix_bytes_ + added_bytes > env_.tuning.tracked_bytes) return false;
  catch_up();
  tell_clients();

  Tracking& tracking = by_client_[client.id];
  client.tracking = &tracking;
  for (const std::string& prefix : mode.prefixes)
    if (prefixes_[prefix].insert(client.id).second) prefix_bytes_ += 2 * (kBytesOfTrackedText + prefix.size());
  mode.prefixes.merge(tracking.mode.prefixes);
  tracking.writer =
      mode.skips_own_writes ? env_.random.draw(named_site("writers of caches"), client.id, client.commands) : 0;
  tracking.mode = std::move(mode);
  tracking.has_lost_target = false;
  woken_.notify_one();
  wanted_.notify_one();
  return true;
}

void Tracker::turn_off(Client& client) {
  Tracking* tracking = std::exchange(client.tracking, nullptr);
  if (tracking == nullptr) return;
  for (const std::string& prefix : tracking->mode.prefixes) {
    const auto listed = prefixes_.find(prefix);
    listed->second.erase(client.id);
    if (listed->second.empty()) prefixes_.erase(listed);
    prefix_bytes_ -= 2 * (kBytesOfTrackedText + prefix.size());
  }
  forget_keys(*tracking);
  by_client_.erase(client.id);
  untold_.erase(client.id);
  if (!by_client_.empty()) return;
  keys_.clear();
  key_bytes_ = 0;
}

// The keys are noted before the read, so no later write can be missed. The declared keys of a script count as
// read.
void Tracker::before_request(Client& client, replica::Request& request) {
  Tracking& tracking = *client.tracking;
  const kv::CommandSpec& spec = *request.spec;
  if (!spec.is(kv::kRead) && !spec.is(kv::kScript)) return;
  if (!tracking.is_reading && has_changes_) {  // earlier writes do not concern this read
    catch_up();
    tell_clients();
  }
  if (!tracking.is_reading) {
    tracking.is_reading = true;
    tracking.changes_before_read = changes_;
  }
  const bool is_exception = tracking.exception_since != 0;
  if (tracking.mode.broadcasts || (tracking.mode.opts_in ? !is_exception : is_exception)) return;
  tracking.may_have_keys = true;
  kv::for_each_key(spec, request.args(), [&](std::string_view key) { track(client.id, key); });
  // A session may repeat an old reply, which also cannot list a script's undeclared keys. So it must not be cached.
  if (request.meta.session) return drop_all_of(client.id);
  if (spec.is(kv::kScript)) request.meta.flags |= kv::kReportsReads;
}

uint64_t& Tracker::last_change_of(std::string_view key) { return last_changes_[xxh3(key) % last_changes_.size()]; }

void Tracker::track_reads_of(replica::Request& script, uint64_t client) {
  const std::optional<std::vector<std::string>> keys = kv::take_script_reads(script.text);
  Tracking& tracking = by_client_.at(client);
  if (!keys || (!keys->empty() && last_drop_ > tracking.changes_before_read)) return drop_all_of(client);
  for (const std::string& key : *keys) {
    if (last_change_of(key) > tracking.changes_before_read)
      note_key(client, key);
    else
      track(client, key);
  }
}

// Waits until the feeds have reported the client's own writes. With BCAST, an invalidation cannot be sent ahead,
// because the feeds would repeat it. And the keys of a cross-shard transaction change after its reply, even on a node
// that is alone.
void Tracker::await_own_writes(const Client& client, std::span<replica::Request* const> requests) {
  const TrackingMode& mode = client.tracking->mode;
  if (mode.skips_own_writes) return;
  std::set<GroupId> groups;
  bool may_have_crossed = false;
  for (const replica::Request* request : requests) {
    if (!request->spec->is(kv::kWrite) || request->outcome != replica::Outcome::kDone) continue;
    may_have_crossed |= request->was_coordinated;
    if (feeds_.has_no_lag() || !mode.broadcasts) continue;
    if (request->spec->is(kv::kScript)) groups.insert(map_.map().owner_of(request->slot));
    if (kv::concerns_all_keys(*request->spec))
      for (const auto& [group, shard] : map_.map().shards())
        if (!shard.slots.empty()) groups.insert(group);
    kv::for_each_key(*request->spec, request->args(), [&](std::string_view key) {
      const auto after = mode.prefixes.upper_bound(key);
      if (after != mode.prefixes.begin() && key.starts_with(*std::prev(after)))
        groups.insert(map_.map().owner_of_key(key));
    });
  }
  if (may_have_crossed && feeds_.has_no_lag()) groups = feeds_.shards_with_locks();
  if (!groups.empty() && !feeds_.catch_up_with(groups)) drop_all_of(client.id);
}

// A client must not find its old value in its cache after its own write, so that invalidation does not wait for the
// next poll.
void Tracker::after_requests(Client& client, std::span<replica::Request* const> requests) {
  Tracking& tracking = *client.tracking;
  for (replica::Request* request : requests)
    if ((request->meta.flags & kv::kReportsReads) != 0) track_reads_of(*request, client.id);
  await_own_writes(client, requests);
  has_changes_ |= feeds_.has_no_lag();  // a replica that does not record its changes announces none
  catch_up();
  for (const replica::Request* request : feeds_.has_no_lag() ? requests.first(0) : requests) {
    if (!request->spec->is(kv::kWrite) || request->spec->is(kv::kInternal) || tracking.mode.skips_own_writes) continue;
    kv::for_each_key(*request->spec, request->args(), [&](std::string_view key) {
      const auto tracked = keys_.find(key);
      if (tracked != keys_.end() && tracked->second.contains(client.id)) invalidate(tracked, 0);
    });
  }
  tracking.is_reading = false;
  if (tracking.must_drop_all || !tracking.changed_keys.empty()) untold_.insert(client.id);
  tell_clients();
}

// --- The table

void Tracker::track(uint64_t client, std::string_view key) {
  auto tracked = keys_.lower_bound(key);
  if (tracked == keys_.end() || tracked->first != key) {
    tracked = keys_.emplace_hint(tracked, key, std::set<uint64_t>());
    key_bytes_ += kBytesOfTrackedText + key.size();
  }
  key_bytes_ += tracked->second.insert(client).second ? kBytesOfTrackingClient : 0;
  evict(key);  // the neighbours of the newest key are as good a choice as any
}

void Tracker::set_max_keys(uint64_t count) {
  max_keys_ = count;
  evict({});
  tell_clients();
}

size_t Tracker::items() const {
  size_t count = 0;
  for (const auto& [key, clients] : keys_) count += clients.size();
  return count;
}

void Tracker::evict(std::string_view after) {
  const auto is_full = [this] {
    return bytes() > env_.tuning.tracked_bytes || (max_keys_ != 0 && keys_.size() > max_keys_);
  };
  if (!is_full()) return;
  for (auto next = keys_.upper_bound(after); is_full() && !keys_.empty();) {
    env_.trace.reached(Probe::tracked_key_evicted);
    if (next == keys_.end()) next = keys_.begin();
    invalidate(next++, 0);
  }
}

// A client that skips its own write keeps tracking the key, because it may cache the value that it has written.
void Tracker::invalidate(ClientsByText::iterator tracked, uint64_t writer) {
  key_bytes_ -= kBytesOfTrackingClient * std::erase_if(tracked->second, [&](uint64_t client) {
                  const auto tracking = by_client_.find(client);
                  if (tracking == by_client_.end() || tracking->second.mode.broadcasts) return true;
                  if (writer != 0 && tracking->second.writer == writer) return false;
                  note_key(client, tracked->first);
                  return true;
                });
  if (!tracked->second.empty()) return;
  key_bytes_ -= kBytesOfTrackedText + tracked->first.size();
  keys_.erase(tracked);
}

void Tracker::note_change(const kv::ChangeList::Change& change) {
  if (!change.key) return drop_all(/*has_changed=*/true);
  const std::string_view key = *change.key;
  last_change_of(key) = ++changes_;
  if (const auto tracked = keys_.find(key); tracked != keys_.end()) invalidate(tracked, change.writer);
  // Each step finds the next shorter prefix of the key, or else shortens the text that is searched.
  for (std::string_view text = key; !prefixes_.empty();) {
    auto found = prefixes_.upper_bound(text);
    if (found == prefixes_.begin()) return;
    const std::string& prefix = (--found)->first;
    const auto common = static_cast<size_t>(std::ranges::mismatch(prefix, text).in1 - prefix.begin());
    text = text.substr(0, common);
    if (common < prefix.size()) continue;
    for (const uint64_t client : found->second) {
      const acl::User& user = *clients_.find(client)->login.user;
      const bool is_own = change.writer != 0 && by_client_.at(client).writer == change.writer;
      if (is_own) continue;
      if (!user.is_restricted() || user.permissions.allows_reading(key, change.database))
        note_key(client, key);
      else if (!change.database && may_read_somewhere(user, key, map_.map().settings().databases))
        drop_all_of(client);
    }
    if (text.empty()) return;
    text.remove_suffix(1);
  }
}

void Tracker::note_key(uint64_t client, std::string_view key) {
  Tracking& tracking = by_client_.at(client);
  untold_.insert(client);
  if (tracking.must_drop_all || !tracking.changed_keys.emplace(key).second) return;
  const size_t bytes = kBytesOfTrackedText + key.size();
  if (tracking.changed_bytes + bytes > 2 * env_.tuning.recent_change_bytes ||
      !untold_bytes_.try_resize(untold_bytes_.bytes() + bytes))
    return drop_all_of(client);
  tracking.changed_bytes += bytes;
}

void Tracker::forget_keys(Tracking& tracking) {
  tracking.changed_keys.clear();
  untold_bytes_.resize(untold_bytes_.bytes() - std::exchange(tracking.changed_bytes, 0));
}

void Tracker::drop_all_of(uint64_t client) {
  Tracking& tracking = by_client_.at(client);
  forget_keys(tracking);
  tracking.must_drop_all = true;
  untold_.insert(client);
}

// `has_changed` means that a database was replaced. Redis then tells even the clients without keys.
void Tracker::drop_all(bool has_changed) {
  dropped_at_ = env_.clock.now();
  last_drop_ = ++changes_;
  keys_.clear();
  key_bytes_ = 0;
  for (auto& [client, tracking] : by_client_) {
    const bool may_have_keys = std::exchange(tracking.may_have_keys, false);
    if (!may_have_keys && !has_changed && !tracking.mode.broadcasts) continue;
    drop_all_of(client);
  }
}

// --- Messages

void Tracker::tell_clients() {
  for (const uint64_t id : std::exchange(untold_, {}))
    if (Client* client = clients_.find(id); !client->tracking->is_reading) tell(*client);
}

void Tracker::tell(Client& client) {
  Tracking& tracking = *client.tracking;
  const Client* to = tracking.mode.target != 0 ? clients_.find(tracking.mode.target) : &client;
  if (to == nullptr || to->subscriber == nullptr) {
    tracking.has_lost_target = true;
    std::string message;
    protocol::put_push(message, 2);
    protocol::put_bulk(message, "tracking-redir-broken");
    protocol::put_integer(message, static_cast<int64_t>(tracking.mode.target));
    if (client.protocol == 3) client.subscriber->push(message);
  } else if (to->protocol == 3 || (tracking.mode.target != 0 && to->is_subscribed())) {
    if (tracking.must_drop_all)
      push_invalidation(*to, "_\r\n");
    else
      push_changed_keys(*to, tracking);
  }
  forget_keys(tracking);
  tracking.must_drop_all = false;
}

}  // namespace mneme::node
