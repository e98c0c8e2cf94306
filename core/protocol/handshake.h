// The handshake in which two nodes prove to each other that they know the cluster secret, before they exchange frames.
//
//   connecting side                                     accepting side
//   greeting: versions, nonce                  ->
//                                              <-       greeting: versions, nonce; or a refusal
//   hello: sender, receiver, purpose, proof    ->
//                                              <-       answer: accepted or the reason why not, proof; or a refusal
//   frames (core/protocol/peer.h)              <->
//
// A proof is an HMAC-SHA256 with the secret as key, over a label that names the side and over all bytes that both sides
// have sent so far. A proof is therefore invalid on another connection and in the other direction. The keys of the
// frames are derived in the same way from the whole handshake.
//
// The two sides use the highest version that both greetings name. The proofs cover the greetings, so a third party
// that lowers a version only makes the handshake fail.
//
// All integers are little-endian. Greeting, 64 bytes, the same layout in every version:
//
//   offset  size
//        0     1  0xD7: identifies a peer connection (core/protocol/first_byte.h)
//        1     5  "mneme"
//        6     2  lowest version that the sender speaks
//        8     2  highest version
//       10     1  1 (versions 1 and 2 have the purpose here)
//       11     1  the sender's Processor; 0 before version 6
//       12     4  0, reserved
//       16    32  nonce, drawn for this connection
//       48     8  0, reserved
//       56     8  XXH3 of bytes 0 to 55
//
// Refusal, 56 bytes and a sentence, the same layout in every version. A refusal is sent before any proof, so it names
// no node, and the receiver only logs the sentence:
//
//        0     6  as in the greeting
//        6     2  0; a greeting has its lowest version here
//        8     1  1: refused
//        9     1  0, reserved
//       10     2  n: length of the sentence, at most kMaxRefusalBytes
//       12    36  0, reserved
//       48     n  sentence: the reason
//     48+n     8  XXH3 of bytes 0 to 47+n
//
// Hello, 104 bytes, version 3 (in versions 1 and 2 the greeting was called hello, and there were no proofs):
//
//        0     1  purpose: 1 control, 2 bulk, 3 join
//        1     3  0, reserved
//        4     4  hash of the settings with which the sender is about to found a cluster; 0: it has a cluster
//        8     8  cluster id of the sender; 0: none yet, or purpose join
//       16     8  node id of the sender; 0 for purpose join
//       24     8  incarnation of the sender
//       32     8  node id that the sender expects the receiver to have; 0 for purpose join
//       40    32  proof under the sender's first secret
//       72    32  proof under the sender's second secret; 0: the sender has only one
//
// Answer, 64 bytes and a sentence, version 3:
//
//        0     1  status: 0 accepted, 1 not accepted
//        1     1  0, reserved
//        2     2  n: length of the sentence, at most kMaxRefusalBytes; 0 if accepted
//        4     4  0, reserved
//        8     8  cluster id of the sender; 0: none yet
//       16     8  node id of the sender
//       24     8  incarnation of the sender
//       32     n  sentence: the reason why the connection is not accepted
//     32+n    32  proof, under the secret that the accepting side matched in the hello
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/error.h"
#include "core/protocol/frame_cipher.h"
#include "core/store/ids.h"

namespace mneme::protocol {

inline constexpr uint16_t kMinPeerVersion = 6;
inline constexpr uint16_t kMaxPeerVersion = 6;
inline constexpr size_t kGreetingBytes = 64;
inline constexpr size_t kRefusalBytes = 56;  // without the sentence
inline constexpr size_t kMaxRefusalBytes = 512;
inline constexpr size_t kHelloBytes = 104;
inline constexpr size_t kAnswerHeadBytes = 32;
inline constexpr size_t kProofBytes = 32;
inline constexpr size_t kMaxAnswerBytes = kAnswerHeadBytes + kMaxRefusalBytes + kProofBytes;

// The frames that a connection carries. Values are part of the wire format.
enum class Purpose : uint8_t {
  kControl = 1,  // Raft messages, forwarded requests and their replies, pings, shard maps
  kBulk = 2,     // one snapshot
  kJoin = 3,     // the request of a node without an id to join the cluster
};

// Lua leaves some arithmetic to the processor, such as string.format('%d', 1e30). Replicas on different architectures
// would get different results, so their nodes refuse each other. Values are part of the wire format.
enum class Processor : uint8_t { kX86 = 1, kArm = 2, kOther = 3 };
#if defined(__x86_64__)
inline constexpr Processor kOwnProcessor = Processor::kX86;
#elif defined(__aarch64__)
inline constexpr Processor kOwnProcessor = Processor::kArm;
#else
inline constexpr Processor kOwnProcessor = Processor::kOther;
#endif

using Nonce = std::array<uint64_t, 4>;

// The fields of these messages are explained in the tables above.
struct Greeting {
  uint16_t min_version = kMinPeerVersion;
  uint16_t max_version = kMaxPeerVersion;
  Processor processor = kOwnProcessor;
  Nonce nonce{};

