// Fuzz target for the peer protocol: no input crashes the decoders, frames arrive as sent in any fragmentation, and a
// changed frame is always refused.
#include <algorithm>

#include "core/protocol/handshake.h"
#include "core/protocol/peer.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using namespace mneme::protocol;
using fuzz::require;

namespace {

const FrameKey kKey{{1}, {2}};
const std::vector<std::string> kSecrets{"a secret", "another one"};

// The handshake's decoders, which read bytes of unauthenticated connections.
void handshakes(std::string_view bytes) {
  if (bytes.size() >= kGreetingBytes) {
    const auto greeting = decode_greeting(bytes.substr(0, kGreetingBytes));
    if (greeting) require(decode_greeting(encode(*greeting)).value() == *greeting, "a greeting is read back");
  }
  Handshake connecting(kSecrets, "there", "back");
  Handshake accepting(kSecrets, "there", "back");
  if (bytes.size() >= kHelloBytes)
    require(!accepting.check_hello(bytes.substr(0, kHelloBytes)), "nobody finds a proof by chance");
  if (bytes.size() >= kAnswerHeadBytes) {
    require(refusal_size(bytes) <= kRefusalBytes + kMaxRefusalBytes, "a refusal is bounded");
    (void)decode_refusal(bytes);
    const auto size = Handshake::answer_size(bytes);
    require(!size || *size <= kMaxAnswerBytes, "an answer is bounded");
  }
  require(!connecting.check_answer(bytes), "nor here");
}

void raw_frames(std::vector<char> block) {
  std::span<char> bytes(block);
  PeerFrameParser parser(kKey);
  while (true) {
    auto step = parser.next(bytes);
    if (step.progress != Progress::kDone) return;
    require(step.consumed <= bytes.size(), "no more is consumed than there is");
    bytes = bytes.subspan(step.consumed);
  }
}

// The input describes frames to send: for each its type, its length and its body. The last 8 bytes select the
// fragmentation of the stream and the bit that is flipped.
void scripted(std::string_view bytes) {
  if (bytes.size() < 8) return;
  uint64_t choice = load_le<uint64_t>(as_bytes(bytes).data() + bytes.size() - 8);
  bytes.remove_suffix(8);
  PeerFrameWriter writer(kKey);
  std::string stream;
  std::vector<std::pair<FrameType, std::string_view>> sent;
  while (bytes.size() >= 2) {
    auto type = static_cast<FrameType>(1 + static_cast<uint8_t>(bytes[0]) % 8);
    std::string_view body = bytes.substr(2, static_cast<uint8_t>(bytes[1]));
    bytes.remove_prefix(2 + body.size());
    writer.put(stream, type, body);
    sent.emplace_back(type, body);
  }
  PeerFrameParser parser(kKey);
  std::string buffer = stream;
  size_t piece = 1 + choice % 100;
  size_t arrived = 0;
  size_t taken = 0;
  size_t received = 0;
  while (true) {
    auto step = parser.next(std::span(buffer).subspan(taken, arrived - taken));
    require(step.progress != Progress::kError, "what was sent passes");
    if (step.progress == Progress::kDone) {
      require(received < sent.size(), "no frame is made up");
      require(sent[received++] == std::pair(step.type, step.body), "a frame arrives as it was sent");
      taken += step.consumed;
    } else if (arrived == stream.size()) {
      break;
    } else {
      arrived = std::min(arrived + piece, stream.size());
    }
  }
  require(received == sent.size() && taken == stream.size(), "all frames arrive");
  if (stream.empty()) return;

  size_t bit = (choice >> 8) % (stream.size() * 8);
  stream[bit / 8] = static_cast<char>(stream[bit / 8] ^ (1 << (bit % 8)));
  PeerFrameParser wary(kKey);
  std::span<char> rest = stream;
  for (size_t passed = 0;; ++passed) {
    auto step = wary.next(rest);
    if (step.progress != Progress::kDone) break;
    size_t begin = stream.size() - rest.size();
    require(bit / 8 < begin || bit / 8 >= begin + step.consumed, "a changed frame does not pass");
    require(sent[passed] == std::pair(step.type, step.body), "frames before it do");
    rest = rest.subspan(step.consumed);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  // A block of exactly this size, so that the sanitizer detects a read past its end.
  std::vector<char> block(data, data + size);
  std::string_view bytes(block.data(), block.size());
  handshakes(bytes);
  raw_frames(block);
  scripted(bytes);
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  std::vector<std::string> inputs(6);
  inputs[0] = encode(Greeting{.nonce = {1, 2, 3, 4}}) + std::string(kHelloBytes, 'p');
  inputs[1] = Handshake(kSecrets, "here", "there").hello({.sender = NodeId(2), .receiver = NodeId(4)});
  inputs[2] = encode_refusal("another cluster");
  PeerFrameWriter writer(kKey);
  writer.put(inputs[3], FrameType::kPing, "");
  writer.put(inputs[3], FrameType::kRaft, "a message");
  PeerFrameWriter(kKey).put(inputs[4], FrameType::kSnapshotChunk, std::string(300, 'c'));
  inputs[5] = "\1\5hello\7\0\2\3abc12345678";
  return inputs;
}
