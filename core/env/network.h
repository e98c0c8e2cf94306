// Byte streams between nodes and clients, with the guarantees of TCP.
//
//   std::unique_ptr<Stream> stream = TRY(env.network.connect({"n2", 6399}));
//   TRY(stream->write(request));                    // accepted by the send buffer, not yet received
//   const size_t got = TRY(stream->read(buffer));   // 0: the other side sends nothing more
//
// In each direction the bytes arrive in order, without loss or duplication, until the connection breaks. One read() may
// return a part of what was written at once, or the end of one write() and the beginning of the next. The sender does
// not learn how much the other side has read.
//
// Lost packets are sent again after pauses that double from 0.2 s to two minutes. So a connection stays silent after an
// outage for up to as long as the outage lasted. It breaks only after about 15 minutes, and possibly never while it has
// nothing to send, unless the program calls limit_silence().
//
// At most one fiber may read from a stream at a time, and at most one may write; these may be two different fibers.
// "Cancellable" means that the call throws fiber::Cancelled when the calling fiber is cancelled.
//
// Thread: all calls are made on the thread that runs the fibers.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "core/base/bytes.h"
#include "core/base/error.h"
#include "core/base/time.h"

namespace mneme::env {

// A host name or IP address, and a port. As text: HOST:PORT, or [HOST]:PORT for an IPv6 address.
struct Address {
  std::string host;
  uint16_t port = 0;

  // The host is the path of a Unix socket. Only a real network listens on one.
  bool is_path() const { return host.starts_with('/'); }

  auto operator<=>(const Address&) const = default;
};

// Parses a host and a port. kInvalid: `text` has another form.
Result<Address> parse_address(std::string_view text);
std::string to_string(const Address& address);

class Stream {
 public:
  virtual ~Stream() = default;

  // Suspends until data arrives. Returns the number of bytes read, or 0 if the other side has closed the stream and
  // everything that it sent has been read. kClosed: the connection was reset, or close() was called here. `into` must
  // not be empty. Cancellable.
  virtual Result<size_t> read(std::span<uint8_t> into) = 0;
  // Suspends until the send buffer has accepted all of `data`, so a slow receiver slows the sender down. kClosed: the
  // connection was reset, or close() was called here. After kClosed or a cancellation, the other side may still get a
  // part of `data`. Cancellable.
  virtual Result<void> write(ByteView data) = 0;
  // Writes as much as the send buffer accepts now, and returns that number of bytes, possibly 0. kClosed: as for
  // write(). Does not suspend.
  virtual Result<size_t> write_some(ByteView data) = 0;
  // Closes both directions, also while other fibers are suspended in read() or write(): these calls and all later ones
  // return kClosed. Data that write() has accepted is still sent if the connection allows. Does not suspend. The
  // destructor closes the stream too, but no read() or write() may be pending then.
  virtual void close() = 0;
  // Breaks the connection when the other machine has not answered for about `limit`, whether or not this end sends.
  // A process that only does not read is not silent. `limit` is at least two seconds. Does not suspend.
  virtual void limit_silence(Duration /*limit*/) {}
  // True if this end has learned that the other side sends nothing more, or that the connection is closed or broken.
  // False proves nothing. Lets a client replace an idle connection before it risks a request. Does not suspend.
  virtual bool has_ended() const { return false; }
  // The address of the other side, for log lines.
  virtual const Address& peer() const = 0;
  // Unique among all streams that this Network has made, for replica::Observer and client::Observer.
  virtual uint64_t id() const = 0;
  // Names the bytes of the next write, such as "vote, term 3", for traces and diagrams. If that write has several
  // messages, call once for each. Only observes: nothing is sent, and real streams ignore the name. Does not suspend.
  virtual void name_message(std::string_view /*name*/) {}
};

class Listener {
 public:
  virtual ~Listener() = default;
  // Suspends until a client connects. If file descriptors or memory are short, waits until some are free. An error
  // means that this listener accepts no more connections. Cancellable.
  virtual Result<std::unique_ptr<Stream>> accept() = 0;
  // The bound address, with the actual port if port 0 was requested.
  virtual const Address& address() const = 0;
};

class Network {
 public:
  virtual ~Network() = default;
  // Accepts connections at `address` until the Listener is destroyed. Port 0: the system chooses a free port. kBusy:
  // the address is in use. kInvalid: it is not an address of this machine. kRefused: the process may not use the port.
  // kUnavailable: the host name does not resolve now. May suspend to look it up.
  virtual Result<std::unique_ptr<Listener>> listen(const Address& address) = 0;
  // Suspends until the connection is established. kRefused: the machine answers, but nothing listens on the port.
  // kUnavailable: no such host, or no route to it. kTimeout: no answer within two minutes; lost requests are
  // repeated after 1, 2, 4... seconds, so use fiber::with_deadline() and call again. Cancellable.
  virtual Result<std::unique_ptr<Stream>> connect(const Address& address) = 0;
};

// Reads until `into` is full. kClosed: the stream ended before that. Suspends. Cancellable.
Result<void> read_exactly(Stream& stream, std::span<uint8_t> into);
// Reads some bytes and appends them to `buffer`. `at_least` only sizes the read. Returns the number of bytes, 0 at the
// end of the stream. Suspends.
Result<size_t> read_more(Stream& stream, std::string& buffer, size_t at_least = 1);

}  // namespace mneme::env
