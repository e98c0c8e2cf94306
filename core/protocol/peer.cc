#include "core/protocol/peer.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/bytes.h"
#include "core/base/check.h"

namespace mneme::protocol {

static_assert(limits::kMaxPeerFrameBytes <= INT32_MAX);

void PeerFrameWriter::store_header(uint8_t* to, FrameType type, std::string_view body) {
  CHECK(body.size() <= limits::kMaxPeerFrameBytes);
  store_le(to, static_cast<uint32_t>(body.size()));
  store_le(to + 4, static_cast<uint32_t>(type));  // flags and reserved bytes are 0
  const auto of_header = mac_.of_header(number_, to);
  const auto of_body = mac_.of_body(number_, body);
  std::copy(of_header.begin(), of_header.end(), to + 8);
  std::copy(of_body.begin(), of_body.end(), to + 16);
  ++number_;
}

std::array<uint8_t, kFrameHeaderBytes> PeerFrameWriter::encode_frame_header(FrameType type, std::string_view body) {
  std::array<uint8_t, kFrameHeaderBytes> header;
  store_header(header.data(), type, body);
  return header;
}

void PeerFrameWriter::put(std::string& out, FrameType type, std::string_view body) {
  auto header = encode_frame_header(type, body);
  out += as_text(header);
  out += body;
}

size_t PeerFrameWriter::begin(std::string& out) {
  size_t frame = out.size();
  out.append(kFrameHeaderBytes, '\0');
  return frame;
}

void PeerFrameWriter::end(std::string& out, size_t frame, FrameType type) {
  std::string_view body = std::string_view(out).substr(frame + kFrameHeaderBytes);
  store_header(reinterpret_cast<uint8_t*>(out.data()) + frame, type, body);
}

PeerFrameParser::Step PeerFrameParser::next(std::string_view bytes) {
  auto bad = [&](ErrorCode code, std::string_view what) {
    return Step{.progress = Progress::kError,
                .error = {code, fmt::format("peer connection, frame {}: {}", number_, what)}};
  };
  constexpr std::string_view kChanged =
      "wrong authentication code: the frame was changed, repeated or omitted on its way";
  if (bytes.size() < kFrameHeaderBytes) return {.progress = Progress::kMore, .need = kFrameHeaderBytes - bytes.size()};
  const uint8_t* header = as_bytes(bytes).data();
  if (!header_checked_) {
    const auto expected = mac_.of_header(number_, header);
    if (!equal_codes(expected.data(), header + 8, expected.size())) return bad(ErrorCode::kCorrupt, kChanged);
    header_checked_ = true;
  }
  const size_t length = load_le<uint32_t>(header);
  if (length > limits::kMaxPeerFrameBytes)
    return bad(ErrorCode::kTooLarge,
               fmt::format("it has {} bytes; the limit is {}", length, limits::kMaxPeerFrameBytes));
  const size_t size = kFrameHeaderBytes + length;
  if (bytes.size() < size) return {.progress = Progress::kMore, .need = size - bytes.size()};
  const std::string_view body = bytes.substr(kFrameHeaderBytes, length);
  const auto expected = mac_.of_body(number_, body);
  if (!equal_codes(expected.data(), header + 16, expected.size())) return bad(ErrorCode::kCorrupt, kChanged);
  if (header[5] != 0 || load_le<uint16_t>(header + 6) != 0) return bad(ErrorCode::kUnsupported, "unknown flags");
  const uint8_t type = header[4];
  if (type < static_cast<uint8_t>(FrameType::kRaft) || type > static_cast<uint8_t>(FrameType::kForwardAtOnce))
    return bad(ErrorCode::kUnsupported, fmt::format("unknown type {}", type));
  ++number_;
  header_checked_ = false;
  return {.progress = Progress::kDone, .type = static_cast<FrameType>(type), .body = body, .consumed = size};
}

}  // namespace mneme::protocol
