#include "cmd/store/import/compare_parts.h"

#include <fmt/format.h>

#include <algorithm>

#include "cmd/common/messages.h"
#include "cmd/common/text_layout.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "core/kv/commands/score.h"
#include "core/kv/json/document.h"
#include "core/kv/rows/text.h"
#include "core/kv/state/held_time.h"

namespace mneme::cmd::importing {

namespace {

class PartComparer {
 public:
  PartComparer(Target& target, env::Clock& clock, uint32_t database, std::string_view key)
      : target_(target), clock_(clock), database_(database), key_(key) {}

  // These fail with kDifferent at the first difference.
  static constexpr ErrorCode kDifferent = ErrorCode::kCorrupt;
  Result<void> compare_part(const kv::dump::Contents& part);
  Result<void> compare_rest(const kv::dump::Contents& outline);

 private:
  using Texts = std::vector<std::string>;
  using Group = kv::dump::StreamContents::Group;

  static std::string id_text(kv::streams::EntryId id) { return fmt::format("{}-{}", id.ms, id.sequence); }
  static Result<void> expect(bool is_equal) {
    return is_equal ? Result<void>() : fail(kDifferent, "the values differ");
  }
  static void flatten(const protocol::Reply& reply, Texts& texts);
  static std::string_view field_of(const protocol::Reply& map, std::string_view name);

  // The key follows the words of `command`.
  Result<protocol::Reply> call(std::initializer_list<std::string_view> command, const Texts& arguments = {});
  Result<Texts> ask(std::string_view command, const Texts& arguments = {});
  Result<void> compare_scores(const kv::dump::Contents& part);
  Result<void> compare_fields(const kv::dump::Contents& part);
  Result<void> compare_entries(const kv::dump::Contents& part);
  Result<void> compare_pending(const Group& group);

