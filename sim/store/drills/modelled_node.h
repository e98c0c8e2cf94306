// A lone node whose replies and keys a Mixer judges, also across its restarts.
#pragma once

#include "sim/store/drills/lone_node.h"

namespace mneme::sim {

class ModelledNode final : public LoneNode {
 public:
  explicit ModelledNode(ToolMachine& machine, size_t memory_bytes = 0)
      : LoneNode(machine, machine.draw(0, 4) > 2 ? machine.draw(2, 4) : 1, memory_bytes) {
    // With the older version, the node's collections are flat until one of its next starts.
    if (config_.shards == 1 && machine.draw(0, 2) == 0) {
      config_.cluster_version = kLeastPeerClusterVersion;
      config_.entry_version = first_version_with(&Rules::paged_values) - 1;
    }
    may_watch_flat_key_ = has_previous_version() && tuning_.packed_fields == 1;  // The watched hash has two fields.
    mixer_ = new_mixer();
  }

  // Whether the node may refuse a client in this way: for its memory, or a transaction with WATCH once for each split,
  // and once after an upgrade, which converts the watched hash to pages.
  bool excuses(const Error& error) {
    if (error.code == ErrorCode::kNoSpace) return config_.max_memory_bytes != 0;
    if (error.message != Mixer::kRefusal) return false;
    return (!has_previous_version() && std::exchange(may_watch_flat_key_, false)) || excused_splits_++ < splits_;
  }

  Mixer& mixer() { return mixer_; }

  Result<void> take_steps(const Mixer::Client& client, uint64_t count) {
    // Each FLUSHDB moves its database to a higher space, and high spaces are stored in another form.
    if (machine_.draw(0, 7) == 0 && config_.shards == 1) {
      types::Commands flushes{Words{"SELECT", mixer_.other_database()}};
      for (size_t left = limits::kDatabases; left > 0; --left)
        flushes.insert(flushes.end(), {{"SET", "s", "0"}, {"FLUSHDB"}});
      TRY(mixer_.write(client.caller, flushes));
    }
    for (; count > 0; --count) {
      // Keys that are seldom used give files, merges and backups more than one step.
      if (machine_.draw(0, 5) == 0) TRY(mixer_.write_idle_keys(client.caller));
      mixer_.may_delay_waiters = has_split_or_lock();
      TRY(mixer_.step(client, machine_.draw(0, UINT32_MAX)));
      TRY(check_inside());
      if (mixer_.is_lost()) TRY(begin_anew(client.caller));
    }
    return {};
  }

 private:
  bool has_split_or_lock() const {
    if (server_ == nullptr) return false;
    bool has_one = false;
    for (const auto& [group, shard] : server_->local.map.map().shards()) has_one |= shard.operation.has_value();
    for (const auto& [group, replica] : server_->local.replicas.all())
      has_one |= !replica->machine().table().commits.locks.is_idle();
    return has_one;
  }

  std::string last_writes() const override { return mixer_.last_writes(); }

  // Compares the keys with the model.
  Result<void> begin(const Mixer::Client& client) override {
    Caller& caller = client.caller;
    TRY(mixer_.catch_up(client));
    // After an upgrade, reads get the current replies from the shard's first entry on.
    if (mixer_.has_previous_version() && !has_previous_version()) TRY(caller.call({"DEL", "absent"}));
    mixer_.set_previous_version(has_previous_version());
    // Without the audit, the first writes meet the warming of the cache.
    if (!mixer_.is_lost()) return machine_.draw(0, 2) == 0 ? Result<void>() : mixer_.audit(client);
    return begin_anew(caller);
  }

  Result<void> begin_anew(Caller& caller) {
    TRY(caller.call({"FLUSHALL"}));
    TRY(caller.call({"SCRIPT", "FLUSH"}));
    mixer_ = new_mixer();
    mixer_.set_previous_version(has_previous_version());
    return {};
  }

  // Without a hash tag, the keys are in several shards.
  Mixer new_mixer() {
    const bool is_sharded = config_.shards > 1;
    const std::string tag = is_sharded ? fmt::format("d{}}}", machine_.draw(0, 99)) : "{drill}";
    return {machine_.world(),
            tuning_,
            library_,
            tag,
            machine_.draw(0, UINT32_MAX),
            {.is_private = true,
             .is_sharded = is_sharded,
             .has_memory_limit = config_.max_memory_bytes != 0,
             .has_documents = !has_previous_version()}};
  }

  bool may_watch_flat_key_ = false;
  int excused_splits_ = 0;  // Each split excuses one refusal.
  FunctionLibrary library_{machine_.world().trace(), machine_.draw(0, UINT32_MAX)};
  Mixer mixer_ = new_mixer();
};

}  // namespace mneme::sim
