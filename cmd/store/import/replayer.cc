#include "cmd/store/import/replayer.h"

#include <fmt/format.h>

#include <random>
#include <ranges>

#include "cmd/store/import/page.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "core/kv/replies/errors.h"
#include "core/kv/rows/text.h"

namespace mneme::cmd::importing {

using protocol::Reply;

namespace {

// Well within the limits of a cross-shard transaction.
constexpr size_t kWritesOfBatch = 4096;
constexpr uint64_t kBytesOfBatch = limits::kMiB;

Account::Defect defect_of(const Write& write, std::string_view reason) {
  const std::vector<Write::Key> keys = write.keys();
  const auto written = std::ranges::find_if(keys, &Write::Key::is_written);
  return {write.database,
          written != keys.end()    ? written->key.name
          : write.words.size() > 1 ? write.words[1]
                                   : "",
          fmt::format("{}: {}", printable(write.words[0], 64), reason)};
}

}  // namespace

std::unexpected<Error> slots_have_moved() {
  return fail(kLostTrack,
              "slots of the source move to another master, which an import cannot follow; when they have moved, send "
              "FLUSHALL to the cluster, and begin again");
}

void note_defects(const Write& write, Account& account) {
  if (!write.refusal.empty())
    account.refused_writes.add(defect_of(write, write.refusal));
  else if (write.is_ambiguous())
    account.inexact.add_once(
        defect_of(write, "its ties or rounding depend on the server; a file after BGREWRITEAOF has the exact result"));
}

Replayer::Replayer(Target& target, Account& account, const std::string& part)
    : target_(target),
      account_(account),
      marker_(fmt::format("{}{}", kMarkerPrefix, part)),
      is_part_(!part.empty()),
      serial_(uint64_t{std::random_device()()} << 32) {}

// A batch of the earlier import may still be on its way.
Result<void> Replayer::take_over() {
  for (int attempts = 1;; ++attempts) {
    marked_ = TRY(target_.call(kMarkerDatabase, {"GET", marker_})).text;
    Marker marker = Marker::decode(marked_);
    position_ = marker.position;
    if (position_.history.empty()) return {};
    account_.earlier_gaps += marker.gaps - std::min(marker.gaps, account_.gaps());
    account_.has_held_fields |= marker.has_held_fields;
    if (peers_.empty()) peers_ = marker.peers;
    account_.users.merge(marker.users);
    for (const KeyName& key : stale_.names()) stale_.add(key);  // a new master may lack what was fetched
    for (const KeyName& key : marker.stale) stale_.add(key);
    Result<void> taken = mark(position_);
    if (taken || taken.error().code != ErrorCode::kBusy || attempts == 3) return taken;
  }
}

// If the import dies before it has judged the replies to the `unjudged` writes, the next one fetches their documents.
std::string Replayer::marker_at(const Position& position, std::span<const Write> unjudged) const {
  Marker marker{serial_,        position, account_.gaps(), account_.has_held_fields,
                account_.users, peers_,   stale_.names(),  account_.lacks_default_rules};
  if (live_ == nullptr) return marker.encode();
  marker.stale.append_range(doubted_expiries_);
  for (const Write& write : unjudged)
    if (write.document.has_checks())
      for (const Write::Key& written : write.keys()) marker.stale.push_back(written.key);
  return marker.encode();
}

Result<void> Replayer::save() { return marker_at(position_) == marked_ ? Result<void>() : mark(position_); }

void Replayer::give_up_stale(const std::string& reason) {
  for (const auto& [database, name] : std::exchange(stale_, {}).names())
    account_.refused_writes.add_once({database, name, reason});
}

Result<bool> Replayer::replay_batch(backup::rdb::ByteStream& in, const LiveSource* live) {
  live_ = live;
  batch_.clear();
  first_refused_ = nullptr;
  size_t writes = 0;
  bool is_of_client = false;
  Position end = position_;
  const uint64_t begin = in.offset();
  bool is_in_transaction = false;
  // A transaction of the source stays whole, unless it is very long.
  const auto has_room = [&](size_t batches) {
    return writes < batches * kWritesOfBatch && in.offset() - begin < batches * kBytesOfBatch;
  };
  do {
    std::vector<std::string> words = TRY(backup::rdb::read_command(in));
    end.offset = position_.offset + static_cast<int64_t>(in.offset() - begin);
    if (words.empty()) continue;
    is_in_transaction =
        is_in_transaction ? !equals_ignoring_case(words[0], "exec") : equals_ignoring_case(words[0], "multi");
    if (equals_ignoring_case(words[0], "select"))
      end.database = TRY(checked_database(static_cast<uint64_t>(parse_integer(words.back()).value_or(-1))));
    if (is_no_write(words[0])) continue;
    ++writes;
    is_of_client |= !is_one_of(words[0], {"del", "unlink", "hdel"});
    TRY(add(std::move(words), end));
  } while (is_in_transaction ? has_room(8)
                             : has_room(1) && (in.has_buffered() || (live != nullptr && live->has_more())));
  if (stale_.is_full()) give_up_stale("too many keys wait to be fetched from the source");
  TRY(apply(batch_, end));
  account_.writes += writes;
  if (live != nullptr) settle_expiries();
  // Later writes may have read the keys of a refused one.
  for (const Write& write : batch_)
    if (first_refused_ != nullptr && &write > first_refused_) (void)stale_.admit(write);
  TRY(save());
  stale_.advance(end.offset);
  return is_of_client;
}

Result<void> Replayer::add(std::vector<std::string> words, const Position& after) {
  // The streams of several masters have no common order.
  if (is_part_ && is_one_of(words[0], {"restore-asking", "cluster", "trimslots"})) return slots_have_moved();
  if (is_part_ && is_one_of(words[0], {"flushall", "flushdb", "sflush"}))
    return fail(kLostTrack,
                "a master of the source is flushed, which an import cannot follow; send FLUSHALL to the cluster, and "
                "begin again");
  Write write = parser_.parse(std::move(words));
  write.database = after.database;
  write.offset = after.offset;
  if (!needs_probes_) write.document.probes.clear();
  account_.has_held_fields |= write.holds_fields;
  if (live_ != nullptr && write.spec == nullptr) write.foreign_keys = TRY(live_->find_keys(write));
  if (live_ == nullptr || (!write.refusal.empty() && write.keys().empty())) note_defects(write, account_);
  if ((live_ == nullptr || stale_.admit(write)) && write.spec != nullptr) batch_.push_back(std::move(write));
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
  const Write& last = writes[half - 1];
  TRY(apply(writes.first(half), {end.history, last.offset, last.database}));
  return apply(writes.subspan(half), end);
}

Result<void> Replayer::apply_alone(const Write& write, const Position& end) {
  const uint32_t database = write.database;
  // Each master of a cluster sends the same change, so all but the first may be refused.
  if (is_part_ && write.spec->name.starts_with("function")) {
    Commands command;
    command.add(write.views());
    TRY(target_.exchange(database, command));
    return mark(end);
  }
  settle_expiries();
  TRY(commit({}, nullptr));
  const auto refusals = target_.execute(database, 1, [&](size_t /*unit*/, Commands& out) { out.add(write.views()); });
  if (!refusals && refusals.error().code != ErrorCode::kRefused) return std::unexpected(refusals.error());
  if (const std::string& reason = refusals ? refusals->front() : refusals.error().message; !reason.empty())
    note_refusal(write, reason);
  else if (write.document.has_checks())
    note_refusal(write, kDependsOnModule);
  return mark(end);
}

void Replayer::note_refusal(const Write& write, std::string_view reason) {
  if (!write.refusal.empty()) return;  // add() has handled this refusal.
  if (live_ == nullptr || write.keys().empty()) return account_.refused_writes.add(defect_of(write, reason));
  stale_.add_written(write);
  if (first_refused_ == nullptr) first_refused_ = &write;
}

// `results` has the replies to the write's probes, and then the reply to the write.
void Replayer::note_results(const Write& write, std::span<const Reply> results) {
  const Reply& result = results.back();
  follow_expiries(write);
  if (is_error(result) && result.text != kv::kReplyDropped) return note_refusal(write, result.text);
  if (live_ != nullptr && write.spec->name == "copy" && result.integer == 0)
    return note_refusal(write, "the cluster lacks the original");  // This happens with --skip-unknown.
  bool may_differ = write.document.shows_difference(result);
  for (const auto& [probe, reply] : std::views::zip(write.document.probes, results)) {
    if (!probe.shows_difference(reply)) continue;
    if (probe.sort == DocumentWrite::Probe::Sort::kExpiry)
      doubted_expiries_.insert({write.database, probe.words[1]});
    else
      may_differ = true;
  }
  if (may_differ) note_refusal(write, kDependsOnModule);
}

void Replayer::follow_expiries(const Write& write) {
  if (doubted_expiries_.empty() || write.spec->group == "json") return;
  const bool ends_doubt = is_one_of(write.words[0], {"persist", "del", "unlink"}) ||
                          (is_one_of(write.words[0], {"pexpireat"}) && write.words.size() == 3);
  // Any other command may carry the time to another key.
  for (const Write::Key& used : write.keys())
    if (doubted_expiries_.erase(used.key) > 0 && !ends_doubt) settle_expiry(used.key);
}

void Replayer::settle_expiries() {
  for (const KeyName& key : std::exchange(doubted_expiries_, {})) settle_expiry(key);
}

void Replayer::settle_expiry(const KeyName& key) {
  if (live_ == nullptr) {
    account_.refused_writes.add(
        {key.database, key.name, fmt::format("JSON.SET of a key that expires: {}", kDependsOnModule)});
    return;
  }
  stale_.add(key);
  first_refused_ = batch_.data();
}

// Without `end`, removes the marker. After kRefused, nothing has changed.
Result<void> Replayer::commit(std::span<const Write> writes, const Position* end) {
  ++serial_;
  const std::string marked = end == nullptr ? "" : marker_at(*end, writes);
  TRY(target_.with_node(kMarkerDatabase, [&](Connection& node) { return attempt(node, writes, marked); }));
  marked_ = marked;
  position_ = end != nullptr ? *end : Position();
  return {};
}

Result<void> Replayer::attempt(Connection& node, std::span<const Write> writes, const std::string& marked) {
  TRY(node.call({"WATCH", marker_}));
  if (const std::string found = TRY(node.call({"GET", marker_})).text; found != marked_) {
    TRY(node.call({"UNWATCH"}));
    if (found != marked)
      return fail(ErrorCode::kBusy, "another import writes to this cluster, or the cluster was flushed");
    // The batch was applied, but its replies are lost.
    settle_expiries();
    for (const Write& write : writes)
      if (write.document.has_checks()) note_refusal(write, kDependsOnModule);
    return {};
  }
  Commands commands;
  std::vector<size_t> places;  // For each write, the index of its first probe or of itself in the reply to EXEC.
  auto select = [&, selected = kMarkerDatabase](uint32_t database) mutable {
    if (database == selected) return;
    selected = database;
    commands.add({"SELECT", std::to_string(database)});
  };
  commands.add({"MULTI"});
  for (const Write& write : writes) {
    select(write.database);
    places.push_back(commands.count - 1);
    for (const DocumentWrite::Probe& probe : write.document.probes)
      commands.add(std::vector<std::string_view>(probe.words.begin(), probe.words.end()));
    commands.add(write.views());
  }
  select(kMarkerDatabase);
  if (marked.empty())
    commands.add({"DEL", marker_});
  else
    commands.add({"SET", marker_, marked});
  commands.add({"EXEC"});
  const std::vector<Reply> replies = TRY(node.exchange(commands));
  TRY(node.check_available(replies));
  if (const auto error = std::ranges::find_if(replies, is_error); error != replies.end())
    return node.refusal(error->text);
  const std::vector<Reply>& results = replies.back().elements;
  if (results.size() != commands.count - 2)
    return fail(ErrorCode::kUnavailable, "the position of the import keeps changing");
  if (is_error(results.back())) return node.refusal(results.back().text);
  for (const auto& [write, place] : std::views::zip(writes, places))
    note_results(write, std::span(results).subspan(place, write.document.probes.size() + 1));
  return {};
}

}  // namespace mneme::cmd::importing
