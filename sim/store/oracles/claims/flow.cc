#include "sim/store/oracles/claims/flow.h"

#include <fmt/format.h>

#include <deque>
#include <map>

#include "core/protocol/peer.h"
#include "core/raft/codec.h"

namespace mneme::sim {

namespace {

class AppendObserver final : public replica::RaftObserver {
 public:
  AppendObserver(size_t max_bytes, size_t max_inflight, std::function<void(std::string)> violated)
      : max_bytes_(max_bytes), max_inflight_(max_inflight), violated_(std::move(violated)) {}

  void receiving(const raft::Message& m, Instant /*now*/) override {
    if (m.type != raft::MessageType::kAppendReply && m.type != raft::MessageType::kRestore) return;
    std::deque<LogIndex>& ends = unanswered_[m.from];
    while (!ends.empty() && (m.reject || ends.front() <= m.log.index)) ends.pop_front();
  }

  void sending(const raft::Message& m) override {
    if (m.entries.empty()) return;
    if (std::exchange(term_, m.term) != m.term) unanswered_.clear();
    std::deque<LogIndex>& ends = unanswered_[m.to];
    if (m.type == raft::MessageType::kSnapshot) return ends.clear();
    if (!ends.empty() && ends.back() != m.log.index) ends.clear();  // the leader counts the others as lost
    ends.push_back(m.entries.back().index);
    if (ends.size() > max_inflight_)
      violated_(fmt::format("has {} unanswered appends to n{}; the bound is {}", ends.size(), m.to.node().value,
                            max_inflight_));
    size_t bytes = 0;
    for (const raft::Entry& entry : m.entries) bytes += raft::encoded_size(entry);
    if (m.entries.size() > 1 && bytes > max_bytes_)
      violated_(fmt::format("sends {} bytes of entries in one append; the bound is {}", bytes, max_bytes_));
  }

 private:
  const size_t max_bytes_;
  const size_t max_inflight_;
  std::function<void(std::string)> violated_;
  Term term_;
  std::map<ReplicaId, std::deque<LogIndex>> unanswered_;  // by follower: the last index of each append of term_
};

}  // namespace

std::unique_ptr<replica::RaftObserver> observe_appends(size_t max_bytes, size_t max_inflight,
                                                       std::function<void(std::string)> violated) {
  return std::make_unique<AppendObserver>(max_bytes, max_inflight, std::move(violated));
}

std::optional<std::string> check_peer_queue(std::string_view frames, size_t max_bytes) {
  using protocol::FrameType;
  constexpr size_t kContinuedAt = protocol::kFrameHeaderBytes + 9;  // see core/transport/forwarding.cc
  std::optional<FrameType> continuation;  // a frame of this type belongs to the message before it
  for (size_t at = 0; at < frames.size();) {
    Reader header(frames.substr(at));
    const uint32_t body_bytes = header.u32();
    const auto type = static_cast<FrameType>(header.u8());
    if (at > max_bytes && type != FrameType::kPing && type != continuation)
      return fmt::format("adds a message to {} bytes in the queue to a peer; the bound is {}", at, max_bytes);
    const bool goes_on =
        type == FrameType::kMapChange || (type == FrameType::kForwardReply && frames[at + kContinuedAt] != 0);
    continuation = goes_on ? std::optional(type) : std::nullopt;
    at += protocol::kFrameHeaderBytes + body_bytes;
  }
  return {};
}

}  // namespace mneme::sim
