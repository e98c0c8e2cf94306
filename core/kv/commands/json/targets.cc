#include "core/kv/commands/json/targets.h"

#include "core/kv/commands/json/redis_order.h"
#include "core/kv/commands/score.h"
#include "core/kv/costs/work.h"

namespace mneme::kv::json {

std::unexpected<Error> no_path_or(std::string_view defect) {
  return rejected(fmt::format("{} or {}", kNoPath, defect));
}

std::unexpected<Error> wrong_form(std::string_view expected) {
  return rejected(fmt::format("WRONGTYPE wrong type of path value - expected {}", expected));
}

void put_json_number(std::string& out, const Number& number, const Rules& rules) {
  if (number.integer && *number.integer <= INT64_MAX)
    return protocol::put_integer(out, static_cast<int64_t>(*number.integer));
  if (rules.redis_8_paths) return protocol::put_double(out, ScoreText(number.real));
  protocol::put_double(out, fmt::format("{}", number.real));
}

Result<Path> path_at(Args args, size_t at, Store& store) {
  if (at >= args.size()) return Path{.is_old = true, .rules = store.rules};
  reserve_path(args[at].size(), store);
  return read_path(args[at], store);
}

void reserve_path(size_t bytes, Store& store) {
  charges_of(store).reserve(kBytesOfPathByte * std::min(bytes, limits::kMaxPathBytes));
}

Result<Path> read_path(std::string_view text, Store& store) {
  // A path that is too long is refused unread, so it costs nothing.
  if (store.rules->full_charges && text.size() > limits::kMaxPathBytes) return parse_path(text, *store.rules);
  store.meter.spend(kWorkOfPathByte * text.size());
  store.meter.check();
  charges_of(store).spend(kWorkOfPathTree * text.size());
  return parse_path(text, *store.rules);
}

Result<Matches> matches_of(const Path& path, const Document& document) try {
  return select(path, document);
} catch (const UnsupportedSelection& stop) {
  return std::unexpected(stop.error);
}

Result<Parsed> parse_argument(std::string_view source, Store& store) {
  Charges charges = charges_of(store);
  charges.reserve(kBytesOfMember);
  store.meter.prepay(kWorkOfParsedByte * source.size());
  store.meter.reserve(source.size());
  store.meter.check();
  return parse(source, charges);
}

Result<void> inspect(Args args, Reading& reading, const Inspection& how, std::string& out) {
  const Path path = TRY(path_at(args, 2, reading.store));
  const CollectionView chunks = TRY(chunks_of(reading, args[1]));
  if (chunks.bytes == 0) {
    if (!path.is_old) return rejected(kNoDocument);
    protocol::put_null(out);
    return {};
  }
  const Document document(chunks, reading.store.meter, *reading.store.rules);
  Matches matches = TRY(matches_of(path, document));
  if (path.is_old) {
    if (matches.empty() && !how.if_absent.empty()) return rejected(how.if_absent);
    if (!matches.empty() && form_of(matches[0].value) != how.form) return rejected(how.if_other);
    matches.resize(1);
  } else {
    protocol::put_array(out, matches.size());
  }
  const ReplyBound bound(reading, out);
  for (const Match& match : matches) {
    document.charges().spend(kWorkOfVisit);
    if (form_of(match.value) == how.form)
      how.put(document, match.value, out);
    else
      protocol::put_null(out);
    TRY(check_reply_size(out, bound));
  }
  return {};
}

Result<std::vector<std::string>> update(Store& store, std::string_view key, const Path& path, const Update& how) {
  const CollectionView chunks = TRY(chunks_of(store, key));
  if (chunks.bytes == 0) return rejected(kNoDocument);
  Editor editor(store, key, chunks);
  const Matches matches = TRY(matches_of(path, editor.document()));
  const bool is_as_in_redis = store.rules->redis_8_paths;
  const std::optional<size_t> answered = is_as_in_redis && path.is_old && how.moves_elements
                                             ? last_changed_array(editor.document(), matches)
                                             : std::nullopt;
  constexpr size_t kBytesOfUpdate = 16;  // the price of a match covers the rest of its reply
  editor.document().charges().reserve(kBytesOfUpdate * matches.size());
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
  if (reply_bytes == 0 && path.is_old) return no_path_or(how.defect);
  // JSON.ARRPOP replies with a null for an empty array.
  const auto shows_change = [](const std::string& reply) { return !reply.empty() && !reply.starts_with('_'); };
  if (is_as_in_redis && !path.is_old ? std::ranges::any_of(replies, shows_change) : reply_bytes > 0)
    TRY(finish(editor, store, key, how.event));
  if (answered) replies.resize(*answered + 1);
  return replies;
}

void put_updates(std::span<const std::string> replies, const Path& path, std::string& out) {
  if (path.is_old) {
    out += *std::find_if_not(replies.rbegin(), replies.rend(), [](const std::string& one) { return one.empty(); });
    return;
  }
  protocol::put_array(out, replies.size());
  for (const std::string& reply : replies) {
    if (reply.empty())
      protocol::put_null(out);
    else
      out += reply;
  }
}

Result<void> finish(Editor& editor, Store& store, std::string_view key, std::string_view event) {
  TRY(editor.check_size());
  editor.commit();
  store.notify(EventClass::kModule, event, key);
  return {};
}

}  // namespace mneme::kv::json
