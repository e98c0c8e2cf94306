// A session id consists of the log index of its SESSION OPEN, and of that command's position in the batch.
#pragma once

namespace mneme::kv {

inline constexpr unsigned kSessionPositionBits = 20;  // the lower bits

}  // namespace mneme::kv
