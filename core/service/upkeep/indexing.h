// Keeps the search indexes (core/search/fed_index.h) of all replicas of a node up to date, so that a search finds
// little left to do, also on a follower that has just been elected.
//
// The cache gives up the memory of indexes and searches. Their bounds follow the node's budget:
//
//   all indexes                                    1/2
//   the names of changed keys that they must read  1/8
//   keys that they are reading                     1/32, and 1/2 for one of them
//   all searches                                   1/8, and 1/2 for one of them
#pragma once

#include "core/service/local_node.h"

namespace mneme::search {
struct IndexHost;
}  // namespace mneme::search

namespace mneme::node {

class Indexing {
 public:
  explicit Indexing(const LocalNode& local);  // `local` outlives this object.
  ~Indexing();
  Indexing(const Indexing&) = delete;
  Indexing& operator=(const Indexing&) = delete;

  // Runs until cancelled.
  Result<void> run();
  // For an orderly end of the node. Suspends.
  void close();

  const search::IndexHost& host() const { return host_; }
  // Estimates the memory that the indexes of this node's keys would take if the cluster had this many shards. Suspends.
  size_t bytes_with_shards(size_t shards) const;

 private:
  void follow_budget();
  bool add_steps();
  bool work(storage::Pace& pace);
  bool has_replayed();
  bool review(bool has_read_all);
  void keep_working();
  Result<void> free_garbage();

  const LocalNode& local_;
  // A pointer, so that most of the node need not compile its headers.
  const std::unique_ptr<search::IndexHost> owned_host_;
  search::IndexHost& host_ = *owned_host_;
  // The end of each log at the node's start, for replicas that have not applied it yet.
  std::map<GroupId, LogIndex> replay_ends_;
};

}  // namespace mneme::node
