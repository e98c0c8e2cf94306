#include "core/message/frame_stream.h"

#include <array>

namespace mneme::message {

namespace {
constexpr size_t kReadBytes = 8192;  // The size of the read buffer, which is on the fiber's stack.
}

FrameStream::FrameStream(Env& env, std::unique_ptr<env::Stream> stream, const Limits& limits)
    : env_(env), stream_(std::move(stream)), max_body_bytes_(limits.message_bytes), sending_(env.scheduler) {
  stream_->limit_silence(limits.silence);
}

Result<Frame> FrameStream::receive() {
  for (;;) {
    if (auto frame = TRY(take_frame(unparsed_, max_body_bytes_))) return std::move(*frame);
    if (unparsed_.empty()) reuse(received_, kReadBytes);
    std::array<uint8_t, kReadBytes> buffer;
    const size_t got = TRY(stream_->read(buffer));
    if (got == 0) return fail(ErrorCode::kClosed, "the other side closed the connection");
    received_.erase(0, received_.size() - unparsed_.size());
    received_ += as_text({buffer.data(), got});
    unparsed_ = received_;
  }
}

Result<void> FrameStream::send(const Frame& frame, bool* begun) {
  const std::lock_guard held(sending_);
  env_.scheduler.throw_if_cancelled();
  if (closed_) return fail(ErrorCode::kClosed, "the connection broke");
  if (begun) *begun = true;
  if (!frame.description.empty()) stream_->name_message(frame.description);
  try {
    auto written = stream_->write(as_bytes(encode_frame(frame)));
    if (!written) close();
    return written;
  } catch (const fiber::Cancelled&) {
    close();
    throw;
  }
}

void FrameStream::close() {
  closed_ = true;
  stream_->close();
}

}  // namespace mneme::message
