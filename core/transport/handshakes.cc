#include "core/transport/handshakes.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/fiber/scope.h"
#include "core/protocol/first_byte.h"
#include "core/store/limits.h"
#include "core/store/probes.h"
#include "core/store/sites.h"
#include "core/store/tuning.h"

namespace mneme::node {

namespace {

constexpr Duration kComplaintPause = 10s;  // between log lines about refused connections: there may be thousands

template <size_t kSize>
std::string_view text_of(const std::array<uint8_t, kSize>& bytes) {
  return as_text(bytes);
}

// Reads the rest of a refusal that begins with `head`, and returns it as an error.
std::unexpected<Error> refused(env::Stream& stream, std::string_view head) {
  std::string bytes(head);
  bytes.resize(protocol::refusal_size(head));
  auto rest = std::span(reinterpret_cast<uint8_t*>(bytes.data()), bytes.size()).subspan(head.size());
  if (auto read = env::read_exactly(stream, rest); !read) return std::unexpected(std::move(read).error());
  auto sentence = protocol::decode_refusal(bytes);
  if (!sentence) return std::unexpected(std::move(sentence).error());
  return fail(ErrorCode::kUnsupported, std::move(*sentence));
}

}  // namespace

std::string Handshakes::greet() {
  protocol::Greeting greeting;
  const uint64_t nth = ++greetings_;
  for (size_t i = 0; i < greeting.nonce.size(); ++i) greeting.nonce[i] = env_.random.draw(Site::kPeerNonce, nth, i);
  return protocol::encode(greeting);
}

// --- Connecting

Result<Handshakes::Connected> Handshakes::connect(const env::Address& address, const protocol::Hello& hello) {
  if (secrets_.empty()) return fail(ErrorCode::kUnsupported, "this node was started without a cluster secret");
  auto stream = TRY(fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + connect_timeout_,
                                         [&] { return env_.network.connect(address); }));
  stream->limit_silence(silence_limit());
  return fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + env_.tuning.handshake_timeout,
                              [&]() -> Result<Connected> {
                                auto made = prove(std::move(stream), hello);
                                if (made || made.error().code == ErrorCode::kClosed) return made;
                                return fail(ErrorCode::kUnsupported,
                                            fmt::format("{}: {}", env::to_string(address), made.error().message));
                              });
}

Result<Handshakes::Connected> Handshakes::prove(std::unique_ptr<env::Stream> stream, const protocol::Hello& hello) {
  const std::string own = greet();
  TRY(stream->write(as_bytes(own)));
  std::array<uint8_t, protocol::kGreetingBytes> greeting;
  const auto [head, rest] = std::pair(std::span(greeting).first<protocol::kAnswerHeadBytes>(),
                                      std::span(greeting).subspan<protocol::kAnswerHeadBytes>());
  TRY(env::read_exactly(*stream, head));
  if (protocol::is_refusal(as_text(head))) return refused(*stream, as_text(head));
  if (protocol::kTlsNeeded.starts_with(as_text(head)))
    return fail(ErrorCode::kUnsupported, "the node there accepts only TLS; give this one --tls-cert, too");
  TRY(env::read_exactly(*stream, rest));
  const protocol::Greeting theirs = TRY(protocol::decode_greeting(text_of(greeting)));
  if (!protocol::common_version(theirs))
    return fail(ErrorCode::kUnsupported,
                fmt::format("the node there speaks peer versions {} to {}, this one {} to {}", theirs.min_version,
                            theirs.max_version, protocol::kMinPeerVersion, protocol::kMaxPeerVersion));

  protocol::Handshake handshake(secrets_, own, text_of(greeting));
  TRY(stream->write(as_bytes(handshake.hello(hello))));
  std::string answer(protocol::kAnswerHeadBytes, '\0');
  auto unread = [&](size_t from) {
    return std::span(reinterpret_cast<uint8_t*>(answer.data()), answer.size()).subspan(from);
  };
  TRY(env::read_exactly(*stream, unread(0)));
  if (protocol::is_refusal(answer)) return refused(*stream, answer);
  answer.resize(TRY(protocol::Handshake::answer_size(answer)));
  TRY(env::read_exactly(*stream, unread(protocol::kAnswerHeadBytes)));
  protocol::Answer said = TRY(handshake.check_answer(answer));
  return Connected{std::move(stream), std::move(said), handshake.keys()};
}

