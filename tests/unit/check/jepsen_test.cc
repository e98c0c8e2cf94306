// Tests `mneme check` on histories as Jepsen writes them and as people save them.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "core/base/printable.h"
#include "sim/check/command.h"
#include "sim/check/file_text.h"
#include "sim/check/formats.h"
#include "tests/test.h"
#include "tests/unit/check/support.h"
#include "tests/unit/forms.h"

using namespace mneme;
using namespace mneme::check;
using Catch::Contains;
using Catch::StartsWith;

namespace {

// Returns "0", "1" or "4" for a verdict, otherwise the error without the file's name.
std::string result_of(std::string_view text, Format format = Format::kAuto, Model model = Model::kAuto) {
  const Result<CheckReport> report = run_check({.text = text, .name = "f", .model = model, .format = format});
  if (report) return std::to_string(report->exit_code);
  return report.error().message.substr(report.error().message.starts_with("f: ") ? 3 : 0);
}

// Writes 1, then reads `read`. Every line has the given prefix.
std::string log_of(std::string_view prefix, std::string_view read) {
  return fmt::format(
      "{0}0\t:invoke\t:write\t1\n{0}0\t:ok\t:write\t1\n{0}1\t:invoke\t:read\tnil\n{0}1\t:ok\t:read\t{1}\n", prefix,
      read);
}

std::string write_then_read(std::string_view written, std::string_view read) {
  return result_of(
      fmt::format("{{:process 0 :type :invoke :f :write :value {0}}} {{:process 0 :type :ok :f :write :value {0}}}\n"
                  "{{:process 0 :type :invoke :f :read}} {{:process 0 :type :ok :f :read :value {1}}}",
                  written, read));
}

enum class Style : uint8_t { kVector, kList, kMaps, kRecords, kJsonArray, kJsonLines, kTable, kLog, kJsonLog, kCount };

// Writes a history of reads, writes and cas in one of Jepsen's syntaxes, with random noise that has no meaning.
std::string as_jepsen(const History& history, Style style, bool keyed, Dice& dice) {
  static const std::vector<std::string> extras = {
      "", ", :error [:a \"} ; \\\"\" \\}]", " :node #object[a.B 0x1f \"c\"] #_ #_ :a 1",
      "\n  ; :value 7\n  :x {[1] #{2}}",
      " :e #error {:via [{:at [a$b invoke \"c.clj\" 1]}]} :r #\"\\d\" :i ##-Inf :o #<A b<c>> :m ^:k #:n{:a 1/2}"};
  static const std::vector<std::string> noise = {"", "", "WARN  jepsen.core - Process 3 crashed\n\tat a.b(c.clj:1)\n",
                                                 "INFO  jepsen.util - :nemesis\t:info\t:start\t#<a\n",
                                                 " {:process 0, :type :ok, :f :read, :value 3}\n"};
  const bool json = style == Style::kJsonArray || style == Style::kJsonLines;
  auto text = [&](ValueId id) { return id == kAbsent ? json ? "null" : "nil" : std::string(history.values.text(id)); };
  auto pair = [&](const std::string& a, const std::string& b) { return "[" + a + (json ? ", " : " ") + b + "]"; };
  std::vector<std::string> events(history.positions);
  for (size_t process = 0; process < history.operations.size(); ++process) {
    const Operation& op = history.operations[process];
    const char* f = op.kind == Kind::kGet ? "read" : op.kind == Kind::kSet ? "write" : "cas";
    for (const Position at : {op.call, op.ret}) {
      if (at == kForever) continue;
      const char* type = at == op.call ? "invoke" : op.outcome == Outcome::kOk ? "ok" : "fail";
      std::string value = op.kind == Kind::kCas ? pair(text(op.a), text(op.b)) : text(op.a);
      if (op.kind == Kind::kGet && at == op.ret) value = text(op.reply_value);
      if (keyed) value = pair(std::to_string(op.key), value);
      if (json) {
        events[at] = fmt::format(R"({{"type":"{}",{}"f":"{}","x":["}}"],"value":{},"process":{}}}{})", type,
                                 dice.one_in(3) ? "\n  " : "", f, value, process,
                                 style == Style::kJsonArray && at + 1 < history.positions ? ",\n" : "\n");
      } else if (style == Style::kJsonLog) {
        events[at] =
            fmt::format(R"({{"logger_name":"jepsen.util","message":"{}\t:{}\t:{}\t{}"}})", process, type, f, value);
      } else if (style == Style::kTable || style == Style::kLog) {
        const std::string prefix =
            style == Style::kLog ? dice.of(noise) + "INFO\t[jepsen worker 3] jepsen.print: " : "";
        events[at] = fmt::format("{}{}\t:{}\t:{}\t{}\n", prefix, process, type, f, value);
      } else {
        events[at] =
            fmt::format("{}{{:index {}, :type :{}, :process {}, :f :{}, :value {}{}}}\n{}",
                        style == Style::kRecords ? "#jepsen.history.Op" : "", at, type, process, f, value,
                        dice.of(extras), dice.one_in(5) ? "#_{:a 1} {:process :nemesis :type :info} ; }\n" : "");
      }
    }
  }
  const std::string all = fmt::format("{}", fmt::join(events, ""));
  if (style == Style::kVector || style == Style::kJsonArray) return "[" + all + "]";
  if (style == Style::kLog) return "INFO  jepsen.core - Running test:\n" + all;
  return style == Style::kList ? "; a list\n(" + all + ")" : all;
}

