// Tests of the parsers of what users write: text files, TOML, secrets, passwords and the values of flags.
#include <fmt/format.h>

#include <ctime>

#include "cmd/input/argument_secrets.h"
#include "cmd/input/credentials.h"
#include "cmd/input/moment.h"
#include "cmd/input/text_file.h"
#include "cmd/input/toml_file.h"
#include "cmd/input/values.h"
#include "tests/test.h"
#include "tests/unit/input/saving.h"

using namespace mneme;
using namespace mneme::cmd;

namespace {

using Texts = std::vector<std::string>;
constexpr std::string_view kHex = "0123456789abcdef";
constexpr uint64_t kSeeds = 500;

template <class T>
std::string error_of(const Result<T>& result) {
  return result ? "no error" : result.error().message;
}

std::string repeated(std::string_view text, size_t times) {
  std::string out;
  while (times-- > 0) out += text;
  return out;
}

Texts secrets_of(std::string_view bytes) { return find_secrets(bytes).value_or(FoundSecrets{}).secrets; }
std::string password_of(std::string_view bytes) { return find_password(bytes).value_or(FoundPassword{}).password; }

// Returns some lines that are not secrets. Most are long enough to be one.
std::string decoration(Dice& dice) {
  constexpr std::string_view kLines[] = {"\n",
                                         " \t\n",
                                         "# do not edit\n",
                                         "# do not edit: this file is managed by Ansible\n",
                                         "   # the secret of the cluster in production\n",
                                         "#managed-by-ansible-2026-01-01-do-not-edit\n",
                                         "########################################\n"};
  std::string out;
  for (size_t lines = dice.below(4); lines > 0; --lines) out += kLines[dice.below(std::size(kLines))];
  return out;
}

}  // namespace

TEST_CASE("lines are the same with every line break, and a wide encoding is refused", "[input]") {
  for (uint64_t seed = 0; seed < kSeeds; ++seed) {
    Dice dice(seed);
    const std::string text = "a=" + dice.word(dice.below(60), "ab #\t\n");
    const std::string saved = saved_somehow(text, dice);
    const std::string wide = saved_wide(text, dice);
    std::string storage;
    INFO("seed " << seed);
    CHECK(lines_of(text_of_file(saved, storage).value()) == lines_of(text));
    for (const std::string& error :
         {error_of(text_of_file(wide, storage)), error_of(find_secrets(wide)), error_of(find_password(wide))})
      CHECK(error.starts_with("is UTF-16"));
  }
}

TEST_CASE("only the shortest form of a character that Unicode has is UTF-8", "[input]") {
  for (char32_t code = 0; code <= 0x110000; code += code < 0x900 ? 1 : 0x80) {
    std::string text;
    append_utf8(text, code);
    const bool exists = code < 0xd800 || (code > 0xdfff && code <= 0x10ffff);
    REQUIRE(utf8_prefix_bytes(text) == (exists ? text.size() : 0));
    REQUIRE((!exists || first_character(text).code == code));
    REQUIRE(utf8_prefix_bytes(text.substr(0, text.size() - 1)) == 0);
  }
  for (const char* text : {"\x80", "\xc1\xbf", "\xe0\x9f\xbf", "\xf0\x8f\xbf\xbf", "\xc3z"})
    CHECK(utf8_prefix_bytes(text) == 0);
}

TEST_CASE("a file that cannot be text gets a sentence with the cause", "[input]") {
  CHECK(error_of(read_text("/", kMaxConfigBytes)) == "cannot read /: it is a directory, not a file");
  CHECK(error_of(read_text("/dev/zero", kMaxConfigBytes)).contains("larger than 1 MiB"));
  CHECK(error_of(read_text("/dev/null/x", kMaxConfigBytes)).contains("Not a directory"));
}

TEST_CASE("files with different secrets have no secret in common, whatever else they share", "[input]") {
  for (uint64_t seed = 0; seed < kSeeds; ++seed) {
    Dice dice(seed);
    const std::string before = decoration(dice) + (dice.below(2) == 0 ? "#" + dice.word(64, kHex) + "\n" : "");
    const std::string indentation(dice.below(2), ' ');
    const std::string after = (dice.below(2) == 0 ? "  # new\n" : "\n") + decoration(dice);
    const auto secrets_with = [&](const std::string& secret) {
      Dice same(seed);
      return secrets_of(saved_somehow(fmt::format("{}{}{}{}", before, indentation, secret, after), same));
    };
    const std::string secret = dice.word(64, kHex);
    const Texts ours = secrets_with(secret);
    INFO("seed " << seed);
    REQUIRE(!ours.empty());
    CHECK(ours.front() == secret);
    for (const std::string& theirs : secrets_with(dice.word(64, kHex))) CHECK(std::ranges::count(ours, theirs) == 0);
    CHECK(error_of(find_secrets(decoration(dice))).starts_with("has no secret"));
  }
}

