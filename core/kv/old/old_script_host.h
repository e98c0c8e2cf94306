// Executes the commands of a script in a log entry of cluster version 2 to 5.
//
// Such an entry must replay as it ran. A script can store an error's text, so even the errors are those of the release
// that has written the entry.
#pragma once

#include "core/kv/commands/scripting/script_host.h"

namespace mneme::kv {

class OldScriptHost final : public ScriptHost {
 public:
  static bool is_needed(const Rules& rules) { return !rules.unlimited_scripts; }

  OldScriptHost(RunningUnit& unit, bool may_write);

  Permission check(Args args) override;
  std::string error_of_overrun() const override;

 private:
  bool is_over_budget() const override;
  bool has_run_too_long() const override;
  const CommandSpec* find(Args args, std::string& error) const override;
  std::string_view refusal_of(const CommandSpec& spec, Args args) const override;
  void run(const CommandSpec& spec, Args args, std::string& reply) override;

  static script::RunLimits old_limits_in(const RunningUnit& unit);
  bool may_list() { return ++listings_ <= kMaxListings; }
  void scan_by_position(Args args, std::string& reply);

  static constexpr size_t kMaxListings = 255;

  size_t listings_ = 0;
  const uint64_t priced_before_;  // Meter::priced() when the script began.
};

}  // namespace mneme::kv
