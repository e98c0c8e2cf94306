#include "core/service/upkeep/indexing.h"

#include "core/kv/commands/replying.h"
#include "core/search/answering.h"

namespace mneme::node {

namespace {

constexpr Duration kIdleInterval = 1s;         // a follower finds new definitions only by looking
constexpr Duration kGatheringInterval = 10ms;  // so that a step has many keys, and a hot key is read seldom

}  // namespace

Indexing::Indexing(const LocalNode& local) : local_(local) {
  local_.storage.account.watch(replica::Consumer::kIndexes, [this] { return host_.bytes; });
  local_.storage.cache->begin_search = std::bind_front(&Indexing::begin_search, this);
}

Indexing::~Indexing() { local_.storage.cache->begin_search = nullptr; }

search::TableIndexes* Indexing::update(kv::Table& table) {
  const size_t budget = local_.storage.account.budget;
  host_.limit = std::min(budget != 0 ? budget / 2 : SIZE_MAX, local_.env.tuning.index_bytes);
  return search::TableIndexes::update(table, host_, all_);
}

kv::Cache::Search Indexing::begin_search(kv::Table& table, kv::Args args) {
  const auto refusing = [](std::string error) {
    return [error = std::move(error)](kv::Args, kv::Listing&, std::string& out) { protocol::put_error(out, error); };
  };
  const search::TableIndexes* indexes = update(table);
  if (indexes == nullptr || !indexes->slots().contains(args[1]))
    return refusing(kv::indexes::no_such_index(args[1]).error().message);
  const std::shared_ptr<search::FedIndex> index = indexes->slots().find(args[1])->second.index;
  if (!index) return refusing(search::lack_of_room(host_.limit));
  return [index, step = index->add_step(table)](kv::Args words, kv::Listing& listing, std::string& out) {
    search::answer(words, *index, *step, listing, out);
  };
}

// False: a replica with indexes was in the middle of an entry.
bool Indexing::add_steps() {
  bool has_seen_all = true;
  for (const auto& [group, replica] : local_.replicas.all()) {
    kv::GroupState* const state = replica->reads().applied_state();
    has_seen_all &= state != nullptr || !replica->machine().table().index_feed;
    const search::TableIndexes* indexes = state != nullptr ? update(state->table()) : nullptr;
    if (indexes == nullptr) continue;
    for (const auto& [name, slot] : indexes->slots())
      if (slot.index && slot.index->needs_step(state->table())) slot.index->add_step(state->table());
  }
  return has_seen_all;
}

// One round over all indexes. True: more is left than new writes bring.
Result<bool> Indexing::work(storage::Pace& pace) {
  bool has_more = false;
  for (auto next = all_.begin(); next != all_.end();) {
    search::FedIndex& index = **next;
    if (next->use_count() > 1) {
      const bool has_worked = index.work_a_little(pace);
      has_more |= has_worked && (index.state() == search::FedIndex::State::kBuilding || index.unlinked_vectors() > 0);
      ++next;
      continue;
    }
    if (index.state() == search::FedIndex::State::kTooLarge)
      env::log(local_.env.trace, env::Level::kWarn, "search", "gave up the index {}: {}", kv::quoted_word(index.name),
               search::lack_of_room(host_.limit));
    if (index.error() && index.error()->code == ErrorCode::kInvalid)
      return fail(ErrorCode::kCorrupt, index.error()->message);
    index.free_memory(pace);
    next = all_.erase(next);
  }
  return has_more;
}

Result<void> Indexing::run() {
  Env& env = local_.env;
  storage::Pace pace = storage::Pace::urgent(env);
  for (size_t reviewed_bytes = 0;;) {
    const bool has_seen_all = add_steps();
    const bool has_more = TRY(work(pace));
    // The cache must shrink as fast as the indexes grow.
    if (host_.bytes > reviewed_bytes + local_.storage.account.budget / 64 || host_.bytes < reviewed_bytes / 2) {
      reviewed_bytes = host_.bytes;
      if (local_.storage.account.budget != 0) local_.storage.ask_for_review();
    }
    if (has_more && has_seen_all) {
      env.scheduler.yield();
      env.scheduler.throw_if_cancelled();
      continue;
    }
    if (has_seen_all)
      host_.woken.wait_until(env.clock.timers(), env.clock.now() + kIdleInterval,
                             [this] { return std::exchange(host_.has_work, false); });
    env.clock.sleep_for(env.scheduler, kGatheringInterval);
  }
}

}  // namespace mneme::node
