#include "core/transport/spare_follower.h"

namespace mneme::node {

bool SpareFollower::note(GroupId group, const raft::Message& message, const raft::Raft& receiver, Instant now) {
  using enum raft::MessageType;
  const NodeId from = message.from.node();
  bool is_needed = message.type == kReadIndex;
  if (is_needed) {
    read_at_[from] = now;
  } else {
    if ((message.type != kAppendReply && message.type != kHeartbeatReply) || message.reject || message.suspect ||
        !has_two_followers(receiver, message.from))
      return false;
    Replies& known = replies_[group];
    if (known.term != message.term) known = {message.term};
    const LogIndex index = message.type == kAppendReply ? message.log.index : LogIndex();
    is_needed = index > known.index || message.round > known.round;
    if (is_needed) known = {known.term, std::max(known.index, index), std::max(known.round, message.round), from};
    const auto read = read_at_.find(from);
    if (!spare_ && known.first != from && (read == read_at_.end() || now >= read->second + reader_for_)) spare_ = from;
  }
  if (!is_needed || spare_ != from) return false;
  spare_ = {};
  return true;
}

}  // namespace mneme::node
