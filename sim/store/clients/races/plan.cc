#include "sim/store/clients/races/plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <ranges>

#include "sim/store/clients/races/reference.h"
#include "sim/store/clients/races/vocabulary.h"
#include "sim/store/model/words.h"

namespace mneme::sim::races {

namespace {

struct Candidate {
  const grammar::Description* description;
  const kv::CommandSpec* row;
};

size_t alternatives_in(const grammar::Part& part) {
  size_t count = part.form == grammar::Part::Form::kChoice ? part.parts.size() - 1 : 0;
  for (const grammar::Part& inner : part.parts) count += alternatives_in(inner);
  return count;
}

// A command with many options stands in the list several times: FT.SEARCH about six times, and GET once.
const std::vector<Candidate>& all_candidates() {
  static const std::vector<Candidate> kAll = [] {
    std::vector<Candidate> all;
    for (const grammar::Description& description : grammar::descriptions()) {
      const auto copies = static_cast<size_t>(std::sqrt(1 + alternatives_in(description.syntax)));
      all.insert(all.end(), copies, {&description, &row_of(description.name)});
    }
    return all;
  }();
  return kAll;
}

bool can_travel(const kv::CommandSpec& row, Way way) {
  return way == Way::kAlone || !row.is(way == Way::kTransaction ? kv::kNoMulti : kv::kNoScript);
}

class Planner {
 public:
  Planner(const Arena& arena, uint64_t seed) : arena_(arena), words_(arena, seed) {}

  RacePlan run() && {
    choose_commands();
    plan_.racers.resize(2 + words_.below(3));
    for (Racer& racer : plan_.racers) draw_racer(racer);
    if (words_.in_percent(12)) add_revocation();
    plan_.databases = {arena_.databases[0]};
    if (words_.has_named_database) plan_.databases.push_back(arena_.databases[1]);
    plan_.named_keys = words_.keys | std::views::keys | std::ranges::to<Words>();
    draw_setup();
    return std::move(plan_);
  }

 private:
  // --- The racers

  // A race has one or two families of commands, such as those of lists, so that they meet on a few keys.
  void choose_commands() {
    std::vector<Candidate> about_data;
    for (const Candidate& one : all_candidates()) {
      if (!arena_.allows(*one.row)) continue;
      if (!Reference::knows(*one.row))
        about_nodes_.push_back(one);
      else if (one.row->first_key == 0 && one.row->group != "search" && one.row->group != "scripting")
        about_all_keys_.push_back(one);
      else if (one.row->group == "generic" || one.row->group == "server")
        for_any_type_.push_back(one);
      else
        about_data.push_back(one);
    }
    std::array families{words_.one_of(about_data).row->group, words_.one_of(about_data).row->group};
    // A race shares its first database with other clients only because indexes exist in no other.
    if (arena_.allows(row_of("ft.search")) && (arena_.share == Arena::Share::kKeys || words_.in_percent(10)))
      families[0] = "search";
    if (std::ranges::contains(families, "search")) {
      indexes_documents_ = words_.in_percent(40);
      families = {"search", *indexes_documents_ ? "json" : "hash"};
    } else if (words_.in_percent(60)) {
      families[1] = families[0];
    }
    for (size_t nth = 0; nth < families.size(); ++nth)
      std::ranges::copy_if(about_data, std::back_inserter(of_family_[nth]),
                           [&](const Candidate& one) { return one.row->group == families[nth]; });
    has_scripts_ = std::ranges::contains(families, "scripting");
  }

  const std::vector<Candidate>& draw_candidates() {
    if (words_.in_percent(percent_about_nodes_)) return about_nodes_;
    if (!about_all_keys_.empty() && words_.in_percent(percent_about_all_keys_)) return about_all_keys_;
    return words_.in_percent(percent_of_any_) ? for_any_type_ : words_.one_of(of_family_);
  }

  Command draw_command(Way way, uint8_t& selected, bool needs_data) {
    if (!needs_data && words_.in_percent(percent_of_selects_)) {
      Command select({"SELECT", words_.word_of("database")}, selected);
      selected = static_cast<uint8_t>(leading_number(select.words[1]));
      return select;
    }
    for (;;) {
      const auto& [description, row] = words_.one_of(draw_candidates());
      const bool lacks_indexes = row->group == "search" && selected != 0;
      if (!can_travel(*row, way) || lacks_indexes || row->name == "select" || (needs_data && row->is(kv::kLocal)))
        continue;
      Words words = words_.draw(*description);
      if (std::ssize(words) < std::abs(row->arity)) continue;  // Such as a polygon of one point.
      // Such a SORT may store the members of a set in the order of that set, which the reference cannot know.
      const auto has = [&](const char* word) { return std::ranges::contains(words, word); };
      if (has("STORE") && has("BY") && has("ALPHA")) continue;
      if (row->name == "ft.dropindex") words.resize(2);  // With DD, it takes several steps.
      return {std::move(words), selected};
    }
  }

