#include "cmd/systems/containers/compose_reader.h"

#include <fmt/format.h>

#include "cmd/input/text_file.h"
#include "core/base/text.h"

namespace mneme::cmd {

Result<ComposeReader> ComposeReader::open(const std::string& where) {
  ComposeReader reader(where);
  const std::string path = reader.folder_ / ".env";
  if (std::error_code ignored; std::filesystem::is_regular_file(path, ignored))
    reader.variables_ = TRY(parse_variables(path, TRY(read_text(path, kMaxConfigBytes)),
                                            std::bind_front(&ComposeReader::variable, &reader)));
  return reader;
}

std::string ComposeReader::place_of(const Yaml& node) const { return fmt::format("{}:{}: ", where_, node.line); }

std::unexpected<Error> ComposeReader::wrong(const Yaml& node, std::string_view what) const {
  return fail(ErrorCode::kInvalid, place_of(node) + std::string(what));
}

std::filesystem::path ComposeReader::path_of(const std::string& given) const {
  std::error_code ignored;
  const std::filesystem::path path =
      given.starts_with("~/") ? variable("HOME").value_or("") + given.substr(1) : (folder_ / given).string();
  return std::filesystem::absolute(path, ignored).lexically_normal();
}

std::optional<std::string> ComposeReader::variable(const std::string& name) const {
  if (const char* value = std::getenv(name.c_str())) return value;
  return variables_.contains(name) ? std::optional(variables_.at(name)) : std::nullopt;
}

Result<void> ComposeReader::count(const Yaml& node, size_t bytes) {
  constexpr size_t kMostBytes = 64 << 20;
  bytes_ += bytes;
  if (bytes_ <= kMostBytes) return {};
  return wrong(node, fmt::format("with their variables, the texts of all services are beyond the limit of {} MiB",
                                 kMostBytes >> 20));
}

Result<std::string> ComposeReader::text(const Yaml& node) {
  if (node.kind != Yaml::Kind::kText || node.text.contains('\0'))
    return wrong(node, fmt::format("{} must be text; write it in quotes", node.key.empty() ? "this entry" : node.key));
  Result<std::string> filled = with_variables(node.text, [&](const std::string& name) {
    const std::optional<std::string> value = variable(name);
    if (!value && (node.text.contains("${" + name + "}") || node.text.contains("$" + name)))
      remarks.insert(fmt::format("{}the variable {} is not set, so it is empty", place_of(node), name));
    return value;
  });
  if (!filled) return wrong(node, filled.error().message);
  TRY(count(node, filled->size()));
  return filled;
}

Result<std::string> ComposeReader::text(const Yaml& map, std::string_view key) {
  const Yaml* node = map.find(key);
  return node ? text(*node) : "";
}

Result<bool> ComposeReader::flag(const Yaml& map, std::string_view key, bool missing) {
  const std::string given = TRY(text(map, key));
  if (given.empty()) return missing;
  for (const std::string_view word : {"true", "yes", "false", "no"})
    if (equals_ignoring_case(given, word)) return word == "true" || word == "yes";
  return wrong(*map.find(key), fmt::format("{} must be true or false", key));
}

Result<std::vector<std::string>> ComposeReader::texts(const Yaml& map, std::string_view key) {
  std::vector<std::string> all;
  const Yaml* node = map.find(key);
  if (!node) return all;
  if (node->kind == Yaml::Kind::kText) all.push_back(TRY(text(*node)));
  for (const Yaml& item : node->items) all.push_back(node->kind == Yaml::Kind::kMap ? item.key : TRY(text(item)));
  return all;
}

Result<std::vector<std::string>> ComposeReader::command(const Yaml& map, std::string_view key) {
  const Yaml* node = map.find(key);
  if (!node || node->kind == Yaml::Kind::kList) return texts(map, key);
  Result<std::vector<std::string>> words = split_command(TRY(text(*node)));
  return words ? words : wrong(*node, words.error().message);
}

Result<void> ComposeReader::add_file(const Yaml& entry, Variables& variables) {
  const std::string path = path_of(TRY(entry.kind == Yaml::Kind::kMap ? text(entry, "path") : text(entry)));
  std::error_code ignored;
  if (!std::filesystem::is_regular_file(path, ignored))
    return TRY(flag(entry, "required", true)) ? wrong(entry, "there is no file " + path) : Result<void>();
  const Result<std::string> content = read_text(path, kMaxConfigBytes);
  const Result<Variables> parsed =
      content ? parse_variables(path, *content, std::bind_front(&ComposeReader::variable, this))
              : std::unexpected(content.error());
  if (!parsed) return wrong(entry, parsed.error().message);
  TRY(count(entry, content->size()));
  for (const auto& [name, value] : *parsed) {
    TRY(count(entry, value.size()));
    variables[name] = value;
  }
  return {};
}

Result<Variables> ComposeReader::environment(const Yaml& service) {
  Variables variables;
  if (const Yaml* files = service.find("env_file"))
    for (const Yaml& entry : files->kind == Yaml::Kind::kList ? files->items : std::vector{*files})
      TRY(add_file(entry, variables));
  const Yaml* given = service.find("environment");
  if (!given) return variables;
  if (given->kind == Yaml::Kind::kText) return wrong(*given, "environment must be a list of NAME=value, or a map");
  for (const Yaml& item : given->items) {
    const std::string whole =
        item.kind == Yaml::Kind::kNull ? item.key : (item.key.empty() ? "" : item.key + "=") + TRY(text(item));
    const std::string name = whole.substr(0, whole.find('='));
    if (const auto value = name == whole ? variable(name) : whole.substr(name.size() + 1)) variables[name] = *value;
  }
  return variables;
}

}  // namespace mneme::cmd
