#include "cmd/store/import/replayer.h"

#include <fmt/format.h>

#include <random>
#include <sstream>

#include "cmd/store/import/held_times.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "core/kv/errors.h"
#include "core/kv/text.h"

namespace mneme::cmd::importing {

using protocol::Reply;

namespace {

// Well within the limits of a loan.
constexpr size_t kWritesOfBatch = 4096;
constexpr uint64_t kBytesOfBatch = limits::kMiB;

std::vector<std::string_view> views_of(const std::vector<std::string>& words) { return {words.begin(), words.end()}; }

}  // namespace

bool is_no_write(std::string_view name) {
  constexpr std::string_view kNames[] = {"multi",    "exec",    "select",   "ping",
                                         "replconf", "publish", "spublish", "script"};
  return std::ranges::any_of(kNames, [&](std::string_view one) { return equals_ignoring_case(name, one); });
}

Replayer::Replayer(Target& target, Account& account, const std::string& part)
    : target_(target),
      account_(account),
      marker_(fmt::format("{}position{}", kMarkerPrefix, part)),
      is_part_(!part.empty()),
      serial_(uint64_t{std::random_device()()} << 32) {}

// A batch of the earlier import may still be on its way.
Result<void> Replayer::take_over() {
  for (int attempts = 1;; ++attempts) {
    marked_ = TRY(target_.call(kMarkerDatabase, {"GET", marker_})).text;
    position_ = {};
    uint64_t serial = 0;
    uint64_t gaps = 0;
    std::istringstream(marked_) >> serial >> position_.offset >> position_.database >> gaps >> position_.history;
    if (position_.history.empty()) return {};
    account_.earlier_gaps += gaps - std::min(gaps, account_.gaps());
    Result<void> taken = mark(position_);
    if (taken || taken.error().code != ErrorCode::kBusy || attempts == 3) return taken;
  }
}

Result<bool> Replayer::replay_batch(backup::rdb::ByteStream& in, const std::function<bool()>& is_waiting) {
  std::vector<Write> writes;
  Position end = position_;
  const uint64_t begin = in.offset();
  bool is_in_transaction = false;
  // A transaction of the source stays whole, unless it is very long.
  const auto has_room = [&](size_t batches) {
    return writes.size() < batches * kWritesOfBatch && in.offset() - begin < batches * kBytesOfBatch;
  };
  do {
    std::vector<std::string> words = TRY(backup::rdb::read_command(in));
    end.offset = position_.offset + static_cast<int64_t>(in.offset() - begin);
    if (words.empty()) continue;
    is_in_transaction =
        is_in_transaction ? !equals_ignoring_case(words[0], "exec") : equals_ignoring_case(words[0], "multi");
    TRY(add(std::move(words), end, writes));
  } while (is_in_transaction ? has_room(8) : has_room(1) && (in.has_buffered() || is_waiting()));
  TRY(apply(writes, end));
  account_.writes += writes.size();
  return std::ranges::any_of(writes,
                             [](const Write& one) { return one.spec->name != "del" && one.spec->name != "unlink"; });
}

Result<void> Replayer::add(std::vector<std::string> words, Position& position, std::vector<Write>& writes) {
  if (equals_ignoring_case(words[0], "select"))
    position.database = TRY(checked_database(static_cast<uint64_t>(kv::parse_integer(words.back()).value_or(-1))));
  if (is_no_write(words[0])) return {};
  std::string error;
  const kv::CommandSpec* spec = kv::store_commands().find(words[0]);
  if (spec == nullptr || spec->is(kv::kContainer)) spec = kv::store_commands().check(views_of(words), error);
  if (spec == nullptr) {
    account_.refused_writes.add(
        {position.database, words.size() > 1 ? words[1] : "", "Mneme lacks the command " + printable(words[0], 64)});
    return {};
  }
  // The streams of several masters have no common order.
  if (is_part_ && (spec->name.starts_with("flush") || spec->name == "restore-asking"))
    return fail(ErrorCode::kRefused,
                "a master of the source is flushed or gets a slot, which an import cannot follow; send FLUSHALL to the "
                "cluster, and begin again");
  // An empty cluster may have libraries.
  if (spec->name == "function|load" && words.size() == 3) words.insert(words.begin() + 2, "REPLACE");
  hold_time(words);
  writes.push_back({spec, std::move(words), position});
  return {};
}

// Halves a batch that the cluster refuses as a whole.
Result<void> Replayer::apply(std::span<const Write> writes, const Position& end) {
  if (std::ranges::none_of(writes, [](const Write& one) { return one.spec->is(kv::kAllKeys); })) {
    Result<void> committed = commit(writes, &end);
    if (committed || committed.error().code != ErrorCode::kRefused || writes.empty()) return committed;
  }
  if (writes.size() == 1) return apply_alone(writes[0], end);
  const size_t half = writes.size() / 2;
  TRY(apply(writes.first(half), writes[half - 1].after));
  return apply(writes.subspan(half), end);
}

Result<void> Replayer::apply_alone(const Write& write, const Position& end) {
  const uint32_t database = write.after.database;
  // Each master of a cluster sends the same change, so all but the first may be refused.
  if (is_part_ && write.spec->name.starts_with("function")) {
    Commands command;
    command.add(views_of(write.words));
    TRY(target_.exchange(database, command));
    return mark(end);
  }
  TRY(remove_marker());
  const auto refusals =
      target_.execute(database, 1, [&](size_t /*unit*/, Commands& out) { out.add(views_of(write.words)); });
  if (!refusals && refusals.error().code != ErrorCode::kRefused) return std::unexpected(refusals.error());
  if (const std::string& reason = refusals ? refusals->front() : refusals.error().message; !reason.empty())
    note_refusal(write, reason);
  return mark(end);
}

void Replayer::note_refusal(const Write& write, std::string_view reason) {
  account_.refused_writes.add({write.after.database, write.words.size() > 1 ? write.words[1] : "",
                               fmt::format("{}: {}", write.words[0], reason)});
}

// Without `end`, removes the marker. kRefused: no effect.
Result<void> Replayer::commit(std::span<const Write> writes, const Position* end) {
  const uint64_t gaps = account_.gaps();
  const std::string marked =
      end == nullptr ? "" : fmt::format("{} {} {} {} {}", ++serial_, end->offset, end->database, gaps, end->history);
  TRY(target_.with_node(kMarkerDatabase, [&](Pipeline& node) { return attempt(node, writes, marked); }));
  marked_ = marked;
  position_ = end != nullptr ? *end : Position();
  return !writes.empty() && account_.gaps() != gaps ? mark(position_) : Result<void>();
}

Result<void> Replayer::attempt(Pipeline& node, std::span<const Write> writes, const std::string& marked) {
  TRY(node.call({"WATCH", marker_}));
  if (const std::string found = TRY(node.call({"GET", marker_})).text; found != marked_) {
    TRY(node.call({"UNWATCH"}));
    if (found == marked) return {};
    return fail(ErrorCode::kBusy, "another import writes to this cluster, or the cluster was flushed");
  }
  Commands commands;
  std::vector<size_t> places;  // of the writes, in the reply to EXEC
  auto select = [&, selected = kMarkerDatabase](uint32_t database) mutable {
    if (std::exchange(selected, database) != database) commands.add({"SELECT", std::to_string(database)});
  };
  commands.add({"MULTI"});
  for (const Write& write : writes) {
    select(write.after.database);
    places.push_back(commands.count - 1);
    commands.add(views_of(write.words));
  }
  select(kMarkerDatabase);
  marked.empty() ? commands.add({"DEL", marker_}) : commands.add({"SET", marker_, marked});
  commands.add({"EXEC"});
  const std::vector<Reply> replies = TRY(node.exchange(commands));
  TRY(node.check_available(replies));
  if (const auto error = std::ranges::find_if(replies, is_error); error != replies.end())
    return node.refusal(error->text);
  const std::vector<Reply>& results = replies.back().elements;
  if (results.size() != commands.count - 2)
    return fail(ErrorCode::kUnavailable, "the position of the import keeps changing");
  if (is_error(results.back())) return node.refusal(results.back().text);
  for (size_t at = 0; const Write& write : writes)
    if (const Reply& result = results[places[at++]]; is_error(result) && result.text != kv::kReplyDropped)
      note_refusal(write, result.text);
  return {};
}

}  // namespace mneme::cmd::importing
