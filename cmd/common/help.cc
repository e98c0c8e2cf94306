#include "cmd/common/help.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cctype>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

namespace mneme::cmd {

namespace {

constexpr size_t kHelpTextColumn = 30;
constexpr size_t kHelpWidth = 100;

// One entry of a list. Brackets with the notes follow the text, on its last line if they fit.
std::string help_entry(const std::string& head, const std::string& text, const std::vector<std::string>& notes = {}) {
  const std::string next_line = "\n" + std::string(kHelpTextColumn, ' ');
  std::string entry = "  " + head;
  if (text.empty() && notes.empty()) return entry + "\n";
  entry += entry.size() + 2 <= kHelpTextColumn ? std::string(kHelpTextColumn - entry.size(), ' ') : next_line;
  for (const char c : text) entry += c == '\n' ? next_line : std::string(1, c);
  if (notes.empty()) return entry + "\n";
  const std::string brackets = fmt::format("[{}]", fmt::join(notes, "; "));
  const size_t column = entry.size() - (entry.rfind('\n') + 1);
  if (!text.empty()) entry += column + brackets.size() < kHelpWidth ? " " : next_line;
  return entry + brackets + "\n";
}

// The parts of CLI11's name of a type, such as "TEXT:{all,led}" or "UINT:INT in [1 - 9]".
struct ValueForm {
  std::string name;   // "all|led" or "N". Empty if the option takes no value.
  std::string range;  // "1 to 9"
  bool is_choice = false;

  static ValueForm of(const CLI::Option& option) {
    if (option.get_type_size() == 0 || option.get_items_expected_max() == 0) return {};
    const std::string type = option.get_type_name();
    if (const size_t open = type.find(":{"); open != std::string::npos) {
      std::string words = type.substr(open + 2, type.find('}', open) - open - 2);
      std::ranges::replace(words, ',', '|');
      return {.name = words, .is_choice = true};
    }
    const size_t bounds = type.find(" in [");
    ValueForm form{.name = bounds == std::string::npos ? type : type.substr(0, type.find(':'))};
    if (form.name == "INT" || form.name == "UINT") form.name = "N";
    if (bounds == std::string::npos) return form;
    const size_t first = type.find('[', bounds) + 1;
    const size_t dash = type.find(" - ", first);
    const std::string lowest = type.substr(first, dash - first);
    const std::string highest = type.substr(dash + 3, type.find(']', dash) - dash - 3);
    constexpr size_t kMaxDigits = 9;  // a longer bound only keeps the number within its type
    if (highest.size() <= kMaxDigits)
      form.range = lowest + " to " + highest;
    else if (lowest != "0")
      form.range = "at least " + lowest;
    return form;
  }
};

// Returns MNEME_SIM_ for --keep-going with the variable MNEME_SIM_KEEP_GOING. Returns an empty string if the option has
// no variable of this form.
std::string variable_prefix(const CLI::Option& option) {
  if (option.get_lnames().empty()) return "";
  std::string ending = option.get_lnames().front();
  for (char& c : ending) c = c == '-' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  const std::string variable = option.get_envname();
  return variable.ends_with(ending) ? variable.substr(0, variable.size() - ending.size()) : "";
}

// Returns the first of the options whose variables have the most frequent prefix, or null if none has a variable.
const CLI::Option* example_of_variables(const std::vector<const CLI::Option*>& options) {
  std::map<std::string, size_t> uses;
  for (const CLI::Option* option : options) ++uses[variable_prefix(*option)];
  uses[""] = 0;
  const auto uses_of = [&uses](const CLI::Option* option) { return uses[variable_prefix(*option)]; };
  const auto best = std::ranges::max_element(options, {}, uses_of);
  return best != options.end() && uses_of(*best) > 0 ? *best : nullptr;
}

// Sorts by name, because CLI11 orders a set of options by their addresses in memory.
std::string sorted_names(const std::set<CLI::Option*>& options) {
  std::set<std::string> names;
  for (const CLI::Option* option : options) names.insert(option->get_name());
  return fmt::format("{}", fmt::join(names, ", "));
}

bool is_repeatable(const CLI::Option& option) { return option.get_type_size() != 0 && option.get_expected_max() > 1; }

// True if group_commands() has given the command a title. CLI11's default title differs between its versions.
bool has_title(const CLI::App& command) { return command.get_group().starts_with("Commands"); }

// The help of one command.
class HelpPage {
 public:
  HelpPage(const CLI::App& command, const std::vector<HelpSection>& sections) : command_(command) {
    std::vector<const CLI::Option*> rest;
    for (const CLI::Option* option : command.get_options())
      if (!option->get_group().empty()) (option->nonpositional() ? rest : arguments_).push_back(option);
    std::ranges::stable_partition(rest, [&](const CLI::Option* option) { return option != command.get_help_ptr(); });
    for (const HelpSection& section : sections) {
      lists_.emplace_back(section.title, std::vector<const CLI::Option*>());
      for (const std::string_view line : section.flags) {
        const std::string_view flag = line.substr(0, line.find(' '));
        const CLI::Option* option = command.get_option(std::string(flag));
        if (flag != line) value_names_[option] = line.substr(flag.size() + 1);
        lists_.back().second.push_back(option);
        std::erase(rest, option);
      }
    }
    lists_.emplace_back(sections.empty() ? "Options" : "Other options", rest);
    std::vector<const CLI::Option*> all;
    for (const auto& [title, options] : lists_) all.insert(all.end(), options.begin(), options.end());
    example_ = example_of_variables(all);
  }

