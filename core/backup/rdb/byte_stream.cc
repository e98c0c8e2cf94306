#include "core/backup/rdb/byte_stream.h"

#include <fmt/format.h>

#include <cstring>
#include <utility>

#include "core/protocol/request.h"
#include "core/store/limits.h"

namespace mneme::backup::rdb {

Result<void> ByteStream::flush() {
  const size_t from = std::exchange(tapped_, at_);
  return tap && from < at_ ? tap(std::string_view(buffer_).substr(from, at_ - from)) : Result<void>();
}

Result<std::string_view> ByteStream::peek(size_t count) {
  while (end_ - at_ < count) {
    TRY(flush());
    if (at_ > 0) std::memmove(buffer_.data(), buffer_.data() + at_, end_ - at_);
    dropped_ += at_;
    end_ -= at_;
    at_ = tapped_ = 0;
    buffer_.resize(end_ + limits::kReadChunkBytes);
    const size_t read = TRY(source_(std::span(buffer_).subspan(end_)));
    if (read == 0) break;
    end_ += read;
  }
  return std::string_view(buffer_).substr(at_, std::min(count, end_ - at_));
}

Result<std::string_view> ByteStream::take(size_t count) {
  const std::string_view bytes = TRY(peek(count));
  at_ += bytes.size();
  if (bytes.size() < count) return fail(ErrorCode::kCorrupt, "the data ends too early");
  return bytes;
}

Result<void> ByteStream::skip(uint64_t count) {
  while (count > 0) count -= TRY(take(std::min<uint64_t>(count, limits::kReadChunkBytes))).size();
  return {};
}

Result<std::string_view> ByteStream::line() {
  for (size_t size = 1; size <= limits::kKiB; ++size) {
    if (const std::string_view seen = TRY(peek(size)); seen.size() == size && seen.back() != '\n') continue;
    const std::string_view text = TRY(take(size));
    return text.substr(0, size - (text.ends_with("\r\n") ? 2 : 1));
  }
  return fail(ErrorCode::kCorrupt, "a line does not end");
}

Result<std::vector<std::string>> read_command(ByteStream& in) {
  const auto number_after = [](char mark, std::string_view line) -> Result<uint64_t> {
    const int64_t number = line.starts_with(mark) ? parse_integer(line.substr(1)).value_or(-1) : -1;
    if (number < 0) return fail(ErrorCode::kCorrupt, "a command is malformed");
    return number;
  };
  std::vector<std::string> words;
  const std::string_view header = TRY(in.line());
  if (header.empty() || header.starts_with('#')) return words;
  for (uint64_t left = TRY(number_after('*', header)), bytes = 0; left > 0; --left) {
    const uint64_t size = TRY(number_after('$', TRY(in.line())));
    bytes += size + sizeof(uint64_t);
    if (bytes > limits::kMaxLargeCommandBytes)
      return fail(ErrorCode::kTooLarge,
                  fmt::format("a command has more than {} MiB", limits::kMaxLargeCommandBytes / limits::kMiB));
    words.emplace_back(TRY(in.take(size)));
    if (TRY(in.take(2)) != "\r\n") return fail(ErrorCode::kCorrupt, "an argument of a command has a wrong length");
  }
  return words;
}

}  // namespace mneme::backup::rdb