  PlannedUnit draw_unit(const Racer& racer, uint8_t& selected) {
    PlannedUnit unit;
    if (words_.in_percent(percent_of_groups_)) unit.way = words_.in_percent(60) ? Way::kTransaction : Way::kScript;
    if (racer.has_session && words_.in_percent(70)) unit.numbered_copies = 1 + words_.below(2);
    unit.is_guarded = unit.way == Way::kTransaction && unit.numbered_copies < 2 && words_.in_percent(25);
    unit.declares_keys = unit.way == Way::kScript && words_.in_percent(50);
    uint8_t in_script = selected;  // The SELECT of a script ends with the script.
    for (size_t left = unit.way == Way::kAlone ? 1 : 1 + words_.below(4); left > 0; --left)
      unit.commands.push_back(
          draw_command(unit.way, unit.way == Way::kScript ? in_script : selected, unit.numbered_copies > 0));
    return unit;
  }

  Duration draw_pause() { return 100us * (1 << words_.below(9)); }

  void draw_racer(Racer& racer) {
    racer = {.is_resp3 = words_.in_percent(25),
             .has_session = words_.in_percent(20),
             .reads_from_followers = words_.in_percent(25)};
    racer.pipelines.resize(1 + words_.below(3));
    uint8_t selected = arena_.databases[0];
    for (Pipeline& pipeline : racer.pipelines) {
      if (words_.in_percent(40)) pipeline.pause = draw_pause();
      for (size_t left = 1 + words_.below(4); left > 0; --left) {
        const uint8_t before = selected;
        PlannedUnit unit = draw_unit(racer, selected);
        if (unit.is_guarded) {
          pipeline.units.push_back({.commands = {{words_.draw(grammar::description_of("watch")), before}}});
          uint8_t unchanged = before;
          if (words_.in_percent(50))
            pipeline.units.push_back({.commands = {draw_command(Way::kAlone, unchanged, /*needs_data=*/true)}});
        }
        pipeline.units.push_back(std::move(unit));
        // The database of the next unit depends on the outcome of this transaction, so the racer must wait for it.
        if (pipeline.units.back().way == Way::kTransaction && selected != before) break;
      }
    }
  }

  void add_revocation() {
    plan_.user = arena_.name + "user";
    add({"ACL", "SETUSER", plan_.user, "on", "nopass", "+@all", "~*", "&*"});
    for (Racer& racer : plan_.racers) racer.is_limited = words_.in_percent(70);
    const PlannedUnit revocation{.commands = {{{"ACL", "SETUSER", plan_.user, "-@write"}, database_}}};
    plan_.racers.push_back({.pipelines = {{draw_pause(), {revocation}}}});
  }

  // --- The setup

  void add(Words words) { plan_.setup.emplace_back(std::move(words), database_); }
  void select(uint8_t database) {
    add({"SELECT", std::to_string(database)});
    database_ = database;
  }

  void draw_setup() {
    if ((has_scripts_ || percent_about_nodes_ > 0) && arena_.share == Arena::Share::kStore)
      for (const Words& command : grammar::commands_for_scripts_and_users()) add(command);
    if (plan_.databases.size() > 1) {
      select(arena_.databases[1]);
      add_values(/*percent=*/30);
      select(arena_.databases[0]);
    }
    // An index is either built from existing keys, or follows their writes.
    const bool has_early_index = words_.in_percent(50);
    if (indexes_documents_ && has_early_index) add_index();
    add_values(words_.one_of(std::array<size_t, 3>{30, 85, 100}));
    if (indexes_documents_) add_further_keys();
    if (indexes_documents_ && !has_early_index) add_index();
    if (!plan_.named_keys.empty() && words_.in_percent(30)) add_brief_lives();
  }

