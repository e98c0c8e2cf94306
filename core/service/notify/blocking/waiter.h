// One blocking command, such as BLPOP, on the node of its client.
//
//   Waiter waiter(..., request, command, check_user);
//   if (!waiter.run_at_once()) waiter.run();   // both suspend; then `request` is settled
//
// The waiter keeps a place in the queues of each of its shards' leaders (wait_queues.h), and makes one attempt for each
// grant that it gets. An attempt is the client's command, which the state machine executes without waiting. The waiter
// goes on only if the attempt has found nothing or was certainly not executed, so no element is taken twice. It begins
// no attempt for a client that is known to be gone, and never abandons one: a timeout or CLIENT UNBLOCK takes effect
// afterwards.
//
// XREAD and XREADGROUP make their first attempt before they queue, because only their shard can check their arguments,
// and because XREADGROUP creates its consumer even if there are no entries.
#pragma once

#include <optional>
#include <vector>

#include "core/service/clients/client.h"
#include "core/service/local_node.h"
#include "core/service/notify/blocking/blocking_command.h"
#include "core/service/notify/tracking/tracker.h"
#include "core/service/routing/router.h"

namespace mneme::node {

class Waiters;

class Waiter {
 public:
  // Called before each attempt, because the user may lose a permission meanwhile. Returns the error for the client, if
  // any.
  using CheckUser = std::function<std::optional<std::string>()>;
  // `command` refers to the words of `request`. All references outlive the Waiter.
  Waiter(const LocalNode& local, Router& router, Waiters& waiters, Client& client, replica::Request& request,
         const BlockingCommand& command, CheckUser check_user, Tracker& tracker);
  ~Waiter();
  Waiter(const Waiter&) = delete;
  Waiter& operator=(const Waiter&) = delete;

  // Serves the command if this node leads the shard, and has an element that no earlier waiter gets. If this returns
  // false, call run().
  bool run_at_once();
  void run();

  // Ends the wait as a timeout does, or with an error. Returns false if it is too late, because an attempt is under
  // way.
  enum class Unblock : uint8_t { kTimeout, kError };
  bool unblock(Unblock how);
  // True if the leaders have found nothing for the client, and have queued it.
  bool is_blocked() const;
  const BlockingCommand& command() const { return command_; }
  Duration waited() const { return waited_; }  // The time spent between attempts.

  // --- For Waiters

  void take(NodeId from, const WaitNotice& notice);
  void follow_leader();                          // Called when leaders or shards may have changed.
  bool is_asleep() const { return is_asleep_; }  // True while waiting for a grant or a renewal, not for a shard.

 private:
  // The keys of one shard.
  struct Place {
    WaitRequest request;
    uint16_t slot = 0;
    NodeId leader;  // the node that has got `request`; 0: none
    bool is_answered = false;
    Instant renew_at;
    Duration pause{0};  // The pause before the last retry.
  };

  // These return true if the request is settled. They may suspend.
  bool prepare();
  bool resolve_last_ids();
  bool step();
  bool attempt();
  bool time_out();
  bool finish_with_error(std::string_view text);
  bool finish_with_null();

  void make_places();
  void drop_places();
  Instant next_renewal() const;
  void renew(Place& place);
  void leave(Place& place);
  void retry_soon(Place& place);
  void end_grant();
  Instant now() const { return local_.env.clock.now(); }

  const LocalNode& local_;
  Router& router_;
  Waiters& waiters_;
  const CheckUser check_user_;
  Tracker& tracker_;
  Client& client_;
  replica::Request& request_;
  const BlockingCommand command_;
  const Route route_;
  const Instant deadline_;
  Instant time_out_at_;  // Equals deadline_, or is later while the keys have elements but no grant has come.

  std::vector<AwaitedKey> keys_;
  std::vector<Place> places_;
  uint64_t map_version_ = 0;  // The version of the map by which make_places() last divided the keys.
  uint64_t layout_ = 0;       // The layout number of that map.
  Duration waited_{0};

  bool has_grant_ = false;
  bool has_claim_ = false;  // see Waiters::claim()
  bool is_asleep_ = false;
  bool is_attempting_ = false;
  // An attempt has found nothing. That attempt is the linearization point of a timeout.
  bool has_found_nothing_ = false;
  std::optional<Unblock> unblocked_;
  fiber::Condition woken_;
};

}  // namespace mneme::node
