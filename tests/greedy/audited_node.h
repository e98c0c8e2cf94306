// A lone node in the simulator, with the data of the grammar (sim/store/grammar/words.h) and a counting allocator.
//
//   with_audited_node({.shards = 4}, [&](AuditedNode& node) {
//     const Cost cost = node.measure(encode(commands));
//   });
//
// Each measurement runs in a fork of the process. So every request meets the same node, and one that ends the node ends
// only its fork. Lua's heap is not counted: it is a mapping with a limit of its own, which it cannot exceed.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "core/replica/memory_account.h"

namespace mneme::greedy {

using Commands = std::vector<std::vector<std::string>>;

struct Cost {
  enum class End : uint8_t { kCrashed, kAnswered, kClosed, kSilent, kNodeEnded, kOutOfMemory, kOutOfTime };
  End end = End::kCrashed;

  size_t request_bytes = 0;
  size_t reply_bytes = 0;
  std::array<char, 160> error{};  // The first error among the replies; empty if there is none.

  // Each figure is a peak, above its value before the request.
  size_t allocated_bytes = 0;
  size_t metered_bytes = 0;
  std::array<size_t, replica::MemoryAccount::kNames.size()> account_bytes{};  // Indexed by replica::Consumer.

  int64_t longest_counted_slice_ns = 0;  // The most work that the node has counted without letting other fibers run.
  int64_t longest_real_slice_ns = 0;     // The same in measured CPU time.

  size_t charged_bytes() const;
};

struct NodeOptions {
  uint32_t shards = 1;
  uint32_t cluster_version = 0;
  bool has_large_data = true;
  int cpu_seconds = 0;  // A measurement is given up after this much CPU time.
};

class AuditedNode {
 public:
  // Sends the request, and measures until the work that it leaves behind has had some time.
  virtual Cost measure(const std::string& request) = 0;

 protected:
  ~AuditedNode() = default;
};

// `body` runs in a fiber of the client's machine.
void with_audited_node(const NodeOptions& options, const std::function<void(AuditedNode&)>& body);

[[nodiscard]] std::string encode(const Commands& commands);  // Encodes them as RESP.

}  // namespace mneme::greedy
