// Keeps the search indexes (core/search/fed_index.h) of all replicas of a node up to date, so that a search finds
// little left to do, also on a follower that has just been elected.
//
// All indexes together may take half of the node's budget, which the cache gives up.
#pragma once

#include "core/search/table_indexes.h"
#include "core/service/local_node.h"

namespace mneme::node {

class Indexing {
 public:
  explicit Indexing(const LocalNode& local);  // which outlives this object
  ~Indexing();
  Indexing(const Indexing&) = delete;
  Indexing& operator=(const Indexing&) = delete;

  // Runs until cancelled.
  Result<void> run();

 private:
  search::TableIndexes* update(kv::Table& table);
  kv::Cache::Search begin_search(kv::Table& table, kv::Args args);
  bool add_steps();
  Result<bool> work(storage::Pace& pace);

  const LocalNode& local_;
  search::IndexHost host_{local_.env, local_.config.request_timeout * 4 / 5};
  search::AllIndexes all_;
};

}  // namespace mneme::node
