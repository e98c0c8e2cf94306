// Merges the parts of all shards into one page, on the client's node. rounds.h has the protocol.
//
//   WholeSearch search(shards, options);
//   while (!TRY(search.run())) ...   // pause, or give up
//   search.page.put_reply(out, is_resp3);
#pragma once

#include "core/search/query/page.h"
#include "core/search/query/rounds.h"
#include "core/storage/pace.h"

namespace mneme::search {

// How the client's node reaches all shards. Errors are replies.
class SearchedShards {
 public:
  virtual ~SearchedShards() = default;
  // Returns the parts, in the same order each time. They are valid until the next call. `round` is null below cluster
  // version 7. With `locks`, the shards take their snapshots while all are locked. Suspends.
  virtual Result<std::vector<std::string_view>> ask(const Round* round, bool locks) = 0;
  // Reports that the page has grown to `bytes`.
  virtual Result<void> hold(size_t bytes) = 0;
  virtual uint64_t new_search_id() = 0;
};

class WholeSearch {
 public:
  struct Options {
    bool has_rounds = true;
    size_t bytes_of_part = 0;  // Round::max_bytes
    size_t bytes_of_keys = 0;  // The bytes of keys at which a kRead round is full.
  };

  // `shards` and `pace` outlive this object.
  WholeSearch(SearchedShards& shards, const Options& options, storage::Pace& pace)
      : shards_(shards), options_(options), pace_(pace) {}

  // Returns false if a shard has lost its snapshot. Errors are replies. Suspends.
  Result<bool> run();

  Page page;

 private:
  using Parts = std::vector<Part>;

  Result<bool> attempt();
  Result<Parts> ask(const Round& round, bool locks);
  Result<Parts> open();
  Result<std::optional<Parts>> follow(const Round& round);
  bool is_torn(const Parts& parts) const;
  Result<bool> merge(const Parts& parts);
  Result<void> add_to_page(const HitView& hit);
  void cut_nearest();
  Result<bool> read_content();

  SearchedShards& shards_;
  const Options options_;
  storage::Pace& pace_;
  size_t torn_attempts_ = 0;
  bool was_torn_ = false;
  uint64_t id_ = 0;
  // Each shard's first snapshot under id_. If empty, the next attempt needs a new id.
  std::vector<Snapshot> first_snapshots_;

  // About the current attempt.
  std::vector<Snapshot> snapshots_;
  bool needs_check_ = false;
  // The transactions that the snapshots include. Without a value, any transaction may be included.
  std::optional<std::set<uint64_t>> included_;
  Round ranking_;  // the next round that ranks
  size_t page_bytes_ = 0;
};

}  // namespace mneme::search
