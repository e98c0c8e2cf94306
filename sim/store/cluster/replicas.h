// What the replicas of a kv run have shown so far. The cluster, its faults and its clients decide by this record.
//
// A KvReplicas is the Observer of all nodes (node::Config::observer). KvOracle implements it, and judges what it
// records.
#pragma once

#include "core/raft/invariants.h"
#include "core/replica/observer.h"
#include "sim/store/cluster/agreed_logs.h"
#include "sim/store/model/shape.h"

namespace mneme::sim {

class KvReplicas : public replica::Observer {
 public:
  // The node's process has ended. The next one may begin with an earlier commit and applied index.
  virtual void stopped(NodeId node) = 0;
  // The node's disk has returned to an earlier state without its knowledge, so its former promises no longer count.
  virtual void rolled_back(NodeId node) = 0;
  // The node's log is, or may be, damaged, so its replicas may be suspect from the next start on.
  virtual void damaged(NodeId node) = 0;
  // A fault has changed the state of the node's replica (difference.h).
  virtual void made_different(NodeId node, GroupId group) = 0;

  // The last view of the node's replica, or null if the process has ended or the replica has not started.
  virtual const raft::View* last_seen(NodeId node, GroupId group) const = 0;
  // The replicas that the node has now, by group. None while its process does not run.
  virtual std::vector<std::shared_ptr<const replica::Replica>> replicas_on(NodeId node) const = 0;
  virtual const KvShape& shape() const = 0;
  virtual const AgreedLogs& logs() const = 0;
  // The live and the staged groups, by id.
  std::vector<GroupId> groups() const { return shape().groups(); }
};

}  // namespace mneme::sim
