// FUNCTION and FCALL. Each shard has all libraries (libraries.h).
#include <fmt/format.h>

#include <bit>
#include <set>

#include "core/kv/commands/dump/primitives.h"
#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"
#include "core/kv/commands/scripting/libraries.h"
#include "core/kv/commands/scripting/scripts.h"
#include "core/kv/costs/work.h"
#include "core/kv/rows/metered_glob.h"
#include "core/kv/rows/scan_options.h"
#include "core/script/shebang.h"

namespace mneme::kv::functions {

using namespace protocol;

namespace {

constexpr uint8_t kLibraryOpcode = 0xf5;  // Precedes each library's code, in RDB files and in FUNCTION DUMP.

// Like replying<>, for a function that takes a RunningUnit and appends nothing if it fails.
template <Result<void> (*function)(Args, RunningUnit&, std::string&)>
void reply_of_unit(Args args, RunningUnit& unit, std::string& out) {
  const ReplyBound bound(unit.table, out);
  if (const Result<void> result = function(args, unit, out); !result) put_error(out, result.error().message);
  too_long(out, bound);
}

// The name in the interpreter's cache. A library must not share its entry with a script of the same text.
std::string cache_name_of(std::string_view sha) { return std::string(sha) + " library"; }

// Charges a command that goes through all entries of the ScriptTable.
void pay_for_entries(RunningUnit& unit) {
  unit.table.meter.spend(kWorkOfMember * unit.scripts.all().size());
  unit.table.meter.check();
}

struct CompiledLibrary {
  std::string_view name;
  std::string sha;
  std::string_view code;
  std::vector<script::Function> functions;
};

Result<CompiledLibrary> compile_library(std::string_view code, RunningUnit& unit) {
  const auto name = script::name_of_library(code);
  if (!name) return rejected(name.error());
  CompiledLibrary library{*name, script::sha1_hex(code), code};
  std::string error;
  borrow_for_compilation(code, unit);
  const auto* functions = unit.lua.compile_library(cache_name_of(library.sha), code, error);
  if (functions != nullptr) library.functions = *functions;
  pay_for_compilation(cache_name_of(library.sha), functions != nullptr, unit);
  unit.table.meter.check();
  if (functions == nullptr) return rejected_as(error);
  return library;
}

// What happens to the existing libraries when new ones are installed.
enum class Policy : uint8_t { kAppend, kReplace, kFlush };

// Adds all of the libraries, or none. `quote` surrounds a library's name in an error message.
Result<void> install(std::span<const CompiledLibrary> libraries, Policy policy, RunningUnit& unit,
                     std::string_view quote = "") {
  ScriptTable& table = unit.scripts;
  const size_t savepoint = table.savepoint();
  const auto refuse = [&](std::string_view error) {
    table.undo(savepoint);
    return rejected(error);
  };
  std::set<std::string, std::less<>> replaced;
  if (policy == Policy::kFlush)
    for (const StoredLibrary& old : all_libraries(table.all())) replaced.emplace(old.name);
  for (const CompiledLibrary& library : libraries)
    if (policy == Policy::kReplace && find_library(table.all(), library.name)) replaced.emplace(library.name);
  if (!replaced.empty()) pay_for_entries(unit);
  erase_libraries(table, replaced);
  for (const CompiledLibrary& library : libraries) {
    if (find_library(table.all(), library.name))
      return refuse(fmt::format("ERR Library {1}{0}{1} already exists", library.name, quote));
    for (const script::Function& function : library.functions)
      if (find_function(table.all(), function.name))
        return refuse(fmt::format("ERR Function {} already exists", function.name));
    const size_t max_bytes = unit.table.tuning->loaded_script_bytes;
    // Each function has a copy of the library's name.
    const size_t copied = library.functions.size() * library.name.size();
    if (copied <= max_bytes && unit.rules().full_charges) {
      unit.table.meter.borrow(copied);
      unit.table.meter.check();
    }
    if (copied <= max_bytes) add_library(table, {library.name, library.sha, library.code}, library.functions);
    // Shards may differ in their scripts, but must agree on their libraries.
    if (unit.rules().ordered_commands && std::max(copied, table.library_bytes()) > max_bytes)
      return refuse(fmt::format("ERR libraries exceed {} bytes; remove some with FUNCTION DELETE", max_bytes));
    if (!unit.rules().ordered_commands && std::max(copied, table.loaded_bytes()) > max_bytes)
      return refuse(fmt::format(
          "ERR libraries and loaded scripts exceed {} bytes; remove some with FUNCTION DELETE or SCRIPT FLUSH",
          max_bytes));
  }
  return {};
}

// FUNCTION LOAD [REPLACE] code
Result<void> load_library(Args args, RunningUnit& unit, std::string& out) {
  for (const std::string_view option : args.subspan(2, args.size() - 3))
    if (!equals_ignoring_case(option, "replace")) return rejected("ERR Unknown option given: " + quoted_word(option));
  const CompiledLibrary library = TRY(compile_library(args.back(), unit));
  TRY(install({&library, 1}, args.size() > 3 ? Policy::kReplace : Policy::kAppend, unit, "'"));
  put_bulk(out, library.name);
  return {};
}

Result<void> delete_library(Args args, RunningUnit& unit, std::string& out) {
  if (!find_library(unit.scripts.all(), args[2])) return rejected("ERR Library not found");
  pay_for_entries(unit);
  erase_libraries(unit.scripts, {std::string(args[2])});
  put_ok(out);
  return {};
}

Result<void> flush_libraries(Args args, RunningUnit& unit, std::string& out) {
  if (args.size() > 3) return rejected_subcommand("FUNCTION", args);
  if (args.size() == 3 && !has_option(args, 2, "sync") && !has_option(args, 2, "async"))
    return rejected("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
  TRY(install({}, Policy::kFlush, unit));
  unit.lua.forget_compiled();
  put_ok(out);
  return {};
}

void put_function(std::string& out, const StoredFunction& function) {
  put_map(out, 3);
  put_bulk(out, "name");
  put_bulk(out, function.name);
  put_bulk(out, "description");
  if (function.description)
    put_bulk(out, *function.description);
  else
    put_null(out);
  put_bulk(out, "flags");
  put_set(out, std::popcount(function.flags));
  for (size_t bit = 0; bit < script::Function::kFlagNames.size(); ++bit)
    if ((function.flags >> bit & 1) != 0) put_simple(out, script::Function::kFlagNames[bit]);
}

// FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]
Result<void> list_libraries(Args args, RunningUnit& unit, std::string& out) {
  std::optional<std::string_view> pattern;
  bool with_code = false;
  for (size_t at = 2; at < args.size(); ++at) {
    if (!with_code && has_option(args, at, "withcode")) {
      with_code = true;
    } else if (!pattern && has_option(args, at, "libraryname")) {
      if (++at == args.size()) return rejected("ERR library name argument was not given");
      pattern = args[at];
    } else {
      const std::string quoted = quoted_word(args[at]);
      return rejected("ERR Unknown argument " + quoted.substr(1, quoted.size() - 2));
    }
  }
  pay_for_entries(unit);
  std::vector<StoredLibrary> libraries = all_libraries(unit.scripts.all());
  GlobBudget glob = glob_budget(*unit.table.tuning);
  const bool pays_at_once = unit.rules().full_charges;
  std::erase_if(libraries, [&](const StoredLibrary& one) {
    return pays_at_once ? !metered_glob_matches(pattern.value_or("*"), one.name, glob, unit.table.meter)
                        : !glob_matches(pattern.value_or("*"), one.name, &glob);
  });
  if (!pays_at_once) unit.table.meter.spend(kWorkOfGlobStep * glob.steps);
  if (glob.is_spent()) return rejected(kPatternTooSlow);
  std::vector<StoredFunction> functions = all_functions(unit.scripts.all());
  std::ranges::stable_sort(functions, {}, &StoredFunction::library);
  put_array(out, libraries.size());
  for (const StoredLibrary& library : libraries) {
    put_map(out, with_code ? 4 : 3);
    for (const std::string_view word :
         std::initializer_list<std::string_view>{"library_name", library.name, "engine", "LUA", "functions"})
      put_bulk(out, word);
    const auto own = std::ranges::equal_range(functions, library.name, {}, &StoredFunction::library);
    put_array(out, own.size());
    for (const StoredFunction& function : own) put_function(out, function);
    if (with_code) put_bulk(out, "library_code");
    if (with_code) put_bulk(out, library.code);
  }
  return {};
}

// FUNCTION STATS. running_script is always null, because no function runs while a shard executes another command.
Result<void> count_libraries(Args /*args*/, RunningUnit& unit, std::string& out) {
  pay_for_entries(unit);
  put_map(out, 2);
  put_bulk(out, "running_script");
  put_null(out);
  put_bulk(out, "engines");
  put_map(out, 1);
  put_bulk(out, "LUA");
  put_map(out, 2);
  put_bulk(out, "libraries_count");
  put_number(out, all_libraries(unit.scripts.all()).size());
  put_bulk(out, "functions_count");
  put_number(out, all_functions(unit.scripts.all()).size());
  return {};
}

Result<void> dump_libraries(Args /*args*/, RunningUnit& unit, std::string& out) {
  pay_for_entries(unit);
  std::string body;
  for (const StoredLibrary& library : all_libraries(unit.scripts.all())) {
    body += static_cast<char>(kLibraryOpcode);
    dump::put_string(body, library.code);
  }
  unit.table.meter.spend(dump::Budget::kWorkOfByte * body.size());
  put_bulk(out, dump::with_footer(std::move(body)));
  return {};
}

// FUNCTION RESTORE payload [APPEND | REPLACE | FLUSH]
Result<void> restore_libraries(Args args, RunningUnit& unit, std::string& out) {
  if (args.size() > 4) return rejected_subcommand("FUNCTION", args);
  const Policy policy = has_option(args, 3, "flush")     ? Policy::kFlush
                        : has_option(args, 3, "replace") ? Policy::kReplace
                                                         : Policy::kAppend;
  if (args.size() == 4 && policy == Policy::kAppend && !has_option(args, 3, "append"))
    return rejected("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
  dump::Budget budget{.limit = unit.table.tuning->loaded_script_bytes, .meter = &unit.table.meter};
  if (const auto checked = dump::check_checksum(args[2], budget); !checked)
    return rejected("ERR " + checked.error().message);
  dump::Input in(args[2].substr(0, args[2].size() - dump::kFooterBytes), budget);
  std::vector<CompiledLibrary> libraries;
  while (!in.rest().empty()) {
    if (in.byte() != kLibraryOpcode) return rejected("ERR given type is not a function");
    const Result<std::string_view> code = in.string();
    if (!code) return rejected("ERR " + code.error().message);
    libraries.push_back(TRY(compile_library(*code, unit)));
  }
  pay_for_entries(unit);
  TRY(install(libraries, policy, unit));
  put_ok(out);
  return {};
}

// FCALL function numkeys key... argument...
template <bool read_only>
void call_function(Args args, RunningUnit& unit, std::string& out) {
  const std::optional<StoredFunction> function = find_function(unit.scripts.all(), args[1]);
  const auto library = function ? find_library(unit.scripts.all(), function->library) : std::nullopt;
  if (!function || !library) return put_error(out, "ERR Function not found");
  if (!parse_integer(args[2])) return put_error(out, "ERR Bad number of keys provided");
  const std::string name = cache_name_of(library->sha);
  script::Invocation invocation{.sha = name,
                                .source = library->code,
                                .seed = unit.table.pick,
                                .dialect = script::Dialect::kValkey,
                                .function = function->position};
  if (!parse_invocation(args, invocation, out)) return;
  const bool is_compiled = unit.lua.compile_library(name, library->code, out) != nullptr;
  pay_for_compilation(name, is_compiled, unit);
  const script::Traits traits{.no_writes = (function->flags & script::Function::kNoWrites) != 0,
                              .has_shebang = true,
                              .allows_oom = (function->flags & script::Function::kAllowsOom) != 0};
  if (is_compiled) run_script(invocation, traits, read_only, unit, out);
}

constexpr CommandFlags kCalls = kScript | kNamesScript | kCallsFunction | kNumKeys | kNoScript | kVersion4;
constexpr CommandFlags kChanges = kWrite | kNoScript | kAllKeys | kOrdered | kVersion4;
constexpr CommandFlags kShows = kNoScript | kLongReply | kVersion4;
constexpr acl::Categories kChanging = acl::categories({"scripting", "write"});
// clang-format off
constexpr CommandSpec kFunctionRows[] = {
  {"fcall", -3, kCalls | kGrow, 2, 2, 1, "scripting", "7.0.0", "Calls a function of a library", call_function<false>},
  {"fcall_ro", -3, kCalls, 2, 2, 1, "scripting", "7.0.0", "Calls a function that only reads", call_function<true>},
  {"function", -2, kLocal | kContainer | kVersion4, 0, 0, 0, "scripting", "7.0.0", "Commands about libraries of functions"},
  {"function|delete", 3, kChanges, 0, 0, 0, "scripting", "7.0.0", "Deletes a library", reply_of_unit<delete_library>, {.gather = Gather::kAllOk, .subject = kChanging}},
  {"function|dump", 2, kShows, 0, 0, 0, "scripting", "7.0.0", "Returns all libraries, for FUNCTION RESTORE", reply_of_unit<dump_libraries>},
  {"function|flush", -2, kChanges, 0, 0, 0, "scripting", "7.0.0", "Deletes all libraries", reply_of_unit<flush_libraries>, {.gather = Gather::kAllOk, .subject = kChanging}},
  {"function|list", -2, kShows, 0, 0, 0, "scripting", "7.0.0", "Describes the libraries and their functions", reply_of_unit<list_libraries>},
  {"function|load", -3, kChanges | kDenyOom, 0, 0, 0, "scripting", "7.0.0", "Adds a library on all nodes", reply_of_unit<load_library>, {.gather = Gather::kAny, .subject = kChanging}},
  {"function|restore", -3, kChanges | kDenyOom, 0, 0, 0, "scripting", "7.0.0", "Adds the libraries of a FUNCTION DUMP", reply_of_unit<restore_libraries>, {.gather = Gather::kAllOk, .subject = kChanging}},
  {"function|stats", 2, kNoScript | kVersion4, 0, 0, 0, "scripting", "7.0.0", "Counts the libraries and functions", reply_of_unit<count_libraries>},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::functions

std::span<const mneme::kv::CommandSpec> mneme::kv::function_commands() { return functions::kFunctionRows; }
