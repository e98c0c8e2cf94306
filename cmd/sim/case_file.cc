#include "cmd/sim/case_file.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <map>
#include <new>

#include "cmd/common/messages.h"
#include "cmd/common/word_match.h"
#include "cmd/input/text_file.h"
#include "cmd/input/toml_file.h"
#include "cmd/input/values.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "sim/faults/words.h"
#include "sim/run/stall.h"

namespace mneme::cmd {

namespace {

constexpr std::string_view kLastLine = "# end of the case";
constexpr size_t kMaxPlanLineBytes = 4096;

// Options that the case files of earlier releases name. Only case files can use these names.
struct FormerOption {
  std::string_view former;
  std::string_view name;     // empty: the option is gone, and its value and its faults are ignored
  int64_t most = INT64_MAX;  // a higher value counts as this one
};
constexpr FormerOption kFormerOptions[] = {
    {"delusions", "isolations_with_slow_clock"},
    {"exact_excuses", ""},
    {"exiles", "isolations_until_checkpoint"},
    {"hunts", ""},
    {"loan_units", "shared_units"},
    {"meta_hunts", ""},
    {"previous_release", "previous_release", 1},
    {"related", ""},
};

// Options that the case files of earlier releases lack, with the values that give the run as it was then.
constexpr std::pair<std::string_view, int64_t> kLaterOptions[] = {{"aimed_crashes", 0}, {"call_stalls", 0},
                                                                  {"code_stalls", 0},   {"every_fault", 0},
                                                                  {"long_outage", 0},   {"processors", 1}};

// The option that a case means by `written`; nothing if it is gone. A system may have its own option of a former name.
std::optional<std::string_view> option_meant_by(std::string_view written, const sim::OptionTable& table) {
  const auto* const row = std::ranges::find(kFormerOptions, written, &FormerOption::former);
  if (row == std::end(kFormerOptions) || table.has(written)) return written;
  if (row->name.empty()) return std::nullopt;
  return table.has(row->name) ? row->name : written;
}

// For a line of a plan, such as "1.5s hunts nth=2".
bool is_gone(std::string_view fault, const sim::OptionTable& table) {
  return std::ranges::any_of(kFormerOptions, [&](const FormerOption& row) {
    return !option_meant_by(row.former, table) && fault.contains(fmt::format("s {} ", row.former));
  });
}

std::string option_line(const sim::OptionSpec& spec, int64_t value) {
  const std::string text = spec.text(value);
  return spec.named() ? fmt::format("{} = \"{}\"\n", spec.name, text) : fmt::format("{} = {}\n", spec.name, text);
}

// An error at the line of `node`. load_case() puts the path of the file in front.
std::unexpected<Error> wrong(const toml::node& node, std::string_view sentence, ErrorCode code = ErrorCode::kInvalid) {
  return fail(code, fmt::format("{}: {}", node.source().begin.line, sentence));
}

Result<void> read_branches(const toml::node& node, sim::Branches& branches) {
  const auto* array = node.as_array();
  if (!array) return wrong(node, "branches must be a list of names in quotes");
  for (const toml::node& item : *array) {
    auto text = item.value_exact<std::string>();
    if (!text) return wrong(item, "branches must be a list of names in quotes");
    if (auto added = sim::add_any_branch(branches, *text); !added) return wrong(item, added.error().message);
  }
  return {};
}

Result<void> read_options(const toml::node& node, sim::Options& options) {
  const auto* table = node.as_table();
  if (!table) return wrong(node, "options must be a table: write [options]");
  for (auto& [name, value] : *table) {
    auto number = value.value_exact<int64_t>();
    auto text = value.value_exact<std::string>();
    if (!number && !text) return wrong(value, fmt::format("{} must be a whole number or text in quotes", name.str()));
    const auto meant = option_meant_by(name.str(), options.table());
    if (!meant) continue;
    const auto* const former = std::ranges::find(kFormerOptions, name.str(), &FormerOption::former);
    if (number && former != std::end(kFormerOptions)) number = std::min(*number, former->most);
    if (auto set = set_option(options, *meant, text ? *text : std::to_string(*number)); !set)
      return wrong(value, set.error().message, ErrorCode::kUnsupported);
  }
  return {};
}

Result<void> read_removed_fault(const toml::node& item, sim::PlanEdits& edits) {
  auto number = item.value_exact<int64_t>();
  if (!number || *number < 0) return wrong(item, "[remove] needs whole numbers as faults");
  edits.faults.insert(static_cast<uint64_t>(*number));
  return {};
}

Result<void> read_removed_operation(const toml::node& item, sim::PlanEdits& edits) {
  auto text = item.value_exact<std::string>();
  uint32_t client = 0;
  uint32_t nth = 0;
  if (!text || std::sscanf(text->c_str(), "%u.%u", &client, &nth) != 2 || client == 0)
    return wrong(item, "[remove] needs operations written as \"client.nth\"");
  edits.operations.insert({client - 1, nth});
  return {};
}

Result<void> read_stalls(const toml::node& node, sim::PlanEdits& edits) {
  if (!node.is_array()) return wrong(node, "stalls must be a list of lines in quotes");
  edits.stalls.emplace();
  for (const toml::node& item : *node.as_array()) {
    const auto stall = sim::stall_from(item.value_or(std::string_view()));
    if (!stall) return wrong(item, stall.error().message);
    edits.stalls->insert(words_of(*stall));
  }
  return {};
}

// Reads the table `remove` or `plan`.
Result<void> read_edits(std::string_view name, const toml::node& node, sim::PlanEdits& edits) {
  const auto* table = node.as_table();
  if (!table) return wrong(node, fmt::format("{0} must be a table: write [{0}]", name));
  if (name == "plan" && !edits.written) edits.written.emplace();
  for (auto& [key, value] : *table) {
    if (name == "plan" && key == "stalls") {
      TRY(read_stalls(value, edits));
      continue;
    }
    const auto* array = value.as_array();
    if (!array || (key != "faults" && key != "operations" && (key != "clients" || name == "remove")))
      return wrong(value, fmt::format("[{}] can only have the lists faults{} operations", name,
                                      name == "plan" ? ", clients, stalls and" : " and"));
    for (const toml::node& item : *array) {
      if (name == "remove") {
        TRY(key == "faults" ? read_removed_fault(item, edits) : read_removed_operation(item, edits));
        continue;
      }
      auto line = item.value_exact<std::string>();
      if (!line) return wrong(item, "the lists of [plan] have lines in quotes");
      if (line->size() > kMaxPlanLineBytes)
        return wrong(item, fmt::format("a line of [plan] is longer than the limit of {} bytes", kMaxPlanLineBytes));
      sim::WrittenPlan& plan = *edits.written;
      (key == "faults" ? plan.faults : key == "clients" ? plan.clients : plan.operations).insert(*line);
    }
  }
  return {};
}

Result<void> read_end(const toml::node& node, sim::PlanEdits& edits) {
  const auto text = node.value_exact<std::string>();
  const auto end = text ? parse_duration(*text) : Result<int64_t>(fail(ErrorCode::kInvalid, "end must be text"));
  if (!end) return wrong(node, "end must be a time in quotes, such as \"14500ms\"");
  edits.end = *end;
  return {};
}

Result<void> read_shrunk_from(const toml::node& node, Case& c) {
  const toml::node_view<const toml::node> list(node);
  const int64_t faults = list[0].value_or(int64_t{-1});
  const int64_t operations = list[1].value_or(int64_t{-1});
  if (faults < 0 || operations < 0) return wrong(node, "shrunk_from must be two whole numbers, such as [38, 412]");
  c.shrunk_from = {static_cast<size_t>(faults), static_cast<size_t>(operations), list[2].value_or(size_t{0})};
  return {};
}

// Reads one key of the file, except `format` and `system`, into the case.
Result<void> read_key(std::string_view key, const toml::node& node, Case& c) {
  if (key == "branches") return read_branches(node, c.recipe.branches);
  if (key == "options") return read_options(node, c.recipe.options);
  if (key == "plan" || key == "remove") return read_edits(key, node, c.recipe.edits);
  if (key == "end") return read_end(node, c.recipe.edits);
  if (key == "shrunk_from") return read_shrunk_from(node, c);
  if (key == "build" || key == "scenario" || key == "property") {
    auto text = node.value_exact<std::string>();
    if (!text) return wrong(node, fmt::format("{} must be text in quotes", key));
    (key == "build" ? c.build : key == "scenario" ? c.recipe.scenario : c.property) = *text;
  } else if (key == "seed" || key == "timing") {
    const auto seed =
        parse_seeds(node.is_integer() ? std::to_string(**node.as_integer()) : node.value_or(std::string()));
    if (!seed || seed->count() != 1) return wrong(node, fmt::format("{} must be a whole number", key));
    (key == "seed" ? c.recipe.seed : c.recipe.timing) = seed->first;
  } else if (key == "trace_hash") {
    auto text = node.value_exact<std::string>();
    const auto hash = text && text->size() == 16 ? whole_number<uint64_t>(*text, 16) : std::nullopt;
    if (!hash) return wrong(node, "trace_hash must be 16 hex digits in quotes");
    c.trace_hash = *hash;
  } else if (key == "judge") {
    if (node.value_exact<std::string>() != "black box") return wrong(node, "judge must be \"black box\" or missing");
    c.black_box_only = true;
  } else if (key == "cpu_ms" || key == "faults" || key == "operations") {
    auto number = node.value_exact<int64_t>();
    if (!number || *number < 0) return wrong(node, fmt::format("{} must be a whole number", key));
    (key == "cpu_ms" ? c.cpu_ms : key == "faults" ? c.faults : c.operations) = static_cast<uint64_t>(*number);
  } else {
    static constexpr std::string_view kKeys[] = {
        "format", "build",  "system",     "scenario", "seed",   "property",    "judge",  "branches", "end",
        "cpu_ms", "faults", "operations", "plan",     "timing", "shrunk_from", "remove", "options",  "trace_hash"};
    return wrong(node, fmt::format("unknown key '{}'{}", key, suggestion(key, kKeys)), ErrorCode::kUnsupported);
  }
  return {};
}

// Whole numbers of TOML end at 2^63 - 1, but seeds do not. Puts quotes around a seed that may be larger.
void quote_long_seed(std::string& text) {
  constexpr std::string_view kKey = "\nseed = ";
  constexpr size_t kDigitsOfLargest = 19;
  const size_t key = text.find(kKey);
  if (key == std::string::npos) return;
  const size_t start = key + kKey.size();
  const size_t end = std::min(text.find_first_not_of("0123456789", start), text.size());
  if (end - start < kDigitsOfLargest) return;
  text.insert(end, 1, '"');
  text.insert(start, 1, '"');
}

// A branch at an unknown probe would never be taken, so its case would pass.
Result<void> check_branches(const sim::Recipe& recipe) {
  for (const sim::Branch& branch : recipe.branches)
    if (branch.event == 0 && std::ranges::count(recipe.system->probes, branch.probe, [](Probe probe) {
                               return sim::branch_word(mneme::name_of(probe));
                             }) == 0)
      return fail(ErrorCode::kInvalid,
                  fmt::format("branch {}: there is no probe '{}'", sim::to_text({branch}), branch.probe));
  return {};
}

// The table [plan] or [remove] of a case.
std::string text_of(const sim::Recipe& recipe) {
  const sim::PlanEdits& edits = recipe.edits;
  if (edits.written) {
    std::map<std::string, std::string> meanings;  // of faults
    if (const auto options = recipe.options.expand(sim::Fate(recipe.seed)))
      if (const auto plan = recipe.system->plan(recipe, *options))
        for (const sim::FaultPtr& fault : plan->faults)
          meanings[sim::words_of(*fault)] = "  # " + printable(fault->text_with_cue());
    std::string table = "\n[plan]\n";
    const std::pair<std::string_view, const std::set<std::string>*> lists[] = {
        {"clients", &edits.written->clients},
        {"faults", &edits.written->faults},
        {"operations", &edits.written->operations},
        {"stalls", edits.stalls ? &*edits.stalls : nullptr}};
    for (const auto& [name, lines] : lists) {
      if (!lines || (lines->empty() && name != "stalls")) continue;
      table += fmt::format("{} = [\n", name);
      for (const std::string& line : *lines) table += fmt::format("  {},{}\n", toml_string(line), meanings[line]);
      table += "]\n";
    }
    return table;
  }
  std::string lists;
  if (!edits.faults.empty()) lists += fmt::format("faults = [{}]\n", fmt::join(edits.faults, ", "));
  if (!edits.operations.empty()) {
    lists += "operations = [";
    for (const auto& [client, nth] : edits.operations) lists += fmt::format("\"{}.{}\", ", client + 1, nth);
    lists += "]\n";
  }
  return lists.empty() ? "" : "\n[remove]\n" + lists;
}

// The scenario of a case of stock programs. A case of an earlier release has its path only from the folder in which the
// command ran, which usually lies above the case.
std::string find_scenario(const std::string& case_path, const toml::table& table) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  std::string given = table["scenario"].value_or("");
  fs::path folder = fs::weakly_canonical(fs::absolute(case_path, ignored), ignored).parent_path();
  if (const fs::path file = folder / table["scenario_file"].value_or(""); fs::is_regular_file(file, ignored))
    return fs::equivalent(file, given, ignored) ? given : file.lexically_normal().string();
  if (fs::exists(given, ignored) || !fs::path(given).has_extension()) return given;
  for (; folder.has_relative_path(); folder = folder.parent_path())
    if (fs::is_regular_file(folder / given, ignored)) return folder / given;
  return given;
}

}  // namespace

