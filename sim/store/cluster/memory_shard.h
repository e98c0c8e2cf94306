// The state machine of a shard, without a log, files or a node around it. No function suspends.
#pragma once

#include "core/cluster/config.h"
#include "core/kv/machine/state_machine.h"
#include "core/protocol/reply_reader.h"
#include "core/replica/request.h"

namespace mneme::sim {

class MemoryShard : kv::ReplySink {
 public:
  explicit MemoryShard(std::unique_ptr<kv::StateMachine> machine) : machine_(std::move(machine)) {}
  MemoryShard(const Tuning& tuning, kv::ShardState state)
      : MemoryShard(
            std::make_unique<kv::StateMachine>(kv::Resources(std::make_shared<kv::Cache>(tuning)), std::move(state))) {}

  // Applies the requests as one entry, and settles them; a refused one gets kNotDone. Returns the entry's payload.
  std::string apply(std::span<replica::Request* const> requests, int64_t wall_ms);
  // Answers a read without an entry. The request gets kNotDone if a key is locked.
  void read(replica::Request& request, int64_t wall_ms);
  // Null unless the last entry has split the shard.
  std::unique_ptr<kv::StateMachine> take_child() { return std::move(child_); }
  kv::StateMachine& machine() { return *machine_; }

  uint32_t cluster_version = kClusterVersion;
  int64_t log_ahead_ms = 0;  // How far log time is ahead of the wall clock.

 private:
  void reply(size_t position, kv::Execution outcome, std::string_view reply) override;
  void refused(size_t position, kv::Execution outcome, const kv::Refusal& refusal) override;
  void split(const kv::SplitRequest& /*request*/, std::unique_ptr<kv::StateMachine> child) override {
    child_ = std::move(child);
  }
  void run_jobs(kv::Demand& demand);

  std::unique_ptr<kv::StateMachine> machine_;
  std::unique_ptr<kv::StateMachine> child_;
  std::span<replica::Request* const> applying_;
};

// A client's command, which must be valid. Copies the words.
replica::Request client_request(const std::vector<std::string>& words, int64_t database);
// Returns the request's reply, as a client that speaks RESP2 gets it.
protocol::Reply reply_of_client(const replica::Request& request);

}  // namespace mneme::sim
