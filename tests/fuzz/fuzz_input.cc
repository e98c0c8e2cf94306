// Fuzzes the parsers of what users write: text files, TOML, secrets, passwords and the values of flags. Each parser
// gets each input.
#include <algorithm>
#include <string_view>

#include "cmd/input/argument_secrets.h"
#include "cmd/input/credentials.h"
#include "cmd/input/moment.h"
#include "cmd/input/redis_conf.h"
#include "cmd/input/redis_url.h"
#include "cmd/input/text_file.h"
#include "cmd/input/toml_file.h"
#include "cmd/input/values.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using namespace mneme::cmd;
using fuzz::require;

namespace {

// Returns the number of levels below `node`. Like the limit, this does not count the list of a [[header]].
size_t depth_of(const toml::node& node) {
  size_t deepest = 0;
  if (const toml::table* table = node.as_table())
    for (const auto& [key, inner] : *table) deepest = std::max(deepest, 1 + depth_of(inner));
  if (const toml::array* list = node.as_array())
    for (const toml::node& inner : *list) deepest = std::max(deepest, (inner.is_table() ? 0 : 1) + depth_of(inner));
  return deepest;
}

void check_toml(const std::string& text) {
  if (const auto table = parse_toml("f", text))
    require(depth_of(*table) <= kMaxTomlDepth, "no accepted file is nested deeper than the limit");
  else
    require(table.error().message.starts_with("f:"), "an error names the file");
  const auto quoted = parse_toml("f", "a = " + toml_string(text));
  require(quoted.has_value(), "toml_string() writes TOML");
  require(utf8_prefix_bytes(text) < text.size() || (*quoted)["a"] == text, "toml_string() keeps UTF-8");
}

void check_credentials(std::string_view bytes) {
  if (const auto found = find_secrets(bytes)) {
    require(found->secrets.size() == 1 || found->secrets.size() == 2, "a handshake gets one or two secrets");
    for (const std::string& secret : found->secrets)
      require(secret.size() >= cmd::kMinSecretBytes && secret.size() <= cmd::kMaxSecretBytes,
              "the length of a secret is within its limits");
  }
  if (const auto found = find_password(bytes))
    require(!found->password.empty() && !found->password.contains('\n'), "a password is one line that is not empty");
  (void)has_whole_password(bytes);
  std::string words[] = {"mneme", "import", std::string(bytes), "-a", std::string(bytes)};
  hide_passwords(std::array{words[0].data(), words[1].data(), words[2].data(), words[3].data(), words[4].data()});
  require(words[4].find_first_not_of('*') == words[4].find('\0'), "a password is hidden whatever precedes it");
}

void check_values(const std::string& text) {
  if (const auto duration = parse_duration(text)) require(*duration >= 0, "no duration is negative");
  if (const auto moment = parse_moment(text, {1'800'000'000'000})) require(moment->ms >= 0, "no time is before 1970");
  if (const auto size = parse_size_within(text, {limits::kMiB, 5, uint64_t{1} << 40}))
    require(*size >= 5 && *size <= uint64_t{1} << 40, "a size is within its bounds");
  if (const auto seeds = parse_seeds(text)) require(seeds->first <= seeds->last, "a range has a seed");
  if (const auto url = parse_redis_url(text)) require(!url->address.host.contains('@'), "a host has no password");
  for (const std::string& item : split_list({text, text})) {
    require(item.find_first_of(", \n") == std::string::npos, "an item has no separator");
    if (const auto address = parse_address_of("--flag", item); !address)
      require(address.error().message.starts_with("--flag: "), "an error names the flag");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string bytes(data, data + size);
  std::string storage;
  const std::string text(text_of_file(bytes, storage).value_or(""));
  require(!text.starts_with(kByteOrderMark), "a text has no byte order mark");
  check_toml(text);
  if (const auto explanation = explain_redis_conf(text + "\nrequirepass Xq7-unshown\n");
      explanation && !text.contains("Xq7"))
    require(!explanation->contains("Xq7"), "the explanation of a redis.conf shows no password");
  check_credentials(bytes);
  check_values(bytes);
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  using namespace std::string_literals;
  std::string deep = "a";  // one more part exceeds the limit
  for (size_t i = 1; i < kMaxTomlDepth; ++i) deep += ".a";
  return {"what = \"x\\\"y\" # é\r\n[cluster]\nnodes = [3, 5]\n'a.b'.\"c\" = { d = [1.5, {e = true}], f.g = 'h' }\n",
          "[[a.b]]\ns = \"\"\"\n[x] \"\" # \\\n \"\"\"\"\nt = '''[[''''\n[[a.b]]\nu = 1979-05-27T07:32:00Z\nv = 0x1f\n",
          deep + " = 1\n",
          "[" + deep.substr(6) + "]\nb = {c.d = 1}\ne = [[1], [2]]\n",
          "a = " + std::string(kMaxTomlDepth - 1, '[') + std::string(kMaxTomlDepth - 1, ']'),
          "\xef\xbb\xbf# do not edit\r\n0123456789abcdef0123456789abcdef  # old\r\n",
          "\\#0123456789abcdef0123456789abcdef\n#0a1b2c3d4e5f6a7b8c9d0e1f2a3b4c5d",
          "\xff\xfep\0w\0\r\0\n\0"s,
          "\0\0\xfe\xff\0\0\0p"s,
          "# cache\nbind 127.0.0.1 -::1\nport 6379\nmaxmemory 2gb\ndir \"/var/lib/redis\"\nsave \"\"\nappendonly yes\n",
          "1h30m 2.5s",
          "1.5 GiB",
          "0x100",
          "1..200",
          "rediss://u:p%40@[::1]:6379/2",
          "[\"1 = a:1\", 2=[::1]:2; 3=127.0.0.001:3]"};
}
