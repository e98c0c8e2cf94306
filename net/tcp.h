// The network of a real node: env::Network over TCP, with IPv4 and IPv6. All its streams are TcpStreams.
//
// A listener on "::" accepts IPv4 connections too. Small writes are sent immediately (TCP_NODELAY). If a name has
// several addresses, connect() does not wait for a silent one before it tries the next (RFC 8305), and listen() takes
// the first one that this machine has.
#pragma once

#include <cstdint>
#include <optional>

#include "core/env/network.h"
#include "core/env/trace.h"
#include "net/address.h"
#include "net/event_loop.h"
#include "net/io_threads.h"

namespace mneme::net {

class TcpNetwork final : public env::Network {
 public:
  // `loop` must outlive this object and its streams; this object must outlive its listeners. `carriers`: threads that
  // move the bytes of clients while the reactor is busy (io_threads.h); with any, this object outlives its streams.
  explicit TcpNetwork(EventLoop& loop, size_t carriers = 0)
      : loop_(loop), resolver_(loop), carriers_(carriers > 0 ? std::make_unique<IoThreads>(loop, carriers) : nullptr) {}

  // Makes listen() wait for an address that no interface has yet, as at a boot with DHCP or a VPN. listen() logs that
  // it waits, and fails with kTimeout after `longest`, in place of kInvalid at once. `trace` must outlive those calls.
  void wait_for_late_addresses(env::Trace& trace, Duration longest) { address_wait_ = {&trace, longest}; }

  // Suspends if the address is a name that must be looked up. Errors as in env/network.h; also kRefused: not permitted.
  Result<std::unique_ptr<env::Listener>> listen(const env::Address& address) override;
  Result<std::unique_ptr<env::Stream>> connect(const env::Address& address) override;

 private:
  friend class TcpListener;
  struct AddressWait {
    env::Trace* trace;
    Duration longest;
  };

  // For these two, kNotFound means that no interface has the address now.
  Result<std::unique_ptr<env::Listener>> listen_on_any(const env::Address& address);
  Result<std::unique_ptr<env::Listener>> listen_on(const SocketAddress& wanted, const env::Address& named);
  Result<std::unique_ptr<env::Stream>> connect_to_any(const std::vector<SocketAddress>& targets,
                                                      const env::Address& named);
  Result<std::unique_ptr<env::Stream>> connect_to(const SocketAddress& target, const env::Address& named);

  EventLoop& loop_;
  Resolver resolver_;
  const std::unique_ptr<IoThreads> carriers_;  // may be null
  uint64_t streams_ = 0;                       // the number of streams so far; the source of Stream::id()
  std::optional<AddressWait> address_wait_;
};

}  // namespace mneme::net
