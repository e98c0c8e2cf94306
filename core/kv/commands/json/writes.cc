// The commands that set, merge and remove values of a document, and those on its scalars.
#include <cmath>
#include <map>

#include "core/kv/commands/collections.h"
#include "core/kv/commands/json/redis_order.h"
#include "core/kv/commands/json/targets.h"
#include "core/kv/commands/rows.h"

namespace mneme::kv::json {

using namespace protocol;

namespace {

enum class Condition : uint8_t { kNone, kIfAbsent, kIfPresent };
// Returns the replacement for an old value. `old` is empty if the member is new.
using Combine = Text (*)(Editor& editor, Text old, Text given);

Text replaced(Editor& editor, Text /*old*/, Text given) { return editor.stored(given); }

// JSON Merge Patch (RFC 7396).
Text merged(Editor& editor, Text old, Text patch) {
  if (form_of(patch) != Form::kObject) return editor.stored(patch);
  if (form_of(old) != Form::kObject) old = "{}";
  const Document& document = editor.document();
  const size_t size = document.size(old);
  Temporary memory(document.charges());
  std::vector<Splice> splices;
  document.for_each(patch, [&](const Child& change) {
    memory.add(2 * sizeof(Splice));
    const std::optional<Child> member = document.member(old, change.name);
    Splice splice{member ? member->ordinal : size, member ? member->ordinal + 1 : size};
    if (form_of(change.value) != Form::kNull)
      splice.members = editor.named(change.name, merged(editor, member ? member->value : Text(), change.value));
    splices.push_back(splice);
  });
  document.charges().prepay(work_of_merging(splices.size()));
  sort_with_pauses(std::span(splices), document.meter(),
                   [](const Splice& a, const Splice& b) { return a.begin < b.begin; });
  return editor.splice(old, splices);
}

// The documents of one command. They are written together, or not at all.
class Writes {
 public:
  explicit Writes(Store& store) : store_(store) {}

  // `words` begins with "key path json". Returns false if nothing has changed.
  Result<bool> put(Args words, Condition condition, Combine combine) {
    constexpr uint64_t kBytesOfEditor = 512;
    charges_of(store_).reserve(kBytesOfEditor);
    if (words[1].size() > longest_path_) reserve_path(words[1].size() - longest_path_, store_);
    longest_path_ = std::max(longest_path_, words[1].size());
    const Path path = TRY(read_path(words[1], store_));
    const std::optional<Head> head = store_.head(words[0]);
    if (head && type_of(head->kind) != Type::kDocument) return rejected(kWrongType);
    const Parsed& given = values_.emplace_front(TRY(parse_argument(words[2], store_)));
    const bool exists = head || editors_.contains(words[0]);
    if (condition == (exists ? Condition::kIfAbsent : Condition::kIfPresent) && (path.is_root() || !exists))
      return false;
    if (!exists && !path.is_root()) return rejected("ERR new objects must be created at the root");
    const bool replaces = path.is_root() && (!exists || combine == replaced);
    // A document that is replaced need not be loaded.
    const CollectionView chunks = replaces ? CollectionView() : TRY(chunks_of(store_, words[0]));
    const auto [entry, is_first] = editors_.try_emplace(words[0], store_, words[0], chunks);
    Editor& editor = entry->second;
    if (store_.rules->redis_8_paths && !is_first && chunks.bytes > 0)
      TRY(check_repeated_key(path, Document(chunks, store_.meter, *store_.rules), editor.document()));
    if (replaces) editor.replace(given.text);
    const bool has_changed = replaces || TRY(put_inside(editor, path, given, condition, combine));
    if (has_changed) changed_.push_back(words[0]);
    return has_changed;
  }

  Result<void> finish(std::string_view event) {
    for (auto& [key, editor] : editors_) TRY(editor.check_size());
    for (const std::string_view key : changed_) {
      if (auto editor = editors_.extract(key)) editor.mapped().commit();
      store_.notify(EventClass::kModule, event, key);
    }
    return {};
  }