TEST_CASE("a line gives the secret that release bb8e799 reads in it, or an error", "[input]") {
  const std::string hex = repeated("0a1b2c3d", 8);
  for (const std::string& line : {"\xef\xbb\xbf" + hex, "  " + hex, hex + " \t", hex + " # old", hex + "\t#"})
    CHECK(secrets_of(line + "\r\n") == Texts{hex});
  CHECK(secrets_of("\\#" + hex + "\n" + hex + "#") == Texts{"#" + hex, hex + "#"});
  // That release accepts the first four lines as secrets, and skips the next three.
  for (const std::string& line :
       {"#" + hex, hex + " # gr\xfcn", hex + "\x01\xff", fmt::format("{0} {0}", hex), repeated("-", 40), "; " + hex,
        "// " + hex, std::string(65, '\0'), "abc" + std::string(40, '\0'), "\\#" + hex.substr(0, 30)}) {
    INFO(line);
    CHECK(!find_secrets(line + "\n"));
  }
}

TEST_CASE("a title is never a secret, wherever it stands and however its file is saved", "[input]") {
  const Texts titles{"The secret of the cluster in production", "Geheimnis für den Cluster in der Produktion",
                     "The\u00a0secret\u00a0of\u00a0the\u00a0cluster\u00a0in\u00a0production",
                     "本番環境のクラスターの共有シークレット", "cluster\tproduction\tsecret\t2026-01-01"};
  for (uint64_t seed = 0; seed < kSeeds; ++seed) {
    Dice dice(seed);
    const std::string title = titles[dice.below(titles.size())] + "\n";
    const std::string secret = dice.below(4) == 0 ? "" : dice.word(64, kHex) + "\n";
    const std::string text = decoration(dice) + (dice.below(2) == 0 ? title + secret : secret + title);
    INFO("seed " << seed);
    CHECK(error_of(find_secrets(saved_somehow(text, dice))).contains("a secret has no blanks"));
  }
  CHECK(error_of(find_secrets("Geheimnis f\xfcr den Cluster in der Produktion\n")).contains("not UTF-8 in line 1"));
}

TEST_CASE("two secrets cause a warning that names their lines", "[input]") {
  const auto found = find_secrets(repeated("1b", 32) + "\n\n" + repeated("0a", 32));
  REQUIRE(found);
  CHECK(found->warning.contains("lines 1 and 3"));
}

TEST_CASE("a password is the same however its file is saved", "[input]") {
  for (uint64_t seed = 0; seed < kSeeds; ++seed) {
    Dice dice(seed);
    const std::string password = dice.below(2) == 0 ? "#b" + dice.word(dice.below(20), "ab#\"'")
                                                    : "a" + dice.word(dice.below(20), "ab #\"'") + "c";
    const std::string text = repeated("\n", dice.below(2)) + repeated("# of clients\n", dice.below(2)) + password +
                             repeated("\n", dice.below(3));
    const auto found = find_password(saved_somehow(text, dice));
    INFO("seed " << seed);
    REQUIRE(found);
    CHECK(found->password == password);
    CHECK(found->warning.empty());
  }
}

TEST_CASE("blanks belong to a password, with a warning, and bytes that are no text are refused", "[input]") {
  for (const std::string line : {"pw ", " pw"}) {
    CHECK(password_of(line + "\n") == line);
    CHECK(!find_password(line + "\n")->warning.empty());
  }
  CHECK(password_of("grün\n") == "grün");
  for (const char* text : {"\ngr\xfcn\n", "\na\x01z"})
    CHECK(error_of(find_password(text)).contains("not UTF-8 in line 2"));
}

