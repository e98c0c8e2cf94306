#include "cmd/store/import/follow/refetcher.h"

#include "cmd/store/import/copier.h"
#include "cmd/store/import/held_times.h"

namespace mneme::cmd::importing {

using protocol::Reply;

Result<void> Refetcher::connect() {
  if (!master_) master_ = TRY(source_.log_in(address_));
  return {};
}

Result<std::vector<std::string>> Refetcher::keys_of(const Write& write) {
  // Job queues send these commands for each job, so a round trip would limit the rate.
  if (write.words.size() > 1 && is_one_of(write.words[0], {"xackdel", "xdelex", "xnack"}))
    return std::vector{write.words[1]};
  TRY(connect());
  std::vector<std::string_view> words = write.views();
  words.insert(words.begin(), {"COMMAND", "GETKEYS"});
  Commands command;
  command.add(words);
  const std::vector<Reply> replies = TRY(master_->exchange(command));
  TRY(master_->check_available(replies));
  std::vector<std::string> keys;
  std::ranges::transform(replies[0].elements, std::back_inserter(keys), &Reply::text);
  return keys;
}

// DUMP blocks the source, so rounds take at most a fifth of the time.
Result<void> Refetcher::fetch(Replayer& replayer) {
  constexpr size_t kKeysAtOnce = 1000;
  const Instant began = job_.clock.now();
  if (replayer.stale().empty() || began < next_round_at_ || replayer.stale().has_fetched()) return {};
  TRY(connect());
  const std::vector<KeyName> keys = replayer.stale().names();
  for (auto key = keys.begin(); key != keys.end();) {
    const uint32_t database = TRY(checked_database(key->database));
    std::vector<Reply> names;
    for (; key != keys.end() && key->database == database && names.size() < kKeysAtOnce; ++key)
      names.push_back({.text = key->name});
    Result<void> fetched = [&]() -> Result<void> {
      if (database != 0) TRY(master_->call({"SELECT", std::to_string(database)}));
      const auto pages = TRY(paginate(*master_, names));
      for (const std::span<const Reply> page : pages) TRY(fetch_page(replayer, database, page));
      return {};
    }();
    if (fetched) continue;
    if (fetched.error().code != ErrorCode::kRefused) return fetched;
    replayer.give_up_stale("it cannot be fetched from the source: " + fetched.error().message);
    break;
  }
  master_.reset();
  next_round_at_ = job_.clock.now() + std::max<Duration>(200ms, 4 * (job_.clock.now() - began));
  replayer.stale().advance(replayer.position().offset);
  return replayer.save();
}

Result<void> Refetcher::fetch_page(Replayer& replayer, uint32_t database, std::span<const Reply> names) {
  Dump dump = TRY(dump_keys(*master_, names));
  if (dump.after.history != replayer.position().history)
    return fail(ErrorCode::kUnavailable, "the source has failed over");
  Page page{database, job_.clock.now(), std::move(dump.keys)};
  TRY(hold_times(page, job_.account));
  TRY(replayer.mark(replayer.position()));  // fails if another import has taken over
  std::set<std::string_view> gone;
  for (const Reply& name : names)
    if (name.text.size() <= limits::kMaxKeyBytes) gone.insert(name.text);
  for (const DumpedKey& key : page.keys)
    if (!key.has_unknown_type()) gone.erase(key.name);
  TRY(target_.erase(database, std::vector(gone.begin(), gone.end())));
  TRY(Copier(job_, &target_, Copier::kUncounted).copy(page));
  for (const Reply& name : names)
    replayer.stale().note_fetched({database, name.text}, {dump.before.offset, dump.after.offset});
  job_.account.refetched_keys += names.size();
  return {};
}

}  // namespace mneme::cmd::importing
