#include "core/protocol/peer.h"

#include <string>
#include <vector>

#include "core/base/bytes.h"
#include "core/protocol/first_byte.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::protocol;
using namespace std::string_literals;

namespace {

const FrameKey kKey{{1, 2, 3}, {4, 5, 6}};
const FrameKey kOtherKey{{1, 2, 4}, {4, 5, 7}};

std::string hex(std::string_view bytes) {
  std::string out;
  for (char c : bytes) {
    out += "0123456789abcdef"[static_cast<uint8_t>(c) >> 4];
    out += "0123456789abcdef"[static_cast<uint8_t>(c) & 15];
  }
  return out;
}

ErrorCode code_of(std::string bytes) {
  PeerFrameParser parser(kKey);
  auto step = parser.next(bytes);
  REQUIRE(step.progress == Progress::kError);
  CHECK(step.error.message.starts_with("peer connection, frame 0: "));
  return step.error.code;
}

}  // namespace

TEST_CASE("frames arrive in order, with every function that writes them and every fragmentation", "[protocol]") {
  PeerFrameWriter writer(kKey);
  std::vector<std::pair<FrameType, std::string>> sent;
  std::string stream;
  for (uint8_t type = 1; type <= 8; ++type) {
    sent.emplace_back(FrameType{type}, std::string(type == 8 ? 0 : 1u << (2 * type), static_cast<char>('a' + type)));
    const auto& body = sent.back().second;
    if (type % 2 == 0) {
      writer.put(stream, FrameType{type}, body);
    } else {
      size_t frame = PeerFrameWriter::begin(stream);
      stream += body;
      PeerFrameWriter::end(stream, frame, FrameType{type});
      writer.seal(std::span(stream).subspan(frame));
    }
  }
  for (size_t piece : {size_t{1}, size_t{7}, size_t{1000}, stream.size()}) {
    PeerFrameParser parser(kKey);
    std::string buffer;
    std::string_view rest = stream;
    std::vector<std::pair<FrameType, std::string>> received;
    while (true) {
      auto step = parser.next(buffer);
      REQUIRE(step.progress != Progress::kError);
      if (step.progress == Progress::kDone) {
        received.emplace_back(step.type, step.body);
        buffer.erase(0, step.consumed);
        continue;
      }
      if (rest.empty()) break;
      buffer += rest.substr(0, piece);
      rest.remove_prefix(std::min(piece, rest.size()));
    }
    CHECK(buffer.empty());
    CHECK(received == sent);
  }
}

TEST_CASE("a frame that was changed, repeated or reordered, or that follows a missing frame, is refused",
          "[protocol]") {
  PeerFrameWriter writer(kKey);
  std::string first, second;
  writer.put(first, FrameType::kRaft, "body of the first");
  writer.put(second, FrameType::kRaft, "body of the first");  // differs only in its frame number
  for (size_t i = 0; i < first.size() * 8; ++i) {
    std::string changed = first;
    changed[i / 8] = static_cast<char>(changed[i / 8] ^ (1 << (i % 8)));
    PeerFrameParser parser(kKey);
    CHECK(parser.next(changed).progress == Progress::kError);
  }
  CHECK(code_of(second) == ErrorCode::kCorrupt);
  PeerFrameParser parser(kKey);
  std::string repeated = first;
  CHECK(parser.next(first).progress == Progress::kDone);
  auto again = parser.next(repeated);
  CHECK(again.error.code == ErrorCode::kCorrupt);
  CHECK(again.error.message ==
        "peer connection, frame 1: wrong authentication code: the frame was changed, repeated or omitted on its way");
}

