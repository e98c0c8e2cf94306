#include "sim/store/clients/races/comparison.h"

#include <algorithm>
#include <set>

#include "sim/store/grammar/variations.h"
#include "sim/store/model/words.h"

namespace mneme::sim::races {

namespace {

using protocol::Reply;
using Varies = grammar::Variation::Kind;

bool is_null_or_error(const Reply& reply) {
  return reply.kind == Reply::Kind::kNull || reply.kind == Reply::Kind::kError;
}

// The texts of a reply without their nesting, sorted.
std::multiset<std::string> texts_in(const Reply& reply) {
  if (reply.kind < Reply::Kind::kArray) return {reply.text};
  std::multiset<std::string> texts;
  for (const Reply& element : reply.elements) texts.merge(texts_in(element));
  return texts;
}

std::multiset<std::pair<std::string, std::string>> pairs_in(const Reply& reply) {
  std::multiset<std::pair<std::string, std::string>> pairs;
  for (size_t at = 0; at + 1 < reply.elements.size(); at += 2)
    pairs.emplace(reply.elements[at].text, reply.elements[at + 1].text);
  return pairs;
}

// The fields of a hit are an inner aggregate of texts.
bool have_same_hits(const Reply& a, const Reply& b) {
  const auto is_text = [](const Reply& reply) { return reply.kind == Reply::Kind::kBulk; };
  const auto are_alike = [&](const Reply& x, const Reply& y) {
    const bool has_fields = !x.elements.empty() && std::ranges::all_of(x.elements, is_text);
    return has_fields ? x.kind == y.kind && pairs_in(x) == pairs_in(y) : have_same_hits(x, y);
  };
  return a.kind == b.kind && a.integer == b.integer && a.text == b.text &&
         std::ranges::equal(a.elements, b.elements, are_alike);
}

bool is_part_of(const Reply& part, const Reply& whole) {
  const std::multiset<std::string> all = texts_in(whole);
  return std::ranges::all_of(texts_in(part), [&](const std::string& text) { return all.contains(text); });
}

bool have_near_times(const Reply& a, const Reply& b, int64_t units_in_second) {
  const auto are_near = [&](const Reply& x, const Reply& y) { return have_near_times(x, y, units_in_second); };
  if (a.kind != b.kind || a.text != b.text || !std::ranges::equal(a.elements, b.elements, are_near)) return false;
  if (a.integer < 0 || b.integer < 0) return a.integer == b.integer;
  return std::abs(a.integer - b.integer) < kSecondsBetweenLives / 2 * units_in_second;
}

// One command of a unit. Each method executes it, and returns the reference's reply if the store's is wrong.
class CommandReplay {
 public:
  using Wrong = std::optional<Reply>;

  CommandReplay(const Unit& unit, const Command& command, Reference& reference)
      : unit_(unit), command_(command), reference_(reference) {}

  Reply execute(const Words& words) {
    if (unit_.way != Way::kScript) return reference_.execute(words, command_.database, unit_.is_resp3);
    Reply replies = reference_.execute(script_with({&words, 1}), command_.database, unit_.is_resp3);
    return replies.elements.empty() ? replies : replies.elements[0];
  }

  Wrong compare(const Reply& got) {
    if (variation_.kind == Varies::kAll) return {};
    if (command_.row->is(kv::kBlocking) && unit_.way == Way::kAlone) return compare_after_waiting(got);
    if (is_null_or_error(got)) return compare_exactly(command_.words, got);
    switch (variation_.kind) {
      case Varies::kSample:
      case Varies::kTakenSample: return compare_sample(got);
      case Varies::kCursor: return compare_page(got);
      case Varies::kNewId: return compare_new_id(got);
      default: break;
    }
    Reply expected = execute(command_.words);
    return is_alike(got, expected) ? Wrong() : std::move(expected);
  }

 private:
  bool may_have_ties() {
    const auto has = [this](const char* word) { return std::ranges::contains(command_.words, word); };
    return has("BY") && (has("ALPHA") || has("nosort")) && !has("STORE") &&
           execute({"TYPE", command_.words[1]}).text == "set";
  }

  bool is_alike(const Reply& got, const Reply& expected) {
    switch (variation_.kind) {
      case Varies::kOrder: return got.kind == expected.kind && texts_in(got) == texts_in(expected);
      case Varies::kOrderOfPairs: return got.kind == expected.kind && pairs_in(got) == pairs_in(expected);
      case Varies::kOrderInHits: return have_same_hits(got, expected);
      case Varies::kTies:
        return got == expected || (may_have_ties() && got.elements.size() == expected.elements.size());
      case Varies::kSeconds: return have_near_times(got, expected, 1);
      case Varies::kMilliseconds: return have_near_times(got, expected, 1000);
      case Varies::kContent: return !is_null_or_error(expected);
      default: return got == expected;
    }
  }

