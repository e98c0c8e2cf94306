// Reads a file or a connection from its beginning to its end, through a buffer.
//
// Memory grows only with bytes that have arrived, never with a length that they announce. The functions suspend if the
// source does, and return its errors. They fail with kCorrupt if the bytes end too early. A view is valid until the
// next call.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "core/base/error.h"

namespace mneme::backup::rdb {

class ByteStream {
 public:
  using Source = std::function<Result<size_t>(std::span<char> into)>;  // Returns 0 at the end.
  explicit ByteStream(Source source) : source_(std::move(source)) {}

  uint64_t offset() const { return dropped_ + at_; }
  bool has_buffered() const { return at_ < end_; }
  Result<std::string_view> peek(size_t count);  // Returns fewer bytes only at the end.
  Result<std::string_view> take(size_t count);
  Result<void> skip(uint64_t count);
  Result<std::string_view> line();  // Takes a line of at most 1 KiB, and returns it without its line break.

  // If set, gets all bytes that are consumed: at the latest in flush().
  std::function<Result<void>(std::string_view)> tap;
  Result<void> flush();

 private:
  Source source_;
  std::string buffer_;
  uint64_t dropped_ = 0;  // The number of bytes before the start of the buffer.
  size_t tapped_ = 0;     // tapped_ <= at_ <= end_, in the buffer
  size_t at_ = 0;
  size_t end_ = 0;
};

// Returns the next command of an append-only file or a replication stream; no words for a comment or an empty line.
// Fails with kTooLarge if no node would take the command.
Result<std::vector<std::string>> read_command(ByteStream& in);

}  // namespace mneme::backup::rdb
