// Checks the messages between nodes. Each check gives an error message without its subject.
#pragma once

#include <fmt/format.h>

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/hash.h"
#include "core/protocol/peer.h"
#include "core/raft/codec.h"
#include "core/raft/text.h"
#include "core/replica/raft_observer.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

// The number of a group's messages that are on their way or lost, by their digest.
using UndeliveredMessages = std::map<uint64_t, uint64_t>;

// Does not use raft::encode(), whose mistakes it must show.
inline uint64_t digest_of_message(const raft::Message& m) {
  uint64_t digest = 0;
  auto add = [&](auto... fields) { ((digest = fold(digest, static_cast<uint64_t>(fields))), ...); };
  add(m.from.value, m.to.value, m.type, m.reject, m.suspect, m.transfer, m.quiesce, m.term.value, m.log.index.value,
      m.log.term.value, m.hint.index.value, m.hint.term.value, m.commit.value, m.round);
  for (const raft::Entry& entry : m.entries)
    add(entry.term.value, entry.index.value, entry.kind, entry.payload_bytes());
  return digest;
}

// Each Raft message that a replica receives was sent by another replica, and arrives unchanged and at most once.
//
// Raft tolerates repeated messages, and its specification takes a received message as given. So without this check, a
// bug in the encoding or the authentication of frames shows only when it happens to harm a client.
// Ignores snapshots, which travel in another form, and the bytes of payloads, which the replicas' digests compare.
class DeliveryObserver final : public replica::RaftObserver {
 public:
  DeliveryObserver(UndeliveredMessages& undelivered, std::function<void(std::string)> violated)
      : undelivered_(undelivered), violated_(std::move(violated)) {}

  void sending(const raft::Message& message) override { ++undelivered_[digest_of_message(message)]; }

  void receiving(const raft::Message& message, Instant /*now*/) override {
    if (message.type == raft::MessageType::kSnapshot) return;
    const auto sent = undelivered_.find(digest_of_message(message));
    if (sent == undelivered_.end())
      return violated_("receives a message that was not sent, or not that often: " + raft::text_of(message));
    if (--sent->second == 0) undelivered_.erase(sent);
  }

 private:
  UndeliveredMessages& undelivered_;
  std::function<void(std::string)> violated_;
};

// An append is within `max_bytes` or has one entry, and at most `max_inflight` appends in a row are unanswered by a
// follower.
class AppendObserver final : public replica::RaftObserver {
 public:
  AppendObserver(size_t max_bytes, size_t max_inflight, std::function<void(std::string)> violated)
      : max_bytes_(max_bytes), max_inflight_(max_inflight), violated_(std::move(violated)) {}

  void receiving(const raft::Message& m, Instant /*now*/) override {
    if (m.type != raft::MessageType::kAppendReply && m.type != raft::MessageType::kRestore) return;
    if (m.term == term_) acknowledged_[m.from] = m.reject ? LogIndex() : std::max(acknowledged_[m.from], m.log.index);
    std::deque<LogIndex>& ends = unanswered_[m.from];
    while (!ends.empty() && (m.reject || ends.front() <= m.log.index)) ends.pop_front();
  }

  void sending(const raft::Message& m) override {
    if (m.entries.empty()) return;
    if (m.term != term_) {
      term_ = m.term;
      unanswered_.clear();
      acknowledged_.clear();
    }
    std::deque<LogIndex>& ends = unanswered_[m.to];
    if (m.type == raft::MessageType::kSnapshot) {
      snapshots_[m.to] = m.log.index;
      return ends.clear();
    }
    // Raft goes on at its snapshot's position, whatever a transfer of the log has sent in place of that snapshot.
    if (LogIndex& snapshot = snapshots_[m.to]; snapshot && snapshot == m.log.index) {
      snapshot = {};
      ends.clear();
    }
    if (!ends.empty() && ends.back() != m.log.index) ends.clear();  // the leader counts the others as lost
    // A transfer of the log may repeat entries whose answer has arrived while it connected.
    if (m.entries.back().index > acknowledged_[m.to]) ends.push_back(m.entries.back().index);
    if (ends.size() > max_inflight_)
      violated_(
          fmt::format("has {} unanswered appends to n{}; the bound is {}", ends.size(), m.to.node(), max_inflight_));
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
  // For each follower, the last index of each unanswered append of term_.
  std::map<ReplicaId, std::deque<LogIndex>> unanswered_;
  std::map<ReplicaId, LogIndex> acknowledged_;
  std::map<ReplicaId, LogIndex> snapshots_;  // the last one that was sent, until an append follows it
};

// `frames` is the queue to a peer. Returns a violation if a message was added while the queue had more than
// `max_bytes`. Pings are exempt: they say that a node is full, and only one is added in each heartbeat interval.
inline Violation check_peer_queue(std::string_view frames, size_t max_bytes) {
  using protocol::FrameType;
  constexpr size_t kContinuedAt = protocol::kFrameHeaderBytes + 9;  // see core/transport/forwarding.cc
  std::optional<FrameType> continuation;  // a frame of this type belongs to the message before it
  for (size_t at = 0; at < frames.size();) {
    Reader header(frames.substr(at));
    const uint32_t body_bytes = header.u32();
    const auto type = static_cast<FrameType>(header.u8());
    if (at > max_bytes && type != FrameType::kPing && type != continuation)
      return fmt::format("adds a message to {} bytes in the queue to a peer; the bound is {}", at, max_bytes);
    const bool is_part = (type == FrameType::kQuestion || type == FrameType::kAnswer) &&
                         Reader(frames.substr(at + protocol::kFrameHeaderBytes)).u64() == 0;  // see broadcast.cc
    const bool goes_on = is_part || type == FrameType::kMapChange ||
                         (type == FrameType::kForwardReply && frames[at + kContinuedAt] != 0);
    continuation = goes_on ? std::optional(type) : std::nullopt;
    at += protocol::kFrameHeaderBytes + body_bytes;
  }
  return {};
}

}  // namespace mneme::sim
