// Asks all nodes for their subscriptions before a batch with scripts is sent, so that PUBLISH in a script has a number
// to return (core/kv/entries/audience.h). No node keeps the subscriptions of another, so nothing must be repaired or
// expire.
//
//   const std::string audience = survey.before(requests);   // suspends; for Request::audience
//   router.execute(requests);
//   survey.after(requests);
//
// A script pays one round trip, and only if it may publish: "publish" is in its source or among its arguments, or it
// has published before. Its entry lists all subscriptions while they are few. With more, it lists only the channels
// that are among the script's keys and arguments, if the script has never used others. Otherwise it lists all, up to
// Tuning::audience_bytes; beyond that, those channels and the last ones that scripts of this node have computed.
//
//   request    kRequestTag, bytes that a whole list may have u32, a blob for each named channel
//   answer     a blob with the list of the named channels; then the whole list, unless it would be longer
#pragma once

#include <deque>
#include <map>
#include <span>
#include <string>

#include "core/cluster/map_cache.h"
#include "core/replica/replica_table.h"
#include "core/service/clients/subscriptions.h"
#include "core/transport/broadcast.h"

namespace mneme::node {

class Survey {
 public:
  static constexpr char kRequestTag = 6;  // The value follows the request kinds of pubsub.h.
  using Requests = std::span<replica::Request* const>;

  // All references outlive the Survey.
  Survey(const Subscriptions& subscriptions, Broadcast& broadcast, const MapCache& map,
         const replica::ReplicaTable& replicas)
      : subscriptions_(subscriptions), broadcast_(broadcast), map_(map), replicas_(replicas) {}

  // Returns the encoded kv::Audience for the batch, or an empty string if no script may publish. Suspends.
  std::string before(Requests requests);
  // Learns from the messages that the scripts have published.
  void after(Requests requests);

  // Returns this node's answer to a request. Fails with kCorrupt if the request is malformed. Does not suspend.
  static Result<std::string> answer(const Subscriptions& subscriptions, std::string_view request);

 private:
  // The channels on which a script has published so far.
  enum class Habit : uint8_t {
    kSilent,    // The script's source does not mention PUBLISH.
    kUntried,   // The script may publish, but has not yet.
    kNamed,     // All channels were among the script's keys and arguments.
    kComputed,  // Some channel was not among them.
  };

  Habit habit_of(const replica::Request& script);
  void remember(std::string_view script, Habit habit);
  std::string ask(std::string_view request, size_t whole_bytes);

  const Subscriptions& subscriptions_;
  Broadcast& broadcast_;
  const MapCache& map_;
  const replica::ReplicaTable& replicas_;
  std::map<uint64_t, Habit> habits_;  // Keyed by the hash of the script's source or SHA-1.
  std::deque<std::string> computed_;  // the last channels that were not among the words of their script
};

}  // namespace mneme::node