 private:
  static Result<bool> put_inside(Editor& editor, const Path& path, const Parsed& given, Condition condition,
                                 Combine combine) {
    const Document& document = editor.document();
    if (const Matches matches = TRY(matches_of(path, document)); !matches.empty()) {
      if (condition == Condition::kIfAbsent) return false;
      for (const Match& match : matches)
        if (match.location.size() + given.depth > limits::kMaxDocumentDepth) return too_deep();
      if (path.rules->redis_8_paths && combine == merged) TRY(check_merge(document, matches, given.text));
      editor.change({matches.data(), matches.size()},
                    [&](size_t, Text old) { return combine(editor, old, given.text); });
      return true;
    }
    if (condition == Condition::kIfPresent) return false;
    if (!path.is_singular()) return rejected("ERR wrong static path");
    const Selector& last = path.segments.back().selectors[0];
    if (last.sort == Selector::Sort::kIndex) return rejected("ERR array index out of range");
    const Matches parents =
        select(std::span(path.segments).first(path.segments.size() - 1), *path.rules, document, document.root());
    if (parents.empty() || form_of(parents[0].value) != Form::kObject) return false;
    if (path.segments.size() + given.depth > limits::kMaxDocumentDepth) return too_deep();
    editor.change({parents.data(), 1}, [&](size_t, Text object) {
      const size_t size = document.size(object);
      return editor.splice(object, {size, size, editor.named(last.name, editor.stored(given.text))});
    });
    return true;
  }