  void add_values(size_t percent) {
    for (const auto& [key, type] : words_.keys) {
      if (type == "new" || !words_.in_percent(percent)) continue;
      // Each entry of a stream is a command.
      const size_t max_elements = words_.in_percent(85) ? 5 : type == "stream" ? 20 : 200;
      const grammar::Elements elements(1 + words_.below(max_elements));
      for (const Words& command : grammar::commands_for_value(type, key, elements)) add(command);
      if (indexes_documents_ && type == (*indexes_documents_ ? "document" : "hash")) add_indexed_fields(key);
    }
  }

  // The sources of the attributes are fields that ordinary commands change.
  void add_index() {
    const bool is_json = *indexes_documents_;
    Words create{"FT.CREATE", words_.index(), "ON", is_json ? "JSON" : "HASH", "PREFIX", "1", words_.prefix()};
    std::string schema = is_json ? "SCHEMA $.s AS text TEXT $.t AS tag TAG $.n AS n NUMERIC"
                                 : "SCHEMA text TEXT m0 AS tag TAG m1 AS n NUMERIC";
    if (words_.in_percent(50)) schema += " SORTABLE";
    schema += is_json ? " $.v AS v VECTOR" : " v VECTOR";
    schema += words_.in_percent(50) ? " FLAT" : " HNSW";
    schema += " 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC ";
    schema += words_.one_of(std::array{"L2", "IP", "COSINE"});
    for (const std::string_view word : split_at(schema, " ")) create.emplace_back(word);
    add(std::move(create));
    plan_.indexes = {words_.index(), arena_.name + "n0", arena_.name + "n1", arena_.name + "n2"};
  }

  void add_indexed_fields(const std::string& key) {
    std::string text = words_.word_of("prose");
    while (words_.in_percent(40)) text += " " + words_.word_of("prose");
    const std::string tag = words_.word_of("member");
    const std::string number = words_.word_of("score");
    if (!*indexes_documents_)
      return add({"HSET", key, "text", text, "m0", tag, "m1", number, "v", words_.word_of("vector")});
    const std::array point{1 + words_.below(9), words_.below(9)};
    add({"JSON.MERGE", key, "$",
         fmt::format(R"({{"s":"{}","t":"{}","n":{},"v":[{},{}]}})", text, tag, number, point[0], point[1])});
  }

  void add_further_keys() {
    for (size_t left = 2 + words_.below(words_.in_percent(70) ? 6 : 24); left > 0; --left)
      add_indexed_fields(plan_.further_keys.emplace_back(fmt::format("{}further/{}", words_.prefix(), left)));
  }

  // These end while the racers are at work, so any command may come just before or after.
  void add_brief_lives() {
    plan_.has_brief_lives = true;
    for (size_t left = 1 + words_.below(2); left > 0; --left) {
      const auto& [key, type] = words_.one_of(words_.keys);
      const size_t longest = kLongestBriefLife / 1ms >> words_.below(6);
      const std::string ms = std::to_string(1 + words_.below(longest));
      if (type == "hash" && words_.in_percent(50))
        add({"HPEXPIRE", key, ms, "FIELDS", "1", kBriefField});
      else
        add({"PEXPIRE", key, ms});
    }
  }

  const Arena& arena_;
  Vocabulary words_;
  RacePlan plan_;

  // Each race has its own mix, and often lacks a part of it altogether (swarm testing).
  const size_t percent_about_nodes_ = words_.one_of(std::array<size_t, 3>{0, 5, 25});
  const size_t percent_about_all_keys_ = words_.one_of(std::array<size_t, 3>{0, 5, 35});
  const size_t percent_of_any_ = words_.one_of(std::array<size_t, 3>{5, 20, 60});
  const size_t percent_of_groups_ = words_.one_of(std::array<size_t, 4>{0, 30, 30, 70});  // Transactions and scripts.
  const size_t percent_of_selects_ = words_.one_of(std::array<size_t, 3>{0, 0, 15});

  std::array<std::vector<Candidate>, 2> of_family_;
  std::vector<Candidate> for_any_type_;    // Such as DEL and RENAME.
  std::vector<Candidate> about_all_keys_;  // Such as KEYS and FLUSHDB.
  std::vector<Candidate> about_nodes_;     // Such as ECHO and INFO.
  std::optional<bool> indexes_documents_;  // Has a value if the race has an index.
  bool has_scripts_ = false;
  uint8_t database_ = arena_.databases[0];  // The one that the setup has selected.
};

}  // namespace

RacePlan draw_race(const Arena& arena, uint64_t seed) { return Planner(arena, seed).run(); }

}  // namespace mneme::sim::races
