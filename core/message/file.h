// Keeps a plain struct in a file, so that it survives crashes and power losses.
//
//   State state = MNEME_TRY(message::load<State>(env.disk, "state"));   // State{} if there is no file
//   ++state.term;
//   MNEME_TRY(message::save(env.disk, "state", state));                 // durable when it returns
//
// The file is 8 bytes of XXH3 over the rest, and the encoded struct (codec.h). Both calls suspend. Calls for one file
// must not overlap, so handlers hold a fiber::Mutex.
#pragma once

#include <optional>
#include <string>

#include "core/env/disk.h"
#include "core/message/codec.h"

namespace mneme::message {

inline constexpr size_t kMaxFileBytes = size_t{64} << 20;

namespace detail {
Result<void> save_bytes(env::Disk& disk, const std::string& path, std::string_view bytes);
Result<std::optional<std::string>> load_bytes(env::Disk& disk, const std::string& path);
}  // namespace detail

// After a crash or an error, the file has the old or the new value. Fails with kTooLarge if load() would refuse the
// value.
template <class T>
Result<void> save(env::Disk& disk, const std::string& path, const T& value) {
  const std::string bytes = message::encode(value);
  if (const Result<T> loaded = decode<T>(bytes); !loaded)
    return fail(ErrorCode::kTooLarge, fmt::format("cannot save {}: {}", path, loaded.error().message));
  return detail::save_bytes(disk, path, bytes);
}

// The returned value is durable. Fails with kCorrupt if the file is damaged, and with kInvalid if it holds another
// type.
template <class T>
Result<T> load(env::Disk& disk, const std::string& path) {
  const std::optional<std::string> bytes = MNEME_TRY(detail::load_bytes(disk, path));
  if (!bytes) return T{};
  Result<T> value = decode<T>(*bytes);
  if (!value) return fail(ErrorCode::kInvalid, fmt::format("the file {}: {}", path, value.error().message));
  return value;
}

}  // namespace mneme::message
