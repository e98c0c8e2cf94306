#include "sim/store/drills/key_model.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace mneme::sim {

namespace {

constexpr char kDrillScript[] = "return 1";
constexpr char kDrillScriptSha[] = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";

// The first letter of a key tells its type.
struct KeyDraws {
  ToolMachine& chance;

  uint64_t database() const { return chance.draw(0, chance.draw(1, KeyModel::kDatabases - 1)); }
  std::string string() const { return fmt::format("s{}", chance.draw(0, 3)); }
  std::string hash() const {
    const uint64_t number = chance.draw(0, 3) / 3;
    return fmt::format("h{{{}}}{}", chance.draw(0, 1), number);
  }
  std::string key() const { return chance.draw(0, 1) == 0 ? string() : hash(); }
  std::string field() const { return fmt::to_string(chance.draw(0, 11)); }
  std::string value() const {
    const uint64_t bytes = uint64_t{8} << chance.draw(0, 4);
    return fmt::format("{:v<{}}", chance.draw(0, UINT32_MAX), bytes);
  }
  std::vector<std::string> filling() const {
    if (chance.draw(0, 1) == 0) return {"SET", string(), value()};
    std::vector<std::string> words{"HSET", hash()};
    for (uint64_t left = chance.draw(1, 6); left > 0; --left) words.insert(words.end(), {field(), value()});
    return words;
  }
  std::vector<std::string> write() const {
    switch (chance.draw(0, 19)) {
      case 0: return {"FLUSHALL"};
      case 1:
      case 2: return {"FLUSHDB"};
      case 3:
      case 4: return {"SWAPDB", fmt::to_string(database()), fmt::to_string(database())};
      case 5: return {"MOVE", key(), fmt::to_string(database())};
      case 6: return {"RENAME", hash(), hash()};
      case 7: return {"DEL", key()};
      case 8: return {"HDEL", hash(), field()};
      case 9: return {"APPEND", string(), value()};
      case 10: return {"EXPIRE", key(), "100000000"};
      case 11: return {"SCRIPT", "LOAD", kDrillScript};
      case 12: return {"SCRIPT", "FLUSH"};
      default: return filling();
    }
  }
};

KeyCommand read_of_key(uint64_t database, const std::string& key) {
  return {database, {key.starts_with('s') ? "GET" : "HGETALL", key}};
}

std::string as_sorted_list(std::vector<std::string> texts) {
  std::ranges::sort(texts);
  return fmt::format("[{}]", fmt::join(texts, " "));
}

}  // namespace

KeyCommand KeyModel::draw_read(ToolMachine& chance) {
  const KeyDraws draw{chance};
  const uint64_t database = draw.database();
  switch (chance.draw(0, 7)) {
    case 0: return {database, {"DBSIZE"}};
    case 1: return {database, {"KEYS", "*"}};
    default: return read_of_key(database, draw.key());
  }
}

KeyCommands KeyModel::draw_transaction(ToolMachine& chance) {
  const KeyDraws draw{chance};
  KeyCommands commands;
  // Each FLUSHDB moves its database to a higher space, and high spaces are stored in another form.
  for (size_t left = chance.draw(0, 39) == 0 ? limits::kDatabases : 0; left > 0; --left)
    commands.insert(commands.end(), {{1, {"SET", "s0", "0"}}, {1, {"FLUSHDB"}}});
  for (uint64_t left = chance.draw(1, uint64_t{1} << chance.draw(0, 3)); left > 0; --left)
    commands.push_back(chance.draw(0, 3) == 0 ? draw_read(chance) : KeyCommand{draw.database(), draw.write()});
  return commands;
}

KeyCommands KeyModel::draw_filling(ToolMachine& chance) {
  const KeyDraws draw{chance};
  KeyCommands commands(chance.draw(4, 12));
  for (KeyCommand& command : commands) command = {draw.database(), draw.filling()};
  if (chance.draw(0, 1) == 0) commands.push_back({0, {"SCRIPT", "LOAD", kDrillScript}});
  return commands;
}

