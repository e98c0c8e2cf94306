// Socket addresses, and the resolver that turns host names into them.
#pragma once

#include <sys/socket.h>

#include <memory>
#include <optional>
#include <vector>

#include "core/env/network.h"
#include "core/fiber/sync.h"
#include "net/event_loop.h"

namespace mneme::net {

// An address in the kernel's form, with room for IPv4 and IPv6.
struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t size = sizeof(sockaddr_storage);

  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
  sockaddr* get() { return reinterpret_cast<sockaddr*>(&storage); }
};

// The address as text. An IPv4 address in IPv6 form (::ffff:1.2.3.4) is written as IPv4.
env::Address to_address(const SocketAddress& address);

// True if only processes on this machine can connect to a listener on `address`. Nothing: the name does not
// resolve now. Blocks the thread while the name is looked up. A later lookup may differ, so only the address that a
// listener has bound is certain.
std::optional<bool> is_loopback(const env::Address& address);

// Resolves host names without blocking the reactor.
//
// Numeric addresses and "localhost" are resolved immediately. Any other name is looked up on a new helper thread,
// because getaddrinfo() blocks until the name servers reply. It cannot be cancelled, so the thread of a cancelled
// caller runs on until then. Callers that ask for the same name at the same time share one lookup, so there is at most
// one thread per name. If all of them were cancelled, the next caller gets the answer; otherwise a caller whose
// deadline is shorter than every lookup would never get one.
class Resolver {
 public:
  explicit Resolver(EventLoop& loop) : loop_(loop) {}

  // Returns at least one address, in the order in which to try them. kUnavailable: the name cannot be resolved now.
  // kInvalid: not a host name. Suspends; cancellable.
  Result<std::vector<SocketAddress>> resolve(const env::Address& address);

 private:
  struct Lookup;
  EventLoop& loop_;
  std::vector<std::shared_ptr<Lookup>> lookups_;
};

}  // namespace mneme::net