  Wrong compare_exactly(const Words& words, const Reply& got) {
    Reply expected = execute(words);
    return got == expected ? Wrong() : std::move(expected);
  }

  Wrong compare_sample(const Reply& got) {
    Words words = command_.words;
    if (variation_.kind == Varies::kTakenSample) words[0] = "SRANDMEMBER";
    Reply own = execute(words);
    if (is_null_or_error(own) || texts_in(own).size() != texts_in(got).size()) return own;
    words.clear();
    for (const std::string_view word : split_at(variation_.whole, " "))
      words.emplace_back(word == "KEY" ? command_.words[1] : word);
    if (Reply whole = execute(words); !is_part_of(got, whole)) return whole;
    if (variation_.kind != Varies::kTakenSample || texts_in(got).empty()) return {};
    words = {"SREM", command_.words[1]};
    words.append_range(texts_in(got));
    const bool are_distinct = execute(words).integer == std::ssize(texts_in(got));
    return are_distinct ? Wrong() : own;
  }

  Wrong compare_page(const Reply& got) {
    // Outside of transactions and scripts, SCAN asks the shards at different moments.
    if (command_.keys.empty() && unit_.way == Way::kAlone) return {};
    Words words = command_.words;
    words.append_range(Words{"COUNT", "1000000"});
    Reply whole = execute(words);
    if (whole.elements.size() != 2 || got.elements.size() != 2) return whole;
    const bool is_last = got.elements[0].text == "0";
    const bool fits =
        is_part_of(got.elements[1], whole.elements[1]) && (!is_last || is_part_of(whole.elements[1], got.elements[1]));
    return fits ? Wrong() : whole;
  }

  Wrong compare_new_id(const Reply& got) {
    Words words = command_.words;
    std::ranges::replace(words, "*", got.text);
    return compare_exactly(words, got);
  }

  Wrong compare_after_waiting(const Reply& got) {
    Words words = command_.words;
    // The node turns `$` and `+` into ids when the command arrives, so the reply may have entries from after that
    // moment.
    const auto has = [&](const char* word) { return std::ranges::contains(words, word); };
    const bool has_entries = !is_null_or_error(got);
    if (has_entries && has("BLOCK") && (has("$") || has("+"))) return {};
    // A pop that has waited takes from the key that changed, even if an earlier key has an element by then. A null
    // means that each key was empty, but not all at once.
    if (command_.row->is(kv::kPops) && (got.kind == Reply::Kind::kNull || !got.elements.empty())) {
      const std::string served = has_entries ? got.elements[0].text : words[command_.keys[0]];
      for (const size_t at : command_.keys)
        if (words[at] != served) words[at] = "absent";
    }
    return compare_exactly(words, got);
  }

  const Unit& unit_;
  const Command& command_;
  Reference& reference_;
  const grammar::Variation variation_ = grammar::variation_of(command_.row->name);
};

}  // namespace

std::optional<Difference> replay(const Unit& unit, Reference& reference) {
  for (size_t at = 0; at < unit.commands.size(); ++at) {
    const Command& command = unit.commands[at];
    if (!Reference::knows(*command.row)) continue;
    CommandReplay one(unit, command, reference);
    if (unit.outcome != ClientOutcome::kOk) {
      one.execute(command.words);
      continue;
    }
    const Reply& got = unit.replies[at];
    // A script goes on if one of its commands is refused for lack of room or of a right. rights.h judges the latter.
    if (got.kind == Reply::Kind::kError && (got.text.starts_with("OOM ") || is_denial(got.text))) continue;
    if (std::optional<Reply> expected = one.compare(got)) return Difference{at, std::move(*expected)};
  }
  return {};
}

bool depends_on_chance(const Unit& unit) {
  if (unit.is_limited && unit.way == Way::kScript) return true;  // It may have run without the right to write.
  return std::ranges::any_of(unit.commands, [&](const Command& command) {
    const Varies kind = grammar::variation_of(command.row->name).kind;
    const bool may_choose_key = command.row->is(kv::kBlocking) && unit.way == Way::kAlone && command.keys.size() > 1;
    return kind == Varies::kTakenSample || may_choose_key ||
           (kind == Varies::kNewId && std::ranges::contains(command.words, "*"));
  });
}

}  // namespace mneme::sim::races