// --- Accepting

Result<Handshakes::Accepted> Handshakes::accept(env::Stream& stream, std::string first, const Judge& judge) {
  if (unproven_.size() >= env_.tuning.unproven_peers) {
    unproven_.front()->close();
    unproven_.erase(unproven_.begin());
  }
  unproven_.push_back(&stream);
  stream.limit_silence(silence_limit());
  struct Leave {
    std::vector<env::Stream*>& unproven;
    env::Stream* stream;
    ~Leave() { std::erase(unproven, stream); }
  } leave{unproven_, &stream};
  return fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + env_.tuning.handshake_timeout,
                              [&] { return check(stream, first, judge); });
}

Result<Handshakes::Accepted> Handshakes::check(env::Stream& stream, std::string& first, const Judge& judge) {
  std::array<uint8_t, protocol::kGreetingBytes> greeting;
  if (first.size() > greeting.size())
    return fail(ErrorCode::kInvalid, "the other side sent data before the greeting");  // a node waits for the nonce
  std::copy(first.begin(), first.end(), greeting.begin());
  const size_t read = first.size();
  std::string().swap(first);  // frees the larger buffer of the first read: a stranger may send nothing for seconds
  TRY(env::read_exactly(stream, std::span(greeting).subspan(read)));
  const protocol::Greeting theirs = TRY(protocol::decode_greeting(text_of(greeting)));
  if (!protocol::common_version(theirs))
    return refuse(stream, fmt::format("this node speaks peer versions {} to {}, you speak {} to {}; stop all nodes and "
                                      "start them with the same release",
                                      protocol::kMinPeerVersion, protocol::kMaxPeerVersion, theirs.min_version,
                                      theirs.max_version));
  if (theirs.processor != protocol::kOwnProcessor)
    return refuse(stream,
                  "the two nodes have different processor architectures, on which scripts can give different results: "
                  "run all nodes on one, and move to another with a backup");
  if (secrets_.empty())
    return refuse(stream,
                  "this node was started without a cluster secret, so it takes no other nodes: start it with "
                  "--secret-file");
  const std::string own = greet();
  TRY(stream.write(as_bytes(own)));

  protocol::Handshake handshake(secrets_, text_of(greeting), own);
  std::array<uint8_t, protocol::kHelloBytes> said;
  TRY(env::read_exactly(stream, said));
  auto hello = handshake.check_hello(text_of(said));
  if (!hello) {
    env_.trace.reached(Probe::stranger_refused);
    return refuse(stream, "one of the two nodes has another cluster secret: give both the same --secret-file");
  }
  // From here on the other side is known to have the secret.
  const protocol::Answer answer = judge(*hello);
  TRY(stream.write(as_bytes(handshake.answer(answer))));
  if (!answer.accepted) return fail(ErrorCode::kRefused, answer.refusal);
  return Accepted{*hello, handshake.keys()};
}

std::unexpected<Error> Handshakes::refuse(env::Stream& stream, std::string why) {
  complain(stream.peer(), why);
  (void)stream.write(as_bytes(protocol::encode_refusal(why)));
  return fail(ErrorCode::kRefused, std::move(why));
}

void Handshakes::complain(const env::Address& stranger, std::string_view why) {
  const Instant now = env_.clock.now();
  if (complained_at_ != Instant() && now < complained_at_ + kComplaintPause) {
    ++silent_complaints_;
    return;
  }
  complained_at_ = now;
  const uint64_t others = std::exchange(silent_complaints_, 0);
  env::log_event(env_.trace, {env::TraceEvent::kPeerProblem}, env::Level::kWarn, "peers",
                 "refused a peer connection from {}{}: {}", env::to_string(stranger),
                 others == 0 ? "" : fmt::format(" (and {} others before it)", others), why);
}

}  // namespace mneme::node
