// Errors are return values: Result<T> is std::expected<T, Error>, and an Error has a code and a message.
//
//   const uint64_t size = TRY(file.size());   // on error, returns it from the enclosing function
//   if (size < kHeaderBytes) return fail(ErrorCode::kCorrupt, fmt::format("{} has only {} bytes", path, size));
//
// Programs decide by the code. The message is for people: it names the file, option or peer, and what to do about the
// error if they can do something. The only C++ exception is fiber::Cancelled (core/fiber/fiber.h).
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <string_view>
#include <utility>

namespace mneme {

enum class ErrorCode : uint8_t {
  kInvalid,      // the caller's input is wrong: an option, a command, a file
  kNotFound,     // no such file, key or peer
  kExists,       // the file or object exists already
  kBusy,         // another process or connection uses the port or directory
  kRefused,      // the other side or a rule forbids it; nothing has been done
  kUnavailable,  // not possible now, for example without a leader or connection; a retry may succeed
  kTimeout,      // a deadline has passed; the operation may still take effect
  kClosed,       // the stream, channel or file is closed
  kTooLarge,     // larger than a bound
  kNoSpace,      // the disk is full
  kIo,           // the disk or the network failed
  kCorrupt,      // bytes that Mneme wrote fail their checksum or make no sense
  kUnsupported,  // the format version or feature is unknown to this build
};

[[nodiscard]] std::string_view name_of(ErrorCode code);

struct [[nodiscard]] Error {
  ErrorCode code;
  std::string message;
};

template <class T>
using Result = std::expected<T, Error>;

// Makes a failed Result of any type: `return fail(ErrorCode::kInvalid, "...")`.
[[nodiscard]] inline std::unexpected<Error> fail(ErrorCode code, std::string message) {
  return std::unexpected<Error>(Error{code, std::move(message)});
}

}  // namespace mneme

// Yields the value of a Result, or returns its error from the enclosing function. No other macro changes control flow.
#define MNEME_TRY(...)                                                        \
  __extension__({                                                             \
    auto&& try_result_ = (__VA_ARGS__);                                       \
    if (!try_result_) [[unlikely]]                                            \
      return std::unexpected<::mneme::Error>(std::move(try_result_).error()); \
    std::move(try_result_).value();                                           \
  })

// Installed headers use only the name with the prefix.
#if !defined(TRY) && !defined(MNEME_NO_SHORT_MACROS)
#define TRY(...) MNEME_TRY(__VA_ARGS__)
#endif
