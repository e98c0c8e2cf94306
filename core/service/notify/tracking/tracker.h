// Tells the clients of this node when keys that they cache have changed (CLIENT TRACKING).
//
//   tracker.turn_on(client, mode);
//   tracker.before_request(client, request);   // notes the keys of a read
//   router.execute(requests);
//   tracker.after_requests(client, requests);  // the client's invalidations have waited for this
//
// The table of tracked keys is on the client's node, so no leader has state that a failure could lose. ChangeFeeds
// reports the changes of all shards. Whenever a change may have been missed, the clients are told to drop everything:
// if a replica no longer has it, and every kBound for as long as a shard is not confirmed. So a client hears of a write
// within kBound of this node's clock after its acknowledgement, or else right after the replies that it waits for.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>

#include "core/service/clients/client_table.h"
#include "core/service/notify/tracking/change_feeds.h"

namespace mneme::node {

// The options of CLIENT TRACKING ON.
struct TrackingMode {
  using Prefixes = std::set<std::string, std::less<>>;

  uint64_t target = 0;  // REDIRECT: the client of this node that gets the messages; 0: the client itself
  bool broadcasts = false;
  bool opts_in = false;
  bool opts_out = false;
  bool skips_own_writes = false;
  Prefixes prefixes;  // Only with `broadcasts`. No prefix begins with another.
};

// The state of one client.
struct Tracking {
  // CLIENT CACHING holds for the next command or transaction. `command` is the value of Client::commands.
  void end_command(uint64_t command) {
    if (exception_since != command) exception_since = 0;
  }

  TrackingMode mode;
  uint64_t writer = 0;           // for kv::CommandMeta, if it skips its own writes; unique in the cluster
  uint64_t exception_since = 0;  // The command number of the CLIENT CACHING that is in effect; 0 if there is none.
  bool has_lost_target = false;
  bool may_have_keys = false;        // The client may have cached keys since it was last told to drop everything.
  bool is_reading = false;           // While true, a message could overtake the reply that it invalidates.
  uint64_t changes_before_read = 0;  // Tracker::changes_ when is_reading became true
  // The changes that the client has not been told yet.
  std::set<std::string, std::less<>> changed_keys;
  size_t changed_bytes = 0;
  bool must_drop_all = false;
};

class Tracker {
 public:
  static constexpr Duration kBound = 1s;

  // All references outlive the Tracker.
  Tracker(Env& env, const Config& config, const Identity& identity, const MapCache& map,
          const replica::ReplicaTable& replicas, replica::Storage& storage, Router& router, const ClientTable& clients);
  ~Tracker() { announcer_.on_recent_changes = nullptr; }
  Tracker(const Tracker&) = delete;
  Tracker& operator=(const Tracker&) = delete;

  void run();  // Runs until it is cancelled.

  // Adds to the prefixes that the client has. Returns false if they do not fit into Tuning::tracked_bytes. Suspends for
  // up to kBound.
  [[nodiscard]] bool turn_on(Client& client, TrackingMode mode);
  void turn_off(Client& client);  // Does nothing if tracking is off.

  // Call these only for a client that tracks. before_request() may ask a script to report the keys that it reads
  // (core/kv/effects/script_reads.h), and after_requests() then takes them out of the reply. after_requests() may
  // suspend.
  void before_request(Client& client, replica::Request& request);
  void after_requests(Client& client, std::span<replica::Request* const> requests);

  // The limit on tracked keys, in addition to the limit on bytes; 0 if there is none.
  uint64_t max_keys() const { return max_keys_; }
  void set_max_keys(uint64_t count);

  size_t items() const;  // pairs of a key and a client
  size_t clients() const { return by_client_.size(); }
  size_t keys() const { return keys_.size(); }
  size_t prefixes() const { return prefixes_.size(); }
  size_t bytes() const { return key_bytes_ + prefix_bytes_; }
  const ChangeFeeds& feeds() const { return feeds_; }

 private:
  using ClientsByText = std::map<std::string, std::set<uint64_t>, std::less<>>;

  ChangeFeeds::Listener listener_for(const Config& config, const Identity& identity);
  void keep_polling();
  void catch_up();
  void await_own_writes(const Client& client, std::span<replica::Request* const> requests);
  Instant overdue_at() const;
  void track(uint64_t client, std::string_view key);
  void track_reads_of(replica::Request& script, uint64_t client);
  uint64_t& last_change_of(std::string_view key);
  void invalidate(ClientsByText::iterator tracked, uint64_t writer);
  void evict(std::string_view after);
  void note_change(const kv::ChangeList::Change& change);
  void note_key(uint64_t client, std::string_view key);
  void forget_keys(Tracking& tracking);  // Drops the changed keys that the client has not been told yet.
  void drop_all_of(uint64_t client);
  void drop_all(bool has_changed);
  void tell_clients();
  void tell(Client& client);

  Env& env_;
  const MapCache& map_;
  replica::Announcer& announcer_;
  replica::MemoryAccount::Reservation untold_bytes_;  // Tracking::changed_bytes of all clients
  const ClientTable& clients_;
  ChangeFeeds feeds_;
  std::map<uint64_t, Tracking> by_client_;
  ClientsByText keys_;  // may name clients that have left
  ClientsByText prefixes_;
  uint64_t max_keys_ = 0;
  size_t key_bytes_ = 0;
  size_t prefix_bytes_ = 0;
  std::set<uint64_t> untold_;  // The clients with unsent invalidations.
  // Numbers the reported changes. A script's computed keys are known only after its reply, and may have changed by
  // then.
  uint64_t changes_ = 0;
  uint64_t last_drop_ = 0;                     // the number of the last drop_all()
  std::array<uint64_t, 1024> last_changes_{};  // the number of the last change, by the hash of its key
  Instant dropped_at_{INT64_MIN / 2};          // The time of the last drop_all().
  size_t starting_ = 0;                        // clients that wait in turn_on()
  bool has_changes_ = false;                   // a replica of this node has changes
  fiber::Condition woken_;                     // Wakes run().
  fiber::Condition wanted_;                    // Wakes keep_polling().
  fiber::Condition polled_;                    // Wakes turn_on().
};

}  // namespace mneme::node
