// The user whose presence says that an import is not finished (core/service/clients/open_import.h).
#pragma once

#include <string_view>

namespace mneme::shard {

inline constexpr std::string_view kImportUser = "mneme:import";

}  // namespace mneme::shard
