#include "cmd/store/import/replica/write.h"

#include "cmd/store/import/replica/hold.h"
#include "core/base/printable.h"
#include "core/cluster/config.h"
#include "core/kv/table/cache.h"
#include "core/kv/transactions/private_run.h"

namespace mneme::cmd::importing {

namespace {

using Words = std::vector<std::string>;

Words::iterator word_at(Words& words, size_t at) {
  return words.begin() + static_cast<ptrdiff_t>(std::min(at, words.size()));
}

void drop(Words& words, size_t at, size_t count) { words.erase(word_at(words, at), word_at(words, at + count)); }

// The master has checked the condition.
void translate_set(Words& words) {
  for (size_t at = 3; at + 1 < words.size(); ++at) {
    if (is_one_of(words[at], {"ifeq"})) return;
    if (is_one_of(words[at], {"ifne", "ifdeq", "ifdne"})) return drop(words, at, 2);
  }
}

// The master has made an approximate threshold exact, so replicas ignore LIMIT. KEEPREF is the default.
void translate_trim(Words& words) {
  for (size_t at = 2; at < words.size();) {
    if (is_one_of(words[at], {"keepref"}))
      drop(words, at, 1);
    else if (is_one_of(words[at], {"limit"}))
      drop(words, at, 2);
    else if (is_one_of(words[at], {"nomkstream"}))
      ++at;
    else if (is_one_of(words[at], {"maxlen", "minid"}) && at + 1 < words.size())
      at += is_one_of(words[at + 1], {"=", "~"}) ? 3 : 2;
    else
      return;
  }
}

// Redis also takes options behind the fields.
void put_fields_last(Words& words, size_t words_of_field) {
  for (size_t at = 2; at + 1 < words.size(); ++at) {
    if (!is_one_of(words[at], {"fields"})) continue;
    const auto fields = static_cast<uint32_t>(parse_integer(words[at + 1]).value_or(0));
    std::rotate(word_at(words, at), word_at(words, at + 2 + words_of_field * fields), words.end());
    return;
  }
}

void translate(Words& words) {
  const auto is = [&](std::initializer_list<std::string_view> names) { return is_one_of(words[0], names); };
  if (is({"set"})) translate_set(words);
  if (is({"xadd", "xtrim"})) translate_trim(words);
  if (is({"hsetex"})) put_fields_last(words, 2);
  if (is({"hpexpireat"})) put_fields_last(words, 1);
  // An empty cluster may have libraries.
  if (is({"function"}) && words.size() == 3 && is_one_of(words[1], {"load"}))
    words.insert(words.begin() + 2, "REPLACE");
}

bool has_word(const Words& words, std::string_view option) {
  return std::ranges::any_of(words, [&](const std::string& word) { return equals_ignoring_case(word, option); });
}

std::string text_of_error(std::string_view reply) {
  return printable(reply.substr(1, reply.find('\r') - 1), limits::kMaxReasonBytes);
}

// Returns the destination database of MOVE and COPY.
std::optional<uint32_t> other_database(const Write& write) {
  std::optional<int64_t> number;
  if (write.spec->name == "move") number = parse_integer(write.words[2]);
  if (write.spec->name == "copy")
    for (size_t at = 3; at + 1 < write.words.size(); ++at)
      if (is_one_of(write.words[at], {"db"})) number = parse_integer(write.words[at + 1]);
  return number.transform([](int64_t one) { return static_cast<uint32_t>(one); });
}

// True for the frequent forms, which are the same on all servers. They skip rehearse(), which takes about as long as
// the write itself.
bool is_plain(const Write& write) {
  const Words& words = write.words;
  if (write.spec->arity > 0 || words.size() <= 3) return !other_database(write);
  if (write.spec->name == "set") return words.size() == 5 && words[3] == "PXAT";
  if (write.spec->name == "zadd") return words.size() == 4;
  return is_one_of(words[0],
                   {"hset", "hmset", "lpush", "rpush", "sadd", "mset", "del", "hdel", "srem", "zrem", "xack"});
}

}  // namespace

std::vector<Write::Key> Write::keys() const {
  std::vector<Key> all;
  all.reserve(foreign_keys.size());
  for (const std::string& name : foreign_keys) all.push_back({{database, name}, true});
  if (spec == nullptr) return all;
  const std::vector<std::string_view> args = views();
  const acl::KeyNeeds needs = acl::key_needs(*spec, args);
  kv::for_each_key(*spec, args, [&](std::string_view name) {
    all.push_back({{database, std::string(name)}, ((all.empty() ? needs.first : needs.others) & acl::kWriting) != 0});
  });
  if (const std::optional<uint32_t> other = other_database(*this)) all.push_back({{*other, all.back().key.name}, true});
  return all;
}

bool Write::computes_keys() const {
  return spec != nullptr && spec->traits.find_lookup != nullptr && !spec->traits.find_lookup(views()).empty();
}

bool Write::is_ambiguous() const {
  if (is_one_of(words[0], {"sort"})) return has_word(words, "by") && has_word(words, "alpha");
  if (is_one_of(words[0], {"zrangestore"}))
    return std::ranges::adjacent_find(words, [](const std::string& option, const std::string& value) {
             return is_one_of(option, {"limit"}) && value.starts_with('-');
           }) != words.end();
  return is_one_of(words[0], {"georadius", "georadiusbymember", "geosearchstore"});
}

WriteParser::WriteParser() : resources_(std::make_shared<kv::Cache>()) {}

Write WriteParser::parse(std::vector<std::string> words) const {
  Write write{std::move(words)};
  translate(write.words);
  write.holds_fields = hold_time(write.words);
  std::string error;
  write.spec = kv::store_commands().check(write.views(), error);
  if (write.spec != nullptr)
    write.refusal = rehearse(write);
  else if (kv::store_commands().find(write.words[0]) != nullptr)
    write.refusal = text_of_error(error);
  else
    write.refusal = "Mneme lacks the command";
  if (write.spec != nullptr) write.document = DocumentWrite::of(write.words);
  if (write.refusal.empty() && !write.document.is_simple) write.refusal = kDependsOnModule;
  return write;
}

// A command parses its options before it does much work, so a small budget is enough.
std::string WriteParser::rehearse(const Write& write) const {
  if (write.spec->first_key == 0 || write.spec->is(kv::kScript)) return {};
  const std::vector<std::string_view> args = write.views();
  const auto is_short = [](std::string_view word) { return word.size() <= limits::kMaxKeyBytes; };
  if (is_plain(write) && std::ranges::all_of(args, is_short)) return {};
  const kv::PrivateUnit unit{
      .commands = {{args, {}}}, .cluster_version = kClusterVersion, .budget = {.bytes = limits::kMiB}};
  const kv::PrivateResult result = kv::run_privately(resources_, unit, {});
  while (resources_.cache->tidy()) continue;
  if (result.is_slow || result.over_budget || !result.members.front().replies.text(0).starts_with('-')) return {};
  // These errors only say that the table is empty, or that the command ran in database 0.
  for (const std::string_view cause : {"no such key", "NOGROUP", "requires the key to exist", "objects are the same",
                                       "must be created at the root", "a key that doesn't exist"})
    if (result.members.front().replies.text(0).contains(cause)) return {};
  return text_of_error(std::string(result.members.front().replies.text(0)));
}

}  // namespace mneme::cmd::importing
