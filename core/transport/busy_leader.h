// What a leader answers when it has no place for another forwarded request.
#pragma once

#include <string_view>

namespace mneme::node {

// The reason of a refusal that says nothing against the leader, and soon passes.
inline constexpr std::string_view kLeaderIsBusy = "the leader serves too many forwarded requests";

}  // namespace mneme::node