// A random history in which a cas that did not swap has failed, as Jepsen records it.
History random_register_history(Dice& dice, KeyId keys) {
  Recipe recipe{.kinds = {Kind::kGet, Kind::kSet, Kind::kCas}, .texts = {"1", "2", "3"}, .operations = 12};
  recipe.unknown_one_in = 6;
  History history = random_history(dice, recipe, keys);
  for (Operation& op : history.operations) {
    if (op.reply == ReplyKind::kNo && op.ret != kForever) op.outcome = Outcome::kFailed;
    if (op.kind != Kind::kSet) op.reply = op.kind == Kind::kCas ? ReplyKind::kYes : ReplyKind::kValue;
  }
  history.complete(history.invoke(set(0, 1, history.value("1"))), Reply::nothing());
  history.invoke(get(0, 1));  // with independent keys, this read shows them
  return history;
}

std::string encoded(std::u32string_view text, size_t unit, bool big_endian) {
  std::string out;
  for (const char32_t code : text) {
    for (size_t i = 0; i < unit; ++i) out += static_cast<char>(code >> 8 * (big_endian ? unit - 1 - i : i));
  }
  return out;
}

std::string replaced(std::string_view text, char from, std::string_view to) {
  std::string out;
  for (const char c : text) out += c == from ? to : std::string_view(&c, 1);
  return out;
}

// History.txt, EDN, JSON, kv and jsonl, each with a stale read.
const std::vector<std::string> kStaleReads = {
    log_of("", "nil"), "{:process 0 :type :invoke :f :read} ; a comment\n{:process 0 :type :ok :f :read :value 1}\n",
    R"([{"process":0,"type":"invoke","f":"read"},
{"process":0,"type":"ok","f":"read","value":1}]
)",
    "{:process 0 :type :invoke :f :get :key \"k\"}\n{:process 0 :type :ok :f :get :key \"k\" :value \"1\"}\n",
    "{\"mneme_history\":1}\n{\"client\":0,\"key\":\"k\",\"op\":\"get\",\"call\":0,\"return\":1,\"result\":\"1\"}\n"};

}  // namespace

TEST_CASE("the logs of old and new versions of Jepsen get their verdicts", "[check][jepsen]") {
  for (const char* prefix :
       {"", "INFO  jepsen.util - ", "INFO [2018-03-13 15:40:02,787] jepsen worker 0 - jepsen.util ",
        "2021-02-26 23:39:01,526{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ", "INFO\t[jepsen worker 0] jepsen.print: ",
        "[12:00:01] control | INFO my.logger - ", "\x1b[32mINFO\x1b[0m jepsen.util\xc2\xa0-\xc2\xa0"}) {
    INFO(prefix);
    CHECK(result_of(log_of(prefix, "1")) == "0");
    CHECK(result_of(log_of(prefix, "2")) == "1");
    CHECK(result_of(log_of(prefix, "2"), Format::kJepsen, Model::kRegister) == "1");
  }
}

TEST_CASE("every syntax of a random history gives the same operations and verdict", "[check][jepsen][fuzz]") {
  for (uint64_t seed = 0; seed < quick_or_full(450, 2700); ++seed) {
    Dice dice(seed);
    const bool keyed = dice.one_in(3);
    const History history = random_register_history(dice, keyed ? 3 : 1);
    const std::string text =
        as_jepsen(history, static_cast<Style>(seed % static_cast<int>(Style::kCount)), keyed, dice);
    INFO(text);
    const Result<History> read = parse_jepsen(text);
    REQUIRE((read ? "" : read.error().message) == "");
    History expected = history;
    for (uint32_t id = 0; id < expected.operations.size(); ++id) expected.operations[id].client = id;
    REQUIRE(show(*read) == show(expected));
    const char* without_violation = history.has_observation() ? "0" : "4";
    REQUIRE(result_of(text) == (check::check(history).answer == Answer::kLinearizable ? without_violation : "1"));
  }
}

