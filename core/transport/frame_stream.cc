#include "core/transport/frame_stream.h"

#include "core/store/limits.h"

namespace mneme::node {

Result<void> FrameStream::put(protocol::FrameType type, std::string_view body) {
  std::string out;
  writer_.put(out, type, body);
  return stream_.write(as_bytes(out));
}

Result<std::pair<protocol::FrameType, std::string_view>> FrameStream::get() {
  for (;;) {
    auto step = parser_.next(std::span(buffer_).subspan(used_));
    if (step.progress == protocol::Progress::kError) return std::unexpected(step.error);
    if (step.progress == protocol::Progress::kDone) {
      used_ += step.consumed;
      return std::pair(step.type, step.body);
    }
    buffer_.erase(0, used_);
    used_ = 0;
    buffer_.reserve(buffer_.size() + step.need + limits::kReadChunkBytes);  // growing step by step would double it
    if (TRY(env::read_more(stream_, buffer_, step.need)) == 0)
      return fail(ErrorCode::kClosed, "the other side closed the connection");
  }
}

}  // namespace mneme::node
