// Executes the commands that one run of a script calls.
//
// If a command needs a key that is only in files, the unit is undone and the script runs again. Until then the script
// may go on for as many commands as it has called already, with the key absent and without effects. That finds more
// missing keys, so a script over n cold keys usually runs log n times and not n times. If
// the runs take long all the same, the unit restarts in a lane (lane.h).
//
// On a full disk, a script may add data only after it has removed some, as a worker does that takes a job and notes it
// as active. Otherwise the script is abandoned and undone.
#pragma once

#include "core/kv/acl/permissions.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/script_reads.h"
#include "core/script/interpreter.h"

namespace mneme::kv {

class ScriptHost final : public script::Host {
 public:
  ScriptHost(RunningUnit& unit, bool may_write);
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

  std::string error_of_overrun() const;  // after the host has abandoned the script

  const script::RunLimits allowed;
  std::optional<ScriptReads> reads;  // nothing: nobody wants to know

 private:
  uint64_t allowed_work() const;
  bool is_over_budget() const;
  bool has_run_too_long() const;
  bool meets_obstacle(const CommandSpec& spec, Args args);
  void read_outside_log(const CommandSpec& spec, Args args, std::string& reply);
  void execute(Args args, std::string& reply);
  const CommandSpec* find(Args args,
                          std::string& error) const;  // null, and an error reply: scripts have no such command
  bool is_of_connections(std::string_view name) const;
  std::optional<acl::Denial> denial_of(const CommandSpec& spec, Args args);
  std::string_view refusal_of(const CommandSpec& spec, Args args) const;  // empty: none
  void list(const CommandSpec& spec, Args args, std::string& reply);
  void scan(Args args, std::string& reply);

  RunningUnit& unit_;
  bool may_write_;
  bool may_add_;
  bool lacks_room_ = false;
  std::optional<acl::Permissions> permissions_;  // nothing: everything is allowed
  uint64_t priced_before_;                       // of the meter, when the script began
  uint64_t work_before_;
  ValueSet footprint_;
  size_t listings_ = 0;
  uint64_t most_data_bytes_ = 0;  // that the unit has written, or one command has returned
  size_t calls_after_miss_ = 16;  // that the script may still make
};

}  // namespace mneme::kv
