// The reasons for which a leader refuses a request because it has no room just now. They do not mean that the leader is
// faulty, and soon pass. They reach other nodes as text.
#pragma once

#include <string_view>

namespace mneme {

inline constexpr std::string_view kTooManyForwards = "the leader serves too many forwarded requests";
inline constexpr std::string_view kTooManyProposals = "too many proposals are not committed yet";
inline constexpr std::string_view kTooManyLongWrites = "the leader has too many long writes to apply";
inline constexpr std::string_view kWritesOutrunRepair = "writes are slowed down until a replica has caught up";

[[nodiscard]] constexpr bool means_busy_leader(std::string_view reason) {
  return reason == kTooManyForwards || reason == kTooManyProposals || reason == kTooManyLongWrites ||
         reason == kWritesOutrunRepair;
}

}  // namespace mneme
