#include "core/protocol/peer.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/bytes.h"
#include "core/base/check.h"

namespace mneme::protocol {

static_assert(limits::kMaxPeerFrameBytes <= INT32_MAX);

namespace {

constexpr size_t kHeaderCodeOffset = 8;
constexpr size_t kBodyCodeOffset = 16;

}  // namespace

void PeerFrameWriter::put(std::string& out, FrameType type, std::string_view body) {
  const size_t frame = begin(out);
  out += body;
  end(out, frame, type);
  seal(std::span(out).subspan(frame));
}

size_t PeerFrameWriter::begin(std::string& out) {
  size_t frame = out.size();
  out.append(kFrameHeaderBytes, '\0');
  return frame;
}

void PeerFrameWriter::end(std::string& out, size_t frame, FrameType type) {
  const size_t length = out.size() - frame - kFrameHeaderBytes;
  CHECK(length <= limits::kMaxPeerFrameBytes);
  uint8_t* const header = reinterpret_cast<uint8_t*>(out.data()) + frame;
  store_le(header, static_cast<uint32_t>(length));
  store_le(header + 4, static_cast<uint32_t>(type));  // flags and reserved bytes are 0
}

void PeerFrameWriter::seal(std::span<char> whole_frames) {
  for (std::span<char> rest = whole_frames; !rest.empty(); ++number_) {
    CHECK(rest.size() >= kFrameHeaderBytes);
    auto* const header = reinterpret_cast<uint8_t*>(rest.data());
    const size_t length = load_le<uint32_t>(header);
    CHECK(length <= rest.size() - kFrameHeaderBytes);
    std::ranges::copy(cipher_.of_header(number_, header), header + kHeaderCodeOffset);
    std::ranges::copy(cipher_.seal(number_, {header + kFrameHeaderBytes, length}), header + kBodyCodeOffset);
    rest = rest.subspan(kFrameHeaderBytes + length);
  }
}

size_t PeerFrameParser::whole_body_bytes(std::span<const char> unconsumed) {
  if (unconsumed.size() < kFrameHeaderBytes) return 0;
  const size_t length = load_le<uint32_t>(reinterpret_cast<const uint8_t*>(unconsumed.data()));
  return length <= unconsumed.size() - kFrameHeaderBytes ? length : 0;
}

PeerFrameParser::Step PeerFrameParser::next(std::span<char> unconsumed) {
  auto bad = [&](ErrorCode code, std::string_view what) {
    return Step{.progress = Progress::kError,
                .error = {code, fmt::format("peer connection, frame {}: {}", number_, what)}};
  };
  constexpr std::string_view kChanged =
      "wrong authentication code: the frame was changed, repeated or omitted on its way";
  if (unconsumed.size() < kFrameHeaderBytes)
    return {.progress = Progress::kMore, .need = kFrameHeaderBytes - unconsumed.size()};
  auto* const header = reinterpret_cast<uint8_t*>(unconsumed.data());
  if (!header_checked_) {
    const auto expected = cipher_.of_header(number_, header);
    if (!equal_codes(expected.data(), header + kHeaderCodeOffset, expected.size()))
      return bad(ErrorCode::kCorrupt, kChanged);
    header_checked_ = true;
  }
  const size_t length = load_le<uint32_t>(header);
  if (length > limits::kMaxPeerFrameBytes)
    return bad(ErrorCode::kTooLarge,
               fmt::format("it has {} bytes; the limit is {}", length, limits::kMaxPeerFrameBytes));
  const size_t size = kFrameHeaderBytes + length;
  if (unconsumed.size() < size) return {.progress = Progress::kMore, .need = size - unconsumed.size()};
  FrameCipher::BodyCode code;
  std::copy_n(header + kBodyCodeOffset, code.size(), code.begin());
  if (!cipher_.open(number_, {header + kFrameHeaderBytes, length}, code)) return bad(ErrorCode::kCorrupt, kChanged);
  const std::string_view body(unconsumed.data() + kFrameHeaderBytes, length);
  if (header[5] != 0 || load_le<uint16_t>(header + 6) != 0) return bad(ErrorCode::kUnsupported, "unknown flags");
  const uint8_t type = header[4];
  if (type < static_cast<uint8_t>(FrameType::kRaft) || type > static_cast<uint8_t>(FrameType::kSnapshotEntries))
    return bad(ErrorCode::kUnsupported, fmt::format("unknown type {}", type));
  ++number_;
  header_checked_ = false;
  return {.progress = Progress::kDone, .type = static_cast<FrameType>(type), .body = body, .consumed = size};
}

}  // namespace mneme::protocol
