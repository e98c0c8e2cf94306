#include "sim/store/clients/mixer/witnesses.h"

#include <fmt/ranges.h>

#include "core/store/probes.h"
#include "sim/store/model/event_ledger.h"

namespace mneme::sim {

namespace {

using types::Effect;

// The removal of an expired key waits for a timer, and may need slow reads.
constexpr Duration kLongestSweep = 30s;

std::string described(const Effect& effect) {
  return effect.event.empty() ? "a flush or SWAPDB" : "'" + effect.event + "'";
}

class KeyWatcher final : public Witness {
 public:
  KeyWatcher(const Scene& scene, Caller watcher) : scene_(scene), watcher_(std::move(watcher)) {}

  Result<void> begin() {
    for (uint64_t left = 1 + generator_.below(2); left > 0; --left) {
      const Words select = generator_.words_of("SELECT (<home>|<database>)");
      TRY(watcher_.call(select));
      TRY(watcher_.call(generator_.words_of("WATCH [<tag>absent] <key> [<tag>absent]", key_)));
      existed_[std::stoll(select[1])] = scene_.judge.model.has(std::stoll(select[1]), key_);
    }
    return {};
  }

  Result<void> check(const types::Effects& effects) override {
    // Cluster version 3 misses a key that one unit creates and deletes. All versions miss one that SWAPDB has brought
    // and that is gone again (GUARANTEES.md).
    const bool misses_visits = effects.has_replaced_database || generator_.server().release != types::kCurrent;
    const auto change = std::ranges::find_if(effects.all, [&](const Effect& one) {
      return one.changes_key && one.key == key_ && existed_.contains(one.database) &&
             (!misses_visits || existed_[one.database] || scene_.judge.model.has(one.database, key_));
    });
    if (change == effects.all.end()) return generator_.below(4) == 0 ? check_idle_command() : Result<void>();
    if (generator_.below(4) == 0) TRY(watcher_.call({"WATCH", key_}));  // must not forget the change
    // A transaction that only reads takes another path than one that writes.
    if (is_null(TRY(watcher_.transact({generator_.words_of("(EXISTS|DEL) <tag>absent")})))) return {};
    return corrupt("EXEC ignores a change of the watched {} by {}\n{}", key_, described(*change),
                   scene_.judge.history_of(key_));
  }

 private:
  // A split, a flush or an eviction may abort a transaction, too, but not again and again.
  Result<void> check_idle_command() {
    constexpr int kAttempts = 6;
    const std::string key = generator_.tag() + "watched";
    const Words idle = generator_.words_of(
        "(SADD <key> a|SREM <key> b|PERSIST <key>|EXPIRE <key> 9 XX|SETNX <key> a|SET <key> a NX|LPUSH <key> a)", key);
    TRY(watcher_.call({"UNWATCH"}));
    TRY(watcher_.call({"SELECT", kUnmodelledDatabase}));
    bool has_aborted = true;
    for (int attempt = 0; attempt < kAttempts && has_aborted; ++attempt) {
      if (attempt > 0) sleep_for(scene_.env, 500ms);
      TRY(watcher_.call({"SADD", key, "a"}));
      TRY(watcher_.call({"WATCH", key}));
      TRY(watcher_.call(idle, {.error = "WRONGTYPE"}));
      has_aborted = is_null(TRY(watcher_.transact({{"DEL", key}})));
    }
    return demand(!has_aborted, "{} has no effect, but aborts a transaction", shown_command(idle));
  }

  const Scene& scene_;
  types::Generator& generator_ = scene_.generator;
  Caller watcher_;
  const std::string key_ = generator_.words_of("<key>")[0];
  std::map<int64_t, bool> existed_;  // Whether the key existed at WATCH, indexed by database.
};

// Subscribes `listener` to invalidations, and returns a form of the command that sends them there.
Result<std::string> redirect_to(Caller& listener) {
  const int64_t id = TRY(listener.call({"CLIENT", "ID"})).integer;
  TRY(listener.call({"SUBSCRIBE", "__redis__:invalidate"}));
  return fmt::format("CLIENT TRACKING ON REDIRECT {} [NOLOOP] ", id);
}

// Sends the CLIENT TRACKING command `on`. Returns false if the node has no room for a prefix.
Result<bool> begin_tracking(Caller& reader, Caller& listener, const Words& on) {
  const Result<protocol::Reply> reply = reader.call(on, {.error = "OOM"});
  // The error is no violation if the listener's connection has failed.
  if (is_corrupt(reply)) TRY(listener.call({"PING"}));
  if (!reply) return std::unexpected(reply.error());
  return !is_error(*reply);
}

class KeyCache final : public Witness {
 public:
  KeyCache(const Scene& scene, Caller reader) : scene_(scene), own_(std::move(reader)), reader_(*own_) {}
  KeyCache(const Scene& scene, Caller* writer, bool is_limited)
      : scene_(scene), reader_(*writer), is_limited_(is_limited) {}