TEST_CASE("a damaged history gives a verdict or one line of text", "[check][jepsen][fuzz]") {
  for (uint64_t seed = 0; seed < quick_or_full(1500, 9000); ++seed) {
    Dice dice(seed);
    const auto style = static_cast<Style>(seed % static_cast<int>(Style::kCount));
    std::string text = as_jepsen(random_register_history(dice, 1), style, dice.one_in(3), dice);
    const size_t at = dice.below(text.size());
    switch (dice.below(4)) {
      case 0: text[at] = static_cast<char>(dice.next()); break;
      case 1: text.erase(at, 1 + dice.below(8)); break;
      case 2: text.insert(at, text.substr(dice.below(text.size()), dice.below(20))); break;
      default: text.resize(at);
    }
    const std::string result = result_of(text);
    INFO(text << "\n" << result);
    REQUIRE((result == "0" || result == "1" || result == "4" || result.starts_with("line ") ||
             result.ends_with("nothing to check")));
    REQUIRE(printable(result) == result);
  }
}

TEST_CASE("a failed cas did not happen, and tells nothing about the value", "[check][jepsen]") {
  const std::string failed = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :cas [1 2]\n0 :fail :cas [1 2]\n";
  CHECK(result_of(failed) == "4");
  CHECK(result_of(failed + "0 :invoke :read nil\n0 :ok :read 1\n") == "0");
  CHECK(result_of(failed + "0 :invoke :read nil\n0 :ok :read 2\n") == "1");
}

TEST_CASE("values are equal as Clojure compares them", "[check][jepsen]") {
  CHECK(write_then_read("+1", "1N") == "0");
  CHECK(write_then_read("1", "\"1\"") == "1");
  CHECK(write_then_read("\"nil\"", "nil") == "1");
  CHECK(write_then_read("nil", "nil") == "0");
  CHECK(write_then_read(":a", ":a") == "0");
  CHECK(write_then_read("[1 2]", "(1, 2)") == "0");
  CHECK(write_then_read("[1 2]", "[2 1]") == "1");
  CHECK(write_then_read("{:a #{1 2} :b 3}", "{:b 3, :a #{2 1}}") == "0");
  CHECK(write_then_read("{1 2 3 4}", "{1 4 3 2}") == "1");
  CHECK(write_then_read("\"\\u00e9\\ud83d\\ude00\\t\"", "\"\xc3\xa9\xf0\x9f\x98\x80\t\"") == "0");
  CHECK(write_then_read("#uuid \"a\"", "#uuid \"b\"") == "1");
}

TEST_CASE("independent keys are separate registers, and a mix with plain values is refused", "[check][jepsen]") {
  const std::string writes = "0 :invoke :write [1 5]\n0 :ok :write [1 5]\n0 :invoke :write [2 6]\n0 :ok :write [2 6]\n";
  const std::string read = "0 :invoke :read [1 nil]\n0 :ok :read ";
  for (const Model model : {Model::kAuto, Model::kRegister, Model::kKv}) {
    CHECK(result_of(writes + read + "[1 5]", Format::kJepsen, model) == "0");
    CHECK(result_of(writes + read + "[1 6]", Format::kJepsen, model) == "1");
  }
  CHECK(result_of(writes + "0 :invoke :cas [1 [5 7]]\n0 :ok :cas [1 [5 7]]") == "0");
  CHECK_THAT(result_of(writes + read + "[2 6]"), StartsWith("line 6: process 0 invoked this operation with another"));
  CHECK(result_of("1 :invoke :write 3\n" + read + "[1 3]") ==
        "line 1: :invoke :write does not go with this value; line 2 has an independent key, so every value needs one");
  CHECK_THAT(result_of("{:process 0 :type :invoke :f :read :key 1}\n{:process 1 :type :invoke :f :read :key 2}"),
             StartsWith("line 2: :key is '2' here and '1' before"));
}

