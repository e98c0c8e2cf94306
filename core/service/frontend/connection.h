// An accepted connection, which counts as a client until it proves to be another node.
//
// Each connection takes one of the places for clients when it is accepted, whatever protocol it will speak. The place
// is free again when the connection ends or proves to be another node's. If no place is free, the connection may still
// send its first bytes, because it may be another node's. At most limits::kMaxUnplacedConnections connections wait like
// this, for a second each; one more closes the oldest. Clients without a place get an error.
//
//   auto connection = Connection::accept(clients, std::move(stream));
//   if (!connection->read_first(first)) return;     // the first byte tells the protocol
//   ... another node's: is_peer() once it has proven the cluster secret
//   ... a client's: if (!connection->take_place()) return;   // client() is in the ClientTable from now on
#pragma once

#include <memory>
#include <string>

#include "core/service/clients/clients.h"

namespace mneme::node {

class Connection {
 public:
  // Suspends only if an older connection without a place must be closed.
  static std::shared_ptr<Connection> accept(Clients& clients, std::unique_ptr<env::Stream> stream);
  Connection(Clients& clients, std::unique_ptr<env::Stream> stream);
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  // Reads the first bytes. False: the connection has ended, or was refused. Suspends.
  bool read_first(std::string& buffer);
  // Takes a place for a client if the connection has none. False: no place is free, and the client was told. Suspends.
  bool take_place();
  // Frees the place: the connection has proven to be another node's.
  void is_peer();

  env::Stream& stream() { return *stream_; }
  Client& client() { return client_; }

 private:
  bool has_place() const { return client_.id != 0; }
  bool find_place();
  void leave_place();
  static void refuse(Clients& clients, env::Stream& stream);

  Clients& clients_;
  std::shared_ptr<env::Stream> stream_;
  Client client_;
};

}  // namespace mneme::node
