// The commands on the arrays of a document.
#include "core/kv/commands/collections.h"
#include "core/kv/commands/json/targets.h"
#include "core/kv/commands/rows.h"

namespace mneme::kv::json {

using namespace protocol;

namespace {

using ArrayChange = std::function<Result<Text>(Editor&, Text array, int64_t size, size_t depth, std::string& reply)>;

Result<void> update_arrays(Args args, Store& store, std::string_view event, bool moves_elements,
                           const ArrayChange& change, std::string& out) {
  const Path path = TRY(path_at(args, 2, store));
  const auto with_size = [&](Editor& editor, Text array, size_t depth, std::string& reply) {
    return change(editor, array, static_cast<int64_t>(editor.document().size(array)), depth, reply);
  };
  put_updates(TRY(update(store, args[1], path, {Form::kArray, event, "not an array", with_size, moves_elements})), path,
              out);
  return {};
}

Splice splice_of(int64_t begin, int64_t end, std::string_view elements = {}) {
  return {static_cast<size_t>(begin), static_cast<size_t>(end), elements};
}

// The nearest element to an index, which counts from the end if it is negative; 0 for an empty array.
int64_t nearest_index(int64_t index, int64_t size) {
  return std::max<int64_t>(index < 0 ? index + size : std::min(index, size - 1), 0);
}

// Without an index, appends.
Result<void> add_elements(Args args, Store& store, std::optional<int64_t> index, std::string& out) {
  std::vector<Parsed> elements;
  for (const std::string_view source : args.subspan(index ? 4 : 3))
    elements.push_back(TRY(parse_argument(source, store)));
  const auto change = [&](Editor& editor, Text array, int64_t size, size_t depth, std::string& reply) -> Result<Text> {
    const int64_t place = !index ? size : *index < 0 ? *index + size : *index;
    if (place < 0 || place > size) return rejected("ERR index out of bounds");
    Temporary memory(editor.document().charges());
    memory.add(2 * sizeof(Splice) * elements.size());
    editor.document().charges().spend(kWorkOfJsonMember * elements.size());
    std::vector<Splice> insertions;
    insertions.reserve(elements.size());
    for (const Parsed& element : elements) {
      if (depth + 1 + element.depth > limits::kMaxDocumentDepth) return too_deep();
      insertions.push_back(splice_of(place, place, editor.stored(element.text)));
    }
    put_integer(reply, size + std::ssize(elements));
    return editor.splice(array, insertions);
  };
  return update_arrays(args, store, index ? "json.arrinsert" : "json.arrappend", /*moves_elements=*/index.has_value(),
                       change, out);
}

// JSON.ARRAPPEND key path json [json ...]
Result<void> append_elements(Args args, Store& store, std::string& out) {
  return add_elements(args, store, std::nullopt, out);
}

// JSON.ARRINSERT key path index json [json ...]
Result<void> insert_elements(Args args, Store& store, std::string& out) {
  return add_elements(args, store, TRY(checked_integer(args[3])), out);
}

// JSON.ARRPOP key [path [index]]
Result<void> pop_elements(Args args, Store& store, std::string& out) {
  if (has_option(args, 2, "format", 1)) return rejected("ERR the option FORMAT is not supported");
  if (args.size() > 4) return rejected(kSyntaxError);
  const int64_t index = args.size() > 3 ? TRY(checked_integer(args[3])) : -1;
  const auto change = [&](Editor& editor, Text array, int64_t size, size_t, std::string& reply) -> Result<Text> {
    const int64_t place = nearest_index(index, size);
    const std::optional<Child> element = editor.document().child(array, static_cast<size_t>(place));
    if (element)
      put_bulk(reply, editor.document().printed(element->value));
    else
      put_null(reply);
    return element ? editor.splice(array, splice_of(place, place + 1)) : array;
  };
  return update_arrays(args, store, "json.arrpop", /*moves_elements=*/true, change, out);
}

// JSON.ARRTRIM key path start stop
Result<void> trim_arrays(Args args, Store& store, std::string& out) {
  const int64_t start = TRY(checked_integer(args[3]));
  const int64_t stop = TRY(checked_integer(args[4]));
  const auto change = [&](Editor& editor, Text array, int64_t size, size_t, std::string& reply) -> Result<Text> {
    const int64_t begin = start >= size ? size : nearest_index(start, size);
    const int64_t end = std::min(nearest_index(stop, size) + 1, size);
    put_integer(reply, std::max<int64_t>(end - begin, 0));
    if (begin >= end) return "[]";
    std::vector<Splice> cuts;
    if (begin > 0) cuts.push_back(splice_of(0, begin));
    if (end < size) cuts.push_back(splice_of(end, size));
    return editor.splice(array, cuts);
  };
  return update_arrays(args, store, "json.arrtrim", /*moves_elements=*/true, change, out);
}

// JSON.ARRINDEX key path json [start [stop]]. `stop` is excluded, and 0 stands for the end.
Result<void> find_element(Args args, Reading& reading, std::string& out) {
  if (args.size() > 6) return rejected("ERR wrong number of arguments for 'json.arrindex' command");
  const int64_t start = args.size() > 4 ? TRY(checked_integer(args[4])) : 0;
  const int64_t stop = args.size() > 5 ? TRY(checked_integer(args[5])) : 0;
  const std::string wanted = TRY(parse_argument(args[3], reading.store)).text;
  const bool is_integer = Number::of(wanted).integer.has_value();
  const auto integers =
      reading.store.rules->redis_8_paths ? Document::Integers::kDifferFromReals : Document::Integers::kEqualReals;
  const auto put = [&](const Document& document, Text array, std::string& reply) {
    const auto size = static_cast<int64_t>(document.size(array));
    const int64_t end = stop <= 0 ? size + stop : stop;
    int64_t found = -1;
    document.visit(array, static_cast<size_t>(nearest_index(start, size)), [&](const Child& element) {
      if (std::cmp_greater_equal(element.ordinal, end)) return Document::kNoMore;
      // RedisJSON tells 1 from 1.0 here.
      const bool has_same_sort =
          form_of(wanted) != Form::kNumber || is_integer == Number::of(element.value).integer.has_value();
      if (!has_same_sort || !document.equal(element.value, wanted, integers)) return element.ordinal + 1;
      found = static_cast<int64_t>(element.ordinal);
      return Document::kNoMore;
    });
    put_integer(reply, found);
  };
  if (!reading.head(args[1])) return rejected(kNoPath);
  return inspect(args.first(3), reading, {Form::kArray, put, kNoPath, wrong_form("array").error().message}, out);
}

constexpr CommandTraits kRepliesForArrays{.max_values = all_values, .find_version = version_for_path<>};
// clang-format off
constexpr CommandSpec kArrayRows[] = {
  {"json.arrappend", -4, kGrowsDocument | kLongReply, 1, 1, 1, "json", "1.0.0", "Appends values to arrays in a document", replying<append_elements>, kRepliesForArrays},
  {"json.arrindex", -4, kReadsDocument | kLongReply, 1, 1, 1, "json", "1.0.0", "Finds a value in arrays of a document", replying<find_element>, kRepliesForArrays},
  {"json.arrinsert", -5, kGrowsDocument | kLongReply, 1, 1, 1, "json", "1.0.0", "Inserts values into arrays of a document", replying<insert_elements>, kRepliesForArrays},
  {"json.arrpop", -2, kShrinksDocument | kLongReply | kPops, 1, 1, 1, "json", "1.0.0", "Removes and returns an element of arrays in a document", replying<pop_elements>, kRepliesForArrays},
  {"json.arrtrim", 5, kShrinksDocument | kLongReply, 1, 1, 1, "json", "1.0.0", "Keeps only a range of arrays in a document", replying<trim_arrays>, kRepliesForArrays},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::json

std::span<const mneme::kv::CommandSpec> mneme::kv::json_array_commands() { return json::kArrayRows; }