  Result<void> begin() {
    types::Generator& generator = scene_.generator;
    TRY(reader_.call({"PING"}));  // Proves that the node has not restarted since the reader connected.
    listener_.emplace(TRY(scene_.connect()));
    on_ = generator.words_of(TRY(redirect_to(*listener_)) +
                             "(||OPTIN|OPTOUT|BCAST PREFIX (<tag>|<own key> [PREFIX <tag>a]))");
    is_on_ = TRY(begin_tracking(reader_, *listener_, on_));
    if (!is_on_) return {};
    std::ranges::copy_if(on_, std::back_inserter(prefixes_), [&](const auto& word) { return is_key(word); });
    if (!prefixes_.empty()) return {};
    for (uint64_t left = 1 + generator.below(4); left > 0; --left) {
      const bool opts_in = on_.back() == "OPTIN",
                 is_exception = on_.back().starts_with("OPT") && generator.below(2) == 0;
      if (is_exception) TRY(reader_.call({"CLIENT", "CACHING", opts_in ? "YES" : "NO"}));
      const Words read = generator.draw_one(types::kReads);
      if (TRY(reader_.call(read, {.error = ""})).text.starts_with("NOPERM")) continue;
      for (const std::string& word : read)
        if (is_key(word) && is_exception == opts_in) read_.insert(word);
    }
    return {};
  }

  // A node holds invalidations back while their client waits for replies.
  Result<void> meanwhile() override {
    if (is_writer() || scene_.generator.below(2) == 0) return {};
    const std::string& key = *read_.insert(scene_.generator.tag() + "absent").first;
    unanswered_ += 2;
    return reader_.send({Words{"GET", key}, Words{"DEL", key}});
  }

  Result<void> check(const types::Effects& effects) override {
    for (; unanswered_ > 0; --unanswered_) TRY(reader_.receive("GET or DEL", {}));
    TRY(await_invalidations(effects.all));
    if (!is_on_) return {};
    TRY(check_own_write());
    return check_race();
  }

 private:
  // Faults slow clocks down, so the node's own uptime measures the second.
  Result<void> await_invalidations(std::span<const Effect> effects) {
    const int64_t began_s = TRY(uptime_s(reader_));
    for (Duration pause = 10ms;; pause = std::min<Duration>(4 * pause, 500ms)) {
      const int64_t waited_s = pause == 10ms ? 0 : TRY(uptime_s(reader_)) - began_s;
      TRY(take_invalidations());
      const auto stale = std::ranges::find_if(effects, [&](const Effect& one) {
        const bool is_own = is_writer() && skips_own_writes() && !(one.is_by_time && !prefixes_.empty());
        return one.changes_key && !is_own && is_cached(one.key) && !invalidated_.contains(one.key);
      });
      if (has_dropped_all_ || stale == effects.end()) return {};
      if (waited_s >= (stale->is_by_time ? kLongestSweep / 1s : 2))
        return corrupt("a client still caches {} over a second after {}\n{}", stale->key, described(*stale),
                       scene_.judge.history_of(stale->key));
      sleep_for(scene_.env, pause);
    }
  }

