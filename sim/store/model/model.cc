#include "sim/store/model/model.h"

#include <algorithm>

#include "core/base/check.h"
#include "sim/store/model/words.h"

namespace mneme::sim::types {

namespace {

// In the order of Stored::Value.
constexpr Rows (*kRowsOfType[])() = {string_rows,     hash_rows,   list_rows,    set_rows,
                                     sorted_set_rows, stream_rows, document_rows};
constexpr std::string_view kScanOfType[] = {"", "HSCAN", "", "SSCAN", "ZSCAN", "", ""};

template <class... Collection>
bool is_empty_one_of(const Stored::Value& value) {
  return (... || (std::holds_alternative<Collection>(value) && std::get<Collection>(value).empty()));
}

Result<void> verdict_on(const Words& command, const std::string& difference) {
  if (difference.empty()) return {};
  return fail(ErrorCode::kCorrupt, shown_words(command) + " got " + difference);
}

// Repeats a command such as SCAN or HSCAN until its cursor is 0.
Result<void> check_pages(Words command, Pairs wanted, const Model::Ask& ask) {
  constexpr size_t kMaxPages = 1000;
  std::string& cursor = command[command[0] == "SCAN" ? 1 : 2];
  const size_t stride = command[0].starts_with('S') ? 1 : 2;
  protocol::Reply found{.kind = protocol::Reply::Kind::kArray};
  Set names;  // a scan may repeat them
  for (size_t pages = 0; pages == 0 || cursor != "0"; ++pages) {
    if (pages == kMaxPages) return verdict_on(command, "no last page");
    const protocol::Reply page = TRY(ask(command));
    TRY(verdict_on(command, Expected(Array{Expected::anything(), Expected::anything()}).difference(page)));
    bool is_new = false;
    for (size_t i = 0; const protocol::Reply& element : page.elements[1].elements) {
      if (i++ % stride == 0) is_new = names.insert(element.text).second;
      if (is_new) found.elements.push_back(element);
    }
    cursor = page.elements[0].text;
  }
  return verdict_on(command, Expected(Selection{std::move(wanted), stride == 2}).difference(found));
}

}  // namespace

std::string shown_words(const Words& command) {
  constexpr size_t kShownWords = 40;
  std::string text = command[0];
  for (const Words& inner : commands_in(command)) text += " [" + shown_words(inner) + "]";
  if (text != command[0]) return text;
  for (size_t at = 1; at < std::min(command.size(), kShownWords); ++at)
    text += command[at].empty() ? " ''" : ' ' + shown_word(command[at]);
  return text + (command.size() > kShownWords ? " ..." : "");
}

const std::map<std::string, const Row*, std::less<>>& rows_by_name() {
  static const auto kByName = [] {
    std::map<std::string, const Row*, std::less<>> all;
    for (const Rows rows :
         {string_rows(), bit_rows(), hash_rows(), field_expiry_rows(), list_rows(), set_rows(), sorted_set_rows(),
          geo_rows(), stream_rows(), stream_group_rows(), key_rows(), database_rows(), server_rows(), script_rows(),
          sketch_rows(), message_rows(), document_rows()})
      for (const Row& row : rows)
        for (const std::string& name : names_in(row.form))
          CHECK(all.emplace(name, &row).first->second->execute == row.execute);
    return all;
  }();
  return kByName;
}

bool is_forbidden(const Words& command) {
  return std::ranges::count(command, kRunCommandsLua) == 0 &&
         std::ranges::any_of(command, [](const std::string& word) { return word.ends_with("}any"); });
}

Expected execute(State& state, const Words& command, const protocol::Reply& seen) {
  if (state.is_limited && is_forbidden(command)) return Expected::error("NOPERM");
  Call call(state, command, seen);
  std::vector<Effect>& effects = state.effects.all;
  const auto earlier = std::ssize(effects);
  Expected expected = rows_by_name().at(command[0])->execute(call);
  if (call.wrong_type) expected = Expected::error("WRONGTYPE Operation against a key holding the wrong kind of value");
  if (expected.is_error("") && command[0] != "EVAL") effects.resize(earlier);
  std::erase_if(call.keys, [&](const auto& key) {
    if (!is_empty_one_of<Hash, List, Set, SortedSet>(key.second.value)) return false;
    if (std::ranges::count(effects.begin() + earlier, effects.end(), key.first, &Effect::key) > 0)
      effects.push_back({state.selected, key.first, "del"});
    return true;
  });
  return expected;
}

Result<void> Model::check(const Words& command, const protocol::Reply& reply) {
  return verdict_on(command, types::execute(state_, command, reply).difference(reply));
}

bool Model::set_clock(const Clock& clock) {
  state_.clock = clock;
  expire(clock.now.ms.least);
  return expiring_by(clock.now.ms.max_value).reads.empty();
}

Model::Expiring Model::expiring_by(int64_t ms) const {
  Expiring expiring;
  const auto add = [&](int64_t database, const Moment& deadline, Words read) {
    expiring.reads.push_back({"SELECT", std::to_string(database)});
    expiring.reads.push_back(std::move(read));
    expiring.last_ms = std::max(expiring.last_ms, deadline.ms.max_value);
  };
  for (const auto& [database, keys] : state_.databases)
    for (const auto& [key, stored] : keys) {
      if (stored.deadline && stored.deadline->ms.least <= ms) add(database, *stored.deadline, {"EXISTS", key});
      for (const auto& [name, deadline] : stored.field_deadlines)
        if (deadline.ms.least <= ms) add(database, deadline, {"HEXISTS", key, name});
    }
  return expiring;
}

void Model::expire(int64_t ms) { types::expire(state_, ms); }

void Model::evict(int64_t database, const std::string& key) {
  if (!has(database, key)) return;
  state_.databases[database].erase(key);
  state_.effects.all.push_back({database, key, "evicted"});
}

void expire(State& state, int64_t ms) {
  for (auto& [database, keys] : state.databases)
    for (auto key = keys.begin(); key != keys.end();) {
      const size_t fields = key->second.field_deadlines.size();
      const bool lives = key->second.expire(ms), has_lost_fields = key->second.field_deadlines.size() < fields;
      if (!lives || has_lost_fields)
        state.effects.all.push_back({database, key->first, has_lost_fields ? "hexpired" : "expired", true, true});
      key = lives ? std::next(key) : keys.erase(key);
    }
}

const Stored* Model::find(int64_t database, const std::string& key) const {
  const auto keys = state_.databases.find(database);
  return keys != state_.databases.end() && keys->second.contains(key) ? &keys->second.at(key) : nullptr;
}

void Model::add_reads_of(int64_t database, const std::string& key, Generator& generator, Commands& commands) const {
  commands.push_back({"SELECT", std::to_string(database)});
  commands.push_back(generator.words_of(key_rows()[0].form, key));
  if (is_sketch(key))
    commands.push_back({"PFCOUNT", key});
  else if (const Stored* stored = find(database, key))
    commands.push_back(generator.words_of(kRowsOfType[stored->value.index()]()[0].form, key));
}

Commands Model::reads_of_all(Generator& generator) const {
  Commands commands;
  for (const auto& [database, stored] : state_.databases) {
    Set keys = generator.main_keys();
    for (const auto& [key, value] : stored) keys.insert(key);
    for (const std::string& key : keys) add_reads_of(database, key, generator, commands);
    if (generator.server().is_private)
      commands.insert(commands.end(), {{"DBSIZE"}, Words{"KEYS", "*"}, generator.words_of(server_rows()[0].form)});
  }
  return commands;
}

Result<void> Model::check_scan(const std::string& key, Generator& generator, const Ask& ask) const {
  const Stored* stored = find(state_.selected, key);
  if (!stored || kScanOfType[stored->value.index()].empty()) return {};
  const std::string name(kScanOfType[stored->value.index()]);
  Pairs wanted = pairs_of(stored->value);
  const std::string pattern = generator.words_of("[m|m1]*")[0];
  Words command{name, key, "0", "MATCH", pattern, "COUNT", std::to_string(1 + wanted.size() / 4)};
  std::erase_if(wanted, [&](const auto& one) { return !one.first.starts_with(pattern.substr(0, pattern.size() - 1)); });
  return check_pages(std::move(command), std::move(wanted), ask);
}

Result<void> Model::check_scan_of_keys(Generator& generator, const Ask& ask) {
  const Words command = generator.words_of("SCAN 0 MATCH *[1] COUNT <1..4> [TYPE (string|hash|list|set|zset|stream)]");
  Pairs wanted;
  for (const auto& [key, stored] : state_.databases[state_.selected])
    if (key.ends_with(command[3].substr(1)) &&
        (command.size() == 6 || command.back() == (is_sketch(key) ? "string" : stored.type())))
      wanted.emplace_back(key, "");
  return check_pages(command, std::move(wanted), ask);
}

}  // namespace mneme::sim::types
