#include "core/message/frame.h"

#include <fmt/format.h>

#include "core/base/bytes.h"

namespace mneme::message {

namespace {
constexpr uint8_t kFirstByte = 0xa7;
}

std::string encode_frame(const Frame& frame) {
  std::string bytes;
  Writer writer(bytes);
  writer.u8(kFirstByte);
  writer.u8(frame.kind);
  writer.u8(static_cast<uint8_t>(frame.name.size()));
  writer.u32(static_cast<uint32_t>(frame.body.size()));
  writer.u64(frame.id);
  writer.raw(frame.name);
  writer.raw(frame.body);
  return bytes;
}

Result<std::optional<Frame>> take_frame(std::string_view& bytes, size_t max_body_bytes) {
  if (bytes.empty()) return std::nullopt;
  Reader reader(bytes);  // fields that have not arrived are 0, which passes the checks
  const uint8_t first = reader.u8();
  const uint8_t kind = reader.u8();
  if (first != kFirstByte || kind > Frame::kUnknown)
    return fail(ErrorCode::kInvalid, "the other side speaks another protocol");
  const size_t name_bytes = reader.u8();
  const size_t body_bytes = reader.u32();
  TRY(check_size(body_bytes, max_body_bytes));
  const uint64_t id = reader.u64();
  const std::string_view name = as_text(reader.raw(name_bytes));
  const std::string_view body = as_text(reader.raw(body_bytes));
  if (!reader.ok()) return std::nullopt;
  bytes.remove_prefix(bytes.size() - reader.remaining());
  return Frame{Frame::Kind{kind}, id, std::string(name), std::string(body)};
}

Result<void> check_size(size_t body_bytes, size_t max_body_bytes) {
  if (body_bytes <= max_body_bytes) return {};
  return fail(ErrorCode::kTooLarge,
              fmt::format("a message has {} bytes, but Limits::message_bytes is {}", body_bytes, max_body_bytes));
}

}  // namespace mneme::message