  // A read, perhaps by a script that does not declare its key, races with another client's write.
  Result<void> check_race() {
    types::Generator& generator = scene_.generator;
    if (!prefixes_.empty() || generator.server().has_memory_limit || generator.below(2) == 0) return {};
    const std::string& key = *read_.insert(generator.tag() + "raced").first;
    read_.insert(generator.tag() + "script");
    Caller other = TRY(scene_.connect());
    for (Caller* caller : {&reader_, &other}) TRY(caller->call({"SELECT", kUnmodelledDatabase}));
    TRY(take_invalidations());
    has_dropped_all_ = false;
    invalidated_.clear();
    if (on_.back() == "OPTIN") TRY(reader_.call({"CLIENT", "CACHING", "YES"}));
    TRY(reader_.send(
        {generator.words_of("GET <key>|(EVAL|EVAL_RO) `return\tredis.call('GET',ARGV[1])` 1 <tag>script <key>|"
                            "EVAL `redis.call('DEL',KEYS[1])return\tredis.call('GET',ARGV[1])` 1 <tag>script <key>",
                            key)}));
    const int64_t written = TRY(other.call({"INCR", key})).integer;
    const protocol::Reply seen = TRY(reader_.receive("GET", {}));
    if (static_cast<int64_t>(leading_number(seen.text)) >= written) return {};
    const Effect change{.key = key, .event = "incrby"};
    return await_invalidations({&change, 1});
  }

  bool is_key(const std::string& word) const { return word.starts_with(scene_.generator.tag()); }
  bool is_writer() const { return !own_; }
  bool skips_own_writes() const { return std::ranges::count(on_, "NOLOOP") > 0; }
  bool may_read(const std::string& key) const { return !is_limited_ || !types::is_forbidden({key}); }
  bool is_cached(const std::string& key) const {
    if (!may_read(key)) return false;
    return read_.contains(key) || std::ranges::any_of(prefixes_, [&](const auto& one) { return key.starts_with(one); });
  }

  Result<void> check_own_write() {
    // In a cluster the key is new, because a node may be late with an earlier write.
    const std::string key =
        scene_.generator.tag() + (scene_.generator.server().is_private ? "also" : fmt::format("also{}", reader_.id()));
    if (prefixes_.empty()) read_.insert(key);
    if (!is_cached(key) || scene_.generator.below(2) == 0) return {};
    TRY(reader_.call({"SELECT", kUnmodelledDatabase}));
    TRY(take_invalidations());
    has_dropped_all_ = false;
    invalidated_.clear();
    // A full table invalidates any key, and so may eviction.
    const bool is_exact = scene_.env.tuning.tracked_bytes == kRealTuning.tracked_bytes &&
                          (scene_.generator.server().is_private || !scene_.generator.server().has_memory_limit);
    const Words read_elsewhere{"EXISTS", *read_.insert(scene_.generator.tag() + "absent").first};
    if (on_.back() == "OPTIN") TRY(reader_.call({"CLIENT", "CACHING", "YES"}));
    TRY(reader_.call(scene_.generator.words_of("GET <key>|XREAD BLOCK 1 STREAMS <key> 0", key),
                     {.error = "WRONGTYPE"}));
    if (is_exact && scene_.generator.below(2) == 0) {
      TRY(reader_.transact({{"EXISTS", key}, read_elsewhere}));
      TRY(take_invalidations());
      TRY(demand(!invalidated_.contains(key), "a transaction that only reads invalidates {}", key));
    }
    const Words write = scene_.generator.words_of("INCR <key>|EVAL `redis.call('INCR',KEYS[1])` 1 <key>", key);
    TRY(scene_.generator.below(2) == 0 ? reader_.call(write) : reader_.transact({read_elsewhere, write}));
    if (skips_own_writes()) TRY(reader_.call({"EXISTS", key}));  // waits for the key's UNLOCK
    TRY(take_invalidations());
    if (!skips_own_writes())
      return demand(has_dropped_all_ || invalidated_.contains(key), "a client still caches {} after its own {}", key,
                    write[0]);
    return demand(!is_exact || !invalidated_.contains(key), "a client with NOLOOP hears of its own {}", write[0]);
  }

  Result<void> take_invalidations() {
    for (const protocol::Reply& message : TRY(take_messages(*listener_))) {
      has_dropped_all_ |= is_null(message.elements.at(2));
      for (const std::string& key : texts_of(message.elements[2])) {
        const bool is_read_by_writes = is_writer() && prefixes_.empty() && is_key(key) && may_read(key);
        TRY(demand(is_cached(key) || is_read_by_writes, "{} is invalidated for a client that does not track it", key));
        invalidated_.insert(key);
        scene_.trace.note(Probe::cached_key_invalidated);
      }
    }
    return {};
  }

