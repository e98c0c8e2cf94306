// The operations that a workload (sim/run/workload.h) has in one run, and the loop in which a client performs them.
//
// In a written plan:
//
//   operations = ["16.214s c2.102 SET 7"]     time, client, number within the client (from 0), words (words.h)
//   clients = ["c2 closing"]                  the clients that perform the closing operations
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/run/workload.h"

namespace mneme::sim {

class PlannedWorkload {
 public:
  // The limit on the expected operations of all clients together. Very long runs get longer pauses.
  static constexpr int64_t kMaxOperations = 200'000;

  explicit PlannedWorkload(TextWorkload workload);

  // Draws the operations before `until`, or reads them from `edits`. Call once. Fails with kInvalid if a written line
  // is wrong.
  Result<void> plan(uint64_t seed, WorldTime until, const PlanEdits& edits);
  // Fills in RunPlan::operations and RunPlan::clients.
  void add_to(RunPlan& plan) const;
  // The program of client `number`, from 1.
  Result<void> run_client(Env& env, uint32_t number, const Builder& run);
  uint64_t calls() const { return calls_; }      // The calls of all clients so far.
  uint64_t unknown() const { return unknown_; }  // The calls that ended with kTimeout or kClosed.

 private:
  struct Item {
    WorldTime at;
    uint32_t nth;
    OperationText text;
  };
  struct ClientPlan {
    std::vector<Item> items;  // Sorted by time.
    bool closing = false;
  };

  void draw(Fate fate, WorldTime until, const PlanEdits& edits);
  Result<void> read(const WrittenPlan& written);
  Result<void> read_operation(std::string_view line);
  Result<void> read_client(std::string_view line);
  Result<ClientPlan*> client_named(std::string_view name);
  void perform(Env& env, const ClientPlan& client, const Builder& run, const TextWorkload::Perform& one) const;

  TextWorkload workload_;
  std::vector<ClientPlan> clients_;
  uint64_t calls_ = 0;
  uint64_t unknown_ = 0;
};

}  // namespace mneme::sim