  std::string text(const std::string& name) const {
    std::string arguments;
    for (const CLI::Option* argument : arguments_) arguments += entry(*argument);
    std::string subcommands;
    std::string group;
    for (const CLI::App* one : command_.get_subcommands([](const CLI::App* c) { return !c->get_group().empty(); })) {
      if (one->get_group() != group)
        subcommands += fmt::format("\n{}:\n", has_title(*one) ? one->get_group() : "Subcommands");
      group = one->get_group();
      subcommands += help_entry(one->get_display_name(true), one->get_description());
    }

    std::string page = fmt::format("{}\nUsage: {}\n", command_.get_description(), usage(name, !subcommands.empty()));
    if (!arguments.empty()) page += "\nArguments:\n" + arguments;
    page += subcommands;
    for (const auto& [title, options] : lists_) {
      if (!options.empty()) page += fmt::format("\n{}:\n", title);
      for (const CLI::Option* option : options) page += entry(*option);
    }
    if (example_)
      page += fmt::format("\nEach option is also a variable, such as {} for {}.\n", example_->get_envname(),
                          example_->get_name());
    if (const std::string footer = command_.get_footer(); !footer.empty()) page += "\n" + footer + "\n";
    return page;
  }

 private:
  std::string usage(const std::string& name, bool has_subcommands) const {
    std::string line = name + " [OPTIONS]";
    for (const CLI::Option* argument : arguments_) {
      const std::string word = argument->get_name(true) + (is_repeatable(*argument) ? "..." : "");
      line += argument->get_required() ? " " + word : " [" + word + "]";
    }
    if (has_subcommands) line += command_.get_require_subcommand_min() > 0 ? " SUBCOMMAND" : " [SUBCOMMAND]";
    return line;
  }

  std::string entry(const CLI::Option& option) const {
    ValueForm value = ValueForm::of(option);
    if (const auto named = value_names_.find(&option); named != value_names_.end()) value.name = named->second;
    std::vector<std::string> names;
    for (const std::string& letter : option.get_snames()) names.push_back("-" + letter);
    for (const std::string& word : option.get_lnames()) names.push_back("--" + word);
    std::string head = option.nonpositional() ? fmt::format("{}", fmt::join(names, ", ")) : option.get_name(true);
    if (!value.name.empty() && (option.nonpositional() || value.is_choice)) head += " " + value.name;
    const bool is_help = &option == command_.get_help_ptr();
    const bool is_version = &option == command_.get_version_ptr();
    if (is_help || is_version) return help_entry(head, is_help ? "print this help" : "print the version");
    return help_entry(head, option.get_description(), notes(option, value));
  }

  std::vector<std::string> notes(const CLI::Option& option, const ValueForm& value) const {
    std::vector<std::string> found;
    if (!value.range.empty()) found.push_back(value.range);
    const std::string initial = option.get_default_str();
    if (!value.name.empty() && !initial.empty() && initial != "[]" && initial != "{}")
      found.push_back("default: " + initial);
    if (option.nonpositional() && option.get_required()) found.emplace_back("required");
    if (option.nonpositional() && is_repeatable(option)) found.emplace_back("repeatable");
    if (!option.get_needs().empty()) found.push_back("needs " + sorted_names(option.get_needs()));
    if (!option.get_excludes().empty()) found.push_back("excludes " + sorted_names(option.get_excludes()));
    if (example_ && variable_prefix(option) == variable_prefix(*example_)) return found;
    if (!option.get_envname().empty())
      found.push_back("variable: " + option.get_envname());
    else if (example_ && option.nonpositional())
      found.emplace_back("no variable");
    return found;
  }

  const CLI::App& command_;
  std::vector<const CLI::Option*> arguments_;  // The positional arguments.
  // The title and the options of each section.
  std::vector<std::pair<std::string_view, std::vector<const CLI::Option*>>> lists_;
  std::map<const CLI::Option*, std::string> value_names_;  // Names for options' values, from HelpSection::flags.
  const CLI::Option* example_ = nullptr;                   // see example_of_variables()
};

class HelpFormatter : public CLI::FormatterBase {
 public:
  explicit HelpFormatter(std::vector<HelpSection> sections) : sections_(std::move(sections)) {}

  std::string make_help(const CLI::App* command, std::string name, CLI::AppFormatMode /*mode*/) const override {
    return HelpPage(*command, sections_).text(name);
  }

 private:
  std::vector<HelpSection> sections_;
};

}  // namespace

void divide_help(CLI::App& command, std::vector<HelpSection> sections) {
  command.formatter(std::make_shared<HelpFormatter>(std::move(sections)));
}

void group_commands(CLI::App& app, const std::string& title) {
  for (CLI::App* command : app.get_subcommands({}))
    if (!command->get_group().empty() && !has_title(*command)) command->group(title);
}

void format_help(CLI::App& app) {
  if (!std::dynamic_pointer_cast<HelpFormatter>(app.get_formatter())) divide_help(app, {});
  for (CLI::App* command : app.get_subcommands({})) format_help(*command);
}

}  // namespace mneme::cmd
