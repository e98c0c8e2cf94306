#include "cmd/systems/containers/compose_merge.h"

#include <algorithm>
#include <map>

namespace mneme::cmd {

namespace {

using YamlKind = Yaml::Kind;

// Gives a key of a service the one form in which it can be merged.
void unify_form(Yaml& node) {
  if (node.key == "environment" && node.kind == YamlKind::kMap)
    node.kind = YamlKind::kList;  // the items keep their keys
  if ((node.key == "env_file" || node.key == "tmpfs") && node.kind == YamlKind::kText) {
    node.items = {node};
    node.kind = YamlKind::kList;
  }
  if ((node.key != "depends_on" && node.key != "networks") || node.kind != YamlKind::kList) return;
  node.kind = YamlKind::kMap;
  for (Yaml& item : node.items) {
    item = {.kind = YamlKind::kMap, .line = item.line, .key = item.text, .file = item.file};
    if (node.key == "depends_on") item.tag = Yaml::Tag::kOverride;  // its condition is service_started
  }
}

void merge_value(Yaml& node, Yaml later, int depth) {
  constexpr int kDepthOfServiceKeys = 3;
  if (depth == kDepthOfServiceKeys)
    for (Yaml* one : {&node, &later}) unify_form(*one);
  const bool is_command = depth >= kDepthOfServiceKeys &&
                          (node.key == "command" || node.key == "entrypoint" || node.key == "test") &&
                          node.kind != YamlKind::kMap;
  if (later.kind == YamlKind::kNull && later.tag == Yaml::Tag::kNone && !is_command) return;
  if (later.tag != Yaml::Tag::kNone || later.kind != node.kind || later.kind == YamlKind::kText || is_command) {
    node = std::move(later);
    return;
  }
  std::map<std::string, size_t> places;
  for (size_t at = 0; at < node.items.size() && node.kind == YamlKind::kMap; ++at) places[node.items[at].key] = at;
  for (Yaml& item : later.items) {
    if (const auto known = places.find(item.key); known != places.end())
      merge_value(node.items[known->second], std::move(item), depth + 1);
    else
      node.items.push_back(std::move(item));
  }
  if (node.kind == YamlKind::kMap)
    std::erase_if(node.items, [](const Yaml& item) { return item.tag == Yaml::Tag::kReset; });
}

}  // namespace

void merge_compose(Yaml& top, Yaml later) { merge_value(top, std::move(later), 0); }

}  // namespace mneme::cmd
