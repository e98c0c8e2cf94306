// Builds a history from the lines that client programs print, and stamps them with the world's time.
//
// Lines are JSON objects with the fields of the format jsonl (sim/check/formats.h). A line with "op" is a call, and is
// printed before the request is sent. A line without "op" ends the client's last call; if none follows, the outcome of
// that call is unknown. Lines that do not begin with '{' are only traced.
//
//   {"op": "set", "key": "k1", "value": "c1.7"}        {"op": "get", "key": "k1"}
//   {}                                                 {"result": "c1.7"}             or {"failed": true}
#pragma once

#include <map>
#include <nlohmann/json.hpp>

#include "core/base/error.h"
#include "sim/check/history.h"
#include "sim/world/event.h"

namespace mneme::sim::guest {

class PrintedHistory {
 public:
  // kInvalid from both: a line is malformed.
  Result<void> add(uint32_t client, std::string_view line, WorldTime now);
  Result<check::History> history() const;

 private:
  std::vector<nlohmann::json> operations_;
  std::map<uint32_t, size_t> open_;  // by client: its last call, if that has not ended
  uint64_t positions_ = 0;
};

}  // namespace mneme::sim::guest
