// Executes the commands that one run of a script calls.
//
// If a command needs a key that is only in files, the unit is undone and the script runs again. Until then the script
// may go on for as many commands as it has called already, with the key absent and without effects. That finds more
// missing keys, so a script over n cold keys usually runs log n times and not n times. If
// the runs take long all the same, the unit restarts in a lane (lane.h).
//
// On a full disk, a script may add data only after it has removed some, as a worker does that takes a job and notes it
// as active, or if it has the flag allow-oom. Otherwise the script is abandoned and undone.
//
// Replicas would differ in their replies to commands such as PUBSUB NUMSUB. So a script that calls one runs on the
// client's node, like a script that needs other shards (core/kv/transactions/private_run.h).
//
// The virtual functions differ for the entries of old logs (core/kv/old/old_script_host.h).
#pragma once

#include "core/kv/acl/permissions.h"
#include "core/kv/errors.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/script_reads.h"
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

  bool lacks_room() const { return lacks_room_; }  // the script was abandoned for a full disk

  virtual std::string error_of_overrun() const;  // after the host has abandoned the script

  const script::RunLimits allowed;
  std::optional<ScriptReads> reads;  // nothing: nobody wants to know

 protected:
  // What scripts may call beside the commands of the store, and how they learn of a wrong call.
  struct Vocabulary {
    std::span<const CommandSpec> own_rows;             // commands of connections that scripts have, too
    std::span<const std::string_view> of_connections;  // the other ones, which are refused
    std::span<const std::string_view> absent;          // commands that Mneme lacks, which are refused likewise
    std::span<const std::string_view> of_node;         // that the client's node answers, if their rows allow it
    protocol::CommandBounds bounds = protocol::kLargestCommand;
    std::string_view wrong_arity = kWrongArityFromScript;
    std::string_view unknown = kUnknownFromScript;
  };
  // Add to the lists only at their ends, because older versions have the beginnings.
  static const Vocabulary kNewestVocabulary;

  static constexpr int64_t kScanPageKeys = 4096;  // each page may repeat the script, but unpack() must take it

  static script::RunLimits limits_in(const RunningUnit& unit);
  ScriptHost(RunningUnit& unit, bool may_write, script::RunLimits limits);
  virtual bool is_over_budget() const { return has_run_too_long(); }
  virtual bool has_run_too_long() const;
  // Null, and an error reply: scripts have no such command.
  virtual const CommandSpec* find(Args args, std::string& error) const;
  virtual std::string_view refusal_of(const CommandSpec& spec, Args args) const;  // empty: none
  virtual void run(const CommandSpec& spec, Args args, std::string& reply);       // after all checks

  void list(const CommandSpec& spec, Args args, std::string& reply);

  RunningUnit& unit_;
  Vocabulary vocabulary_ = kNewestVocabulary;
  const uint64_t work_before_;  // of the meter, when the script began
  ValueSet footprint_;

 private:
  uint64_t allowed_work() const;
  bool meets_obstacle(const CommandSpec& spec, Args args);
  void read_outside_log(const CommandSpec& spec, Args args, std::string& reply);
  void execute(Args args, std::string& reply);
  std::optional<acl::Denial> denial_of(const CommandSpec& spec, Args args);
  void ask_node(Args args, std::string& reply);
  void scan(const CommandSpec& spec, Args args, std::string& reply);

  bool may_write_;
  bool may_add_;
  bool lacks_room_ = false;
  std::optional<acl::Permissions> permissions_;  // nothing: everything is allowed
  uint64_t max_data_bytes_ = 0;                 // that the unit has written, or one command has returned
  size_t calls_after_miss_ = 16;                 // that the script may still make
};

}  // namespace mneme::kv