std::string to_text(const Case& c) {
  std::string out = "# mneme case\nformat = 2\n";
  out += fmt::format("build = {}\nsystem = {}\nscenario = {}\nseed = {}\nproperty = {}\ntrace_hash = \"{:016x}\"\n",
                     toml_string(c.build), toml_string(c.recipe.system->name), toml_string(c.recipe.scenario),
                     c.recipe.seed, toml_string(c.property), c.trace_hash);
  const char* quote = c.recipe.timing > INT64_MAX ? "\"" : "";  // whole numbers of TOML end at 2^63 - 1
  if (c.recipe.timing != 0) out += fmt::format("timing = {0}{1}{0}\n", quote, c.recipe.timing);
  if (c.shrunk_from)
    out += fmt::format("shrunk_from = [{}, {}{}]\n", c.shrunk_from->faults, c.shrunk_from->operations,
                       c.shrunk_from->stalls > 0 ? fmt::format(", {}", c.shrunk_from->stalls) : "");
  if (!c.recipe.branches.empty()) {
    out += "branches = [";
    for (const sim::Branch& branch : c.recipe.branches) out += fmt::format("\"{}\", ", sim::to_text({branch}));
    out += "]\n";
  }
  if (c.black_box_only) out += "judge = \"black box\"\n";
  if (c.cpu_ms > 0) out += fmt::format("cpu_ms = {}\nfaults = {}\noperations = {}\n", c.cpu_ms, c.faults, c.operations);
  if (c.recipe.edits.end != INT64_MAX) out += fmt::format("end = \"{}ms\"\n", c.recipe.edits.end / sim::kMillisecond);
  out += "\n[options]\n";
  const bool sparse = c.recipe.edits.written.has_value();
  const sim::Options& given = c.recipe.options;
  const sim::Options options = sparse ? given.expand(sim::Fate(c.recipe.seed)).value_or(given) : given;
  for (size_t i = 0; i < options.table().size(); ++i)
    if (options.given(i) && !(sparse && options.at(i) == options.table()[i].benign()))
      out += option_line(options.table()[i], options.at(i));
  const std::string& definition = c.recipe.system->definition;
  return fmt::format("{}{}\n{}{}\n", out, text_of(c.recipe), definition.empty() ? "" : definition + "\n", kLastLine);
}

