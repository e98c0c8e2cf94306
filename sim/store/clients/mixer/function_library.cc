#include "sim/store/clients/mixer/function_library.h"

#include "core/store/probes.h"

namespace mneme::sim {

namespace {

// Returns false if a shard has refused the change. Other shards may then have made it.
Result<bool> is_done_everywhere(Caller& caller, const Words& command) {
  const protocol::Reply reply = TRY(caller.call(command, {.error = ""}));
  if (!is_error(reply)) return true;
  if (reply.text.starts_with("ERR libraries") || (command[1] == "DELETE" && reply.text.contains("Library not found")))
    return false;
  return corrupt("no fault explains FUNCTION {} -> {}", command[1], reply.text);
}

}  // namespace

uint64_t FunctionLibrary::below(uint64_t count) {
  bits_ = mix(bits_ + 1);
  return bits_ % count;
}

std::string FunctionLibrary::code_of(int64_t edition) const {
  return fmt::format(R"(#!lua name={0}
local edition = {1}
local function run(KEYS, ARGV) {2} end
server.register_function{{function_name = '{0}', callback = function() return edition end, flags = {{'no-writes'}}}}
server.register_function('{0}_writes', run)
server.register_function{{function_name = '{0}_reads', callback = run, flags = {{'no-writes'}}, description = 'd'}})",
                     name_, edition, types::kRunCommandsLua);
}

Result<void> FunctionLibrary::use(Caller& caller) {
  const uint64_t way = below(acknowledged_ == kAbsent ? 3 : 6);
  if (way < 2) {
    ++last_edition_;
    TRY(change(caller, last_edition_, {"FUNCTION", "LOAD", "REPLACE", code_of(last_edition_)}));
  }
  if (way == 2) TRY(change(caller, kAbsent, {"FUNCTION", "DELETE", name_}));
  if (way == 3) TRY(change_in_vain(caller));
  return error_of(below(4) == 0 ? listed_edition(caller) : called_edition(caller));
}

Result<void> FunctionLibrary::check(Caller& caller) {
  for (int calls = 0; calls < 4 && last_edition_ != kAbsent; ++calls) TRY(called_edition(caller));
  return {};
}

Result<void> FunctionLibrary::check_dump(Caller& caller) {
  if (last_edition_ == kAbsent) return {};
  const protocol::Reply dump = TRY(caller.call({"FUNCTION", "DUMP"}));
  if (!TRY(is_done_everywhere(caller, {"FUNCTION", "RESTORE", dump.text, "FLUSH"}))) return {};
  const int64_t listed = TRY(listed_edition(caller));
  const int64_t called = TRY(called_edition(caller));
  trace_->note(Probe::libraries_audited);
  return demand(called == listed, "after FUNCTION RESTORE, {} has the editions {} and {}", name_, listed, called);
}

types::Commands FunctionLibrary::with_functions(types::Commands commands) const {
  if (acknowledged_ == kAbsent || unknown_.contains(kAbsent)) return commands;
  for (Words& command : commands) {
    if (command.size() < 2 || command[1] != types::kRunCommandsLua) continue;
    const bool writes = command[0] == "EVAL";
    command[0] = writes ? "FCALL" : "FCALL_RO";
    command[1] = name_ + (writes ? "_writes" : "_reads");
  }
  return commands;
}

Result<void> FunctionLibrary::change(Caller& caller, int64_t edition, const Words& command) {
  const bool is_certainly_loaded = unknown_.empty() && acknowledged_ != kAbsent;
  unknown_.insert(edition);
  if (!TRY(is_done_everywhere(caller, command))) {
    if (!caller.last_reply().contains("not found")) return {};
    TRY(demand(!is_certainly_loaded, "FUNCTION DELETE does not find {}", name_));
    if (unknown_.size() > 1) return {};
  }
  unknown_.erase(unknown_.find(edition));
  acknowledged_ = edition;
  return {};
}

// The new edition does not compile, fails while it is loaded, or has a function of another library.
Result<void> FunctionLibrary::change_in_vain(Caller& caller) {
  const std::string taken = fmt::format("\nserver.register_function('{}_taken', function() end)", name_);
  const std::string defects[] = {"\nend", "\nerror('no')", taken};
  const std::string& defect = defects[below(std::size(defects))];
  const Words other{"FUNCTION", "LOAD", "REPLACE", fmt::format("#!lua name={}_other{}", name_, taken)};
  if (defect == taken && !TRY(is_done_everywhere(caller, other))) return {};
  const Words load{"FUNCTION", "LOAD", "REPLACE", code_of(++last_edition_) + defect};
  return demand(is_error(TRY(caller.call(load, {.error = ""}))), "FUNCTION LOAD accepts a flawed edition of {}", name_);
}

Result<int64_t> FunctionLibrary::judged(int64_t edition) const {
  if (edition == acknowledged_ || unknown_.contains(edition)) return edition;
  return corrupt("{} has the edition {}, but {} was acknowledged last; 0 is none", name_, edition, acknowledged_);
}

Result<int64_t> FunctionLibrary::called_edition(Caller& caller) {
  const protocol::Reply reply = TRY(caller.call(
      {caller.may_lack_memory ? "FCALL_RO" : "FCALL", name_, "1", fmt::format("place{}", below(64))}, {.error = ""}));
  if (!is_error(reply)) {
    trace_->note(Probe::function_called);
    return judged(reply.integer);
  }
  if (reply.text.contains("Function not found")) return judged(kAbsent);
  return corrupt("no fault explains FCALL -> {}", reply.text);
}

Result<int64_t> FunctionLibrary::listed_edition(Caller& caller) const {
  TRY(caller.call({"FUNCTION", "LIST", "LIBRARYNAME", name_, "WITHCODE"}));
  std::string_view list = caller.last_reply();
  take_until(list, "edition = ");
  return judged(static_cast<int64_t>(leading_number(list)));
}

}  // namespace mneme::sim
