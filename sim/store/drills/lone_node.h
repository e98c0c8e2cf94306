// A cluster of one node with a tiny cache, which runs in one process with its clients. A Mixer judges their
// replies. All functions that return a Result suspend; a wrong reply is a ToolMachine::violation().
#pragma once

#include "core/backup/remote.h"
#include "core/cluster/config.h"
#include "sim/store/clients/workloads/mixer.h"
#include "sim/store/cluster/disks/tool_machine.h"

namespace mneme::sim {

class LoneNode {
 public:
  static constexpr char kDirectory[] = "node";  // must exist on the machine's disk
  static constexpr char kPassword[] = "drill";  // of all users
  using Client = std::function<Result<void>(const Mixer::Client&)>;

  explicit LoneNode(ToolMachine& machine);

  // Starts the node, compares its keys with the model, and runs the client. `kinds` and the result are those of
  // ToolMachine::run().
  Result<void> run(const Client& client, uint64_t kinds = 0);

  // The rest is for that client.

  backup::Access access(Env& env, const std::string& user = "default") const;
  Mixer& mixer() { return mixer_; }
  Result<void> take_turns(const Mixer::Client& client, uint64_t count);

 private:
  Result<void> compare(Caller& caller);
  Mixer new_mixer() { return {"{drill}", machine_.draw(0, UINT32_MAX), true}; }

  ToolMachine& machine_;
  Tuning tuning_;
  node::Config config_;
  Mixer mixer_ = new_mixer();
};

}  // namespace mneme::sim
