// Executes the commands that one run of a script calls.
//
// If a command needs a key that is only in files, the unit is undone and the script runs again. Before that, the script
// may go on for as many commands as it has already called; the key counts as absent, and the commands have no effect.
// This finds more missing keys, so a script over n cold keys usually runs log n times and not n times. If the runs
// still take long, the unit restarts in the slow lane (lane.h).
//
// On a full disk, a script may add data only if it has the flag allow-oom, or after it has removed some data, like a
// worker that pops a job and records it as active. Otherwise the script is abandoned and undone.
//
// Replicas would differ in their replies to commands such as PUBSUB NUMSUB. So a script that calls one runs on the
// client's node, like a script that needs other shards (core/kv/transactions/private_run.h).
//
// The entries of old logs use a subclass, which overrides the virtual functions (core/kv/old/old_script_host.h).
#pragma once

#include "core/kv/acl/permissions.h"
#include "core/kv/effects/script_reads.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/replies/errors.h"
#include "core/script/interpreter.h"

namespace mneme::kv {

class ScriptHost : public script::Host {
 public:
  ScriptHost(RunningUnit& unit, bool may_write, bool allows_oom) : ScriptHost(unit, may_write, limits_in(unit)) {
    may_add_ |= allows_oom;
  }
  ~ScriptHost() override {
    unit_.table.footprint = nullptr;
    unit_.table.script_reply_bytes = 0;
  }
  ScriptHost(const ScriptHost&) = delete;
  ScriptHost& operator=(const ScriptHost&) = delete;

  // Abandons the script if the unit must wait, or if the commands have exceeded their budget.
  bool call(Args args, std::string& reply) override;
  Permission check(Args args) override;
  bool spend(uint64_t lua_work) override;

  bool lacks_room() const { return lacks_room_; }  // True if the script was abandoned because the disk is full.

  virtual std::string error_of_overrun() const;  // The error message for a script that exceeded its budget of work.

  const script::RunLimits allowed;
  std::optional<ScriptReads> reads;  // Set only if the caller wants to know which keys the script reads.

 protected:
  // The commands that scripts may call beside those of the store, and the error messages for invalid calls.
  struct Vocabulary {
    std::span<const CommandSpec> own_rows;             // Connection commands that scripts may call, too.
    std::span<const std::string_view> of_connections;  // The other connection commands, which are refused.
    std::span<const std::string_view> absent;          // Commands that Mneme lacks, which are refused likewise.
    std::span<const std::string_view> of_node;         // Commands that the client's node answers, if their rows allow.
    protocol::CommandBounds bounds = protocol::kLargestCommand;
    std::string_view wrong_arity = kWrongArityFromScript;
    std::string_view unknown = kUnknownFromScript;
  };
  // Only append to the lists, because older cluster versions use prefixes of them.
  static const Vocabulary kNewestVocabulary;

  // Keys per page of SCAN. Pages are large because each may make the script run again, but must fit into Lua's
  // unpack().
  static constexpr int64_t kScanPageKeys = 4096;

  static script::RunLimits limits_in(const RunningUnit& unit);
  ScriptHost(RunningUnit& unit, bool may_write, script::RunLimits limits);
  virtual bool is_over_budget() const { return has_run_too_long(); }
  virtual bool has_run_too_long() const;
  // Returns null and appends an error reply if scripts have no such command.
  virtual const CommandSpec* find(Args args, std::string& error) const;
  // Returns an error message, or "" if the script may call the command.
  virtual std::string_view refusal_of(const CommandSpec& spec, Args args) const;
  virtual void run(const CommandSpec& spec, Args args, std::string& reply);  // Called after all checks have passed.

  void list(const CommandSpec& spec, Args args, std::string& reply);

  RunningUnit& unit_;
  Vocabulary vocabulary_ = kNewestVocabulary;
  const uint64_t work_before_;  // Meter::work() when the script began.
  ValueSet footprint_;

 private:
  uint64_t allowed_work() const;
  bool meets_blocker(const CommandSpec& spec, Args args);
  void read_outside_log(const CommandSpec& spec, Args args, std::string& reply);
  void execute(Args args, std::string& reply);
  std::optional<acl::Denial> denial_of(const CommandSpec& spec, Args args);
  void ask_node(Args args, std::string& reply);
  void scan(const CommandSpec& spec, Args args, std::string& reply);

  bool may_write_;
  bool may_add_;
  bool lacks_room_ = false;
  std::optional<acl::Permissions> permissions_;  // Without a value, everything is allowed.
  uint64_t max_data_bytes_ = 0;   // The max of the bytes that the unit has written and the longest reply of a command.
  size_t calls_after_miss_ = 16;  // How many commands the script may still call once a key is missing.
};

}  // namespace mneme::kv
