#include "cmd/systems/containers/compose_reader.h"

#include <fmt/format.h>

#include "cmd/input/text_file.h"
#include "cmd/input/values.h"
#include "cmd/systems/containers/compose_merge.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr const char* kProjectVariable = "COMPOSE_PROJECT_NAME";

// "_My.App-2" becomes "myapp-2".
std::string as_project_name(std::string_view text) {
  std::string name;
  for (const char given : text) {
    const char c = to_lower(given);
    if (is_digit(c) || (c >= 'a' && c <= 'z') || (!name.empty() && (c == '-' || c == '_'))) name += c;
  }
  return name;
}

}  // namespace

Result<ComposeReader> ComposeReader::open(const std::string& where) {
  ComposeReader reader(where);
  const std::string path = reader.folder_ / ".env";
  if (std::error_code ignored; std::filesystem::is_regular_file(path, ignored))
    reader.variables_ = TRY(parse_variables(path, TRY(read_text(path, kMaxConfigBytes)),
                                            std::bind_front(&ComposeReader::variable, &reader)));
  return reader;
}

Result<void> ComposeReader::add_overrides(Yaml& top) {
  constexpr size_t kMaxFiles = 8;
  const Yaml settings = top.find("x-mneme") ? *top.find("x-mneme") : Yaml();
  for (const std::string& name : TRY(texts(settings, "overrides"))) {
    const auto number = static_cast<uint8_t>(files_.size());
    if (number > kMaxFiles) return wrong(settings, fmt::format("overrides may name up to {} files", kMaxFiles));
    const std::string& path = files_.emplace_back(folder_ / name);
    const Result<std::string> content = read_text(path, kMaxConfigBytes);
    if (!content) return wrong(*settings.find("overrides"), content.error().message);
    Yaml later = TRY(parse_yaml(path, *content, number));
    if (later.find("x-mneme")) return wrong(*later.find("x-mneme"), "x-mneme belongs into " + files_[0]);
    merge_compose(top, std::move(later));
  }
  for (const char* ending : {".override.yaml", ".override.yml"}) {
    const std::string name = std::filesystem::path(files_[0]).stem().string() + ending;
    if (std::error_code ignored; !settings.find("overrides") && std::filesystem::exists(folder_ / name, ignored))
      remarks.insert(fmt::format("{0} is not merged; to merge it, write overrides: [{0}] under x-mneme", name));
  }
  return {};
}

Result<void> ComposeReader::name_project(const Yaml& top) {
  std::string name = variable(kProjectVariable).value_or("");
  if (name.empty() && top.find("name") && top.find("name")->kind == Yaml::Kind::kText) name = TRY(text(top, "name"));
  if (name.empty()) name = path_of(".").parent_path().filename();
  project_ = as_project_name(name);
  return {};
}

std::string ComposeReader::place_of(const Yaml& node) const {
  return fmt::format("{}:{}: ", files_[node.file], node.line);
}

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
  if (name == kProjectVariable && !project_.empty()) return project_;
  if (const char* value = std::getenv(name.c_str())) return value;
  return variables_.contains(name) ? std::optional(variables_.at(name)) : std::nullopt;
}

Result<void> ComposeReader::count(const Yaml& node, size_t bytes) {
  constexpr size_t kMaxBytes = 64 << 20;
  bytes_ += bytes;
  if (bytes_ <= kMaxBytes) return {};
  return wrong(node, fmt::format("with their variables, the texts of all services are beyond the limit of {} MiB",
                                 kMaxBytes >> 20));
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

Result<int64_t> ComposeReader::nanoseconds(const Yaml& map, std::string_view key, int64_t missing) {
  const Yaml* node = map.find(key);
  if (!node) return missing;
  const Result<int64_t> time = parse_duration(TRY(text(*node)));
  if (!time) return wrong(*node, time.error().message);
  return *time > 0 ? *time : missing;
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
  const Result<SplitCommand> split = split_command(TRY(text(*node)));
  if (!split) return wrong(*node, split.error().message);
  if (!split->dropped.empty())
    remarks.insert(fmt::format("{}as under Compose, {} ends before {:?}; only `sh -c` would run the rest",
                               place_of(*node), key, split->dropped.substr(0, 20)));
  return split->words;
}

Result<void> ComposeReader::add_file(const Yaml& entry, const LookUpVariable& look_up, Variables& variables) {
  const std::string path = path_of(TRY(entry.kind == Yaml::Kind::kMap ? text(entry, "path") : text(entry)));
  std::error_code ignored;
  if (!std::filesystem::is_regular_file(path, ignored))
    return TRY(flag(entry, "required", true)) ? wrong(entry, "there is no file " + path) : Result<void>();
  const Result<std::string> content = read_text(path, kMaxConfigBytes);
  if (!content) return wrong(entry, content.error().message);
  const Result<Variables> parsed = TRY(text(entry, "format")) == "raw"
                                       ? parse_raw_variables(*content, look_up)
                                       : parse_variables(path, *content, look_up, variables);
  if (!parsed) return wrong(entry, parsed.error().message);
  TRY(count(entry, content->size()));
  for (const auto& [name, value] : *parsed) {
    TRY(count(entry, value.size()));
    variables[name] = value;
  }
  return {};
}

// Returns "NAME=value", or just "NAME" if the value is to come from variable().
Result<std::string> ComposeReader::text_of_variable(const Yaml& item) {
  if (item.kind == Yaml::Kind::kNull) return item.key;
  if (item.key.empty()) return text(item);
  if (item.is_plain && (item.text == "Null" || item.text == "NULL")) return item.key;
  const std::string typed = item.is_plain ? as_typed_text(item.text) : item.text;
  return item.key + "=" + (typed != item.text ? typed : TRY(text(item)));
}

Result<Variables> ComposeReader::environment(const Yaml& service) {
  const Yaml none, &given = service.find("environment") ? *service.find("environment") : none;
  if (given.kind == Yaml::Kind::kText) return wrong(given, "environment must be a list of NAME=value, or a map");
  std::map<std::string, std::optional<std::string>> own;
  for (const Yaml& item : given.items) {
    const std::string whole = TRY(text_of_variable(item)), name = whole.substr(0, whole.find('='));
    own[name] = name == whole ? variable(name) : whole.substr(name.size() + 1);
    if (item.tag == Yaml::Tag::kReset) own.erase(name);
  }
  const auto look_up = [&](const std::string& name) {
    const std::optional<std::string> outer = variable(name);
    return outer || !own.contains(name) ? outer : own.at(name);
  };
  Variables variables;
  if (const Yaml* files = service.find("env_file"))
    for (const Yaml& entry : files->kind == Yaml::Kind::kList ? files->items : std::vector{*files})
      TRY(add_file(entry, look_up, variables));
  for (const auto& [name, value] : own) {
    variables.erase(name);
    if (value) variables.emplace(name, *value);
  }
  return variables;
}

void ComposeReader::ignore(const Yaml& node) {
  remarks.insert(fmt::format("{}{} has no effect in the simulation", place_of(node), node.key));
}

}  // namespace mneme::cmd
