#include "sim/store/model/generator.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/base/hash.h"

namespace mneme::sim::types {

namespace {

using namespace std::string_view_literals;

struct Family {
  std::string_view name;  // part of its keys
  Rows (*rows)();
  std::string_view blocks;  // forms for Generator::Wait
  std::string_view feeds;
  Rows (*more_rows)() = [] { return Rows(); };
};

constexpr Family kLists{"list", list_rows,
                        "B(L|R)POP [<tag>absent] <key> 0|BLMPOP 0 1 <key> <end> [COUNT <1..3>]|"
                        "BLMOVE <key> (<own key>|<tag>short) <end> <end> 0",
                        "(L|R)PUSH <key> <member>"};
constexpr Family kSortedSets{"sorted", sorted_set_rows,
                             "BZPOP(MIN|MAX) <key> [<tag>absent] 0|BZMPOP 0 1 <key> (MIN|MAX) [COUNT <1..3>]",
                             "(ZADD|ZINCRBY) <key> <score> <member>", geo_rows};
constexpr Family kStreams{"stream", stream_rows, "XREAD BLOCK 0 STREAMS <key> 0", "XADD <key> <next> first <value>",
                          stream_group_rows};
constexpr Family kStrings{"string", string_rows}, kBits{"bits", bit_rows},
    kHashes{"hash", hash_rows, "", "", field_expiry_rows}, kSets{"set", set_rows};
constexpr Family kDocuments{"document", document_rows};
// Families with much code occur twice. Not every server has the last one.
constexpr Family kFamilies[] = {kStrings, kBits,       kHashes,     kHashes,  kSets,    kLists,
                                kLists,   kSortedSets, kSortedSets, kStreams, kStreams, kDocuments};

// A rule gives its second form once in kRarely times. Generator::expand_rule() has the rules that need state.
constexpr uint64_t kRarely = 12;
struct GrammarRule {
  std::string_view name;
  std::string_view usual;
  std::string_view rare = usual;
};

constexpr GrammarRule kGrammar[] = {
    // All families share the key `any`, so their commands meet wrong types.
    {"key", "<own key>", "<tag>any"},
    {"own key", "<tag><family>(1|1|2)"},
    {"keys", "1 <key>|2 <key> <key>|3 <key> <key> <key>"},
    {"member", "m<n>|m<n>|m<0..1>", "<odd member>"},
    {"odd member", "''|<n>|0<n>|\xff<n>|z\r\n\0z|a-long-common-prefix-<n>"sv, "<long>"},
    {"value", "<member>|<-9..9>", "<huge>"},
    {"huge", "[-]9223372036854775807"},
    {"integer", "<-9..9>|<-300..300>", "<huge>"},
    {"decimal", "<-9..9>[.25|.50|e1]"},
    {"count", "<0..3>|<0..3>|<n>", "9223372036854775807"},
    {"signed count", "<-3..3>|<n>|<negative>"},
    {"index", "<signed count>", "<huge>|-9223372036854775808"},
    {"limit", "LIMIT <0..3> (<count>|<count>|-1)"},
    {"date", "<3000..4000>000000"},
    {"expiry", "EX <seconds>|PX <ms>|PX <ms>|(EXAT <date>|PXAT <date>500)"},
    {"fields", "FIELDS (1|2 <member>|4 <member> <member> <member>) <member>"},
    {"field seconds", "<seconds>", "0"},
    {"channel", "news<tag>"},
    {"sketch", "<tag>sketch(1|2)"},
    {"elements", "{+<member> <next>}", "<dense>"},
    {"bit", "<0..17>|<0..200>", "<far bit>"},
    {"bit index", "<-160..160>", "<far bit>"},
    {"bit field", "((i|u)<1..4>|(i|u)<1..63>|(i64|u63)) (<bit>|#<0..2>)"},
    {"end", "LEFT|RIGHT"},
    {"operation", "UNION|INTER|DIFF"},
    {"score", "<-1..1>|<0..1>|<signed count>|<decimal>", "[-]inf|[-]inf|-0"},
    {"scores", R"([\(]<score> [\(]<score>)"},
    {"name bound", R"((\(|\[)m<n>|(\(|\[)m<n>|(-|+))"},
    {"names", "<tag>names <name bound> <name bound>"},
    {"range", "<index> <index> [REV]|<scores> BYSCORE [REV] [<limit>]"},
    {"condition", "NX|[XX] (|GT|LT)|[XX] (|GT|LT)"},
    {"weighted keys",
     "(2 <key> <key> [WEIGHTS <-1..2> <-1..2>]|3 <key> <tag>unsorted <key> [WEIGHTS 1 <-1..2> -1]) [AGGREGATE "
     "(SUM|MIN|MAX)]"},
    {"place", "(<-3..3>|<177..179>|-<177..179>).<1..9> (<-3..3>|<80..84>).<1..9>"},
    {"circle", "<place> (BYRADIUS <1..999>|BYRADIUS <1..20>001) km"},
    {"sequence", "<0..2>", "<238..241>|<255..256>|18446744073709550000"},
    {"id", "<recent>(||-<sequence>)"},
    {"from id", R"(-|[\(]<id>)"},
    {"to id", R"(+|[\(]<id>)"},
    {"trimming", "MAXLEN [=] <n>|MINID [=] <id>"},
    {"group", "g|g|g|g2", "''"},
    {"consumer", "c|c2|d", "''"},
    {"least idle", "0|0|[1]50000000000"},
    {"scalar", R"(<-9..9>|<-9..9>|<0..9>.5|"m<n>"|true|null)", R"("<long>")"},
    {"json", R"(<scalar>|<scalar>|\[<scalar>,<scalar>\]|\{"m<n>":<scalar>,"list":\[<scalar>\]\})", "<document>"},
    {"document", R"(\{"n":0,"list":\[<scalar>\],"map":\{"m<n>":<scalar>\},"flag":true,"text":"a"\})", "<scalar>"},
    {"inner path", R"($.map.m<n>|$.map.m<recent>|$.list\[<signed count>\]|$.map.m<n>.list)"},
    {"path", "<inner path>", R"($.(n|list|map|text)|$.list\[*\]|$.map.*)"},
    {"list path", "$.list", "<path>|$.map.*.list"},
    {"filter", R"($.(list|map)\[?@><-9..9>\])"},
    {"any path", "<path>|<filter>|$.*|$..(list|m<n>)"},
};

// The position of the first `sign` outside of all brackets, or the end of the form.
size_t find_outside_brackets(std::string_view form, char sign) {
  size_t at = 0;
  for (int depth = 0; at < form.size() && (depth > 0 || form[at] != sign); ++at) {
    const char c = form[at];
    if (c == '(' || c == '[' || c == '{') ++depth;
    if (c == ')' || c == ']' || c == '}') --depth;
    if (c == '\\') ++at;
  }
  return at;
}

// Adds each way in which the form `rest` can complete a word that begins with `done`.
void add_names(const std::string& done, std::string_view rest, Set& names) {
  const size_t open = rest.find_first_of(" ([<");
  const std::string word = done + std::string(rest.substr(0, open));
  if (open == rest.npos || rest[open] == ' ') {
    names.insert(word);
    return;
  }
  std::string_view inner = rest.substr(open + 1);
  inner = inner.substr(0, find_outside_brackets(inner, ")]>"["([<"sv.find(rest[open])]));
  const std::string after(rest.substr(open + inner.size() + 2));
  if (rest[open] == '[') add_names(word, after, names);
  if (rest[open] == '<') inner = std::ranges::find(kGrammar, inner, &GrammarRule::name)->usual;
  for (size_t at = 0, length = 0; at <= inner.size(); at += length + 1) {
    length = find_outside_brackets(inner.substr(at), '|');
    add_names(word, std::string(inner.substr(at, length)) + after, names);
  }
}

}  // namespace

Set names_in(std::string_view form) {
  Set names;
  add_names("", "(" + std::string(form) + ")", names);
  return names;
}

Generator::Generator(std::string tag, std::array<std::string_view, 2> families, uint64_t size)
    : Generator(std::move(tag), 0, {}) {
  for (size_t i = 0; i < families.size(); ++i)
    families_[i] = std::ranges::find(kFamilies, families[i], &Family::name) - kFamilies;
  size_ = size;
}

Generator::Generator(std::string tag, uint64_t seed, Server server)
    : tag_(std::move(tag)), bits_(seed), server_(server) {
  // The largest size exceeds a packed collection and a node of a tree, even with their real limits.
  constexpr uint64_t kSizes[] = {2, 4, 4, 8, 8, 20, 50, 200};
  // Ids soon need another byte.
  constexpr uint64_t kFirstIds[] = {220, 65'520, 4'294'967'280};
  constexpr size_t kLastFamily = std::size(kFamilies) - 1;
  families_ = {below(kLastFamily), below(kLastFamily)};
  if (server.has_documents && mix(~seed) % 4 == 0) families_[1] = kLastFamily;
  size_ = kSizes[below(std::size(kSizes))];
  counter_ = kFirstIds[below(std::size(kFirstIds))];
  // Other clients have the databases that are missing here to themselves.
  constexpr std::string_view kOtherDatabases[] = {"1", "2", "3", "5", "9", "15"};
  databases_[1] = kOtherDatabases[below(std::size(kOtherDatabases))];
  home_ = databases_[below(databases_.size())];
}

uint64_t Generator::below(uint64_t count) {
  bits_ = mix(bits_ + 1);
  return bits_ % count;
}

void Generator::begin_step(uint64_t seed) {
  bits_ = seed;
  prefers_generic_ = below(8) == 0;
  std::ranges::sort(families_);
  std::swap(families_[0], families_[below(families_.size())]);
}

Set Generator::main_keys() const {
  Set keys{tag_ + "any"};
  for (const size_t family : families_)
    for (const char number : {'1', '2'}) keys.insert(tag_ + std::string(kFamilies[family].name) + number);
  return keys;
}

const Row& Generator::draw_row(Access max_access, bool is_generic) {
  const Family& family = kFamilies[families_[0]];
  const Rows of_server = server_.is_private && !server_.is_sharded ? server_rows() : Rows();
  using Tables = std::array<Rows, 6>;
  const Row* chosen = nullptr;
  uint64_t total = 0;
  for (const Rows rows : is_generic ? Tables{key_rows(), database_rows(), script_rows(), sketch_rows(), of_server,
                                             publishes ? message_rows() : Rows()}
                                    : Tables{family.rows(), family.more_rows()})
    for (const Row& row : rows) {
      if (row.access > max_access || row.since > server_.release) continue;
      const uint64_t weight =
          row.access == kReads ? row.weight : 2 * row.weight;  // reads also have series of their own
      total += weight;
      if (below(total) < weight) chosen = &row;
    }
  return *chosen;
}

// Repetitions differ only in <next>. They fill a stream, or use up the positions between two elements of a list. Other
// commands meet exactly the values that they have just written.
Commands Generator::draw_repeated(const Row& row) {
  constexpr uint64_t kMaxRepetitions = 24;
  Commands commands(2 + (row.form.contains("<next>") ? below(kMaxRepetitions) : 0));
  const uint64_t start = bits_;
  for (Words& command : commands) {
    bits_ = start;
    command = words_of(row.form);
  }
  return commands;
}

// Shows what a write does to a value and its time to live, before further writes hide the effect.
Commands Generator::draw_observed(const Row& row) {
  const Words write = words_of(row.form);
  const auto key = std::ranges::find_if(write, [&](const auto& word) { return word.starts_with(tag_); });
  if (key == write.end() || is_sketch(*key)) return {write};
  if (write[0].starts_with('H') && !row.form.contains("FIELDS") && !row.form.contains("<fields>") &&
      server_.release == kCurrent && below(2) == 0) {  // Observes the deadline of the write's first field.
    const Words expire{"HPEXPIRE", *key, expand_rule("ms"), "FIELDS", "1", write[2]};
    return {write, expire, write, {"HPTTL", *key, "FIELDS", "1", write[2]}};
  }
  return {words_of(key_rows()[1].form, *key), write, words_of(key_rows()[0].form, *key), read_whole(*key)};
}

Words Generator::draw_script(Access max_access) {
  constexpr const char* kEndings[] = {"returns", "returns", "fails", "greedy"};
  Words script{max_access == kReads ? "EVAL_RO" : "EVAL", kRunCommandsLua, "1", tag_ + "script",
               kEndings[below(max_access == kReads ? 1
                              : server_.is_redis   ? 3
                                                   : 4)]};
  for (uint64_t left = 1 + below(5); left > 0; --left) {
    const Words command = words_of(draw_row(std::min(max_access, kWrites), below(4) == 0).form);
    if (command[0] == "EVAL" || command[0] == "SCRIPT") continue;
    script.push_back(std::to_string(command.size()));
    script.insert(script.end(), command.begin(), command.end());
  }
  return script;
}

Commands Generator::draw(Access max_access) {
  constexpr size_t kEnoughBytes = 2048;
  constexpr uint64_t kMaxCommands = 48;
  const size_t enough_commands = 2 + below(kMaxCommands);
  Commands commands{words_of("SELECT (<home>|<home>|<database>)")};
  bool has_overrun = false;  // the store then refuses the other scripts of the pipeline
  for (size_t bytes = 0; commands.size() < enough_commands;) {
    const Row& row = draw_row(max_access, (below(6) == 0) != prefers_generic_);
    const uint64_t way = below(row.access == kReads ? 24 : 8);
    for (Words& command : way == 0                          ? Commands{draw_script(max_access)}
                          : way > 2 || row.access == kReads ? Commands{words_of(row.form)}
                          : way == 1                        ? draw_repeated(row)
                                                            : draw_observed(row)) {
      if (has_overrun && command[0] == "EVAL") continue;
      has_overrun |= std::ranges::count(command, "greedy") > 0;
      for (const std::string& word : command) bytes += word.size();
      commands.push_back(std::move(command));
      if (bytes >= kEnoughBytes) return commands;
    }
  }
  return commands;
}

Generator::Wait Generator::draw_wait(std::string_view key) {
  return {words_of(kFamilies[families_[0]].blocks, key), words_of(kFamilies[families_[0]].feeds, key)};
}

Words Generator::read_whole(std::string_view key) { return words_of(kFamilies[families_[0]].rows()[0].form, key); }

Commands Generator::reads_of_own_keys() {
  Commands reads;
  for (const std::string& key : main_keys())
    for (const size_t family : families_)
      if (key.contains(kFamilies[family].name)) reads.push_back(words_of(kFamilies[family].rows()[0].form, key));
  return reads;
}

Words Generator::words_of(std::string_view form, std::string_view key) {
  fixed_key_ = key;
  std::string text;
  expand(form, text);
  Words words;
  for (std::string_view rest = text; !rest.empty();) {
    const std::string_view word = rest.substr(0, rest.find(' '));
    if (!word.empty()) words.emplace_back(word == "''" ? "" : word);
    rest.remove_prefix(std::min(word.size() + 1, rest.size()));
  }
  return words;
}

void Generator::expand(std::string_view form, std::string& out) {
  std::string_view rest;  // The rest of the chosen alternative.
  for (size_t at = 0, seen = 0; at <= form.size();) {
    const size_t length = find_outside_brackets(form.substr(at), '|');
    if (below(++seen) == 0) rest = form.substr(at, length);
    at += length + 1;
  }
  auto take = [&] { return std::exchange(rest, rest.substr(1))[0]; };
  auto take_until = [&](char closing) {
    const size_t length = find_outside_brackets(rest, closing);
    return std::exchange(rest, rest.substr(length + 1)).substr(0, length);
  };
  while (!rest.empty()) {
    switch (const char c = take()) {
      case '(': expand(take_until(')'), out); break;
      case '{': expand_repeatedly(take_until('}'), out); break;
      case '<': out += expand_rule(take_until('>')); break;
      case '[':
        if (const std::string_view optional = take_until(']'); below(2) == 0) expand(optional, out);
        break;
      case '`': out += take_until('`'); break;
      case '\\': out += take(); break;
      default: out += c;
    }
  }
}

void Generator::expand_repeatedly(std::string_view form, std::string& out) {
  const bool may_be_many = form.starts_with('+');
  for (uint64_t left = 1 + below(may_be_many && below(4) == 0 ? size_ : 3); left > 0; --left) {
    expand(form.substr(may_be_many ? 1 : 0), out);
    out += ' ';
  }
}

std::string Generator::expand_rule(std::string_view name) {
  constexpr size_t kLongSizes[] = {63, 64, 127, 128, 240, 256, 1100};  // around the steps of encoded lengths
  if (const size_t dots = name.find(".."); dots != std::string_view::npos) {
    const int64_t low = std::stoll(std::string(name)), high = std::stoll(std::string(name.substr(dots + 2)));
    return std::to_string(low + static_cast<int64_t>(below(high - low + 1)));
  }
  if (name == "n") return std::to_string(below(size_ + 1));
  if (name == "negative") return '-' + std::to_string(1 + below(size_ + 1));
  if (name == "next") return std::to_string(++counter_);
  if (name == "last") return std::to_string(counter_);
  if (name == "recent") return std::to_string(counter_ - below(1 + below(size_ + 8)));
  if (name == "long") return fmt::format("{:x<{}}", "", kLongSizes[below(std::size(kLongSizes))]);
  if (name == "seconds")
    return std::to_string(lifetimes.has_seconds && below(2) == 0 ? 15 + below(20) : 100'000'000 + below(800'000'000));
  if (name == "ms" && lifetimes.has_brief && below(3) != 0)
    return std::to_string(1 + below(Lifetimes::kLongestBriefMs));
  if (name == "ms") return expand_rule("seconds").append(std::array{"000", "499", "500"}[below(3)]);
  if (name == "far bit") return std::to_string(below(size_ < 20 ? 200 : 5000));  // beyond two steps of the bit kernels
  if (name == "dense") {  // enough elements to end the sparse form of a sketch
    std::string elements;
    for (uint64_t left = server_.is_private ? 1500 + below(500) : 0; left > 0; --left)
      elements += std::to_string(left) + ' ';
    return elements;
  }
  if (name == "home") return std::string(home_);
  if (name == "database") return std::string(databases_[below(databases_.size())]);
  if (name == "other database") return std::string(databases_[1]);
  if (name == "tag") return tag_;
  if (name == "family") return std::string(kFamilies[families_[0]].name);
  if (name == "key" && !fixed_key_.empty()) return std::string(fixed_key_);
  const GrammarRule* rule = std::ranges::find(kGrammar, name, &GrammarRule::name);
  CHECK(rule != std::end(kGrammar));
  std::string out;
  expand(below(kRarely) == 0 ? rule->rare : rule->usual, out);
  return out;
}

}  // namespace mneme::sim::types
