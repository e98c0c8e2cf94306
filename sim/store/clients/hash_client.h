// A simulated client of the store that uses hashes, and checks the replies itself (property "hashes").
//
// The client has a few hashes of its own, in one slot, and a copy of each. It sets, increments and deletes fields, also
// in transactions over two hashes, and renames, copies and deletes whole hashes. If the outcome of a write is unknown,
// it gives up the hashes concerned and never uses their names again. So it always knows exactly what a read must
// return. The operations are not in the run's ClientHistory.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/client/client.h"
#include "sim/store/clients/call_log.h"
#include "sim/store/clients/client_process.h"
#include "sim/store/plan/plan.h"

namespace mneme::sim {

class World;

class KvHashClient final : public KvClientProcess {
 public:
  // The arguments are those of KvKeyspaceClient.
  KvHashClient(World& world, const PlannedClient& plan, uint32_t number, std::function<client::Options()> options,
               std::function<void(std::string)> report_violation);

  // Turns each planned GET into a read, and the other operations into writes.
  Result<void> run(Env& env) override;
  bool finished() const override { return next_ == plan_.operations.size(); }

 private:
  using Words = std::vector<std::string>;
  using Fields = std::map<std::string, std::string>;
  struct Hash {
    std::string key;
    Fields fields;
  };
  // Commands, and what they must reply and leave if they are executed.
  struct Write {
    std::vector<Words> commands;
    std::string replies;
    std::map<size_t, Fields> after;  // by place in hashes_
  };

  Write plan_write(const PlannedOp& op);
  void add_set(Write& write, size_t place, uint64_t bits) const;
  void add_increment(Write& write, size_t place) const;
  client::Answer transact(Env& env, const std::vector<Words>& commands);
  void perform(Env& env, client::Client& client, const Write& write);
  void read(client::Client& client, const Hash& hash, bool by_scan);
  std::string new_key() { return prefix_ + std::to_string(++keys_); }

  World& world_;
  CallLog log_{world_};
  const PlannedClient& plan_;
  const std::string prefix_;  // of its keys; has a hash tag
  std::function<client::Options()> options_;
  std::function<void(std::string)> report_violation_;
  size_t next_ = 0;    // index in plan_.operations
  uint64_t keys_ = 0;  // named so far
  std::vector<Hash> hashes_;
};

}  // namespace mneme::sim
