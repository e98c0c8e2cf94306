#include "sim/store/model/model.h"

#include <algorithm>

#include "core/base/check.h"
#include "sim/store/model/words.h"

namespace mneme::sim::types {

namespace {

// In the order of Stored::Value.
constexpr Rows (*kRowsOfType[])() = {string_rows, hash_rows, list_rows, set_rows, sorted_set_rows, stream_rows};
constexpr std::string_view kScanOfType[] = {"", "HSCAN", "", "SSCAN", "ZSCAN", ""};

template <class... Collection>
bool is_empty_one_of(const Stored::Value& value) {
  return (... || (std::holds_alternative<Collection>(value) && std::get<Collection>(value).empty()));
}

Result<void> verdict_on(const Words& command, const std::string& difference) {
  constexpr size_t kShownWords = 40;
  if (difference.empty()) return {};
  std::string text;
  for (const std::string& word : std::span(command).first(std::min(command.size(), kShownWords)))
    text += word.empty() ? "'' " : shown_word(word) + ' ';
  return fail(ErrorCode::kCorrupt, text + (command.size() > kShownWords ? "... got " : "got ") + difference);
}

}  // namespace

const std::map<std::string, const Row*, std::less<>>& rows_by_name() {
  static const auto kByName = [] {
    std::map<std::string, const Row*, std::less<>> all;
    for (const Rows rows :
         {string_rows(), bit_rows(), hash_rows(), field_expiry_rows(), list_rows(), set_rows(), sorted_set_rows(),
          geo_rows(), stream_rows(), stream_group_rows(), key_rows(), database_rows(), server_rows(), script_rows()})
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
  Expected expected = rows_by_name().at(command[0])->execute(call);
  std::erase_if(call.keys,
                [](const auto& key) { return is_empty_one_of<Hash, List, Set, SortedSet>(key.second.value); });
  if (call.wrong_type) return Expected::error("WRONGTYPE Operation against a key holding the wrong kind of value");
  return expected;
}

Expected Model::reply_to(const Words& command, const protocol::Reply& seen) {
  Expected expected = types::execute(state_, command, seen);
  // Unlike Redis, the store ignores a key that SWAPDB has brought and that is gone again (GUARANTEES.md).
  may_be_swapped_in_ |= !has_watched_changed_ && !watched_before_ && std::ranges::count(command, "SWAPDB") > 0;
  has_watched_changed_ = (has_watched_changed_ && !may_be_swapped_in_) || watched_value() != watched_before_;
  return expected;
}

Result<void> Model::check(const Words& command, const protocol::Reply& reply) {
  return verdict_on(command, reply_to(command, reply).difference(reply));
}

void Model::expire() {
  for (auto& [number, keys] : state_.databases)
    for (auto key = keys.begin(); key != keys.end();)
      key = key->second.shift_times(0, kTimeToleranceMs) ? std::next(key) : keys.erase(key);
}

std::optional<Stored> Model::find(int64_t database, const std::string& key) const {
  const auto keys = state_.databases.find(database);
  return keys != state_.databases.end() && keys->second.contains(key) ? std::optional(keys->second.at(key))
                                                                      : std::nullopt;
}

// In Redis, only the entries of a stream count for WATCH.
std::optional<Stored> Model::watched_value() const {
  std::optional<Stored> stored = find(watched_.first, watched_.second);
  if (auto* stream = stored ? std::get_if<Stream>(&stored->value) : nullptr) *stream = {.entries = stream->entries};
  return stored;
}

void Model::watch(const std::string& key) {
  watched_ = {state_.selected, key};
  watched_before_ = watched_value();
  has_watched_changed_ = may_be_swapped_in_ = false;
}

void Model::add_reads_of(int64_t database, const std::string& key, Generator& generator, Commands& commands) const {
  commands.push_back({"SELECT", std::to_string(database)});
  commands.push_back(generator.words_of(key_rows()[0].form, key));
  if (const auto stored = find(database, key))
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
  constexpr size_t kMostPages = 1000;
  const auto stored = find(state_.selected, key);
  if (!stored || kScanOfType[stored->value.index()].empty()) return {};
  const std::string name(kScanOfType[stored->value.index()]);
  Pairs wanted = pairs_of(stored->value);
  const std::string pattern = generator.words_of("[m|m1]*")[0];
  Words command{name, key, "0", "MATCH", pattern, "COUNT", std::to_string(1 + wanted.size() / 4)};
  std::erase_if(wanted, [&](const auto& one) { return !one.first.starts_with(pattern.substr(0, pattern.size() - 1)); });

  const size_t stride = name == "SSCAN" ? 1 : 2;
  protocol::Reply found{.kind = protocol::Reply::Kind::kArray};
  Set names;  // a scan may repeat them
  for (size_t pages = 0; pages == 0 || command[2] != "0"; ++pages) {
    if (pages == kMostPages) return verdict_on(command, "no last page");
    const protocol::Reply page = TRY(ask(command));
    TRY(verdict_on(command, Expected(Array{Expected::anything(), Expected::anything()}).difference(page)));
    bool is_new = false;
    for (size_t i = 0; const protocol::Reply& element : page.elements[1].elements) {
      if (i++ % stride == 0) is_new = names.insert(element.text).second;
      if (is_new) found.elements.push_back(element);
    }
    command[2] = page.elements[0].text;
  }
  return verdict_on(command, Expected(Selection{std::move(wanted), stride == 2}).difference(found));
}

}  // namespace mneme::sim::types
