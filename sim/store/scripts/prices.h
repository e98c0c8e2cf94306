// Prices decide whether a script in the log has an effect, so every build must charge the same, whatever its cache
// holds. No reply shows a price. So each script here ends by wasting a given amount of work: it must succeed if it
// wastes the exact rest of its budget, and fail if it wastes one step more.
#pragma once

#include "sim/store/clients/resp_connection.h"

namespace mneme::sim {

// `step`: "lua" or "commands", the price, and the script. Suspends. kCorrupt names the true price.
Result<void> check_price(RespConnection& node, std::string_view step);

}  // namespace mneme::sim