  bool operator==(const Greeting&) const = default;
};

struct Hello {
  Purpose purpose = Purpose::kControl;
  ClusterId cluster;
  NodeId sender;
  Incarnation incarnation;
  NodeId receiver;
  uint32_t founding_settings = 0;

  bool operator==(const Hello&) const = default;
};

struct Answer {
  bool accepted = false;
  ClusterId cluster;
  NodeId sender;
  Incarnation incarnation;
  std::string refusal;  // if not accepted: the reason, cut to kMaxRefusalBytes when sent

  bool operator==(const Answer&) const = default;
};

std::string encode(const Greeting& greeting);
// `bytes` has exactly kGreetingBytes. Errors: kInvalid: the other side is not a Mneme node; kCorrupt: wrong checksum.
Result<Greeting> decode_greeting(std::string_view bytes);
// The highest version that both sides speak; nullopt if there is none.
[[nodiscard]] std::optional<uint16_t> common_version(const Greeting& other);

std::string encode_refusal(std::string_view sentence);
// True if `bytes` begin a refusal. A refusal may arrive instead of a greeting or an answer, so the connecting side
// reads kAnswerHeadBytes and calls this function before it reads the rest of either.
[[nodiscard]] bool is_refusal(std::string_view bytes);
// Size of the whole refusal that begins with `head`, capped at kRefusalBytes + kMaxRefusalBytes.
[[nodiscard]] size_t refusal_size(std::string_view head);
// Returns the sentence. Any machine may have sent it, so bytes that could control a terminal are replaced by '?'.
Result<std::string> decode_refusal(std::string_view bytes);

// Makes and checks the messages that follow the greetings of one connection, then derives the keys of its frames.
//
//   connecting side: send hello();                 check_answer(received);  keys()
//   accepting side:  check_hello(received);        send answer();           keys()
//
// Both sides construct it with the same two greetings. `secrets` holds one or two and must outlive the Handshake.
class Handshake {
 public:
  Handshake(const std::vector<std::string>& secrets, std::string_view greeting_of_connecting,
            std::string_view greeting_of_accepting);

  std::string hello(const Hello& hello);
  // `bytes` has exactly kHelloBytes. Errors: kRefused if the proofs match none of the secrets; kUnsupported if a proof
  // is valid but a field has a value that this version does not know.
  Result<Hello> check_hello(std::string_view bytes);

  std::string answer(const Answer& answer);
  // Size of the whole answer, from its first kAnswerHeadBytes. kCorrupt if the size exceeds kMaxAnswerBytes.
  static Result<size_t> answer_size(std::string_view head);
  // `bytes` is the whole answer. Errors as for check_hello(), and kCorrupt if the length is wrong.
  Result<Answer> check_answer(std::string_view bytes);

  struct Keys {
    FrameKey connecting;  // for the frames that the connecting side sends
    FrameKey accepting;   // for the frames that the accepting side sends
  };
  // Call after answer() or check_answer().
  Keys keys() const;

 private:
  std::array<uint8_t, kProofBytes> prove(const std::string& secret, std::string_view label,
                                         std::string_view fields) const;

  const std::vector<std::string>& secrets_;
  const std::string* proven_ = nullptr;  // the secret that both sides know; null before a valid proof
  std::string sent_;                     // all messages of both sides so far, in order
};

}  // namespace mneme::protocol