TEST_CASE("a comment or a title is never the password", "[input]") {
  for (const char* text : {"\r\n\n", " \n", "# pw\n", "#\n\n## of clients\n"})
    CHECK(error_of(find_password(text)).starts_with("has no password"));
  for (const char* text : {"#write it here\n", "; not set yet", "// to do\n"})
    CHECK(error_of(find_password(text)).contains("looks like a comment"));
  for (const char* text :
       {"Password of clients\npw\n", "password\npw", "#old\npw\n", "-----BEGIN CERTIFICATE-----\nMIIB\n"})
    CHECK(error_of(find_password(text)).starts_with("has several lines"));
  CHECK(password_of("pw\n# of clients\n\n") == "pw");
}

TEST_CASE("passwords are hidden on a command line, and all else stays", "[input]") {
  const auto shown = [](Texts words) {
    std::vector<char*> arguments;
    for (std::string& word : words) arguments.push_back(word.data());
    hide_passwords(arguments);
    return fmt::to_string(fmt::join(words, " "));
  };
  CHECK(shown({"m", "node", "--requirepass", "pw", "--password-file", "f"}) ==
        "m node --requirepass ** --password-file f");
  CHECK(shown({"m", "node", "--requirepass=a=b", "--data", "a@b"}) == "m node --requirepass=*** --data a@b");
  CHECK(shown({"m", "bench", "-a", "-a", "-apw", "-p", "1"}) == "m bench -a ** **** -p 1");
  CHECK(shown({"m", "bench", "-apw", "--password=pw"}) == "m bench -a** --password=**");
  CHECK(shown({"m", "import", "redis://u:p@w@h:1/2", ":pw@h", "--source-password", "pw", "redis://h"}) ==
        "m import redis://*****@h:1/2 ***@h --source-password ** redis://h");
  CHECK(shown({"m", "client", "acl", "SetUser", "u", ">pw"}) == "m client acl SetUser * ***");
  CHECK(shown({"m", "client", "((Auth pw))"}) == "m client (**********");
  CHECK(shown({"m", "client", "GET", "key"}) == "m client GET key");
}

TEST_CASE("TOML at the limit of nesting is read, and one level more is refused", "[input]") {
  for (uint64_t seed = 0; seed < kSeeds; ++seed) {
    Dice dice(seed);
    const size_t depth = kMaxTomlDepth + seed % 2;
    const auto key = [&](size_t parts) {
      return "a" + repeated(dice.below(2) == 0 ? ".a" : " . \"[.\\\"\"", parts - 1);
    };
    const size_t header = 1 + dice.below(30);
    std::string text = fmt::format("s = '''\n[[{{.'''' # [[\"\n[{}]\nb = [1.5, \"]\"]\na = ", key(header));
    std::string closing;
    for (size_t left = depth - header - 1; left > 0;) {
      const size_t parts = dice.below(std::min<size_t>(left, 5) + 1);
      text += parts == 0 ? "[ {}, [], " : fmt::format("{{ z = 1, {} = ", key(parts));
      if (parts == 0 && left == 1) text.replace(text.size() - 4, 4, "");
      closing.insert(0, parts == 0 ? "]" : "}");
      left -= std::max<size_t>(parts, 1);
    }
    text += "1" + closing;
    INFO(text);
    CHECK(error_of(parse_toml("f", text)) ==
          (depth == kMaxTomlDepth ? "no error"
                                  : "f:5: keys, tables and lists are nested deeper than the limit of 64 levels"));
  }
}

TEST_CASE("mistakes in TOML get their line and their cause", "[input]") {
  CHECK(error_of(parse_toml("f", "# Gr\xf6\xdf\na = 1")) == "no error");
  CHECK(error_of(parse_toml("f", "\na = \"Gr\xf6\xdf\"")).starts_with("f:2: this line is not UTF-8"));
  CHECK(error_of(parse_toml("f", "a = “x”")).contains("curly quote"));
  CHECK(error_of(parse_toml("f", "a = 512mb")).ends_with("need quotes"));
  CHECK(error_of(parse_toml("f", "a = \"C:\\data\"")).contains("backslash"));
  CHECK(error_of(parse_toml("f", "[=]")).contains("a name must follow"));
  CHECK(error_of(parse_toml("f", repeated("[[a]]\n", kMaxTomlKeys + 1))).contains("more keys"));
  CHECK(error_of(parse_toml("f", "a = [" + repeated("1,", kMaxTomlValues))).contains("more values"));
  CHECK(error_of(parse_toml("f", repeated("a", kMaxTomlKeyBytes + 1) + " = 1")).contains("a key is longer"));
}

