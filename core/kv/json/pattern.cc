#include "core/kv/json/pattern.h"

#include <fmt/format.h>

#include <set>

#include "core/base/printable.h"
#include "core/base/text.h"
#include "core/store/limits.h"

namespace mneme::kv::json {

namespace {

constexpr size_t kMaxGroupLevels = 32;  // bounds the stack
constexpr uint16_t kMaxRepetitions = 1000;

// Recursive descent, with one method for each rule of the grammar.
class PatternParser {
 public:
  explicit PatternParser(std::string_view text) : rest_(text) {}

  Result<Pattern> pattern() {
    if (rest_.size() > limits::kMaxPathBytes) return unsupported(fmt::format("over {} bytes", limits::kMaxPathBytes));
    pattern_.root = TRY(choice());
    if (!rest_.empty()) return unsupported("a ')' without its '('");
    return std::move(pattern_);
  }

 private:
  using Node = Pattern::Node;
  using Sort = Node::Sort;
  struct Flags {
    bool ignores_case = false;
    bool has_lines = false;
    bool dot_matches_newline = false;
  };

  static std::unexpected<Error> unsupported(std::string_view what) {
    return fail(ErrorCode::kUnsupported, fmt::format("ERR a regular expression with {} is not supported", what));
  }
  static std::unexpected<Error> unsupported_text(std::string_view text) {
    return unsupported(fmt::format("'{}'", printable(text, 32)));
  }
  static std::unexpected<Error> invalid(std::string_view what) {
    return fail(ErrorCode::kInvalid, fmt::format("ERR the regular expression lacks {}", what));
  }
  static Result<Node> with_steps(Node node, uint64_t steps) {
    if (steps > kMaxPatternSteps) return unsupported(fmt::format("over {} steps", kMaxPatternSteps));
    node.steps = static_cast<uint32_t>(steps);
    return node;
  }
  static Node anchor(Pattern::Anchor which) { return {Sort::kAnchor, std::to_underlying(which)}; }
  static bool is_word(char c) { return is_digit(c) || (to_lower(c) >= 'a' && to_lower(c) <= 'z') || c == '_'; }