TEST_CASE("a line that looks like an operation and cannot be read is an error", "[check][jepsen]") {
  const std::string log = log_of("INFO  jepsen.util - ", "1");
  for (const char* line :
       {"INFO jepsen.util - 2 :inv", "INFO jepsen.util - 2:invoke:read", "INFO jepsen.print: 2", "2 :invok :read nil",
        "INFO jepsen.util - two :invoke :read nil", "INFO jepsen.util - :two :invoke :write 1", "x :ok :read 1",
        "INFO jepsen.util - :invoke :read nil", "INFO jepsen.util - 2 :invoke :write",
        "INFO a.b - 2 :invoke :write \"a", "INFO jepsen.util - 2 :invoke :write 1]",
        "INFO jepsen.util - {:process 2, :type :invoke, :f :read}", "INFO a.b - 2 :invoke :delete nil"}) {
    INFO(line);
    CHECK_THAT(result_of(log + line), StartsWith("line 5: "));
  }
  CHECK_THAT(result_of("0 :invoke :write 1\n0 :info :write 1 :late 1 :invoke :read nil"), Contains("a second event"));
  CHECK_THAT(result_of("0 :invoke :write 1\n0 :ok :write 2"), StartsWith("line 2: process 0 invoked this operation"));
  CHECK_THAT(result_of(log_of("", "1") + "#N/A :ok :read 1"), StartsWith("line 5: '#N/A' is not the number"));
  CHECK_THAT(result_of("0 :invoke :read nil\n0 :ok :read two words"), StartsWith("line 2: cannot read the event"));
  CHECK_THAT(result_of("0,:invoke,:read,nil"), StartsWith("line 1: expected PROCESS :TYPE :F VALUE, separated by"));
  CHECK_THAT(result_of(log_of("", "1") + "...\n"), StartsWith("line 5: '...' is not an event"));
  CHECK(result_of(log_of("", "1") + "2 :invoke :write 3\n2 :info :write 3\tan error\nof two lines\n") == "0");
}

TEST_CASE("a file that is cut off or holds two tests is refused", "[check][jepsen]") {
  const std::string read = "{:process 0 :type :invoke :f :read :index 0}\n{:process 0 :type :ok :f :read :index 1}\n";
  CHECK(result_of("[" + read) == "line 1: '[' is never closed, so the file is cut off");
  CHECK(result_of(read + "{:process 0\n" + read) == "line 3: the map is not closed");
  CHECK_THAT(result_of("[" + read + "]\n[" + read + "]"), StartsWith("line 4: '[{:process 0"));
  CHECK_THAT(result_of(read + read), StartsWith("line 3: :index 0 follows :index 1"));
  CHECK_THAT(result_of("My history\n" + read), StartsWith("line 1: is not EDN or JSON as line 2 is"));
  const std::string log = "INFO  jepsen.core - Running test:\n" + log_of("INFO  jepsen.util - ", "1");
  CHECK_THAT(result_of(log + log), StartsWith("line 6: a second test begins"));
  CHECK_THAT(result_of(R"([{"key":"k","op":"get","call":0}])"), StartsWith("is a JSON array"));
  CHECK(result_of(R"({"mneme_history":"1"})") == "line 1: \"mneme_history\" must be a number");
  CHECK_THAT(result_of(kStaleReads[4], Format::kKv), Contains("the file has another format"));
}

TEST_CASE("a history with nothing to judge, or of another model, gets no verdict", "[check][jepsen]") {
  for (const char* text : {"", "\n", "[]", "()", "; nothing", "hello", "INFO  jepsen.core - Analyzing",
                           "{:process :nemesis :type :info :f :start}", "{\"mneme_history\":1}"}) {
    INFO(text);
    CHECK(result_of(text) == "has no operations of clients, so there is nothing to check");
  }
  for (const Format format : {Format::kJepsen, Format::kKv, Format::kJsonl}) {
    CHECK_THAT(result_of("", format), StartsWith("has no operations"));
  }
  CHECK(result_of("0 :invoke :write 1\n0 :info :write 1\n1 :invoke :read nil") == "4");
  CHECK(result_of("0 :invoke :acquire nil", Format::kAuto, Model::kRegister) ==
        "line 1: ':acquire' is not :read, :write or :cas; it belongs to a history of a mutex");
  CHECK_THAT(result_of("{:process 0 :type :invoke :value [[:append 1 2]]}", Format::kAuto, Model::kRegister),
             Contains("transactions"));
}

TEST_CASE("every format is read in UTF-8 as editors save it, and refused in other encodings", "[check][files]") {
  for (const std::string& text : kStaleReads) {
    INFO(text);
    const std::vector<std::string> forms = {text,
                                            "\xef\xbb\xbf" + text,
                                            replaced(text, '\n', "\r\n"),
                                            replaced(text, '\n', "\r"),
                                            replaced(text, '\n', " \t\n\n"),
                                            text.substr(0, text.size() - 1),
                                            text + "\x1a"};
    for (const std::string& form : forms) CHECK(result_of(form) == "1");
    const std::u32string wide(text.begin(), text.end());
    for (const bool big_endian : {false, true})
      for (const std::string& form : {encoded(wide, 2, big_endian), encoded(U'\ufeff' + wide, 2, big_endian),
                                      encoded(U'\ufeff' + wide, 4, big_endian)})
        CHECK_THAT(result_of(form), StartsWith("is UTF-16"));
  }
}