TEST_CASE("a time means the same however it is written", "[input]") {
  for (uint64_t seed = 0; seed < kSeeds; ++seed) {
    Dice dice(seed);
    const auto seconds = static_cast<std::time_t>(60 * (29'000'000 + dice.below(1'000'000)));
    const WallTime now{1000 * (seconds + static_cast<int64_t>(dice.below(86'400)))};
    std::tm fields{};
    const std::time_t in_india = seconds + 19'800;
    ::gmtime_r(&in_india, &fields);
    for (const char* format : {"%FT%T+05:30", " %F %R +0530\r\n", "%F %T UTC+05:30", "%T.000 +05:30"}) {
      char text[64] = "";
      REQUIRE(std::strftime(text, sizeof text, format, &fields) > 0);
      INFO(text);
      CHECK(parse_moment(text, now).value().ms == 1000 * seconds);
    }
    CHECK(parse_moment(fmt::format("@{}.25", seconds), now).value().ms == 1000 * seconds + 250);
    CHECK(parse_moment("1 hour 5m ago", now).value().ms == now.ms - 3'900'000);
    CHECK(parse_moment("0:00:00.5Z", now).value().ms == now.ms / 86'400'000 * 86'400'000 + 500);
  }
  for (const char* text : {"", "5", "10m", "ago", "24:01", "2027-02-30", "01/02/2027", "03-01-27", "14:05 CET", "UTC",
                           "2:05 pm", "yesterday 14:05"})
    CHECK(!parse_moment(text, {1'800'000'000'000}));
}

TEST_CASE("a duration is the sum of its parts", "[input]") {
  for (uint64_t seed = 0; seed < kSeeds; ++seed) {
    Dice dice(seed);
    const size_t hours = dice.below(100), minutes = dice.below(100), ms = dice.below(1000);
    const std::string gap(dice.below(2), ' ');
    const std::string text = fmt::format("{1}{0}h{0}{2:03}{0}{3}{0}0.{4:03}{0}{5}\r", gap, hours, minutes,
                                         dice.below(2) == 0 ? "m" : "minutes", ms, dice.below(2) == 0 ? "s" : "Sec");
    INFO(text);
    CHECK(parse_duration(text).value_or(-1) ==
          static_cast<int64_t>(((hours * 60 + minutes) * 60'000 + ms) * 1'000'000));
  }
  for (const char* text : {"", "5", "s", "-5s", "1.s", ".5s", "1,5s", "1s1m", "1m30", "1s1s", "1e3s", "99999999d"})
    CHECK(!parse_duration(text));
}

TEST_CASE("a size without a unit counts in the unit of its flag, and is not octal", "[input]") {
  const SizeRule rule{limits::kMiB, limits::kMiB, 4096 * limits::kMiB};
  for (const char* text : {"300", "0300", "+300", " 300\r", "0x12c", "300mb", "300Mi", "300 MiB", "314572800b"})
    CHECK(parse_size_within(text, rule).value_or(0) == 300 * limits::kMiB);
  CHECK(error_of(parse_size_within("536870912", rule)) ==
        "536870912 is not from 1 MiB to 4 GiB: a number without a unit counts MiB; write a unit, as in 64mb");
}

TEST_CASE("a list has the same items however they are separated", "[input]") {
  constexpr std::string_view kSeparators[] = {",", ", ", " , ", " ", "\n", ",\r\n", ";"};
  const Texts items = {"1=a:1", "2=[::1]:2", "3=c:3"};
  for (uint64_t seed = 0; seed < kSeeds; ++seed) {
    Dice dice(seed);
    Texts arguments = {""};
    for (std::string item : items) {
      if (dice.below(3) == 0) item.replace(1, 1, " = ");
      arguments.back() += item + std::string(kSeparators[dice.below(std::size(kSeparators))]);
      if (dice.below(3) == 0) arguments.emplace_back();
    }
    CHECK(split_list(arguments) == items);
  }
  CHECK(split_list({"[\"1=a:1\", '2=[::1]:2', 3=c:3]"}) == items);
}

TEST_CASE("an address that the resolver would misread is refused", "[input]") {
  CHECK(error_of(parse_address_of("--join", "10.0.0.010:1")).contains("octal"));
  CHECK(error_of(parse_address_of("--join", "redis://a:1")).contains("URL"));
  CHECK(error_of(parse_address_of("--join", "a\nb:1")).contains("control character"));
  CHECK(parse_address_of("--join", " 127.0.0.001:01\r") == env::Address{"127.0.0.001", 1});
}
