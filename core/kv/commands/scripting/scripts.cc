// The commands that run and keep Lua scripts. core/script has the interpreter.
#include "core/kv/commands/scripting/scripts.h"

#include "core/base/text.h"
#include "core/kv/commands/rows.h"
#include "core/kv/commands/scripting/script_host.h"
#include "core/kv/costs/work.h"
#include "core/kv/old/old_script_host.h"
#include "core/kv/replies/errors.h"
#include "core/kv/table/reading.h"
#include "core/kv/table/reply_charges.h"
#include "core/script/vm/costs.h"

namespace mneme::kv {

using namespace protocol;

namespace {

constexpr std::string_view kUnknownScript = "NOSCRIPT No matching script. Please use EVAL.";
constexpr size_t kShaDigits = 40;

// `sha` may be in either case. Returns null if the shard does not know the script.
const ScriptTable::Scripts::value_type* find_script(const ScriptTable& scripts, std::string_view sha) {
  if (sha.size() != kShaDigits || !ScriptTable::is_script(sha)) return nullptr;
  char lower[kShaDigits];
  std::ranges::transform(sha, lower, [](char c) { return to_lower(c); });
  const auto found = scripts.all().find(std::string_view(lower, kShaDigits));
  return found != scripts.all().end() ? &*found : nullptr;
}

script::Dialect dialect_of(const RunningUnit& unit) {
  return unit.rules().valkey_scripts ? script::Dialect::kValkey : script::Dialect::kRedis70;
}

std::optional<script::Traits> compile_script(std::string_view sha, std::string_view source, RunningUnit& unit,
                                             std::string& out) {
  borrow_for_compilation(source, unit);
  const auto traits = unit.lua.compile(sha, source, out, dialect_of(unit));
  pay_for_compilation(sha, traits.has_value(), unit);
  return traits;
}

template <bool read_only>
void eval_source(Args args, RunningUnit& unit, std::string& out) {
  const std::string sha = script::sha1_hex(args[1]);
  script::Invocation invocation{.sha = sha, .source = args[1], .seed = unit.table.pick, .dialect = dialect_of(unit)};
  if (!parse_invocation(args, invocation, out)) return;
  if (unit.reader != nullptr && !unit.scripts.all().contains(sha))
    return put_error(out, kUnknownScript);  // A new script can be stored only by a log entry.
  const auto traits = compile_script(sha, args[1], unit, out);
  if (!traits) return;
  unit.remember_script(sha, args[1]);
  run_script(invocation, *traits, read_only, unit, out);
}

template <bool read_only>
void eval_known(Args args, RunningUnit& unit, std::string& out) {
  script::Invocation invocation{.seed = unit.table.pick, .dialect = dialect_of(unit)};
  if (args[1].size() == kShaDigits && !parse_invocation(args, invocation, out)) return;
  const auto* known = find_script(unit.scripts, args[1]);
  if (known == nullptr && unit.may_cross_shards() && args[1].size() == kShaDigits)
    unit.blocker = {Refusal::kNeedsOtherShards};  // Another shard may know the script.
  if (known == nullptr) return put_error(out, kUnknownScript);
  invocation.sha = known->first;
  invocation.source = *known->second.source;
  if (const auto traits = compile_script(invocation.sha, invocation.source, unit, out))
    run_script(invocation, *traits, read_only, unit, out);
}

void load_script(Args args, RunningUnit& unit, std::string& out) {
  const std::string sha = script::sha1_hex(args[2]);
  if (!compile_script(sha, args[2], unit, out)) return;
  const size_t of_libraries = unit.rules().ordered_commands ? unit.scripts.library_bytes() : 0;
  if (unit.scripts.load(sha, args[2], of_libraries + unit.table.tuning->loaded_script_bytes)) return put_bulk(out, sha);
  put_error(out, fmt::format("ERR loaded scripts exceed {} bytes; remove them with SCRIPT FLUSH",
                             unit.table.tuning->loaded_script_bytes));
}

void has_scripts(Args args, RunningUnit& unit, std::string& out) {
  put_array(out, args.size() - 2);
  for (const std::string_view sha : args.subspan(2))
    put_integer(out, find_script(unit.scripts, sha) != nullptr ? 1 : 0);
}

void show_script(Args args, RunningUnit& unit, std::string& out) {
  const auto* known = find_script(unit.scripts, args[2]);
  if (known != nullptr)
    put_bulk(out, *known->second.source);
  else
    put_error(out, "NOSCRIPT No matching script.");
}

void flush_scripts(Args args, RunningUnit& unit, std::string& out) {
  if (args.size() > 3 ||
      (args.size() == 3 && !equals_ignoring_case(args[2], "sync") && !equals_ignoring_case(args[2], "async")))
    return put_error(out, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  unit.scripts.clear();
  unit.lua.forget_compiled();
  put_ok(out);
}

constexpr CommandFlags kRunsScript = kScript | kNumKeys | kNoScript;

}  // namespace

bool parse_invocation(Args args, script::Invocation& invocation, std::string& out) {
  const std::optional<int64_t> keys = parse_integer(args[2]);
  if (!keys) {
    put_error(out, kNotAnInteger);
  } else if (*keys > std::ssize(args) - 3) {
    put_error(out, "ERR Number of keys can't be greater than number of args");
  } else if (*keys < 0) {
    put_error(out, "ERR Number of keys can't be negative");
  } else {
    invocation.keys = args.subspan(3, static_cast<size_t>(*keys));
    invocation.arguments = args.subspan(3 + invocation.keys.size());
    return true;
  }
  return false;
}

// The bytecode lies outside Lua's heap for a moment, in a string that grows.
void borrow_for_compilation(std::string_view source, RunningUnit& unit) {
  constexpr size_t kBytesForSourceByte = 4;
  if (unit.rules().full_charges)
    unit.table.meter.borrow(kBytesForSourceByte * std::min<size_t>(source.size(), script::kMaxCompiledBytes));
}

// Whether a script must be compiled depends on the node's cache, but the charge must not. So a unit pays once for each
// of its scripts, and pays again when its scripts together exceed the size of the cache.
void pay_for_compilation(std::string_view sha, bool has_succeeded, RunningUnit& unit) {
  const script::Compilation costs = unit.lua.last_compilation();
  Meter& meter = unit.table.meter;
  const uint64_t id = hash_of_key(sha);
  if (!has_succeeded || !unit.compiled.contains(id)) {
    meter.charge(kWorkOfLuaUnit * costs.work);
    if (unit.compiled.bytes() + costs.image_bytes > script::kMaxCompiledBytes) unit.compiled.clear();
    unit.compiled.add(id, costs.image_bytes);
  }
  meter.spend_unpriced(work_of_starting_script(costs.image_bytes));
  if (!costs.was_cached) meter.spend_aside(kWorkOfLuaUnit * costs.work);
}

void run_script(script::Invocation& invocation, script::Traits traits, bool read_only, RunningUnit& unit,
                std::string& out) {
  if (read_only && traits.has_shebang && !traits.no_writes)
    return put_error(out, "ERR Can not execute a script with write flag using *_ro command.");
  // Otherwise a pipeline of endless scripts would stop the node for minutes.
  if (unit.overruns >= limits::kMaxScriptOverruns)
    return put_error(out, "ERR script not executed, because earlier scripts of the pipeline exceeded their budget");
  const RunningUnit::Savepoint savepoint = unit.savepoint();
  const bool may_write = !read_only && !traits.no_writes;
  std::optional<ScriptHost> newest;
  std::optional<OldScriptHost> old;
  ScriptHost& host = OldScriptHost::is_needed(unit.rules()) ? old.emplace(unit, may_write)
                                                            : newest.emplace(unit, may_write, traits.allows_oom);
  invocation.limits = host.allowed;
  if (unit.reports_reads) host.reads.emplace(invocation.keys);
  const size_t begin = out.size();
  const ReplyReport report(unit.table.meter, out, host.allowed.result_bytes);
  const script::Ending ending = unit.lua.run(invocation, host, out);
  unit.lacks_writes = unit.must_wait();
  unit.table.refusal = {};  // One of its commands may have been refused, but the script itself has run.
  if (ending == script::Ending::kReturned) {
    if (host.reads) host.reads->wrap_reply(begin, out);
    return;
  }
  unit.undo_to(savepoint);
  if (host.lacks_room()) return unit.table.refuse({Refusal::kDiskFull}, out);
  ++unit.overruns;
  if (ending == script::Ending::kAbandoned) put_error(out, host.error_of_overrun());
  if (!unit.must_wait() && !unit.blocker) unit.effects.exceeded_limit = out.substr(begin + 1, out.size() - begin - 3);
}

std::span<const CommandSpec> script_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"eval", -3, kRunsScript | kGrow, 2, 2, 1, "scripting", "2.6.0", "Runs a Lua script", eval_source<false>},
    {"eval_ro", -3, kRunsScript, 2, 2, 1, "scripting", "7.0.0", "Runs a Lua script that only reads", eval_source<true>},
    {"evalsha", -3, kRunsScript | kGrow | kNamesScript, 2, 2, 1, "scripting", "2.6.0", "Runs a known script", eval_known<false>},
    {"evalsha_ro", -3, kRunsScript | kNamesScript, 2, 2, 1, "scripting", "7.0.0", "Runs a known script that only reads", eval_known<true>},
    {"script", -2, kLocal | kContainer, 0, 0, 0, "scripting", "2.6.0", "Commands about scripts"},
    {"script|exists", -3, kNoScript | kAllKeys, 0, 0, 0, "scripting", "2.6.0", "Tells which scripts EVALSHA would find", has_scripts, {.gather = Gather::kAllHave}},
    {"script|flush", -2, kWrite | kNoScript | kAllKeys | kOrdered, 0, 0, 0, "scripting", "2.6.0", "Forgets all scripts", flush_scripts, {.gather = Gather::kAllOk}},
    {"script|load", 3, kGrow | kDrains | kNoScript | kAllKeys, 0, 0, 0, "scripting", "2.6.0", "Makes a script known on all nodes", load_script, {.gather = Gather::kAny}},
    {"script|show", 3, kNoScript | kLongReply | kVersion4, 0, 0, 0, "scripting", "8.0.0", "Returns the source of a loaded script", show_script},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
