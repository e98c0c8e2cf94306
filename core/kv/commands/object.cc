// OBJECT, which describes how a key is kept. Replies must be equal on all replicas, so none depends on the cache.
#include "core/kv/commands/object.h"

#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"

namespace mneme::kv::objects {

using namespace protocol;

namespace {

std::string_view string_encoding(Reading& reading, std::string_view key, size_t size) {
  constexpr size_t kMaxEmbeddedBytes = 44;  // Redis's limit.
  if (size > kMaxEmbeddedBytes) return "raw";
  return parse_integer(reading.find(key).value_or(Value()).bytes) ? "int" : "embstr";
}

// The integers of a packed set come first.
bool has_only_integers(const CollectionView& set) {
  return set.size() > 0 && parse_integer(set.nth(set.size() - 1).name);
}

// The encoding of Redis 7.0 that is nearest to the key's form.
std::string_view encoding_of(Reading& reading, std::string_view key, const Head& head) {
  const bool packed = !is_large(head.kind);
  switch (type_of(head.kind)) {
    case Type::kString: return string_encoding(reading, key, head.size);
    case Type::kHash: return packed ? "listpack" : "hashtable";
    case Type::kList: return "quicklist";
    case Type::kSet: return packed && has_only_integers(*reading.collection(key, Type::kSet)) ? "intset" : "hashtable";
    case Type::kSortedSet: return packed ? "listpack" : "skiplist";
    case Type::kDocument: return "raw";
    case Type::kStream: break;
  }
  return "stream";
}

void get_encoding(Args args, Reading& reading, std::string& out) {
  const std::optional<Head> head = reading.head(args[2]);
  if (head)
    put_bulk(out, encoding_of(reading, args[2], *head));
  else
    put_null(out);
}

template <int64_t number>
void get_constant(Args args, Reading& reading, std::string& out) {
  if (reading.head(args[2]))
    put_integer(out, number);
  else
    put_null(out);
}

void get_frequency(Args args, Reading& reading, std::string& out) {
  if (!reading.head(args[2])) return put_null(out);
  put_error(out, kNoFrequency);
}

// clang-format off
constexpr CommandSpec kRows[] = {
  {"object", -2, kLocal | kContainer, 0, 0, 0, "generic", "2.2.3", "Commands that describe how a key is kept"},
  {"object|encoding", 3, kRead | kInspects, 2, 2, 1, "generic", "2.2.3", "Names the encoding of Redis that is nearest to a key's form", get_encoding, {.needs = acl::kShowsNoValue}},
  {"object|freq", 3, kRead | kInspects | kShowsUse | kShowsFrequency, 2, 2, 1, "generic", "4.0.0", "Returns the logarithmic count of a key's uses, under an LFU policy", get_frequency, {.needs = acl::kShowsNoValue}},
  {"object|help", 2, kAnywhere, 0, 0, 0, "generic", "6.2.0", "Lists the sub-commands", list_subcommands},
  {"object|idletime", 3, kRead | kInspects | kShowsUse, 2, 2, 1, "generic", "2.2.3", "Returns the seconds since a key was last used through any node", get_constant<0>, {.needs = acl::kShowsNoValue}},
  {"object|refcount", 3, kRead | kInspects, 2, 2, 1, "generic", "2.2.3", "Returns 1, because keys share no values", get_constant<1>, {.needs = acl::kShowsNoValue}},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::objects

std::span<const mneme::kv::CommandSpec> mneme::kv::object_commands() { return objects::kRows; }
