// Adds up again what a node keeps running sums of, and compares each result with the sum and with its bound.
//
//   const Recount recount(server, Recount::kBusy);
//   if (recount.finding()) ...   // "n2 counts 4096 bytes of records, but has 4032"
//
// A node decides by these sums when to evict, flush and refuse, so a wrong one shows to clients only after days.
// Recount reads private members (core/base/recount.h) and changes nothing. Use it between the turns of the node's
// fibers. recount_storage.cc has the cache and the files; recount.cc has replicas, clients and peers.
#pragma once

#include <optional>
#include <set>
#include <string_view>

#include "core/service/server.h"
#include "sim/store/model/finding.h"

namespace mneme {

class Recount {
 public:
  // kAtRest: no fiber holds memory of its own, and eviction has had its time.
  enum Moment : uint8_t { kBusy, kAtRest };

  Recount(const node::Server& node, Moment moment);

  // The first one. Its property is "account" for a wrong sum, and "resources" for an exceeded bound.
  const std::optional<sim::Finding>& finding() const { return finding_; }
  size_t items() const { return items_; }  // that were looked at

 private:
  void count_replica(const replica::Replica& replica);
  void count_applied_entries(const replica::Replica& replica);
  void count_sessions(const kv::SessionTable& sessions);
  void count_scripts(const kv::ScriptTable& scripts);
  void count_clients();
  void count_peers();

  void count_cache(const kv::Cache& cache);
  void count_table(const kv::TableContents& contents);
  void count_slot(const kv::TableContents& contents, const kv::Slots& slots, uint16_t number);
  void count_record(const kv::Record& record);
  void count_files(const storage::FileStore& store);

  void compare(std::string_view what, uint64_t counted, uint64_t truth);
  void bound(std::string_view what, uint64_t amount, uint64_t most);

  const node::Server& node_;
  const Tuning& tuning_;
  const Moment moment_;
  std::optional<sim::Finding> finding_;
  size_t items_ = 0;
  // Of all tables so far.
  size_t heap_bytes_ = 0;
  size_t records_ = 0;
  size_t clean_records_ = 0;
  std::set<const storage::MemoryRun*> runs_;  // both halves of a split may have a run
};

}  // namespace mneme
