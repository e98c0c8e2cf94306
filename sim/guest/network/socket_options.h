// The values of a socket's options, with the defaults, ranges and errors of Linux: socket(7), ip(7), ipv6(7), tcp(7).
//
// This class only keeps values. docs/simulator/ANY-PROGRAM.md lists the options that sockets act on.
#pragma once

#include <map>

#include "sim/guest/network/wire.h"

namespace mneme::sim::guest {

// The arguments of socket().
struct SocketKind {
  int family;
  int type;
  int protocol;
};

struct OptionName {
  int level;
  int name;

  auto operator<=>(const OptionName&) const = default;
};

class SocketOptions {
 public:
  explicit SocketOptions(SocketKind kind) : kind_(kind) {}

  // Both return 0 or -errno.
  int64_t set(OptionName option, ByteView value);
  int64_t get(OptionName option, Bytes& value) const;

  template <class T = int>
  T value(int level, int name) const {
    return unpacked<T>(bytes_of({level, name}));
  }
  bool is_on(int level, int name) const { return value(level, name) != 0; }
  bool was_set(int level, int name) const { return values_.contains({level, name}); }

 private:
  int last_name(int level) const;  // Returns the highest option name of the level, or 0 if the socket lacks the level.
  Bytes bytes_of(OptionName option) const;

  SocketKind kind_;
  std::map<OptionName, Bytes> values_;  // Only the options that were set.
};

}  // namespace mneme::sim::guest
