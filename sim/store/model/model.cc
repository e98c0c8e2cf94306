#include "sim/store/model/model.h"

#include <algorithm>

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
  constexpr size_t kShownWords = 20;
  if (difference.empty()) return {};
  std::string text;
  for (const std::string& word : std::span(command).first(std::min(command.size(), kShownWords)))
    text += word.empty() ? "'' " : shown_word(word) + ' ';
  return fail(ErrorCode::kCorrupt, text + (command.size() > kShownWords ? "... got " : "got ") + difference);
}

}  // namespace

Expected Model::reply_to(const Command& command, const protocol::Reply& seen) {
  Call call(keys_, command.words, seen);
  Expected expected = command.row->execute(call);
  std::erase_if(keys_, [](const auto& key) { return is_empty_one_of<Hash, List, Set, SortedSet>(key.second.value); });
  if (call.wrong_type) return Expected::error("WRONGTYPE Operation against a key holding the wrong kind of value");
  return expected;
}

Result<void> Model::check(const Command& command, const protocol::Reply& reply) {
  return verdict_on(command.words, reply_to(command, reply).difference(reply));
}

void Model::execute(const Command& command) { reply_to(command, {}); }

void Model::add_reads_of(const std::string& key, Generator& generator, Commands& commands) const {
  commands.push_back(generator.draw(key_rows()[0], key));
  if (keys_.contains(key)) commands.push_back(generator.draw(kRowsOfType[keys_.at(key).value.index()]()[0], key));
}

Commands Model::reads_of_all(Generator& generator) const {
  Set keys = generator.main_keys();
  for (const auto& [key, stored] : keys_) keys.insert(key);
  Commands commands;
  for (const std::string& key : keys) add_reads_of(key, generator, commands);
  return commands;
}

Result<void> Model::check_scan(const std::string& key, Generator& generator, const Ask& ask) const {
  constexpr size_t kMostPages = 1000;
  const std::string name(keys_.contains(key) ? kScanOfType[keys_.at(key).value.index()] : "");
  if (name.empty()) return {};
  Pairs wanted = pairs_of(keys_.at(key).value);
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
