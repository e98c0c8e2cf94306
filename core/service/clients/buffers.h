// Bounds the memory that all connections together use for requests that are incomplete or not executed yet.
//
// If the sum exceeds the bound, Buffers closes the connection that has gone longest without progress. So a client that
// announces a large value and does not send it loses its connection, and clients that send are served. Connections
// that wait for the node are closed only after those for which the node waits, and connections with CLIENT NO-EVICT ON
// last of all. Intake keeps the requests of clients that do send within the bound.
//
//   Buffers::Share share(buffers, stream);
//   share.hold(bytes);   // before a buffer grows, and after it has shrunk
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <string>

#include "core/env/network.h"
#include "core/store/recount.h"

namespace mneme::node {

class Buffers {
 public:
  explicit Buffers(size_t most) : most_(most) {}
  size_t bound() const { return most_; }
  void set_bound(size_t most) { most_ = most; }

  // The part of one connection. Both arguments outlive it.
  class Share {
   public:
    Share(Buffers& all, env::Stream& stream) : all_(all), stream_(stream) {}
    ~Share() { leave(); }
    Share(const Share&) = delete;
    Share& operator=(const Share&) = delete;

    // Sets the bytes that this connection holds, which counts as progress. May close this stream or others. Does not
    // suspend.
    void hold(size_t bytes, bool is_evicted_last = false) {
      is_evicted_last_ = is_evicted_last;
      if (bytes != 0 || bytes_ != 0) all_.change(*this, bytes);
    }

    bool awaits_client = true;  // false: the request waits for its turn, or is being executed

   private:
    friend class Buffers;
    friend Recount;
    void leave();

    Buffers& all_;
    env::Stream& stream_;
    size_t bytes_ = 0;
    bool is_evicted_last_ = false;
    bool closed_ = false;                // by Buffers; its bytes no longer count
    std::list<Share*>::iterator place_;  // in by_progress_, if bytes_ is not 0
  };

  size_t bytes() const { return bytes_; }
  uint64_t closed() const { return closed_; }  // number of connections that Buffers has closed

 private:
  friend Recount;

  void change(Share& share, size_t bytes);

  size_t most_;  // the bound, in bytes
  size_t bytes_ = 0;
  uint64_t closed_ = 0;
  std::list<Share*> by_progress_;  // shares with bytes; the first has gone longest without progress
};

// Removes the first bytes of a client's read buffer, and frees the memory of a long request.
void drop_consumed(std::string& buffer, size_t bytes);

}  // namespace mneme::node
