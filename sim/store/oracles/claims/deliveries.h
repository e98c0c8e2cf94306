// Each Raft message that a replica receives was sent by another replica, and arrives unchanged and at most once.
//
// Raft tolerates repeated messages, and its specification takes a received message as given. So without this check, a
// bug in the encoding or the authentication of frames shows only when it happens to harm a client.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "core/replica/raft_observer.h"

namespace mneme::sim {

// The number of a group's messages that are on their way or lost, by their digest.
using UndeliveredMessages = std::map<uint64_t, uint64_t>;

// Ignores snapshots, which travel in another form, and the bytes of payloads, which the replicas' digests compare.
// `undelivered` outlives the observer. `violated` gets a sentence without its subject.
std::unique_ptr<replica::RaftObserver> observe_deliveries(UndeliveredMessages& undelivered,
                                                          std::function<void(std::string)> violated);

}  // namespace mneme::sim
