// The frames that wait to be written to the connection with another node.
//
// They are kept in chunks, because one buffer would double as it grows, and stay whole until its last byte is written.
#pragma once

#include <list>
#include <string>

#include "core/env/clock.h"
#include "core/fiber/sync.h"
#include "core/protocol/peer.h"
#include "core/replica/reply_memory.h"
#include "core/store/tuning.h"

namespace mneme::node {

class Outbox {
 public:
  Outbox(fiber::Scheduler& scheduler, const Tuning& tuning)
      : max_bytes_(tuning.peer_queue_bytes), chunk_bytes_(tuning.long_request_bytes), filled_(scheduler) {}

  // Appends a frame. `put_body` appends the body to the string that it gets. Only while there is a connection. Does not
  // suspend. `pause`: the frame may wait until so long after the previous write, for others to join it.
  template <class F>
  void put(protocol::FrameType type, F&& put_body, Duration pause = {}) {
    const bool was_empty = full_.empty() && last_.bytes.empty();
    std::string& bytes = open_chunk();
    const size_t frame = protocol::PeerFrameWriter::begin(bytes);
    put_body(bytes);
    protocol::PeerFrameWriter::end(bytes, frame, type);
    if (bytes.size() >= chunk_bytes_) pause = {};
    if (!was_empty && pause >= pause_) return;
    pause_ = pause;
    filled_.notify_one();
  }
  // Before the frames of a message of about so many bytes. They then share a chunk, which does not double at their end.
  // Once the writer has taken it, other messages have room again, however long it is.
  void reserve(size_t more) {
    if (more < chunk_bytes_) return;
    reserved_ = 0;
    std::string& bytes = open_chunk();
    reserved_ = bytes.size() + more;
    bytes.reserve(reserved_ + more / 32);
  }
  // Keeps `held` until the frames that were put so far are written.
  void keep(replica::ReplyMemory::Share held) { last_.held.add(std::move(held)); }
  // False: the other node reads too slowly, so messages to it must be dropped.
  bool has_room() const { return bytes() <= max_bytes_; }
  // A long reply can wait, so it leaves room for the messages of Raft, which would be dropped.
  bool has_room_for_reply(size_t reply_bytes) const {
    return bytes() <= max_bytes_ / (reply_bytes < chunk_bytes_ ? 1 : 2);
  }
  size_t bytes() const { return full_bytes_ + last_.bytes.size(); }
  std::string frames() const {  // not sealed yet
    std::string all;
    for (const Chunk& chunk : full_) all += chunk.bytes;
    return all + last_.bytes;
  }

  // For the fiber that writes to the connection.
  void end() {  // the connection has ended
    full_.clear();
    full_bytes_ = reserved_ = 0;
    reuse(last_.bytes, limits::kKeptPeerBufferBytes);
    last_.held = {};
    held_by_writer_ = {};
  }
  // Suspends until there are bytes, or wake() was called and `done` returns true.
  template <class F>
  void wait(env::Clock& clock, F&& done) {
    held_by_writer_ = {};
    filled_.wait_until([&] { return bytes() > 0 || done(); });
    const auto is_urgent = [&] { return pause_ == Duration::zero() || done(); };
    if (!is_urgent() && clock.now() < written_at_ + pause_)
      filled_.wait_until(clock.timers(), written_at_ + pause_, is_urgent);
    written_at_ = clock.now();
  }
  void wake() { filled_.notify_one(); }
  // Swaps the oldest chunk with `bytes`, which must be empty. Its frames are not sealed yet.
  void take(std::string& bytes) {
    reserved_ = 0;
    Chunk& oldest = full_.empty() ? last_ : full_.front();
    std::swap(bytes, oldest.bytes);
    held_by_writer_ = std::move(oldest.held);
    if (full_.empty()) return;
    full_bytes_ -= bytes.size();
    full_.pop_front();
  }

 private:
  struct Chunk {
    std::string bytes;
    replica::ReplyMemory::Share held;  // for the replies that end in it
  };

  std::string& open_chunk() {
    if (last_.bytes.size() >= std::max(chunk_bytes_, reserved_)) {
      reserved_ = 0;
      full_bytes_ += last_.bytes.size();
      full_.push_back(std::exchange(last_, {}));
    }
    return last_.bytes;
  }

  const size_t max_bytes_;
  const size_t chunk_bytes_;  // a chunk of this size takes no further frame
  std::list<Chunk> full_;
  size_t full_bytes_ = 0;
  Chunk last_;
  size_t reserved_ = 0;                         // bytes of it
  replica::ReplyMemory::Share held_by_writer_;  // for those of the last take()
  Duration pause_{0};                           // the shortest of the waiting frames
  Instant written_at_{INT64_MIN};
  fiber::Condition filled_;
};

}  // namespace mneme::node