  bool take(std::string_view token) {
    if (!rest_.starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    return true;
  }
  bool is_at_repetition() const { return !rest_.empty() && std::string_view("*+?{").contains(rest_[0]); }

  Result<Node> choice() {
    Node all{Sort::kChoice};
    uint64_t steps = 0;
    do steps += all.children.emplace_back(TRY(sequence())).steps + 2;
    while (take("|"));
    if (all.children.size() == 1) return std::move(all.children[0]);
    return with_steps(std::move(all), steps - 2);
  }

  Result<Node> sequence() {
    Node all{Sort::kSequence};
    uint64_t steps = 0;
    while (!rest_.empty() && rest_[0] != '|' && rest_[0] != ')') {
      std::optional<Node> next = TRY(atom());
      if (!next) continue;
      if (is_at_repetition()) next = TRY(repetition(std::move(*next)));
      if (is_at_repetition()) return unsupported("a repetition of a repetition");
      steps += all.children.emplace_back(std::move(*next)).steps;
    }
    // An empty sequence counts, too, so that the steps bound the work of writing repetitions out.
    return with_steps(std::move(all), std::max<uint64_t>(steps, 1));
  }

  Result<Node> repetition(Node repeated) {
    Node node{.sort = Sort::kRepetition, .max = Node::kUnbounded};
    if (take("+"))
      node.min = 1;
    else if (take("?"))
      node.max = 1;
    else if (!take("*"))
      TRY(counts(node));
    take("?");  // A lazy repetition changes only which match is preferred, so ignore the '?'.
    const uint64_t each = repeated.steps;
    const uint64_t optional = node.max != Node::kUnbounded ? (node.max - node.min) * (each + 1)
                              : node.min == 0              ? each + 2
                                                           : 1;
    const uint64_t steps = std::max<uint64_t>(node.min * each + optional, 1);
    node.children.push_back(std::move(repeated));
    return with_steps(std::move(node), steps);
  }

  Result<void> counts(Node& node) {
    take("{");
    const std::optional<uint16_t> min = take_whole_number<uint16_t>(rest_);
    const std::optional<uint16_t> max = take(",") ? take_whole_number<uint16_t>(rest_) : min;
    if (!min || !take("}") || max.value_or(*min) < *min || max.value_or(*min) > kMaxRepetitions)
      return unsupported(fmt::format("a '{{' that begins no counts up to {}", kMaxRepetitions));
    node.min = *min;
    node.max = max.value_or(Node::kUnbounded);
    return {};
  }

  // Returns nullopt for a group that only sets flags, such as (?i).
  Result<std::optional<Node>> atom() {
    using enum Pattern::Anchor;
    if (rest_[0] == '{') return unsupported("a '{' that follows nothing");
    if (is_at_repetition()) return invalid("something to repeat");
    if (take("(")) return group();
    if (take("[")) return class_node(TRY(bracket()));
    if (take("^")) return anchor(flags_.has_lines ? kLineBegin : kTextBegin);
    if (take("$")) return anchor(flags_.has_lines ? kLineEnd : kTextEnd);
    if (take("\\A")) return anchor(kTextBegin);
    if (take("\\z")) return anchor(kTextEnd);
    if (take("\\b")) return anchor(kWordBoundary);
    if (take("\\B")) return anchor(kNoWordBoundary);
    if (take(".")) {
      CharacterClass any{.is_negated = true};
      if (!flags_.dot_matches_newline) any.ranges.push_back({'\n', '\n'});
      return class_node(std::move(any));
    }
    if (const uint8_t named = named_class()) return class_node({.named = named});
    const char32_t literal = TRY(character());
    if (!flags_.ignores_case) return Node{Sort::kCharacter, literal};
    TRY(check_case({literal, literal}));
    return Node{Sort::kFoldedCharacter, folded(literal)};
  }

  Result<std::optional<Node>> group() {
    const Flags outer = flags_;
    for (const std::string_view other : {"?<=", "?<!", "?=", "?!"})
      if (rest_.starts_with(other)) return unsupported(fmt::format("the look-around '({}'", other));
    if (take("?P<") || take("?<")) {
      TRY(group_name());
    } else if (!take("?:") && take("?")) {
      TRY(set_flags());
      if (take(")")) return std::nullopt;
      take(":");
    }
    if (++levels_ > kMaxGroupLevels) return unsupported(fmt::format("over {} levels of groups", kMaxGroupLevels));
    Node inner = TRY(choice());
    if (!take(")")) return invalid("a ')'");
    --levels_;
    flags_ = outer;
    return inner;
  }

  Result<void> group_name() {
    const std::string_view name(rest_.begin(), std::ranges::find_if_not(rest_, is_word));
    rest_.remove_prefix(name.size());
    if (!name.empty() && !is_digit(name[0]) && take(">") && names_.insert(name).second) return {};
    return unsupported("a group whose name is repeated or no identifier");
  }

  // Ends before a ':' or ')'.
  Result<void> set_flags() {
    const std::string_view letters = rest_.substr(0, rest_.find_first_of(":)"));
    const auto refusal = [&] { return unsupported_text(fmt::format("(?{}", letters)); };
    if (letters.empty() || letters.ends_with('-') || letters.size() == rest_.size()) return refusal();
    bool value = true;
    for (size_t at = 0; at < letters.size(); ++at) {
      const char letter = letters[at];
      if (!std::string_view("imsU-").contains(letter) || letters.find(letter) != at) return refusal();
      if (letter == '-') value = false;
      if (letter == 'i') flags_.ignores_case = value;
      if (letter == 'm') flags_.has_lines = value;
      if (letter == 's') flags_.dot_matches_newline = value;
    }
    rest_.remove_prefix(letters.size());
    return {};
  }

  // Consumes a class such as \d, and returns its bit of CharacterClass::Named. Returns 0 if no such class begins here.
  uint8_t named_class() {
    constexpr std::string_view kLettersOfBits = "dDwWsS";
    if (rest_.size() < 2 || rest_[0] != '\\' || !kLettersOfBits.contains(rest_[1])) return 0;
    const size_t bit = kLettersOfBits.find(rest_[1]);
    rest_.remove_prefix(2);
    return static_cast<uint8_t>(1U << bit);
  }

  Result<char32_t> character() {
    constexpr std::string_view kControlLetters = "afnrtv";
    constexpr std::string_view kControls = "\a\f\n\r\t\v";
    const std::string_view before = rest_;
    if (!take("\\")) return take_character(rest_);
    if (rest_.empty()) return invalid("a character behind its last backslash");
    if (take("x")) return code_point(2);
    if (take("u")) return code_point(4);
    const char letter = rest_[0];
    const char32_t escaped = take_character(rest_);
    if (kControlLetters.contains(letter)) return static_cast<char32_t>(kControls[kControlLetters.find(letter)]);
    // In Redis, \< and \> are anchors.
    if (escaped < 0x80 && (letter == '_' || !is_word(letter)) && letter != '<' && letter != '>') return escaped;
    return unsupported_text(before.substr(0, before.size() - rest_.size()));
  }

  // Reads `digits` hexadecimal digits, or any number of them in braces.
  Result<char32_t> code_point(size_t digits) {
    const bool has_braces = take("{");
    if (has_braces) digits = rest_.find('}');
    const std::optional<uint32_t> code = whole_number<uint32_t>(rest_.substr(0, digits), 16);
    if (digits > rest_.size() || !code || *code > kLastCharacter || (*code >= 0xd800 && *code <= 0xdfff))
      return unsupported("a hexadecimal escape that gives no character");
    rest_.remove_prefix(digits + (has_braces ? 1 : 0));
    return *code;
  }

  Result<CharacterClass> bracket() {
    CharacterClass all{.is_negated = take("^"), .ignores_case = flags_.ignores_case};
    if (rest_.starts_with("]-")) return unsupported_text("[]-");
    // The first character may be a ']'.
    do TRY(add_item(all));
    while (!take("]"));
    if (all.ignores_case) {
      for (size_t at = 0, given = all.ranges.size(); at < given; ++at) TRY(check_case(all.ranges[at]));
      merge_ranges(all.ranges);  // Merge first, so that each folding is added only a few times.
      for (size_t at = 0, given = all.ranges.size(); at < given; ++at) append_folded(all.ranges[at], all.ranges);
    }
    merge_ranges(all.ranges);
    all.ranges.shrink_to_fit();
    return all;
  }

  Result<void> add_item(CharacterClass& all) {
    if (rest_.empty()) return invalid("a ']'");
    for (const std::string_view set_operator : {"&&", "--", "~~"})
      if (rest_.starts_with(set_operator)) return unsupported(fmt::format("'{}' in a class", set_operator));
    if (rest_[0] == '[') return add_posix_class(all.ranges);
    const auto is_at_range = [&] { return rest_.size() > 1 && rest_[0] == '-' && rest_[1] != ']' && rest_[1] != '-'; };
    if (const uint8_t named = named_class()) {
      all.named |= named;
      return is_at_range() ? unsupported("a range that begins with a class") : Result<void>();
    }
    CharacterRange range{.first = TRY(character())};
    range.last = range.first;
    if (is_at_range()) {
      take("-");
      if (range.first == '-' || rest_[0] == '[') return unsupported("a range from '-' or to '['");
      range.last = TRY(character());
    }
    if (range.last < range.first) return unsupported("a range that runs backwards");
    all.ranges.push_back(range);
    return {};
  }

  Result<void> add_posix_class(std::vector<CharacterRange>& ranges) {
    using namespace std::string_view_literals;
    // Each pair of characters is a range.
    constexpr std::pair<std::string_view, std::string_view> kClasses[] = {{"[:alnum:]", "09AZaz"},
                                                                          {"[:alpha:]", "AZaz"},
                                                                          {"[:ascii:]", "\0\x7f"sv},
                                                                          {"[:blank:]", "\t\t  "},
                                                                          {"[:cntrl:]", "\0\x1f\x7f\x7f"sv},
                                                                          {"[:digit:]", "09"},
                                                                          {"[:graph:]", "!~"},
                                                                          {"[:lower:]", "az"},
                                                                          {"[:print:]", " ~"},
                                                                          {"[:punct:]", "!/:@[`{~"},
                                                                          {"[:space:]", "\t\r  "},
                                                                          {"[:upper:]", "AZ"},
                                                                          {"[:word:]", "09AZ__az"},
                                                                          {"[:xdigit:]", "09AFaf"}};
    for (const auto& [name, ends] : kClasses) {
      if (!take(name)) continue;
      for (size_t at = 0; at < ends.size(); at += 2)
        ranges.push_back({static_cast<char32_t>(ends[at]), static_cast<char32_t>(ends[at + 1])});
      return {};
    }
    return unsupported("a '[' in a class");
  }

  static void merge_ranges(std::vector<CharacterRange>& ranges) {
    std::ranges::sort(ranges, {}, &CharacterRange::first);
    size_t kept = 0;
    for (const CharacterRange range : ranges) {
      if (kept > 0 && range.first <= ranges[kept - 1].last + 1)
        ranges[kept - 1].last = std::max(ranges[kept - 1].last, range.last);
      else
        ranges[kept++] = range;
    }
    ranges.resize(kept);
  }

  static Result<void> check_case(CharacterRange range) {
    if (has_known_case(range)) return {};
    if (range.first == range.last) return unsupported(fmt::format("(?i) and U+{:04X}", uint32_t{range.first}));
    return unsupported(fmt::format("(?i) and U+{:04X} to U+{:04X}", uint32_t{range.first}, uint32_t{range.last}));
  }

  Node class_node(CharacterClass characters) {
    pattern_.classes.push_back(std::move(characters));
    return {Sort::kClass, static_cast<uint32_t>(pattern_.classes.size() - 1)};
  }

  std::string_view rest_;
  Pattern pattern_;
  Flags flags_;
  size_t levels_ = 0;
  std::set<std::string_view> names_;
};

}  // namespace

Result<Pattern> parse_pattern(std::string_view text) { return PatternParser(text).pattern(); }

}  // namespace mneme::kv::json