Result<void> save_case(const std::string& path, const Case& c) {
  namespace fs = std::filesystem;
  std::string text = to_text(c);
  std::error_code ignored;
  if (const fs::path file = c.recipe.scenario;
      c.recipe.system->name == "guest" && file.has_extension() && fs::is_regular_file(file, ignored)) {
    const auto folder_of = [&](const fs::path& one) { return fs::absolute(one, ignored).parent_path(); };
    const fs::path from_case = fs::relative(folder_of(file), folder_of(path), ignored) / file.filename();
    text.insert(text.find("\nproperty = "), "\nscenario_file = " + toml_string(from_case.string()));
  }
  return save_text(path, text);
}

Result<void> save_text(const std::string& path, std::string_view text) {
  std::error_code ignored;
  std::filesystem::create_directories(std::filesystem::path(path).parent_path(), ignored);
  std::ofstream file(path, std::ios::trunc);
  file << text;
  file.close();
  if (!file)
    return fail(ErrorCode::kIo, fmt::format("cannot write {}: {}", path, std::generic_category().message(errno)));
  return {};
}

Result<Case> load_case(const Harness& harness, const std::string& path) try {
  std::error_code ignored;
  if (std::filesystem::status(path, ignored).type() == std::filesystem::file_type::not_found)
    return fail(ErrorCode::kNotFound, fmt::format("there is no case file {}", path));
  std::string text = TRY(read_text(path, kMaxCaseBytes));
  quote_long_seed(text);
  const bool has_last_line = text.contains(kLastLine);
  const bool ends_in_number = !text.empty() && is_digit(text.back());
  const auto lines = std::ranges::count(text, '\n') + (text.ends_with('\n') ? 0 : 1);
  auto at_line = [&](auto line, std::string_view sentence, ErrorCode code = ErrorCode::kInvalid) {
    return fail(code, fmt::format("{}:{}: {}", path, line, sentence));
  };
  const toml::table table = TRY(parse_toml(path, text));
  for (const char* needed : {"format", "seed"})
    if (!table.contains(needed))
      return fail(ErrorCode::kInvalid, fmt::format("{} is not a case: it has no {}", path, needed));
  const int64_t format = table["format"].value_or(int64_t{0});
  if (format != 1 && format != 2)
    return at_line(table.get("format")->source().begin.line, "this build reads cases of formats 1 and 2",
                   ErrorCode::kUnsupported);
  if (format == 2 && !has_last_line)
    return at_line(lines, fmt::format("the file may be cut off; if it is complete, add the line '{}'", kLastLine));
  std::string scenario_of_guests;
  const sim::SystemKind* system = &harness.systems.front();
  if (const toml::node* named = table.get("system")) {
    const std::string name = named->value_or(std::string());
    system = harness.find(name);
    if (name == "guest" && harness.load_guests) {  // the scenario has the programs
      scenario_of_guests = find_scenario(path, table);
      const auto scenario = load_scenario(harness, scenario_of_guests);
      if (!scenario) return at_line(named->source().begin.line, scenario.error().message);
      system = scenario->system;
    }
    if (name == "test" && harness.load_test) {
      const auto test = harness.load_test(text);
      if (!test) return at_line(named->source().begin.line, test.error().message);
      system = test->system;
    }
    if (!system)
      return at_line(named->source().begin.line,
                     fmt::format("this program has no system '{}'{}", name, nearest_of(name, harness.system_names())));
  }
  Case c{.recipe = system->recipe()};
  if (format == 2 && table.contains("plan"))
    for (size_t i = 0; i < system->options->size(); ++i)
      c.recipe.options.fix((*system->options)[i].name, (*system->options)[i].benign());
  // As before these options existed.
  for (const auto& [name, value] : kLaterOptions)
    if (system->options->has(name) && (name == "aimed_crashes" || (system->has_guests && !table.contains("plan"))))
      c.recipe.options.fix(name, value);
  for (auto& [key, node] : table) {
    if (key == "system" || key == "format" || key == "scenario_file" || (key == "test" && !system->definition.empty()))
      continue;
    if (auto read = read_key(key.str(), node, c); !read)
      return fail(read.error().code, fmt::format("{}:{}", path, read.error().message));
  }
  if (!scenario_of_guests.empty()) c.recipe.scenario = scenario_of_guests;
  if (sim::Options& given = c.recipe.options; system->options->has("kind") && given.text().empty())
    given.fix("kind", given.spec("kind").benign());  // only seeds draw their kind
  const auto options = c.recipe.options.expand(sim::Fate(c.recipe.seed));
  if (!options)
    return at_line(table["options"].node() ? table["options"].node()->source().begin.line : 1, options.error().message,
                   ErrorCode::kUnsupported);
  if (const auto known = check_branches(c.recipe); !known)
    return at_line(table.get("branches")->source().begin.line, known.error().message);
  if (c.recipe.edits.written) {
    std::erase_if(c.recipe.edits.written->faults, [&](const auto& line) { return is_gone(line, *system->options); });
    if (const auto plan = system->plan(c.recipe, *options); !plan)
      return at_line(table["plan"].node()->source().begin.line, plan.error().message);
  }
  if (format == 1 && ends_in_number)
    warn(fmt::format("{}:{}: the file ends in a number without a line break, so the number may be cut off", path,
                     lines));
  return c;
} catch (const std::bad_alloc&) {  // the largest plans take most of a GiB
  return fail(ErrorCode::kInvalid, fmt::format("there is not enough memory to read {}", path));
}

