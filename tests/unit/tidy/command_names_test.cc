// Keeps the facts about a command in its row (core/kv/rows/command.h): no other code of core may test for its name.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <string>
#include <vector>

#include "tests/test.h"

namespace {

using Names = std::set<std::string>;

struct CoreSources {
  Names commands;
  std::map<std::string, std::string> code;  // Keyed by path below core. Omits rows and comments.
};

// Leaves out core/script, which cannot see rows and has lists of Lua's names.
CoreSources read_core() {
  const std::filesystem::path core = std::filesystem::path(MNEME_SOURCE_DIR) / "core";
  const std::regex row(R"re( +\{"([a-z_.|-]+)", -?\d+, k)re");
  CoreSources sources;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(core)) {
    const std::string path = entry.path().lexically_relative(core).string();
    if (!entry.is_regular_file() || path.starts_with("script/")) continue;
    std::ifstream file(entry.path());
    for (std::string line; std::getline(file, line);) {
      if (std::smatch found; std::regex_search(line, found, row, std::regex_constants::match_continuous))
        sources.commands.insert(found.str(1));
      else if (!line.contains("kEvent"))  // many keyspace events have the name of their command
        sources.code[path] += line.substr(0, line.find("//"));
    }
  }
  return sources;
}

// A regular expression, and the texts with which its matches can begin. std::regex needs seconds to try every position
// of core, so it runs only where one of these texts stands.
struct Pattern {
  std::vector<std::string> starts;
  std::regex regex;

  std::vector<std::smatch> matches_in(const std::string& code) const {
    std::vector<std::smatch> matches;
    for (const std::string& start : starts)
      for (size_t at = code.find(start); at != code.npos; at = code.find(start, at + 1)) {
        const auto from = code.begin() + static_cast<std::ptrdiff_t>(at);
        if (std::smatch found;
            std::regex_search(from, code.end(), found, regex, std::regex_constants::match_continuous))
          matches.push_back(found);
      }
    return matches;
  }
};

// The first place found that tests for a command's name; empty if there is none.
std::string first_name_test(const std::string& code, const Names& commands) {
  static const Pattern kOfRow{
      {"spec", "row", "command"},
      std::regex(R"re((spec|row|command)_?(\.|->)name( *[=!]= *|\.(starts_with|ends_with|contains|find)\()"[^"]*")re")};
  static const Pattern kOfWord{
      {"name", "command", "args[0]", "ignoring_case("},
      std::regex(
          R"re((?:(?:name|command|args\[0\]) *[=!]=|ignoring_case\((?:[\w.>-]*name|command|args\[0\]),) *"([^"]*)")re")};
  static const Pattern kList{{"\""}, std::regex(R"re("(?=([a-z_.|-]+)", *"([a-z_.|-]+)", *"([a-z_.|-]+)"))re")};
  if (const auto matches = kOfRow.matches_in(code); !matches.empty()) return matches.front().str();
  const auto is_command = [&](const std::ssub_match& word) { return commands.contains(word.str()); };
  for (const Pattern* pattern : {&kOfWord, &kList})
    for (const std::smatch& found : pattern->matches_in(code))
      if (std::all_of(found.begin() + 1, found.end(), is_command)) return found.str(1);
  return {};
}

}  // namespace

TEST_CASE("comparisons and lists of command names are recognised", "[tidy]") {
  const Names commands{"del", "get", "set"};
  for (const char* code : {R"(spec.name == "new")", R"(request.spec->name.ends_with("pop"))", R"(command != "get")",
                           R"(equals_ignoring_case(args[0], "set"))", R"({"other", "del", "get", "set"})"}) {
    INFO(code);
    CHECK_FALSE(first_name_test(code, commands).empty());
  }
  for (const char* code : {R"(name == "wal")", R"(equals_ignoring_case(args[3], "get"))", R"(table.find("get"))"})
    CHECK(first_name_test(code, commands).empty());
}

TEST_CASE("core reads a command's row instead of testing for its name", "[tidy]") {
  const Names exempt{
      "client/call.cc",  // the library does not link the rows of connections, and also refuses commands without a row
      "kv/entries/internal.cc",    // decodes the command that it has encoded
      "kv/machine/prefetcher.cc",  // guesses the key to save the lookup of the row; a wrong guess changes no result
      // A script can store an error's text, so its lists are fixed for each cluster version.
      "kv/commands/scripting/script_host.cc",
  };
  const CoreSources sources = read_core();
  REQUIRE(sources.commands.contains("client|id"));
  for (const auto& [path, code] : sources.code) {
    const std::string found = first_name_test(code, sources.commands);
    INFO("core/" << path << ": " << (found.empty() ? "needs no exemption" : found + " needs a flag or trait"));
    CHECK(found.empty() != exempt.contains(path));
  }
}