  const Scene& scene_;
  std::optional<Caller> own_;
  Caller& reader_;
  const bool is_limited_ = false;
  std::optional<Caller> listener_;
  Words on_;  // CLIENT TRACKING ON
  bool is_on_ = false;
  int unanswered_ = 0;  // commands of the reader
  Words prefixes_;
  types::Set read_;
  types::Set invalidated_;
  bool has_dropped_all_ = false;
};

class EventSubscriber final : public Witness {
 public:
  EventSubscriber(const Scene& scene, Caller listener) : scene_(scene), listener_(std::move(listener)) {}

  Result<void> begin() {
    TRY(listener_.call({"CONFIG", "SET", "notify-keyspace-events", scene_.generator.below(2) == 0 ? "KAn" : "EAn"}));
    TRY(listener_.call({"DBSIZE"}));  // waits for the UNLOCKs of earlier transactions, which bring their events
    // Events may follow their reply, also on a lone node. Meanwhile all nodes get the setting.
    sleep_for(scene_.env, scene_.event_delay);
    return error_of(listener_.call({"PSUBSCRIBE", "__key*__:*"}));
  }

  Result<void> check(const types::Effects& effects) override {
    EventLedger ledger(effects);
    for (Duration pause = 10ms;; pause *= 2) {
      for (const protocol::Reply& message : TRY(take_messages(listener_))) {
        const Effect event = event_of(message.elements.at(2).text, message.elements.at(3).text);
        if (std::to_string(event.database) == kUnmodelledDatabase) continue;
        if (!event.key.starts_with(scene_.generator.tag())) continue;
        if (const Violation wrong = ledger.take(event))
          return corrupt("{}\n{}", *wrong, scene_.judge.history_of(event.key));
      }
      const Effect* missing = ledger.missing();
      if (missing == nullptr) return {};
      if (pause > kLongestSweep)
        return corrupt("{} never gets the event '{}'\n{}", missing->key, missing->event,
                       scene_.judge.history_of(missing->key));
      sleep_for(scene_.env, pause);
    }
  }

 private:
  const Scene& scene_;
  Caller listener_;
};

class MessageSubscriber final : public Witness {
 public:
  MessageSubscriber(const Scene& scene, Caller listener) : scene_(scene), listener_(std::move(listener)) {}

  Result<void> begin() { return error_of(listener_.call(scene_.generator.words_of("[P]SUBSCRIBE <channel>"))); }

  Result<void> check(const types::Effects& effects) override {
    size_t received = 0;
    auto next = effects.messages.begin();
    for (Duration pause = 10ms;; pause *= 4) {
      for (const protocol::Reply& message : TRY(take_messages(listener_))) {
        const std::string& text = message.elements.back().text;
        if (leading_number(text) <= last_of_earlier_steps_) continue;
        next = std::find(next, effects.messages.end(), text);
        if (next == effects.messages.end())
          return corrupt("message {} is repeated, late or was never published; these were: {}", text,
                         fmt::join(effects.messages, ", "));
        ++next;
        ++received;
      }
      if (received == effects.messages.size() || !scene_.is_undisturbed()) return {};
      if (pause > 5s) return corrupt("a subscriber gets only {} of {} messages", received, effects.messages.size());
      sleep_for(scene_.env, pause);
    }
  }

 private:
  const Scene& scene_;
  Caller listener_;
  const uint64_t last_of_earlier_steps_ = leading_number(scene_.generator.words_of("<last>")[0]);
};

class RevokedUser final : public Witness {
 public:
  RevokedUser(const Scene& scene, Caller user) : scene_(scene), user_(std::move(user)) {}

  Result<void> begin() {
    TRY(user_.call({"ACL", "SETUSER", "revoked", "on", "nopass", "+@all", "~*", "&*"}));
    TRY(user_.call({"AUTH", "revoked", "any"}));
    TRY(user_.call({"SELECT", kUnmodelledDatabase}));
    if (first_[0] == "MULTI") return user_.queue({read_});
    return first_[0] == "BLPOP" ? user_.send({first_}) : error_of(user_.call(first_));
  }

  Result<void> check(const types::Effects& /*effects*/) override {
    constexpr const char* kSecret = "secret";
    const Words revoke = scene_.generator.words_of(
        "ACL (DELUSER revoked|SETUSER revoked reset|SETUSER revoked resetkeys resetchannels)");
    Caller admin = TRY(scene_.connect());
    TRY(admin.call(revoke));
    TRY(admin.call({"SELECT", kUnmodelledDatabase}));
    for (const char* verb : {"PUBLISH", "SPUBLISH", "RPUSH"}) TRY(admin.call({verb, name_, kSecret}));
    sleep_for(scene_.env, 100ms);
    (void)user_.call(first_[0] == "MULTI" ? Words{"EXEC"} : read_, {.error = ""});  // may be disconnected
    TRY(demand(!user_.last_reply().contains(kSecret), "a client in {} still gets data after {}", first_[0],
               shown_command(revoke)));
    return error_of(admin.call({"DEL", name_}));
  }

