// The commands that read any value of a document.
#include <set>

#include "core/kv/commands/collections.h"
#include "core/kv/commands/json/targets.h"
#include "core/kv/commands/rows.h"
#include "core/kv/costs/work.h"
#include "core/protocol/reply_reader.h"

namespace mneme::kv::json {

using namespace protocol;

namespace {

// Appends the first match, or with `is_list` an array of all matches. Returns false if the first match is wanted and
// there is none.
Result<bool> print_matches(const Document& document, const Path& path, bool is_list, std::string& text) {
  const Matches matches = TRY(matches_of(path, document));
  if (!is_list) {
    if (!matches.empty()) document.print(matches[0].value, text);
    return !matches.empty();
  }
  text += '[';
  for (const Match& match : matches) {
    if (&match != matches.data()) text += ',';
    document.print(match.value, text);
  }
  text += ']';
  return true;
}

Result<void> put_with_spacing(std::string_view text, const Spacing& spacing, Store& store, std::string& out) {
  Meter& meter = store.meter;
  meter.expect(kWorkOfSpacedByte * text.size());
  const size_t size = spaced_size(text, spacing, store.max_reply_bytes(), meter);
  meter.spend(0, kWorkOfSpacedByte * size);
  meter.charge(kWorkOfSpacedByte * size);
  if (size > store.max_reply_bytes()) {
    meter.charge(2 * store.max_reply_bytes());  // The same charge as in too_long().
    return rejected(kReplyTooLong);
  }
  meter.expect(kWorkOfSpacedByte * size);
  charges_of(store).reserve(size);
  put_bulk(out, spaced(text, spacing, size, meter));
  return {};
}

// Prints an object with a member for each path. The caller has been charged for parsing the paths, but has not kept the
// results.
Result<void> print_paths(const Document& document, Args paths, bool are_lists, const Rules& rules, std::string& text) {
  std::set<std::string_view> named;
  for (const std::string_view name : paths) {
    if (!named.insert(name).second) continue;
    document.charges().reserve(bytes_of_replying(name.size()));
    const Path path = TRY(parse_path(name, rules));
    document.meter().spend_aside((kWorkOfPathByte + kWorkOfPathTree) * name.size());
    text.append(text.empty() ? "{" : ",").append(quoted(name)) += ':';
    if (!TRY(print_matches(document, path, are_lists, text))) return rejected(kNoPath);
  }
  text += '}';
  return {};
}

// JSON.GET key [INDENT text] [NEWLINE text] [SPACE text] [path ...]
Result<void> get_values(Args args, Reading& reading, std::string& out) {
  Store& store = reading.store;
  charges_of(store).reserve(kBytesOfMember * args.size());
  reserve_path(std::ranges::max(args.subspan(1), {}, &std::string_view::size).size(), store);
  Spacing spacing;
  std::vector<std::string_view> paths;
  Path only{.is_old = true, .rules = store.rules};  // The parsed path, unless there are several.
  bool are_lists = false;
  for (size_t at = 2; at < args.size(); ++at) {
    std::string_view* const option = has_option(args, at, "indent")    ? &spacing.indent
                                     : has_option(args, at, "newline") ? &spacing.newline
                                     : has_option(args, at, "space")   ? &spacing.space
                                                                       : nullptr;
    if (has_option(args, at, "format", 1)) return rejected("ERR the option FORMAT is not supported");
    if (option != nullptr && ++at == args.size()) return rejected(kSyntaxError);
    if (option != nullptr) {
      *option = args[at];
    } else if (!has_option(args, at, "noescape")) {
      only = Path();
      Path path = TRY(read_path(args[at], store));
      are_lists |= !path.is_old;
      if (paths.empty()) only = std::move(path);
      paths.push_back(args[at]);
    }
  }
  const CollectionView chunks = TRY(chunks_of(reading, args[1]));
  if (chunks.bytes == 0) {
    put_null(out);
    return {};
  }
  const Document document(chunks, store.meter, *store.rules);
  std::string text;
  if (paths.size() > 1)
    TRY(print_paths(document, paths, are_lists, *store.rules, text));
  else if (!TRY(print_matches(document, only, are_lists, text)))
    return rejected(kNoPath);
  if (!spacing.is_compact()) return put_with_spacing(text, spacing, store, out);
  put_bulk(out, text);
  return {};
}

// JSON.MGET key [key ...] path
Result<void> get_of_keys(Args args, Reading& reading, std::string& out) {
  const Path path = TRY(path_at(args, args.size() - 1, reading.store));
  const ReplyBound bound(reading, out);
  put_array(out, args.size() - 2);
  for (const std::string_view key : args.subspan(1, args.size() - 2)) {
    const CollectionView chunks = reading.collection(key, Type::kDocument).value_or(CollectionView());
    std::string text;
    const Document document(chunks, reading.store.meter, *reading.store.rules);
    if (chunks.bytes > 0 && TRY(print_matches(document, path, !path.is_old, text)))
      put_bulk(out, text);
    else
      put_null(out);
    TRY(check_reply_size(out, bound));
  }
  return {};
}

std::string_view type_of_value(Text value) {
  constexpr std::string_view kNames[] = {"null", "boolean", "number", "string", "array", "object"};
  const bool is_integer = form_of(value) == Form::kNumber && Number::of(value).integer;
  return is_integer ? "integer" : kNames[static_cast<size_t>(form_of(value))];
}

using PutValue = std::function<Result<void>(const Document& document, Text value, std::string& out)>;

// COMMAND key [path]. Replies with a list of all matches, or with the first match of an old path (Path::is_old).
// Returns false and appends nothing if the key does not exist, or if an old path has no match.
Result<bool> put_any(Args args, Reading& reading, const PutValue& put, std::string& out) {
  const Path path = TRY(path_at(args, 2, reading.store));
  const CollectionView chunks = TRY(chunks_of(reading, args[1]));
  if (chunks.bytes == 0) return false;
  const Document document(chunks, reading.store.meter, *reading.store.rules);
  Matches matches = TRY(matches_of(path, document));
  if (path.is_old && matches.empty()) return false;
  if (path.is_old)
    matches.resize(1);
  else
    put_array(out, matches.size());
  const ReplyBound bound(reading, out);
  for (const Match& match : matches) {
    document.charges().spend(kWorkOfVisit);
    TRY(put(document, match.value, out));
    TRY(check_reply_size(out, bound));
  }
  return true;
}

Result<void> get_types(Args args, Reading& reading, std::string& out) {
  const PutValue put = [](const Document&, Text value, std::string& reply) -> Result<void> {
    put_bulk(reply, type_of_value(value));
    return {};
  };
  std::string reply;
  if (!TRY(put_any(args, reading, put, reply))) put_null(reply);
  put_versions(out);
  out += reply;
  put_array(out, 1);
  out += reply;
  return {};
}

void put_name(const Document& document, Text name, std::string& out) {
  constexpr size_t kFramingBytes = 8;
  document.charges().reserve(2 * (kFramingBytes + name.size()));
  put_bulk(out, Unquoted(name, document.charges()).view());
}

Result<void> put_as_resp(const Document& document, Text value, const Rules& rules, std::string& out, size_t depth) {
  constexpr size_t kMaxDepth = kMaxReplyDepth - 4;  // a transaction and a list of matches surround it
  const Form form = form_of(value);
  document.meter().reserve(kBytesOfMember + (form == Form::kString ? bytes_of_replying(value.size()) : 0));
  document.charges().spend(kWorkOfVisit + (form < Form::kArray ? value.size() : 0));
  if (form == Form::kNull) put_null(out);
  if (form == Form::kBoolean) put_simple(out, value == "true" ? "true" : "false");
  if (form == Form::kString) put_bulk(out, Unquoted(value, document.charges()).view());
  if (form == Form::kNumber) put_json_number(out, Number::of(value), rules);
  if (form < Form::kArray) return {};
  if (depth == kMaxDepth) return rejected(fmt::format("ERR JSON.RESP shows at most {} levels; use JSON.GET", depth));
  const size_t begin = out.size();
  size_t count = 1;
  put_simple(out, form == Form::kObject ? "{" : "[");
  Result<void> outcome;
  document.for_each(value, [&](const Child& child) {
    if (form == Form::kObject) put_name(document, child.name, out);
    if (outcome) outcome = put_as_resp(document, child.value, rules, out, depth + 1);
    count += form == Form::kObject ? 2 : 1;
  });
  insert_header(out, begin, put_array, count);
  return outcome;
}

Result<void> get_as_resp(Args args, Reading& reading, std::string& out) {
  const PutValue put = [&](const Document& document, Text value, std::string& reply) {
    return put_as_resp(document, value, *reading.store.rules, reply, 0);
  };
  if (TRY(put_any(args, reading, put, out))) return {};
  if (reading.head(args[1])) return rejected(kNoPath);
  put_null(out);
  return {};
}

// JSON.DEBUG MEMORY key [path]
Result<void> get_sizes(Args args, Reading& reading, std::string& out) {
  const PutValue put = [](const Document& document, Text value, std::string& reply) -> Result<void> {
    put_number(reply, document.printed(value).size());
    return {};
  };
  if (TRY(put_any(args.subspan(1), reading, put, out))) return {};
  if (reading.head(args[2])) return rejected(kNoPath);
  const bool is_old_path = TRY(path_at(args, 3, reading.store)).is_old;
  if (is_old_path)
    put_integer(out, 0);
  else
    put_array(out, 0);
  return {};
}

void put_size(const Document& document, Text container, std::string& out) { put_number(out, document.size(container)); }

Result<void> get_string_lengths(Args args, Reading& reading, std::string& out) {
  const auto put = [](const Document& document, Text string, std::string& reply) {
    put_number(reply, Unquoted(string, document.charges()).view().size());
  };
  return inspect(args, reading, {Form::kString, put, kNoPath, wrong_form("string").error().message}, out);
}

Result<void> get_array_lengths(Args args, Reading& reading, std::string& out) {
  return inspect(args, reading, {Form::kArray, put_size, kNoPath, no_path_or("not an array").error().message}, out);
}

Result<void> get_object_lengths(Args args, Reading& reading, std::string& out) {
  return inspect(args, reading, {Form::kObject, put_size, "", wrong_form("object").error().message}, out);
}

Result<void> get_names(Args args, Reading& reading, std::string& out) {
  const auto put = [](const Document& document, Text object, std::string& reply) {
    const size_t begin = reply.size();
    size_t count = 0;
    document.for_each(object, [&](const Child& member) {
      put_name(document, member.name, reply);
      ++count;
    });
    insert_header(reply, begin, put_array, count);
  };
  return inspect(args, reading, {Form::kObject, put, "", no_path_or("not an object").error().message}, out);
}

constexpr CommandFlags kShows = kReadsDocument | kLongReply;
template <uint32_t (*kFindVersion)(Args) = version_for_path<>>
constexpr CommandTraits kShowsMatches{.max_values = all_values, .find_version = kFindVersion};
uint32_t version_of_get(Args args) { return version_for_paths(args.subspan(2)); }
uint32_t version_of_mget(Args args) { return version_for_paths(args.last(1)); }
// clang-format off
constexpr CommandSpec kReadRows[] = {
  {"json.arrlen", -2, kShows, 1, 1, 1, "json", "1.0.0", "Returns the lengths of arrays in a document", replying<get_array_lengths>, kShowsMatches<>},
  {"json.debug", -2, kLocal | kContainer | kVersion6, 0, 0, 0, "json", "1.0.0", "Commands that describe how a document is kept"},
  {"json.debug|help", 2, kAnywhere | kVersion6, 0, 0, 0, "json", "1.0.0", "Lists the sub-commands", list_subcommands},
  {"json.debug|memory", -3, kShows, 2, 2, 1, "json", "1.0.0", "Returns the bytes of values in a document", replying<get_sizes>, kShowsMatches<version_for_path<3>>},
  {"json.get", -2, kShows, 1, 1, 1, "json", "1.0.0", "Returns values of a document as JSON", replying<get_values>, kShowsMatches<version_of_get>},
  {"json.mget", -3, kShows, 1, -2, 1, "json", "1.0.0", "Returns the values at one path of several documents", replying<get_of_keys>, kShowsMatches<version_of_mget>},
  {"json.objkeys", -2, kShows, 1, 1, 1, "json", "1.0.0", "Returns the names in objects of a document", replying<get_names>, kShowsMatches<>},
  {"json.objlen", -2, kShows, 1, 1, 1, "json", "1.0.0", "Counts the members of objects in a document", replying<get_object_lengths>, kShowsMatches<>},
  {"json.resp", -2, kShows, 1, 1, 1, "json", "1.0.0", "Returns values of a document as nested arrays", replying<get_as_resp>, kShowsMatches<>},
  {"json.strlen", -2, kShows, 1, 1, 1, "json", "1.0.0", "Returns the bytes of strings in a document", replying<get_string_lengths>, kShowsMatches<>},
  {"json.type", -2, kShows, 1, 1, 1, "json", "1.0.0", "Returns the types of values in a document", replying<get_types>, kShowsMatches<>},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::json

std::span<const mneme::kv::CommandSpec> mneme::kv::json_read_commands() { return json::kReadRows; }
