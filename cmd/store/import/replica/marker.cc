#include "cmd/store/import/replica/marker.h"

#include <fmt/format.h>

#include <sstream>

#include "core/base/bytes.h"

namespace mneme::cmd::importing {

std::string Marker::encode() const {
  std::string value =
      fmt::format("{} {} {} {} {}\n", serial, position.offset, position.database, gaps, position.history);
  Writer out(value);
  out.u8((has_held_fields ? 1 : 0) | (lacks_default_rules ? 2 : 0));
  out.u32(users.size());
  for (const std::string& user : users) out.blob(user);
  out.u32(peers.size());
  for (const auto& [host, port] : peers) {
    out.blob(host);
    out.u16(port);
  }
  for (const auto& [database, name] : stale) {
    out.u32(database);
    out.blob(name);
  }
  return value;
}

Marker Marker::decode(std::string_view value) {
  Marker marker;
  Position& position = marker.position;
  const size_t end = value.find('\n');
  std::istringstream(std::string(value.substr(0, end))) >> marker.serial >> position.offset >> position.database >>
      marker.gaps >> position.history;
  if (end == std::string_view::npos) return marker;
  Reader in(value.substr(end + 1));
  const uint8_t flags = in.u8();
  marker.has_held_fields = (flags & 1) != 0;
  marker.lacks_default_rules = (flags & 2) != 0;
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) marker.users.emplace(in.blob());
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left)
    marker.peers.push_back({std::string(in.blob()), in.u16()});
  while (in.ok() && !in.at_end()) marker.stale.push_back({in.u32(), std::string(in.blob())});
  return in.ok() ? marker : Marker();
}

}  // namespace mneme::cmd::importing