TEST_CASE("a file that is not text is refused with its cause", "[check][files]") {
  CHECK(result_of("\x1f\x8b\x08") == "is compressed with gzip; unpack it first");
  CHECK(result_of("PK\x03\x04") == "is a zip archive; unpack it first");
  CHECK_THAT(result_of(std::string("JEPSEN\0\0\0\1", 10)), Contains("history.edn"));
  CHECK_THAT(result_of(log_of("", "1") + std::string(9, '\0')), StartsWith("line 5: has a zero byte"));
}

TEST_CASE("entries beyond the limits of nesting, elements and size are refused", "[check][files]") {
  auto times = [](std::string_view text, size_t count) {
    std::string out;
    while (count-- > 0) out += text;
    return out;
  };
  for (const char* level : {"[", "{:a ", "#{", "#_", "#a ", "^"}) {
    CHECK_THAT(result_of("{:x " + times(level, 50'000)), Contains("deeper than the limit of 256 levels"));
    CHECK_THAT(result_of("0 :invoke :write " + times(level, 50'000)), Contains("256 levels"));
  }
  CHECK_THAT(result_of("{\"x\":" + times("[", 50'000) + times("]", 50'000) + "}"), Contains("256 levels"));
  CHECK(write_then_read(times("[", 200) + times("]", 200), "1") == "1");
  const std::string many = "[" + times("1,", kMaxEntryElements) + "1]}";
  const std::string large = '"' + std::string(kMaxEntryBytes, 'x') + "\"}";
  for (const auto& [begin, format] :
       {std::pair("{:x ", Format::kJepsen), {"{\"x\":", Format::kJepsen}, {"{\"x\":", Format::kJsonl}}) {
    CHECK_THAT(result_of(begin + many, format), Contains("limit of 1000000 elements"));
    CHECK_THAT(result_of(begin + large, format), Contains("limit of 64 MiB"));
  }
}

TEST_CASE("users' text begins no line of a message or verdict", "[check][files]") {
  const std::string name = "a\n::error::b";
  for (const char* text :
       {R"({"key":"k","a\n::error::b":1})", "{:process \"a\n::error::b\" :type :ok :f :read}", "{\"a\n::error::b\":1}",
        "{:process 0 :type :ok :f \"a\r::error::b\"}", "0 :invoke :re\r::error::ad nil\n",
        R"({"key":"a\n::error::b","op":"get","call":0,"return":1,"result":"a\n::error::b"})"}) {
    const Result<CheckReport> report = run_check({.text = text, .name = name, .format = Format::kAuto, .html = true});
    const std::string printed = report ? report->text + report->json + report->html : report.error().message;
    INFO(printed);
    CHECK_FALSE((printed.contains("\n::error") || printed.contains('\r')));
  }
  CHECK_FALSE(model_named(name).error().message.contains('\n'));
  CHECK_FALSE(format_named(name).error().message.contains('\n'));
}

TEST_CASE("the histories of Knossos, elle-cli and etcd get their verdicts by content", "[check][golden]") {
  namespace fs = std::filesystem;
  const fs::path folder = MNEME_SOURCE_DIR "/../shared/histories";
  if (!fs::is_directory(folder / "knossos")) {
    WARN("skipped: " << folder << " is missing; its files belong to other projects and are not in the repository");
    return;
  }
  size_t judged = 0;
  for (const fs::directory_entry& entry : fs::recursive_directory_iterator(folder)) {
    if (!entry.is_regular_file() || entry.path().extension() == ".md") continue;
    const std::string name = fs::relative(entry.path(), folder).string();
    std::stringstream text;
    text << std::ifstream(entry.path()).rdbuf();
    INFO(name);
    const bool good =
        name.contains("good/") || name.contains("-ok") ||
        (name.starts_with("elle-cli/") && !name.contains("mutex-etcd") && !name.contains("list-append")) ||
        (name.starts_with("etcd_") && std::string_view("002 005 007 018 025 031 075 098").contains(name.substr(5, 3)));
    const bool has_no_read =
        name == "elle-cli/counter.edn" || name.ends_with("ack-rollback-9.edn") || name.ends_with("ack-rollback-11.edn");
    CHECK(result_of(text.str()) == (has_no_read ? "4" : good ? "0" : "1"));
    ++judged;
  }
  CHECK(judged >= 40);
}