 private:
  const Scene& scene_;
  Caller user_;
  const std::string name_ = fmt::format("revoked{}", user_.id());  // The name of both a key and a channel.
  const Words first_ = scene_.generator.words_of("(|P|S)SUBSCRIBE <key>|(BLPOP <key> 0|MULTI|LLEN <key>)", name_);
  const Words read_{"LINDEX", name_, "0"};
};

// A tracking client whose user may read only a database in which nobody writes.
class ForeignCache final : public Witness {
 public:
  ForeignCache(const Scene& scene, Caller reader) : scene_(scene), reader_(std::move(reader)) {}

  Result<void> begin() {
    TRY(reader_.call({"ACL", "SETUSER", "foreign", "on", "nopass", "+@all", "~*", "&*", "db=4"}));
    TRY(reader_.call({"AUTH", "foreign", "any"}));
    listener_.emplace(TRY(scene_.connect()));
    const Words on = scene_.generator.words_of(TRY(redirect_to(*listener_)) + "BCAST");
    return error_of(begin_tracking(reader_, *listener_, on));
  }

  Result<void> check(const types::Effects& /*effects*/) override {
    for (const protocol::Reply& message : TRY(take_messages(*listener_)))
      for (const std::string& key : texts_of(message.elements.at(2)))
        return corrupt("BCAST names {} to a user who may not read its database", key);
    return {};
  }

 private:
  const Scene& scene_;
  Caller reader_;
  std::optional<Caller> listener_;
};

template <class Kind>
Result<WitnessPtr> begin_witness(const Scene& scene) {
  auto witness = std::make_unique<Kind>(scene, TRY(scene.connect()));
  TRY(witness->begin());
  return witness;
}

}  // namespace

Result<WitnessPtr> watch_key(const Scene& scene) { return begin_witness<KeyWatcher>(scene); }
Result<WitnessPtr> cache_keys(const Scene& scene) { return begin_witness<KeyCache>(scene); }
Result<WitnessPtr> cache_at_writer(const Scene& scene, Caller& writer, bool is_limited) {
  auto witness = std::make_unique<KeyCache>(scene, &writer, is_limited);
  TRY(witness->begin());
  return witness;
}
Result<WitnessPtr> subscribe_to_events(const Scene& scene) { return begin_witness<EventSubscriber>(scene); }
Result<WitnessPtr> cache_other_database(const Scene& scene) { return begin_witness<ForeignCache>(scene); }
Result<WitnessPtr> revoke_user(const Scene& scene) { return begin_witness<RevokedUser>(scene); }
Result<WitnessPtr> subscribe_to_messages(const Scene& scene) { return begin_witness<MessageSubscriber>(scene); }

Result<void> demand_invalidation_by_name(Env& env, const OpenCaller& connect, Caller& writer, uint64_t mode) {
  Caller reader = TRY(connect());
  Caller listener = TRY(connect());
  const std::string key = fmt::format("cached{}", reader.id());  // in any shard
  const Words on = types::Generator("", mode, {}).words_of(TRY(redirect_to(listener)) + "(|OPTIN|BCAST PREFIX cached)");
  if (const protocol::Reply reply = TRY(reader.call(on, {.error = ""})); is_error(reply))
    return not_yet("{}", reply.text);
  if (on.back() == "OPTIN") TRY(reader.call({"CLIENT", "CACHING", "YES"}));
  TRY(reader.call({"GET", key}));
  TRY(writer.call({"SELECT", kUnmodelledDatabase}));
  TRY(writer.call({"INCR", key}));
  for (Duration pause = 30ms; pause < 2s; pause *= 2) {
    sleep_for(env, pause);
    for (const protocol::Reply& message : TRY(take_messages(listener)))
      if (std::ranges::count(texts_of(message), key) > 0) return {};
  }
  return not_yet("a node does not invalidate {} by its name", key);
}

}  // namespace mneme::sim
