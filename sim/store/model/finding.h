// How the oracles of a kv run report a violation.
#pragma once

#include <fmt/format.h>

#include "core/store/ids.h"
#include "sim/store/model/history.h"
#include "sim/store/model/words.h"

template <class Tag>
struct fmt::formatter<mneme::Id<Tag>> : fmt::formatter<uint64_t> {
  auto format(mneme::Id<Tag> id, auto& context) const { return fmt::formatter<uint64_t>::format(id.value, context); }
};

namespace mneme::sim {

struct Finding {
  std::string property;                   // short name of the violated property, such as "durability"
  std::string summary;                    // one sentence; any further lines become the account
  std::vector<OpRecord> operations = {};  // the ones involved
  std::string account = {};               // what the nodes were doing, a line each
  GroupId group = {};                     // The group in which the violation was found; 0 if none, or unknown.
};

using Found = std::function<void(Finding)>;
// The description of a violation, or nullopt if there is none.
using Violation = std::optional<std::string>;

// A check that can also fail for other reasons reports a violation as an error with kCorrupt.
template <class... Args>
std::unexpected<Error> corrupt(fmt::format_string<Args...> description, Args&&... args) {
  return fail(ErrorCode::kCorrupt, fmt::format(description, std::forward<Args>(args)...));
}
template <class... Args>
Result<void> demand(bool holds, fmt::format_string<Args...> otherwise, Args&&... args) {
  return holds ? Result<void>() : corrupt(otherwise, std::forward<Args>(args)...);
}
// Like corrupt(), but for a check that may hold later. The error has kUnavailable.
template <class... Args>
std::unexpected<Error> not_yet(fmt::format_string<Args...> description, Args&&... args) {
  return fail(ErrorCode::kUnavailable, fmt::format(description, std::forward<Args>(args)...));
}
bool fails_with(const auto& result, ErrorCode code) { return !result && result.error().code == code; }
bool is_corrupt(const auto& result) { return fails_with(result, ErrorCode::kCorrupt); }
// For a caller that does not need the value.
template <class T>
Result<void> error_of(const Result<T>& result) {
  return result ? Result<void>() : std::unexpected(result.error());
}

}  // namespace mneme::sim
