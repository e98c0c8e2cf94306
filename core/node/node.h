// A node: the replicas that the shard map gives it, of many groups, on one write-ahead log, with its connections to
// other nodes and to clients.
//
// run_node() runs the whole node on one reactor, in production and in simulations. Only the Env differs.
#pragma once

#include <functional>

#include "core/cluster/config.h"
#include "core/env/env.h"
#include "core/fiber/sync.h"

namespace mneme::node {

// Called when the node accepts connections, with the address that it listens on. May cancel the fiber of run_node();
// the node then accepts no connection.
using Listening = std::function<void(const env::Address&)>;

// Asks a node for an orderly end. The node transfers the leadership of its groups to other nodes, waits until its
// proposals are settled, and run_node() returns success. Each step takes at most an election timeout. An Ending
// outlives run_node().
class Ending {
 public:
  explicit Ending(fiber::Scheduler& scheduler) : asked_for_(scheduler) {}
  void ask() {
    asked_ = true;
    asked_for_.notify_all();
  }
  bool asked() const { return asked_; }
  void wait() {
    asked_for_.wait_until([this] { return asked_; });
  }

 private:
  bool asked_ = false;
  fiber::Condition asked_for_;
};

// Runs a node. Returns success after `ending` asked for the end. If the calling fiber is cancelled, the node ends at
// once. Otherwise an error ends it:
//
//   kBusy         the port or the data directory is in use
//   kInvalid      the data directory belongs to another node or cluster, or contradicts the configuration; or the
//                 limit of open files leaves no room for a client
//   kRefused      the cluster does not accept this node, or has removed it
//   kUnsupported  a newer build has written the files
//   kCorrupt      a file that the node needs is damaged, missing or unreadable; the message says what to do
//   kIo, kNoSpace the disk failed or is full; the node may be started again
//
// The data directory is the root of env.disk.
Result<void> run_node(Env& env, const Config& config, const Listening& listening = {}, Ending* ending = nullptr);

}  // namespace mneme::node
