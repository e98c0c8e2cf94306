// Passes the effects of committed units (core/kv/effects/effects.h) to the parts of the node that tell clients and
// operators. Replicas and the coordinator of cross-shard transactions share it. No function suspends.
//
// Every replica applies a unit, but only one node is *responsible* for its events and statistics: the leader that has
// appended its entry, or its coordinator. So neither a failover nor a replay repeats them. If there is an
// EntryWatcher, it gets the events of entries instead, on every replica.
#pragma once

#include <functional>

#include "core/env/env.h"
#include "core/kv/effects/effects.h"
#include "core/replica/entry_watcher.h"
#include "core/replica/limit_log.h"
#include "core/store/tuning.h"

namespace mneme::replica {

class ScriptWatcher {
 public:
  virtual ~ScriptWatcher() = default;
  virtual bool wants_words() const = 0;
  // Called on each replica when the unit is committed. `is_counted` is true on the responsible node. For `connection`,
  // see Announcer::announce(). Must not suspend.
  virtual void called(const kv::ScriptCalls& calls, bool is_counted, uint64_t connection) = 0;
};

class Announcer {
 public:
  Announcer(Env& env, size_t& event_bytes) : events(env.tuning.event_bytes, event_bytes), clock_(env.clock) {}

  kv::WantedEffects wanted(bool is_responsible) const {
    return {is_responsible && events.filter.is_on() ? &events.filter : nullptr,
            script_watcher != nullptr && script_watcher->wants_words()};
  }
  // Passes on all effects except the messages, which travel with the replies, and the changed keys (key_listener.h).
  // `connection` is the id of the stream on which a client of this node has sent the unit, or 0 if there is none.
  void announce(kv::Effects& effects, bool is_responsible, uint64_t connection) {
    if (is_responsible) lookups += effects.lookups;
    if (is_responsible && !effects.exceeded_limit.empty()) limits.add(effects.exceeded_limit, clock_.now());
    if (effects.events.size() > 0) events.commit_from(effects.events);
    if (script_watcher != nullptr && !effects.script_calls.counts.empty())
      script_watcher->called(effects.script_calls, is_responsible, connection);
  }

  kv::EventQueue events;
  LimitLog limits;
  kv::Lookups lookups;                      // keyspace hits and misses, as in Redis
  ScriptWatcher* script_watcher = nullptr;  // may be null
  EntryWatcher* entry_watcher = nullptr;    // may be null
  std::function<void()> on_recent_changes;  // an entry has added to a shard's kv::RecentChanges; may be empty

 private:
  env::Clock& clock_;
};

}  // namespace mneme::replica