TEST_CASE("the codes of header and body both depend on the frame's number and key", "[protocol]") {
  PeerFrameWriter writer(kKey);
  std::string first, second, other;
  writer.put(first, FrameType::kRaft, "one body");
  writer.put(second, FrameType::kRaft, "one body");
  PeerFrameWriter(kOtherKey).put(other, FrameType::kRaft, "one body");
  CHECK(code_of(other) == ErrorCode::kCorrupt);
  for (const std::string& foreign : {second, other}) {
    CHECK(code_of(foreign.substr(0, 16) + first.substr(16)) == ErrorCode::kCorrupt);
    CHECK(code_of(first.substr(0, 16) + foreign.substr(16)) == ErrorCode::kCorrupt);
  }
}

TEST_CASE("a changed length is detected before the body arrives, and the largest frame is accepted", "[protocol]") {
  PeerFrameWriter writer(kKey);
  std::string stream;
  writer.put(stream, FrameType::kSnapshotChunk, std::string(limits::kMaxPeerFrameBytes, 'x'));
  PeerFrameParser parser(kKey);
  CHECK(parser.next(std::span(stream).first(stream.size() - 1)).need == 1);
  auto step = parser.next(stream);
  REQUIRE(step.progress == Progress::kDone);
  CHECK(step.body.size() == limits::kMaxPeerFrameBytes);
  CHECK(step.body.data() == stream.data() + kFrameHeaderBytes);
  stream[0] = 1;
  CHECK(code_of(stream.substr(0, kFrameHeaderBytes)) == ErrorCode::kCorrupt);

  // A length over the limit, with a valid code.
  std::string header;
  Writer(header).u32(static_cast<uint32_t>(limits::kMaxPeerFrameBytes + 1));
  header.resize(kFrameHeaderBytes);
  const auto code = FrameCipher(kKey).of_header(0, as_bytes(header).data());
  std::copy(code.begin(), code.end(), header.begin() + 8);
  CHECK(code_of(header) == ErrorCode::kTooLarge);
}

TEST_CASE("an authentic frame of an unknown type is kUnsupported", "[protocol]") {
  for (uint8_t type : {0, 22, 255}) {
    PeerFrameWriter writer(kKey);
    std::string frame;
    writer.put(frame, FrameType{type}, "x");
    CHECK(code_of(frame) == ErrorCode::kUnsupported);
  }
}

TEST_CASE("equal bodies look different, and frames that are sealed together equal those sealed singly", "[protocol]") {
  const std::string body(64, 'v');
  PeerFrameWriter writer(kKey);
  std::string singly, together;
  for (int nth = 0; nth < 2; ++nth) {
    writer.put(singly, FrameType::kRaft, body);
    const size_t frame = PeerFrameWriter::begin(together);
    together += body;
    PeerFrameWriter::end(together, frame, FrameType::kRaft);
  }
  PeerFrameWriter(kKey).seal(together);
  CHECK(together == singly);
  CHECK_FALSE(singly.contains("vvvv"));
  CHECK_FALSE(singly.ends_with(singly.substr(kFrameHeaderBytes, body.size())));
}

TEST_CASE("the encoding of frames in version 6 does not change", "[protocol]") {
  PeerFrameWriter writer(kKey);
  std::string frames;
  writer.put(frames, FrameType::kPing, "");
  writer.put(frames, FrameType::kRaft, "raft");
  CHECK(hex(frames) ==
        "00000000080000002408298e9eb8b8703e770191f881603642246eee8f5a8b0e0400000001000000c16e63b04dc3b962"
        "745539b7e96773775005a99bed0651c176d81964");
}

TEST_CASE("detect identifies the protocol by the first byte", "[protocol]") {
  for (int c : {0x00, 0x01, 0x15, 0x17, 0x1b}) CHECK(detect(static_cast<uint8_t>(c)) == Protocol::kSexp);
  CHECK(detect(0x16) == Protocol::kTls);
  CHECK(detect(0xD7) == Protocol::kPeer);
  for (char c : "*PING ping\"'\r\n\t 0~"s) CHECK(detect(static_cast<uint8_t>(c)) == Protocol::kResp);
  for (int c : {0x7f, 0x80, 0xc3, 0xff}) {
    CHECK(detect(static_cast<uint8_t>(c)) == Protocol::kUnknown);
  }
}
