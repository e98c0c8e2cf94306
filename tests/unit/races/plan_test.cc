// Names what races never draw: a command, an option, or a family of commands in one way to travel.
#include "sim/store/clients/races/plan.h"

#include <fmt/ranges.h>

#include <set>

#include "sim/store/grammar/grammar.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;
using namespace mneme::sim::races;

namespace {

using Names = std::set<std::string>;

constexpr std::string_view kWayNames[] = {"alone", "in a transaction", "in a script"};

// Adds the words that stand for themselves, such as "set KEEPTTL". Parts of a joined word are no options.
void add_options(const grammar::Part& part, const std::string& command, Names& options) {
  if (part.form == grammar::Part::Form::kLiteral) options.insert(command + " " + part.text);
  if (part.form == grammar::Part::Form::kJoined) return;
  for (const grammar::Part& inner : part.parts) add_options(inner, command, options);
}

Names all_that_can_be_drawn(const Arena& arena) {
  Names all;
  for (const grammar::Description& description : grammar::descriptions()) {
    const kv::CommandSpec& row = row_of(description.name);
    if (!arena.allows(row)) continue;
    add_options(description.syntax, description.name, all);
    all.insert(fmt::format("{} {}", row.group, kWayNames[0]));
    if (!row.is(kv::kNoMulti)) all.insert(fmt::format("{} {}", row.group, kWayNames[1]));
    if (!row.is(kv::kNoScript)) all.insert(fmt::format("{} {}", row.group, kWayNames[2]));
  }
  return all;
}

void erase_drawn(const PlannedUnit& unit, Names& missing) {
  for (const Command& command : unit.commands) {
    missing.erase(fmt::format("{} {}", command.row->group, kWayNames[std::to_underlying(unit.way)]));
    for (const std::string& word : command.words) missing.erase(fmt::format("{} {}", command.row->name, word));
  }
}

}  // namespace

TEST_CASE("races draw every command and option, and every family in every way", "[races]") {
  constexpr uint64_t kRaces = 3000;
  const Arena arena{.name = "race"};
  Names missing = all_that_can_be_drawn(arena);
  for (uint64_t seed = 1; seed <= kRaces; ++seed)
    for (const Racer& racer : draw_race(arena, seed).racers)
      for (const Pipeline& pipeline : racer.pipelines)
        for (const PlannedUnit& unit : pipeline.units) erase_drawn(unit, missing);
  CHECK(fmt::to_string(fmt::join(missing, ", ")) == "ft.dropindex DD");
}

TEST_CASE("a race that shares the store sends nothing that reaches the keys of others", "[races]") {
  const Arena with_keys{.share = Arena::Share::kKeys};
  const Arena with_databases{.share = Arena::Share::kDatabases, .databases = {16, 17}};
  for (const char* name : {"flushall", "function|flush", "script|flush", "config|set", "client|kill"})
    CHECK_FALSE(with_databases.allows(row_of(name)));
  for (const char* name : {"flushdb", "swapdb", "keys", "dbsize", "scan", "randomkey", "cluster|countkeysinslot"}) {
    CHECK(with_databases.allows(row_of(name)));
    CHECK_FALSE(with_keys.allows(row_of(name)));
  }
}