  Store& store_;
  std::forward_list<Parsed> values_;
  std::map<std::string_view, Editor> editors_;
  std::vector<std::string_view> changed_;
  size_t longest_path_ = 0;
};

std::unexpected<Error> unknown_option(std::string_view word) {
  if (!equals_ignoring_case(word, "format") && !equals_ignoring_case(word, "fpha")) return rejected(kSyntaxError);
  return rejected(fmt::format("ERR the option {} is not supported", quoted_word(word)));
}

Result<void> put_one(Args args, Store& store, Condition condition, Combine combine, std::string_view event,
                     std::string& out) {
  Writes writes(store);
  const bool has_changed = TRY(writes.put(args.subspan(1), condition, combine));
  TRY(writes.finish(event));
  if (has_changed)
    put_ok(out);
  else
    put_null(out);
  return {};
}

// JSON.SET key path json [NX | XX]
Result<void> set_value(Args args, Store& store, std::string& out) {
  Condition condition = Condition::kNone;
  for (size_t at = 4; at < args.size(); ++at) {
    if (condition != Condition::kNone || !(has_option(args, at, "nx") || has_option(args, at, "xx")))
      return unknown_option(args[at]);
    condition = has_option(args, at, "nx") ? Condition::kIfAbsent : Condition::kIfPresent;
  }
  return put_one(args, store, condition, replaced, "json.set", out);
}

Result<void> merge_value(Args args, Store& store, std::string& out) {
  if (args.size() > 4) return unknown_option(args[4]);
  return put_one(args, store, Condition::kNone, merged, "json.merge", out);
}

// JSON.MSET key path json [key path json ...]
Result<void> set_values(Args args, Store& store, std::string& out) {
  if (args.size() % 3 != 1) return rejected("ERR wrong number of arguments for 'json.mset' command");
  Writes writes(store);
  bool are_all_set = true;
  for (size_t at = 1; at < args.size(); at += 3)
    are_all_set &= TRY(writes.put(args.subspan(at), Condition::kNone, replaced));
  TRY(writes.finish("json.mset"));
  if (are_all_set)
    put_ok(out);
  else
    put_null(out);
  return {};
}

// Of nested matches, only the outermost counts.
size_t count_outermost(const Matches& matches, bool counts_repeats, Meter& meter) {
  size_t count = 0;
  const Location* outer = nullptr;
  for (const Match* match : in_document_order({matches.data(), matches.size()}, meter)) {
    const bool is_inside = outer != nullptr && match->location.starts_with(*outer);
    if (!is_inside) outer = &match->location;
    if (!is_inside || (counts_repeats && match->location == *outer)) ++count;
  }
  return count;
}

// JSON.DEL key [path]. Removing the last member of the root deletes the key.
Result<void> erase_values(Args args, Store& store, std::string& out) {
  if (args.size() > 3) return rejected(kSyntaxError);
  const Path path = TRY(path_at(args, 2, store));
  const CollectionView chunks = TRY(chunks_of(store, args[1]));
  size_t count = chunks.bytes > 0 ? 1 : 0;
  if (count > 0 && !path.is_root()) {
    Editor editor(store, args[1], chunks);
    const Matches matches = TRY(matches_of(path, editor.document()));
    if (store.rules->redis_8_paths) TRY(check_removal(editor.document(), matches));
    editor.change({matches.data(), matches.size()}, [](size_t, Text) { return Text(); });
    count = count_outermost(matches, /*counts_repeats=*/false, store.meter);
    if (count > 0 && editor.document().size(editor.document().root()) > 0) {
      put_number(out, count);
      return finish(editor, store, args[1], "json.del");
    }
  }
  if (count > 0 && store.erase(args[1])) store.notify(EventClass::kModule, "json.del", args[1]);
  put_number(out, count);
  return {};
}

// JSON.CLEAR key [path]
Result<void> clear_values(Args args, Store& store, std::string& out) {
  if (args.size() > 3) return rejected(kSyntaxError);
  const Path path = TRY(path_at(args, 2, store));
  const CollectionView chunks = TRY(chunks_of(store, args[1]));
  if (chunks.bytes == 0) return rejected(kNoDocument);
  Editor editor(store, args[1], chunks);
  const auto cleared = [](Text value) -> Text {
    if (form_of(value) == Form::kNumber) return Number::of(value).real != 0 ? "0" : value;
    return form_of(value) == Form::kArray ? "[]" : form_of(value) == Form::kObject ? "{}" : value;
  };
  Matches matches = TRY(matches_of(path, editor.document()));
  const auto unchanged =
      std::ranges::remove_if(matches, [&](const Match& one) { return cleared(one.value) == one.value; });
  matches.erase(unchanged.begin(), unchanged.end());
  editor.change({matches.data(), matches.size()}, [&](size_t, Text value) { return cleared(value); });
  put_number(out, count_outermost(matches, /*counts_repeats=*/store.rules->redis_8_paths, store.meter));
  return matches.empty() ? Result<void>() : finish(editor, store, args[1], "json.clear");
}

Result<std::string> computed(Number a, Number b, bool multiplies, const Rules& rules) {
  if (__int128 result = 0; a.integer && b.integer) {
    const bool overflows = multiplies ? __builtin_mul_overflow(*a.integer, *b.integer, &result)
                                      : __builtin_add_overflow(*a.integer, *b.integer, &result);
    // Beyond the signed integers, Redis refuses or rounds.
    const bool is_too_large =
        rules.redis_8_paths ? std::max({*a.integer, *b.integer, result}) > INT64_MAX : result > UINT64_MAX;
    if (overflows || result < INT64_MIN || is_too_large) return rejected("ERR numeric overflow");
    return fmt::to_string(result);
  }
  const double result = multiplies ? a.real * b.real : a.real + b.real;
  if (!std::isfinite(result)) return rejected("ERR result is not a number");
  return text_of(result);
}

// JSON.NUMINCRBY key path number. The reply is JSON in RESP2, and a list of numbers in RESP3.
template <bool kMultiplies>
Result<void> compute(Args args, Store& store, std::string& out) {
  const Path path = TRY(path_at(args, 2, store));
  const std::string operand = TRY(parse_argument(args[3], store)).text;
  const Number given = Number::of(operand);
  const auto change = [&](Editor& editor, Text value, size_t, std::string& reply) -> Result<Text> {
    if (form_of(operand) != Form::kNumber) return rejected("ERR bad input number");
    reply = TRY(computed(Number::of(value), given, kMultiplies, *store.rules));
    return editor.keep({reply});
  };
  const std::vector<std::string> numbers = TRY(
      update(store, args[1], path,
             {Form::kNumber, kMultiplies ? "json.nummultby" : "json.numincrby", "does not contains a number", change}));
  std::string text;
  for (const std::string& number : numbers) {
    if (!path.is_old)
      text.append(text.empty() ? "" : ",").append(number.empty() ? "null" : number);
    else if (!number.empty())
      text = number;
  }
  put_versions(out);
  put_bulk(out, path.is_old ? text : "[" + text + "]");
  put_array(out, numbers.size());
  for (const std::string& number : numbers) {
    if (number.empty())
      put_null(out);
    else
      put_json_number(out, Number::of(number), *store.rules);
  }
  return {};
}

Result<void> toggle(Args args, Store& store, std::string& out) {
  const Path path = TRY(path_at(args, 2, store));
  const auto change = [&](Editor&, Text value, size_t, std::string& reply) -> Result<Text> {
    const Text other = value == "true" ? "false" : "true";
    if (path.is_old)
      put_bulk(reply, other);
    else
      put_integer(reply, other == "true" ? 1 : 0);
    return other;
  };
  put_updates(TRY(update(store, args[1], path, {Form::kBoolean, "json.toggle", "not a bool", change})), path, out);
  return {};
}

// JSON.STRAPPEND key [path] json
Result<void> append_to_strings(Args args, Store& store, std::string& out) {
  if (args.size() > 4) return rejected(kSyntaxError);
  const Path path = TRY(path_at(args.first(args.size() - 1), 2, store));
  const std::string suffix = TRY(parse_argument(args.back(), store)).text;
  const auto change = [&](Editor& editor, Text value, size_t, std::string& reply) -> Result<Text> {
    if (form_of(suffix) != Form::kString) return wrong_form("string");
    const Text longer = editor.keep({value.substr(0, value.size() - 1), Text(suffix).substr(1)});
    put_number(reply, Unquoted(longer, editor.document().charges()).view().size());
    return longer;
  };
  put_updates(TRY(update(store, args[1], path, {Form::kString, "json.strappend", "not a string", change})), path, out);
  return {};
}

// A path may select any number of values, and each has a reply.
constexpr CommandTraits kRepliesForMatches{.max_values = all_values, .find_version = version_for_path<>};
constexpr CommandTraits kHasPath{.find_version = version_for_path<>};
uint32_t version_of_mset(Args args) { return version_for_paths(args.subspan(2), 3); }
uint32_t version_of_strappend(Args args) { return version_for_path(args.first(args.size() - 1)); }
// clang-format off
constexpr CommandSpec kWriteRows[] = {
  {"json.clear", -2, kShrinksDocument, 1, 1, 1, "json", "2.0.0", "Empties arrays and objects of a document, and sets numbers to 0", replying<clear_values>, kHasPath},
  {"json.del", -2, kShrinksDocument, 1, 1, 1, "json", "1.0.0", "Removes values from a document", replying<erase_values>, kHasPath},
  {"json.forget", -2, kShrinksDocument, 1, 1, 1, "json", "1.0.0", "The same as JSON.DEL", replying<erase_values>, kHasPath},
  {"json.merge", -4, kGrowsDocument, 1, 1, 1, "json", "2.6.0", "Applies a JSON Merge Patch to values of a document", replying<merge_value>, kHasPath},
  {"json.mset", -4, kGrowsDocument, 1, -3, 3, "json", "2.6.0", "Sets values of several documents at once", replying<set_values>, {.find_version = version_of_mset}},
  {"json.numincrby", 4, kShrinksDocument | kLongReply, 1, 1, 1, "json", "1.0.0", "Adds to numbers in a document", replying<compute<false>>, kRepliesForMatches},
  {"json.nummultby", 4, kShrinksDocument | kLongReply, 1, 1, 1, "json", "1.0.0", "Multiplies numbers in a document", replying<compute<true>>, kRepliesForMatches},
  {"json.set", -4, kGrowsDocument, 1, 1, 1, "json", "1.0.0", "Sets a document, or values in it", replying<set_value>, kHasPath},
  {"json.strappend", -3, kGrowsDocument | kLongReply, 1, 1, 1, "json", "1.0.0", "Appends to strings in a document", replying<append_to_strings>, {.max_values = all_values, .find_version = version_of_strappend}},
  {"json.toggle", 3, kShrinksDocument | kLongReply, 1, 1, 1, "json", "2.0.0", "Negates booleans in a document", replying<toggle>, kRepliesForMatches},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::json

std::span<const mneme::kv::CommandSpec> mneme::kv::json_write_commands() { return json::kWriteRows; }