  Target& target_;
  env::Clock& clock_;
  uint32_t database_;
  std::string_view key_;
  size_t seen_ = 0;  // bytes of a string, or elements
};

// A null reply adds no text, so the result then differs in length from what is expected.
void PartComparer::flatten(const protocol::Reply& reply, Texts& texts) {
  if (reply.kind == protocol::Reply::Kind::kBulk) texts.push_back(reply.text);
  if (reply.kind == protocol::Reply::Kind::kInteger) texts.push_back(std::to_string(reply.integer));
  for (const protocol::Reply& element : reply.elements) flatten(element, texts);
}

std::string_view PartComparer::field_of(const protocol::Reply& map, std::string_view name) {
  for (size_t at = 0; at + 1 < map.elements.size(); at += 2)
    if (map.elements[at].text == name) return map.elements[at + 1].text;
  return {};
}

Result<protocol::Reply> PartComparer::call(std::initializer_list<std::string_view> command, const Texts& arguments) {
  std::vector<std::string_view> words(command);
  words.push_back(key_);
  words.insert(words.end(), arguments.begin(), arguments.end());
  Commands commands;
  commands.add(words);
  protocol::Reply reply = std::move(TRY(target_.exchange(database_, commands))[0]);
  if (!is_error(reply)) return reply;
  const bool differs = reply.text.starts_with("WRONGTYPE") || reply.text.starts_with("NOGROUP");
  return fail(differs ? kDifferent : ErrorCode::kRefused, printable(reply.text, limits::kMaxReasonBytes));
}

Result<PartComparer::Texts> PartComparer::ask(std::string_view command, const Texts& arguments) {
  Texts texts;
  flatten(TRY(call({command}, arguments)), texts);
  return texts;
}

Result<void> PartComparer::compare_part(const kv::dump::Contents& part) {
  if (part.words.empty()) return {};
  log_progress(fmt::format("compared {} {} of a large key", grouped(seen_),
                           part.type == kv::Type::kString ? "bytes" : "elements"));
  const Texts words(part.words.begin(), part.words.end());
  const auto next_range = [this](size_t count) {
    seen_ += count;
    return Texts{std::to_string(seen_ - count), std::to_string(seen_ - 1)};
  };
  switch (part.type) {
    case kv::Type::kString:
      for (const std::string& chunk : words)
        if (!chunk.empty()) TRY(expect(TRY(ask("GETRANGE", next_range(chunk.size()))) == Texts{chunk}));
      return {};
    case kv::Type::kList: return expect(TRY(ask("LRANGE", next_range(words.size()))) == words);
    case kv::Type::kSet:
      seen_ += words.size();
      return expect(TRY(ask("SMISMEMBER", words)) == Texts(words.size(), "1"));
    case kv::Type::kSortedSet: return compare_scores(part);
    case kv::Type::kHash: return compare_fields(part);
    case kv::Type::kStream: return compare_entries(part);
    case kv::Type::kDocument: {
      const Texts ours = TRY(ask("JSON.GET"));
      kv::Meter unlimited;
      return expect(ours.size() == 1 && kv::json::Document(unlimited).equal(ours[0], words[0]));
    }
  }
  return {};
}

Result<void> PartComparer::compare_scores(const kv::dump::Contents& part) {
  seen_ += part.words.size();
  const Texts scores = TRY(ask("ZMSCORE", Texts(part.words.begin(), part.words.end())));
  return expect(std::ranges::equal(
      scores, part.scores, [](const std::string& ours, double theirs) { return kv::parse_score(ours) == theirs; }));
}

Result<void> PartComparer::compare_fields(const kv::dump::Contents& part) {
  Texts names;
  Texts values;
  for (size_t at = 0; at < part.words.size(); ++at) (at % 2 == 0 ? names : values).emplace_back(part.words[at]);
  seen_ += names.size();
  TRY(expect(TRY(ask("HMGET", names)) == values));
  names.insert(names.begin(), {"FIELDS", std::to_string(values.size())});
  const protocol::Reply times = TRY(call({"HPEXPIRETIME"}, names));
  for (size_t at = 0; at < times.elements.size(); ++at) {
    const int64_t ours_ms = kv::released_time(std::max<int64_t>(times.elements[at].integer, 0));  // 0: never
    const int64_t theirs_ms = at < part.deadlines.size() ? std::min(part.deadlines[at], limits::kMaxTimeMs) : 0;
    TRY(expect(std::abs(ours_ms - theirs_ms) <= kToleratedMs));
  }
  return {};
}

Result<void> PartComparer::compare_entries(const kv::dump::Contents& part) {
  const auto& entries = part.stream.entries;
  Texts expected;
  for (const auto& entry : entries) {
    expected.push_back(id_text(entry.id));
    for (const std::string_view word : part.words_of(entry)) expected.emplace_back(word);
  }
  seen_ += entries.size();
  return expect(TRY(ask("XRANGE", {expected.front(), "+", "COUNT", std::to_string(entries.size())})) == expected);
}

Result<void> PartComparer::compare_pending(const Group& group) {
  constexpr size_t kPendingAtOnce = 4096;
  constexpr size_t kTextsOfPending = 4;  // id, consumer, idle time, deliveries
  std::string from = "-";
  for (std::span rest(group.pending);;) {
    const std::span some = rest.first(std::min(rest.size(), kPendingAtOnce));
    rest = rest.subspan(some.size());
    const int64_t asked_ms = clock_.wall().ms;
    const Texts ours = TRY(ask("XPENDING", {std::string(group.name), from, "+", std::to_string(kPendingAtOnce)}));
    TRY(expect(ours.size() == kTextsOfPending * some.size()));
    for (size_t at = 0; const auto& pending : some) {
      TRY(expect(ours[at] == id_text(pending.id) && ours[at + 1] == group.consumers[pending.consumer].name &&
                 ours[at + 3] == std::to_string(pending.deliveries)));
      const int64_t replied_ms = pending.delivered_ms + parse_integer(ours[at + 2]).value_or(0);
      TRY(expect(replied_ms >= asked_ms - kToleratedMs && replied_ms <= clock_.wall().ms + kToleratedMs));
      at += kTextsOfPending;
    }
    if (some.size() < kPendingAtOnce) return {};
    from = "(" + id_text(some.back().id);
  }
}

Result<void> PartComparer::compare_rest(const kv::dump::Contents& outline) {
  if (outline.type == kv::Type::kDocument) return {};
  constexpr std::string_view kLengthOfType[] = {"STRLEN", "HLEN", "LLEN", "SCARD", "ZCARD", "XLEN"};
  TRY(expect(TRY(ask(kLengthOfType[static_cast<size_t>(outline.type)])) == Texts{std::to_string(seen_)}));
  if (outline.type != kv::Type::kStream) return {};
  const kv::dump::StreamContents& stream = outline.stream;
  const protocol::Reply info = TRY(call({"XINFO", "STREAM"}));
  TRY(expect(field_of(info, "last-generated-id") == id_text(stream.extent.last_id)));
  const protocol::Reply groups = TRY(call({"XINFO", "GROUPS"}));
  TRY(expect(groups.elements.size() == stream.groups.size()));
  for (const protocol::Reply& ours : groups.elements) {
    const auto theirs = std::ranges::find(stream.groups, field_of(ours, "name"), &Group::name);
    TRY(expect(theirs != stream.groups.end() &&
               field_of(ours, "last-delivered-id") == id_text(theirs->last_delivered)));
    TRY(compare_pending(*theirs));
  }
  return {};
}

}  // namespace

Result<bool> has_value_in_parts(Target& target, env::Clock& clock, uint32_t database, const DumpedKey& key) {
  PartComparer comparer(target, clock, database, key.name);
  const Result<kv::dump::Contents> outline =
      key.decode_in_parts([&](const kv::dump::Contents& part) { return comparer.compare_part(part); });
  const Result<void> compared = outline ? comparer.compare_rest(*outline) : std::unexpected(outline.error());
  if (compared) return true;
  const ErrorCode code = compared.error().code;
  // Any other error means that the values differ, or that Mneme cannot hold the source's value.
  if (code == ErrorCode::kRefused || code == ErrorCode::kUnavailable) return std::unexpected(compared.error());
  return false;
}

}  // namespace mneme::cmd::importing
