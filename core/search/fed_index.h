// Keeps one index of one replica up to date, without any work in apply but noting the names of changed keys.
//
// The index advances in *steps*. A step has a snapshot of the shard, and the keys that have changed since the step
// before. Running it reads those keys from the snapshot, so afterwards the index has exactly the snapshot's state. A
// search adds a step when its read index is applied, and takes the View behind that step:
//
//   entries    ... 41 42 | 43 44 45 | 46 ...
//   steps               A           B          A: of the background, B: of a search
//
// A new index is *built* a few thousand keys in each step, in the order of the keys. Until then it answers no search.
#pragma once

#include <deque>

#include "core/fiber/sync.h"
#include "core/kv/table/table.h"
#include "core/search/index/index.h"

namespace mneme::search {

// What the indexes of a node share.
struct IndexHost {
  Env& env;
  Duration longest_search;
  size_t limit = SIZE_MAX;  // for `bytes`
  size_t bytes = 0;
  bool has_work = false;  // for the background
  fiber::Condition woken{env.scheduler};

  void wake() {
    has_work = true;
    woken.notify_one();
  }
};

class FedIndex {
 public:
  enum class State : uint8_t {
    kBuilding,
    kReady,
    kTooLarge,    // both are final, and the index holds no memory for long
    kUnreadable,  // a file could not be read
  };

  struct Step {
    kv::Listing snapshot;
    std::set<std::string, std::less<>> changed;
    bool has_run = false;
    std::optional<Index::View> view;  // nothing: the index was not ready
  };

  // `host` outlives this object.
  FedIndex(IndexHost& host, const kv::indexes::Definition& definition, kv::indexes::Schema schema);
  ~FedIndex() { host_.bytes -= bytes_; }

  const std::string name;
  const std::shared_ptr<const std::string> definition;
  Index index;

  void note_change(std::string_view key);
  // Between two entries.
  std::shared_ptr<const Step> add_step(kv::Table& table);
  bool needs_step(const kv::Table& table) const;

  // These suspend.
  void run_until(const Step& step, storage::Pace& pace);
  bool work_a_little(storage::Pace& pace);  // on steps, retired ids or graphs. False: there was nothing to do
  Ids candidates(size_t attribute, const Vector& query, size_t count, size_t breadth, const Ids& within);
  void free_memory(storage::Pace& pace);  // when no search uses the index any more

  const IndexHost& host() const { return host_; }
  State state() const { return state_; }
  bool has_failed() const { return state_ > State::kReady; }
  const std::optional<Error>& error() const { return error_; }  // with kUnreadable
  size_t bytes() const { return bytes_; }
  uint64_t built_keys() const { return built_keys_; }
  uint64_t unlinked_vectors();

 private:
  class Turn;

  // A build gives up earlier, so that it does not take the room of an index that is in use.
  Footprint footprint(storage::Pace& pace) {
    return {bytes_, host_.bytes, host_.limit - (state_ == State::kBuilding ? host_.limit / 8 : 0), pace};
  }
  void run_first_step(storage::Pace& pace);
  void read_again(Step& step, std::string_view key, Footprint& footprint);
  void build(Step& step, Footprint& footprint);
  bool goes_on(const Step& step, const Footprint& footprint);

  IndexHost& host_;
  State state_ = State::kBuilding;
  std::optional<Error> error_;
  std::set<std::string, std::less<>> changed_;     // since the last step was added
  std::deque<std::shared_ptr<Step>> steps_;        // that have not ended
  fiber::Semaphore turn_{host_.env.scheduler, 1};  // for each change of the index, and each use of its graphs
  size_t next_prefix_ = 0;                         // the build goes on there,
  std::string next_key_;                           // and with this key or a later one
  uint64_t built_keys_ = 0;
  size_t bytes_ = 0;
};

}  // namespace mneme::search
