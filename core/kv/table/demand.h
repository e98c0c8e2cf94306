// The data that a unit needs before it can run without a miss, as jobs for other fibers, and the results of these jobs.
//
//   machine.apply(index, payload, sink);                 // or read(), or look_ahead()
//   while (auto demand = machine.waiting()) {
//     for (Demand::Job& job : demand->take_jobs()) TRY(demand->run(job, machine.table(), pace));   // in any order
//     machine.apply(index, payload, sink);
//   }
//
// Wanted keys and loaded pages stay pinned as long as the Demand exists. So each attempt of a unit gets further than
// the one before, however small the cache is, and a key that is written while a job reads its old value is still in
// memory when that value arrives.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "core/kv/rows/command.h"
#include "core/kv/stored/listing.h"
#include "core/kv/table/table.h"

namespace mneme::kv {

class Demand {
 public:
  // The next keys of the expiry window.
  struct Expiries {};
  // A command about all keys.
  struct ListCommand {
    size_t position;         // names the command; ascends in the order of execution
    Cache::Search function;  // a ListFunction, unless the command has kSearches
    std::vector<std::string> words;
    Listing listing;
    bool is_search = false;

    // Prepares a listing of the current keys of table.database. For `now_ms` and `pick`, see Reading
    // (core/kv/table/reading.h).
    static ListCommand of(Table& table, const CommandSpec& spec, Args args, size_t position, int64_t now_ms,
                          uint64_t pick);
  };
  // The commands of one job run in order. The job ends early once their replies exceed what a unit may answer, or they
  // have taken long.
  using Listings = std::vector<ListCommand>;
  using Job = std::variant<Miss, Expiries, Listings>;

  struct Listed {
    std::string reply;
    bool expiry_due = false;
    uint64_t work = 0;
  };

  explicit Demand(std::shared_ptr<Cache> cache) : cache_(std::move(cache)) {}
  ~Demand();
  Demand(const Demand&) = delete;
  Demand& operator=(const Demand&) = delete;

  void want(Job job);
  void want(ListCommand command);
  size_t wanted() const { return wanted_; }  // Counts the requests since take_jobs().
  size_t pinned_keys() const { return pinned_.size(); }
  // True if jobs have loaded more than one unit should pin, so the unit belongs in a lane (core/kv/costs/lane.h).
  bool has_pinned_enough() const { return earlier_loaded_bytes_ + loaded_bytes_ > max_loaded_bytes(); }
  // Unpins the keys, and forgets the jobs that were not taken. No job may be running.
  void release();
  std::vector<Job> take_jobs();
  // Runs one job, and suspends. After an error of a file (core/storage/sorted_file.h) the unit misses again. Fails with
  // kInvalid if the files are intact, but their entries contradict each other.
  Result<void> run(Job& job, Table& table, storage::Pace& pace);

  // The replies of the ListCommands that have run, keyed by their position.
  std::map<size_t, Listed> listed;
  size_t running = 0;  // The number of jobs that were taken and have not ended. The caller of run() maintains it.

 private:
  Result<void> load_key(const Miss& miss, Table& table, storage::Pace& pace);
  Result<void> load_pages(const Miss& miss, Table& table, storage::Pace& pace);
  Result<void> list(Listings& commands, storage::Pace& pace);
  size_t max_loaded_bytes() const;
  bool has_loaded_enough() const { return loaded_bytes_ > max_loaded_bytes(); }

  std::shared_ptr<Cache> cache_;
  std::vector<Job> jobs_;
  size_t wanted_ = 0;
  std::vector<Cache::Pin> pinned_;
  size_t loaded_bytes_ = 0;  // The size of the values and collections loaded since take_jobs().
  size_t earlier_loaded_bytes_ = 0;
};

// Makes the demand if it is null.
Demand& demand_in(std::shared_ptr<Demand>& demand, const Table& table);
// Moves the table's misses into the demand. Returns false if there are none.
inline bool take_misses(Table& table, std::shared_ptr<Demand>& demand) {
  if (!table.residency.has_missed()) return false;
  for (Miss& miss : table.residency.take_misses()) demand_in(demand, table).want(std::move(miss));
  return true;
}

// Loads the keys of the table in the order of the files, until the cache is nearly full. Much faster than loading each
// key when it is first used, because each block is read once. Suspends.
Result<void> warm_up(Table& table, storage::Pace& pace, const std::function<bool()>& is_wanted);

}  // namespace mneme::kv
