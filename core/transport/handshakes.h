// Opens and accepts connections between nodes, and has both sides prove the cluster secret (core/protocol/handshake.h).
//
//   auto made = handshakes.connect(address, hello);        // made->said: accepted, or why not
//   auto peer = handshakes.accept(stream, first, judge);   // on the other node
//   ... made->keys and peer->keys protect the frames that follow (core/protocol/peer.h)
//
// Unauthenticated connections get few resources: an accepting node reads one greeting and one hello of fixed size,
// sends a nonce, and closes the connection after five seconds. At most limits::kMaxUnprovenPeers connections may lack a
// proof at a time. A new one closes the oldest of them; if it were refused instead, strangers could keep other nodes
// out.
//
// TCP alone would leave nodes apart for minutes after an outage (core/env/network.h). So an attempt to connect is given
// up after an election timeout, at least a second, and a connection breaks when the other machine has been silent for
// twice as long.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/cluster/config.h"
#include "core/env/env.h"
#include "core/protocol/handshake.h"

namespace mneme::node {

class Handshakes {
 public:
  // All references outlive this object. Without Config::secrets every connection is refused. The election timeout is
  // far above a round trip, so the limits for silent machines follow from it.
  Handshakes(Env& env, const Config& config)
      : env_(env), secrets_(config.secrets), connect_timeout_(std::max<Duration>(config.election_timeout, 1s)) {}

  struct Connected {
    std::unique_ptr<env::Stream> stream;
    protocol::Answer said;  // the proven answer: accepted, or why not
    protocol::Handshake::Keys keys;
  };
  // kUnsupported: the other side refused without a proof, or proved nothing. Anybody may have sent the message of that
  // error, so it is only for people to read. Other errors are those of the network. Suspends.
  Result<Connected> connect(const env::Address& address, const protocol::Hello& hello);

  struct Accepted {
    protocol::Hello hello;
    protocol::Handshake::Keys keys;
  };
  // Decides whether to accept a node that has proven the secret. Does not suspend.
  using Judge = std::function<protocol::Answer(const protocol::Hello&)>;
  // `first`: the bytes already read from the connection. After any error the caller closes the connection. Suspends.
  Result<Accepted> accept(env::Stream& stream, std::string first, const Judge& judge);
  size_t unproven() const { return unproven_.size(); }

 private:
  std::string greet();
  Duration silence_limit() const { return 2 * connect_timeout_; }
  Result<Connected> prove(std::unique_ptr<env::Stream> stream, const protocol::Hello& hello);
  Result<Accepted> check(env::Stream& stream, std::string& first, const Judge& judge);
  std::unexpected<Error> refuse(env::Stream& stream, std::string why);
  void complain(const env::Address& stranger, std::string_view why);

  Env& env_;
  const std::vector<std::string>& secrets_;
  const Duration connect_timeout_;
  uint64_t greetings_ = 0;              // sent by this process; numbers the nonces
  std::vector<env::Stream*> unproven_;  // connections without a proof, oldest first
  Instant complained_at_;               // when the last refusal was logged
  uint64_t silent_complaints_ = 0;      // refusals since then, not logged
};

}  // namespace mneme::node