Result<Case> find_case(const Harness& harness, const std::string& what, const std::string& scenario,
                       const std::vector<std::string>& settings, const std::vector<std::string>& branches) {
  std::error_code ignored;
  const std::filesystem::file_status status = std::filesystem::status(what, ignored);
  const auto seed = parse_seeds(what);
  if (std::filesystem::is_regular_file(status) || (!seed && status.type() != std::filesystem::file_type::not_found)) {
    Case c = TRY(load_case(harness, what));
    if (!scenario.empty() || !branches.empty())
      return fail(ErrorCode::kInvalid,
                  fmt::format("{} is a case, which has its own scenario and branches; use {} only with a seed", what,
                              scenario.empty() ? "--branch" : "--scenario"));
    TRY(apply_settings(c.recipe.options, settings));
    if (!settings.empty()) forget_result(c);
    return c;
  }
  if (!seed || seed->count() != 1)
    return fail(ErrorCode::kInvalid, fmt::format("'{}' is neither a seed nor a case file", what));
  Case c{.recipe = TRY(make_recipe(harness, scenario.empty() ? harness.default_scenario() : scenario, settings))};
  c.recipe.seed = seed->first;
  for (const std::string& branch : branches) TRY(sim::add_any_branch(c.recipe.branches, branch));
  TRY(check_branches(c.recipe));
  return c;
}

}  // namespace mneme::cmd
