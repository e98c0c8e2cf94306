// One connection to a node, for simulated processes whose commands are not part of the clients' history.
//
//   auto connection = TRY(RespConnection::open(env, address, 1s));
//   const std::string reply = TRY(connection.ask({"MNEME.SPLIT", "2"}));   // ":7\r\n"
//
// Each call suspends, for at most the timeout. Errors: kCorrupt if the node's reply is malformed; otherwise kTimeout or
// an error of the network. The connection cannot be used after an error.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/env/env.h"

namespace mneme::sim {

class RespConnection {
 public:
  // `env` must outlive the connection.
  static Result<RespConnection> open(Env& env, const env::Address& address, Duration timeout);

  Result<void> send(std::string_view bytes);
  // The next reply, in RESP. `wait` adds to the timeout.
  Result<std::string> receive(Duration wait = {});
  // The body of the next frame of the S-expression protocol.
  Result<std::string> receive_frame();
  Result<std::string> ask(const std::vector<std::string>& command);
  uint64_t id() const { return stream_->id(); }

 private:
  RespConnection(Env& env, std::unique_ptr<env::Stream> stream, Duration timeout)
      : env_(env), stream_(std::move(stream)), timeout_(timeout) {}
  Result<void> read_more(Instant deadline);
  std::string take(size_t bytes);

  Env& env_;
  std::unique_ptr<env::Stream> stream_;
  Duration timeout_;
  std::string buffer_;  // received and not yet returned
};

// Whether the text begins with an error that faults or load may cause, such as -CLUSTERDOWN. Another attempt may
// succeed.
bool is_temporary_error(std::string_view reply);

}  // namespace mneme::sim
