#include "sim/store/clients/races/history.h"

#include <fmt/ranges.h>

#include <ranges>

#include "core/service/admin/commands.h"
#include "sim/store/model/words.h"

namespace mneme::sim::races {

Command::Command(Words all, uint8_t selected) : words(std::move(all)), database(selected) {
  const std::vector<std::string_view> args(words.begin(), words.end());
  std::string error;
  row = node::commands().check(args, error);
  CHECK(row != nullptr);
  kv::for_each_key(*row, args, [&](std::string_view key) {
    const auto found = std::ranges::find(args, key.data(), &std::string_view::data);
    keys.push_back(static_cast<size_t>(found - args.begin()));
  });
}

const kv::CommandSpec& row_of(std::string_view name) {
  const kv::CommandSpec* row = node::commands().find(name);
  CHECK(row != nullptr);
  return *row;
}

Words script_with(std::span<const Words> commands, const Words& declared_keys) {
  // In ARGV, each command has its number of words in front.
  constexpr const char* kLua = R"(local replies, at = {}, 1
while at <= #ARGV do
  local last = at + ARGV[at]
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last))
  at = last + 1
end
return replies)";
  Words script{"EVAL", kLua, std::to_string(declared_keys.size())};
  script.append_range(declared_keys);
  for (const Words& command : commands) {
    script.push_back(std::to_string(command.size()));
    script.append_range(command);
  }
  return script;
}

std::string shown(const Words& command) {
  constexpr size_t kMaxBytes = 300;
  return abridged(fmt::to_string(fmt::join(command | std::views::transform(shown_word), " ")), kMaxBytes);
}

std::string shown(const protocol::Reply& reply) {
  using Kind = protocol::Reply::Kind;
  constexpr size_t kMaxBytes = 400;
  if (reply.kind == Kind::kNull) return "null";
  if (reply.kind == Kind::kInteger || reply.kind == Kind::kBoolean) return std::to_string(reply.integer);
  if (reply.kind == Kind::kError) return "-" + escaped(reply.text);
  if (reply.kind < Kind::kArray) return '"' + abridged(escaped(reply.text), kMaxBytes / 4) + '"';
  std::vector<std::string> elements;
  elements.reserve(reply.elements.size());
  for (const protocol::Reply& element : reply.elements) elements.push_back(shown(element));
  return fmt::format("[{}]", abridged(fmt::to_string(fmt::join(elements, " ")), kMaxBytes));
}

}  // namespace mneme::sim::races
