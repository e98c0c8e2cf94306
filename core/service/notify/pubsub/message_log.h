// The numbered messages of all nodes, as far as this node has them: delivers them once and in order, and keeps the
// recent ones for nodes that have missed them.
//
// Each process of a node sends one *stream* of *chunks*, which are numbered from 1. A chunk names the chunks of other
// streams that its sender had delivered, and every node delivers it only after those. So a node that catches up keeps
// the order of messages from different nodes, too.
//
//   send(log.append(content, now));        // to the other nodes, which call add()
//   if (log.lacks(log.heard())) ...        // gets chunks_after(log.delivered()) from another node; or else
//   log.skip_to(log.heard(), now);         // gives them up
//
// The format of a chunk; integers are little-endian:
//
//   stream u64, number u64, its Lamport time u64
//   the number of streams that have advanced since the sender's last chunk u32; for each: stream u64, number u64
//   the content, which is opaque here
//
// No function suspends or does I/O.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/time.h"

namespace mneme::node {

class MessageLog {
 public:
  using Numbers = std::map<uint64_t, uint64_t>;  // A chunk number for each stream; an absent stream counts as 0.
  struct Bounds {
    size_t bytes = 0;     // The max size of all chunks. The newest one stays even if it is longer.
    Duration kept{};      // The max age of a chunk.
    Duration recalled{};  // a stream that is idle for longer is not mentioned to other nodes, and later forgotten
  };
  // Gets the content of each chunk, in order. `is_new` means that the running append() or add() has brought the chunk.
  using Deliver = std::function<void(std::string_view content, bool is_new)>;

  // `first_stream` must be a random number.
  MessageLog(uint64_t first_stream, const Bounds& bounds, Deliver deliver)
      : bounds(bounds), own_(first_stream), deliver_(std::move(deliver)) {}

  Bounds bounds;

  // Delivers the content as this node's next chunk, and appends the chunk to `out`.
  void append(std::string_view content, Instant now, std::string& out);
  // Delivers a chunk of another node, unless it was delivered before or must wait for others. Returns its content, or
  // nullopt if the chunk is malformed.
  std::optional<std::string_view> add(std::string_view chunk, Instant now);

  Numbers delivered() const;
  Numbers heard() const;  // The last chunks that are known to exist.
  bool lacks(const Numbers& numbers) const;
  bool is_behind() const;  // lacks(heard())

  // Returns the kept chunks that follow `numbers`, in an order in which they can be delivered. Ends with the chunk that
  // exceeds `bytes`. The views are valid until the log changes.
  std::vector<std::string_view> chunks_after(const Numbers& numbers, size_t bytes) const;
  // Counts the chunks up to `numbers` as delivered, and delivers those that have waited for them.
  void skip_to(const Numbers& numbers, Instant now);

  // Encodes the chunks that this node has heard of: a count u32; for each stream: stream u64, number u64, idle
  // milliseconds u32.
  void put_heard(Instant now, std::string& out) const;
  // Reads put_heard() of another node, and raises `numbers` to match. Check Reader::ok() afterwards.
  void take_heard(Reader& in, Instant now, Numbers& numbers);

  // Drops old chunks and streams. Returns when it should be called again, or kNever if no chunk is left.
  Instant trim(Instant now);
  size_t bytes() const { return bytes_; }

 private:
  struct Chunk {
    std::string bytes;
    uint64_t time = 0;
    Instant came_at;
  };
  struct Stream {
    uint64_t delivered = 0;
    uint64_t heard = 0;  // at least `delivered`
    uint64_t named = 0;  // The value of `delivered` when this node sent its last chunk.
    Instant heard_at;    // when `heard` has risen last
    std::map<uint64_t, Chunk> chunks;
  };

  Stream& hear(uint64_t id, uint64_t number, Instant at);
  void keep(Stream& stream, uint64_t number, Chunk chunk);
  bool deliver_next(Stream& stream, bool is_new);
  void deliver_waiting();
  Stream* stream_with_oldest_chunk();
  void drop_first_chunk(Stream& stream);
  void fit();

  uint64_t own_;  // the stream of append()
  Deliver deliver_;
  std::map<uint64_t, Stream> streams_;
  uint64_t time_ = 0;  // The highest Lamport time of all chunks.
  size_t bytes_ = 0;
  size_t chunks_ = 0;
};

}  // namespace mneme::node
