// One client's connection, as CLIENT LIST shows it.
#pragma once

#include <memory>
#include <string>

#include "core/env/env.h"
#include "core/service/clients/access.h"
#include "core/service/clients/subscriptions.h"

namespace mneme::node {

// Higher layers keep their state for a client in these types.
struct BackupPin;
class ClusterBarrier;
struct Tracking;
class Waiter;

struct Client {
  uint64_t id = 0;
  env::Stream* stream = nullptr;
  Instant since;
  std::string name;
  std::string library;
  std::string library_version;
  int protocol = 2;         // RESP version
  bool redirected = false;  // has asked for the slot map, so the node answers MOVED instead of forwarding commands
  bool readonly = false;    // READONLY: a follower on this node may answer reads
  // Set by CLIENT KILL, or if the client left while blocked. The connection closes after the reply.
  bool killed = false;
  uint64_t commands = 0;
  std::string_view last_command = "NULL";
  Login login;
  Instant last_active = since;  // when its last commands arrived
  Instant idle_since = kNever;  // Set while the node waits for the client's next command.
  uint64_t received_bytes = 0;
  uint64_t sent_bytes = 0;
  size_t input_bytes = 0;  // memory of its unfinished and queued commands
  size_t watched_keys = 0;
  bool can_redirect = false;     // Set by CLIENT CAPA.
  bool is_untouching = false;    // Set by CLIENT NO-TOUCH.
  bool is_evicted_last = false;  // Set by CLIENT NO-EVICT; see buffers.h.
  bool gives_up_order = false;   // Set by CLIENT NO-ORDER; see core/service/routing/waves.h.
  int64_t queued = -1;           // commands of its open transaction; -1: there is none
  uint8_t database = 0;
  uint64_t pattern_steps = 0;        // Steps of pattern matching in the current batch (pattern_budget.h).
  Waiter* waiter = nullptr;          // Set during a blocking command.
  Subscriber* subscriber = nullptr;  // Set for every Redis client.
  Tracking* tracking = nullptr;      // Set while CLIENT TRACKING is on.
  bool is_monitor = false;
  bool is_on_sentinel_port = false;
  uint64_t written_slots = 0;                    // for WAIT; see replica_count.h
  uint64_t joined_import = 0;                    // see open_import.h
  std::shared_ptr<BackupPin> backup_pin;         // Set by MNEME.BACKUP PIN.
  std::shared_ptr<ClusterBarrier> backup_pause;  // Set by MNEME.BACKUP PAUSE.

  bool is_subscribed() const { return subscriber != nullptr && subscriber->is_subscribed(); }
  bool only_listens() const { return is_subscribed() && protocol == 2; }
};

}  // namespace mneme::node
