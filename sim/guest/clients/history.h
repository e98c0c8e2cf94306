// Builds a history from the lines that client programs print, and stamps them with the world's time.
//
// Lines are JSON objects with the fields of the format jsonl (sim/check/formats.h). A line with "op" is a call, and is
// printed before the request is sent. A line without "op" ends the client's last call; if none follows, the outcome of
// that call is unknown. Lines that do not begin with '{' are only traced.
//
//   {"op": "set", "key": "k1", "value": "c1.7"}        {"op": "get", "key": "k1"}
//   {}                                                 {"result": "c1.7"}             or {"failed": true}
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "sim/world/event.h"

namespace mneme::sim::guest {

class PrintedHistory {
 public:
  // The call times of the newest operation in a group, and of the newest one that succeeded. -1 means that there is
  // none.
  struct Activity {
    WorldTime called = -1;
    WorldTime succeeded = -1;
  };

  // Fails with kInvalid if the line is malformed.
  Result<void> add(uint32_t client, std::string_view line, WorldTime now);
  std::string jsonl() const;

  Activity of(uint32_t client) const { return clients_.contains(client) ? clients_.at(client) : Activity(); }
  const Activity& reads() const { return reads_; }
  const Activity& writes() const { return writes_; }
  WorldTime last_success() const { return std::max(reads_.succeeded, writes_.succeeded); }
  bool is_waiting(uint32_t client) const { return open_.contains(client); }
  // The call time of the newest operation that has read a whole set or found a queue empty, or -1 if there is none.
  WorldTime last_full_read() const { return last_full_read_; }
  bool has_queue() const { return has_queue_; }
  size_t size() const { return operations_.size(); }
  // The keys with a write that was acknowledged before `written`, and without a successful get that was called after
  // that write and after `read`.
  std::vector<std::string> unread_keys(WorldTime written, WorldTime read) const;

 private:
  struct Key {
    WorldTime written = INT64_MAX;  // The time of the first acknowledged write.
    WorldTime read = -1;            // The call time of the newest successful get.
  };
  Activity& activity_of(std::string_view op);
  void succeeded(uint32_t client, std::string_view op, const std::string* key, WorldTime called, WorldTime now);

  std::vector<std::string> operations_;  // lines of jsonl
  std::map<uint32_t, size_t> open_;      // The index in operations_ of each client's last call, if that has not ended.
  uint64_t positions_ = 0;
  std::map<uint32_t, Activity> clients_;
  Activity reads_;
  Activity writes_;
  std::map<std::string, Key> keys_;
  WorldTime last_full_read_ = -1;
  bool has_queue_ = false;
};

// The line that calls a set, or a get if there is no value.
std::string call_line(const std::string& key, const std::optional<std::string>& value);
// The line that ends a get with these bytes.
std::string result_line(const std::optional<std::string>& value);

}  // namespace mneme::sim::guest
