// Bounds on what a node sends and queues for other nodes. The slack is at most one message.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/replica/raft_observer.h"

namespace mneme::sim {

// An append is within `max_bytes` or has one entry, and at most `max_inflight` appends in a row are unanswered by a
// follower. `violated` gets a sentence without its subject.
std::unique_ptr<replica::RaftObserver> observe_appends(size_t max_bytes, size_t max_inflight,
                                                       std::function<void(std::string)> violated);

// `frames`: the queue to a peer. Returns such a sentence if a message was added while the queue had more than
// `max_bytes`. Pings are exempt: they say that a node is full, and only one is added in each heartbeat interval.
std::optional<std::string> check_peer_queue(std::string_view frames, size_t max_bytes);

}  // namespace mneme::sim
