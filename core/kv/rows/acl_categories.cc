#include "core/kv/rows/acl_categories.h"

#include <utility>

#include "core/kv/rows/command.h"

namespace mneme::acl {

namespace {

consteval Categories bit_of(std::string_view category) { return find_category(category); }

constexpr std::pair<std::string_view, Categories> kCategoryOfGroup[] = {
    {"string", bit_of("string")},
    {"generic", bit_of("keyspace")},
    {"hash", bit_of("hash")},
    {"list", bit_of("list")},
    {"set", bit_of("set")},
    {"sorted-set", bit_of("sortedset")},
    {"stream", bit_of("stream")},
    {"bitmap", bit_of("bitmap")},
    {"hyperloglog", bit_of("hyperloglog")},
    {"geo", bit_of("geo")},
    {"connection", bit_of("connection")},
    {"pubsub", bit_of("pubsub")},
    {"scripting", bit_of("scripting")},
    {"transactions", bit_of("transaction")},
    {"json", bit_of("json")},
    {"search", bit_of("search")},
};

Categories subject_of(const kv::CommandSpec& spec) {
  if (std::holds_alternative<std::monostate>(spec.execute)) return 0;
  if (spec.traits.subject) return *spec.traits.subject;
  for (const auto& [group, category] : kCategoryOfGroup)
    if (spec.group == group) return category;
  if (spec.is(kv::kAdmin)) return 0;
  if (spec.is(kv::kAllKeys)) return bit_of("keyspace");
  return spec.group == "mneme" && spec.first_key != 0 ? bit_of("string") : 0;
}

// True if kRead and kWrite imply @read and @write. Other commands have these flags only to say how a shard executes
// them.
bool is_about_data(const kv::CommandSpec& spec) {
  return !spec.is(kv::kMeta) && !spec.is(kv::kAdmin) && spec.group != "cluster" && spec.group != "pubsub" &&
         spec.group != "scripting";
}

}  // namespace

Categories categories_of(const kv::CommandSpec& spec) {
  Categories categories = subject_of(spec) | (spec.is(kv::kFast) ? bit_of("fast") : bit_of("slow"));
  if (spec.is(kv::kRead) && is_about_data(spec)) categories |= bit_of("read");
  if (spec.is(kv::kWrite) && is_about_data(spec)) categories |= bit_of("write");
  if (spec.is(kv::kBlocking)) categories |= bit_of("blocking");
  if (spec.is(kv::kAdmin)) categories |= bit_of("admin") | bit_of("dangerous");
  if (spec.is(kv::kDangerous)) categories |= bit_of("dangerous");
  return categories;
}

}  // namespace mneme::acl