KeyCommands KeyModel::reads_of_all() const {
  KeyCommands reads{{0, {"SCRIPT", "EXISTS", kDrillScriptSha}}};
  for (uint64_t database = 0; database < kDatabases; ++database) {
    reads.insert(reads.end(), {{database, {"DBSIZE"}}, {database, {"KEYS", "*"}}});
    for (const auto& [key, fields] : databases_[database]) reads.push_back(read_of_key(database, key));
  }
  return reads;
}

std::string KeyModel::read(const KeyCommand& command) const {
  const Keys& keys = databases_[command.database];
  const std::string& name = command.words[0];
  if (name == "SCRIPT") return has_script_ ? "[1]" : "[0]";
  if (name == "DBSIZE") return fmt::to_string(keys.size());
  const auto found = keys.find(command.words[1]);
  if (name == "GET") return found == keys.end() ? "" : found->second.at("");
  std::vector<std::string> texts;
  if (name == "KEYS")
    for (const auto& [key, fields] : keys) texts.push_back(key);
  else if (found != keys.end())
    for (const auto& [field, value] : found->second) texts.insert(texts.end(), {field, value});
  return as_sorted_list(std::move(texts));
}

std::string KeyModel::change_key(Keys& keys, const std::vector<std::string>& words) {
  const std::string& name = words[0];
  const std::string& key = words[1];
  if (name == "DEL") return fmt::to_string(keys.erase(key));
  if (name == "EXPIRE") return fmt::to_string(keys.count(key));
  if (name == "APPEND") return fmt::to_string(keys[key][""].append(words[2]).size());
  if (name == "RENAME") {
    const auto source = keys.extract(key);
    if (source) keys[words[2]] = source.mapped();
    return source ? "OK" : "error";
  }
  if (name == "MOVE") {
    Keys& target = databases_[std::stoull(words[2])];
    if (&target == &keys) return "error";
    return !target.contains(key) && target.insert(keys.extract(key)).inserted ? "1" : "0";
  }
  size_t changed = name == "HDEL" ? keys[key].erase(words[2]) : 0;
  for (size_t at = 2; name == "HSET" && at < words.size(); at += 2)
    changed += keys[key].insert_or_assign(words[at], words[at + 1]).second ? 1 : 0;
  if (keys[key].empty()) keys.erase(key);
  return fmt::to_string(changed);
}

std::string KeyModel::execute(const KeyCommand& command) {
  const auto& [database, words] = command;
  const std::string& name = words[0] == "SCRIPT" ? words[1] : words[0];
  if (name == "GET" || name == "HGETALL" || name == "KEYS" || name == "DBSIZE" || name == "EXISTS")
    return read(command);
  if (words[0] == "SCRIPT")
    has_script_ = name == "LOAD";
  else if (name == "FLUSHALL")
    databases_ = {};
  else if (name == "FLUSHDB")
    databases_[database].clear();
  else if (name == "SWAPDB")
    databases_[std::stoull(words[1])].swap(databases_[std::stoull(words[2])]);
  else if (name != "SET")
    return change_key(databases_[database], words);
  else if (database != kExpiring)
    databases_[database][words[1]][""] = words[2];
  return name == "LOAD" ? kDrillScriptSha : "OK";
}

std::string KeyModel::text_of(const protocol::Reply& reply) {
  if (reply.kind == protocol::Reply::Kind::kError) return "error";
  if (reply.kind == protocol::Reply::Kind::kInteger) return fmt::to_string(reply.integer);
  if (reply.kind != protocol::Reply::Kind::kArray) return reply.text;
  std::vector<std::string> texts(reply.elements.size());
  std::ranges::transform(reply.elements, texts.begin(), text_of);
  return as_sorted_list(std::move(texts));
}

}  // namespace mneme::sim
