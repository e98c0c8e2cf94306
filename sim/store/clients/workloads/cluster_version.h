// Lets a workload ask whether it may use what cluster version 4 has brought.
#pragma once

#include "sim/store/clients/workloads/caller.h"

namespace mneme::sim {

// Tries a command of that version. Suspends. In upgrades of real nodes, the released program does not know the command.
inline Result<bool> has_version_4(Caller& caller) {
  const protocol::Reply reply = TRY(caller.call({"HTTL", "absent", "FIELDS", "1", "a"}, {.error = ""}));
  if (!is_error(reply)) return true;
  if (reply.text.contains("needs cluster version") || reply.text.starts_with("ERR unknown command")) return false;
  return corrupt("no fault explains HTTL -> {}", reply.text);
}

}  // namespace mneme::sim
