// The frames that wait to be written to the connection with another node.
#pragma once

#include <optional>
#include <string>

#include "core/base/limits.h"
#include "core/fiber/sync.h"
#include "core/protocol/peer.h"
#include "core/replica/reply_memory.h"

namespace mneme::node {

class Outbox {
 public:
  Outbox(fiber::Scheduler& scheduler, size_t max_bytes) : max_bytes_(max_bytes), filled_(scheduler) {}

  // Appends a frame. `put_body` appends the body to the string that it gets. Only while there is a connection. Does not
  // suspend.
  template <class F>
  void put(protocol::FrameType type, F&& put_body) {
    const size_t frame = protocol::PeerFrameWriter::begin(bytes_);
    put_body(bytes_);
    writer_->end(bytes_, frame, type);
    filled_.notify_one();
  }
  // With room for the heartbeats behind a long reply, which would otherwise double the buffer.
  void reserve(size_t more) { bytes_.reserve(bytes_.size() + more + more / 16); }
  // Keeps `held` until the frames that were put so far are written.
  void keep(replica::ReplyMemory::Share held) { held_.add(std::move(held)); }
  // False: the other node reads too slowly, so messages to it must be dropped.
  bool has_room() const { return bytes_.size() <= max_bytes_; }
  size_t bytes() const { return bytes_.size(); }
  std::string_view frames() const { return bytes_; }

  // For the fiber that writes to the connection.
  void begin(const protocol::FrameKey& key) {  // a new connection
    writer_.emplace(key);
    bytes_.clear();
  }
  void end() {  // the connection has ended
    reuse(bytes_, limits::kKeptPeerBufferBytes);
    held_ = {};
    held_by_writer_ = {};
  }
  // Suspends until there are bytes, or wake() was called and `done` returns true.
  template <class F>
  void wait(F&& done) {
    held_by_writer_ = {};
    filled_.wait_until([&] { return !bytes_.empty() || done(); });
  }
  void wake() { filled_.notify_one(); }
  void take(std::string& bytes) {  // `bytes` must be empty
    std::swap(bytes, bytes_);
    held_by_writer_ = std::move(held_);
  }

 private:
  const size_t max_bytes_;
  std::optional<protocol::PeerFrameWriter> writer_;  // numbers and authenticates the frames of one connection
  std::string bytes_;
  replica::ReplyMemory::Share held_;            // for replies in `bytes_`
  replica::ReplyMemory::Share held_by_writer_;  // for those of the last take()
  fiber::Condition filled_;
};

}  // namespace mneme::node
