#include "core/kv/commands/json/targets.h"

#include "core/kv/work.h"

namespace mneme::kv::json {

std::unexpected<Error> no_path_or(std::string_view flaw) { return rejected(fmt::format("{} or {}", kNoPath, flaw)); }

std::unexpected<Error> wrong_form(std::string_view expected) {
  return rejected(fmt::format("WRONGTYPE wrong type of path value - expected {}", expected));
}

void put_json_number(std::string& out, const Number& number) {
  if (number.integer && *number.integer <= INT64_MAX)
    return protocol::put_integer(out, static_cast<int64_t>(*number.integer));
  protocol::put_double(out, fmt::format("{}", number.real));
}

Result<Path> path_at(Args args, size_t at, Meter& meter) {
  if (at >= args.size()) return Path{.is_old = true};
  meter.spend(kWorkOfPathByte * args[at].size());
  meter.check();
  return parse_path(args[at]);
}

Result<Parsed> parse_argument(std::string_view source, Meter& meter) {
  meter.expect(kWorkOfParsedByte * source.size());
  meter.spend(kWorkOfParsedByte * source.size());
  meter.reserve(source.size());
  meter.check();
  return parse(source);
}

Result<void> inspect(Args args, Reading& reading, const Inspection& how, std::string& out) {
  const Path path = TRY(path_at(args, 2, reading.store.meter));
  const CollectionView pieces = TRY(pieces_of(reading, args[1]));
  if (pieces.bytes == 0) {
    if (!path.is_old) return rejected(kNoDocument);
    protocol::put_null(out);
    return {};
  }
  const Document document(pieces, reading.store.meter);
  Matches matches = select(path, document);
  if (path.is_old) {
    if (matches.empty() && !how.if_absent.empty()) return rejected(how.if_absent);
    if (!matches.empty() && form_of(matches[0].value) != how.form) return rejected(how.if_other);
    matches.resize(1);
  } else {
    protocol::put_array(out, matches.size());
  }
  const ReplyBound bound(reading, out);
  for (const Match& match : matches) {
    form_of(match.value) == how.form ? how.put(document, match.value, out) : protocol::put_null(out);
    TRY(check_reply_size(out, bound));
  }
  return {};
}

Result<std::vector<std::string>> update(Store& store, std::string_view key, const Path& path, const Update& how) {
  const CollectionView pieces = TRY(pieces_of(store, key));
  if (pieces.bytes == 0) return rejected(kNoDocument);
  Editor editor(store, key, pieces);
  const Matches matches = select(path, editor.document());
  std::vector<std::string> replies(matches.size());
  size_t reply_bytes = 0;
  Result<void> outcome;
  editor.change({matches.data(), matches.size()}, [&](size_t match, Text value) {
    if (!outcome || form_of(value) != how.form) return value;
    const Result<Text> changed = how.change(editor, value, matches[match].location.size(), replies[match]);
    reply_bytes += replies[match].size();
    if (!changed) outcome = std::unexpected(changed.error());
    return changed.value_or(value);
  });
  TRY(outcome);
  // The reply has each number twice at most, and a null for each other match.
  if (2 * reply_bytes + kBytesOfMember + 8 * matches.size() > store.max_reply_bytes()) return rejected(kReplyTooLong);
  if (reply_bytes > 0)
    TRY(finish(editor, store, key, how.event));
  else if (path.is_old)
    return no_path_or(how.flaw);
  return replies;
}

void put_updates(std::span<const std::string> replies, const Path& path, std::string& out) {
  if (path.is_old) {
    out += *std::find_if_not(replies.rbegin(), replies.rend(), [](const std::string& one) { return one.empty(); });
    return;
  }
  protocol::put_array(out, replies.size());
  for (const std::string& reply : replies) reply.empty() ? protocol::put_null(out) : void(out += reply);
}

Result<void> finish(Editor& editor, Store& store, std::string_view key, std::string_view event) {
  TRY(editor.check_size());
  editor.commit();
  store.notify(EventClass::kModule, event, key);
  return {};
}

}  // namespace mneme::kv::json
