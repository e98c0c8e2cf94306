// Converts between bytes and the structures of Linux's socket interface.
#pragma once

#include <algorithm>
#include <cstring>

#include "core/base/bytes.h"

namespace mneme::sim::guest {

// The structure must have no padding, or must have been zeroed.
template <class T>
Bytes packed(const T& value) {
  const auto* begin = reinterpret_cast<const uint8_t*>(&value);
  return {begin, begin + sizeof value};
}

// Missing bytes read as zeros.
template <class T>
T unpacked(ByteView bytes) {
  T value{};
  if (!bytes.empty()) std::memcpy(&value, bytes.data(), std::min(bytes.size(), sizeof value));
  return value;
}

// Appends a record of netlink or a control message: the header, the body, and zeros up to the alignment.
inline void append_record(Bytes& out, ByteView header, ByteView body, size_t alignment) {
  const size_t at = out.size();
  out.resize(at + (header.size() + body.size() + alignment - 1) / alignment * alignment);
  std::ranges::copy(body, std::ranges::copy(header, &out[at]).out);
}

}  // namespace mneme::sim::guest
