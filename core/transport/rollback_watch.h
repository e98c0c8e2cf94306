// Notices that a node has started with less of its log than it had made durable: its data directory was put back from
// an older copy, or its disk has lost synced writes. The node's own files cannot show that.
//
// Each ping says where the sender's log ends. A node that hears from a new process of a peer repeats what the peer's
// previous process said last, and the new process compares that with the log that it found at its start:
//
//   n3, process A -> n1   my log ends at frame 900
//   n3, process B         starts with a log that ends at frame 400
//   n1 -> n3              your process A had frame 900
//   n3 -> n1              I was rolled back                         both nodes log it
//
// Only the running process compares, so a late ping of an earlier process causes no false alarm. The watch only
// reports; Raft sends the node the missing entries if a leader still has them.
//
// The file `peers` keeps the last ends over a restart. It is written when a peer goes away and when this node stops,
// and is ignored if it is missing or damaged. Little-endian: magic "MNEMEEND"; of each peer its id, process, segment
// and sequence as u64; XXH3 of all that.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "core/base/bytes.h"
#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "core/store/ids.h"

namespace mneme::node {

// The last durable frame of a write-ahead log, as wal::Position. Both 0: the log is not open yet.
struct LogEnd {
  uint64_t segment = 0;
  uint64_t sequence = 0;

  auto operator<=>(const LogEnd&) const = default;
};

class RollbackWatch {
 public:
  explicit RollbackWatch(Env& env) : env_(env), save_wanted_(env.scheduler) {}

  // Call when the log has been opened, before the first take(). `own_end` returns its present end. Suspends.
  void open(std::function<LogEnd()> own_end);
  // The fiber that writes the file. Runs until cancelled.
  void run();

  // Writes and reads the last fields of a ping (core/protocol/peer.h). A process is named by its random id.
  void put(NodeId to, Writer<std::string>& ping) const;
  void take(NodeId from, uint64_t its_process, uint64_t own_process, Reader& ping);
  // The peer is not connected, so its last end may be final.
  void peer_left(NodeId peer);
  // Suspends until the file has all ends that were heard so far, or writing it has failed.
  void wait_until_saved();

  // True if a peer has shown this process that its log was rolled back.
  bool rolled_back() const { return rolled_back_; }

 private:
  struct Heard {
    uint64_t process = 0;  // 0: none
    LogEnd end;
  };
  struct Peer {
    Heard last;
    Heard previous;                 // the last ping of the process before `last`
    bool unsaved = false;           // the file lacks `last`
    uint64_t reported_process = 0;  // The peer's process whose rollback was logged here.
  };

  Env& env_;
  std::function<LogEnd()> own_end_;
  LogEnd end_at_start_;
  bool rolled_back_ = false;
  std::map<NodeId, Peer> peers_;
  uint64_t saves_wanted_ = 0;
  uint64_t saves_done_ = 0;  // saves_wanted_ when the last finished write began
  fiber::Condition save_wanted_;
  fiber::Condition saved_{env_.scheduler};
};

}  // namespace mneme::node
