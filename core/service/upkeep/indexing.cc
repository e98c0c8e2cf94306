#include "core/service/upkeep/indexing.h"

#include "core/fiber/scope.h"
#include "core/search/answering.h"

namespace mneme::node {

namespace {

constexpr Duration kIdleInterval = 1s;         // a follower finds new definitions only by looking
constexpr Duration kGatheringInterval = 10ms;  // so that a step has many keys, and a hot key is read seldom

}  // namespace

Indexing::Indexing(const LocalNode& local)
    : local_(local),
      owned_host_(new search::IndexHost{.env = local.env,
                                        .longest = local.storage.cache->longest,
                                        .guard = {local.env, local.config.election_timeout},
                                        .searches = {local.env, local.config.request_timeout * 4 / 5}}) {
  local_.storage.account.watch(replica::Consumer::kIndexes, [this] { return host_.bytes(); });
  local_.storage.account.watch(replica::Consumer::kSearches, [this] { return host_.searches.memory.bytes(); });
  local_.storage.cache->begin_search = [this](kv::Table& table, kv::Args args) {
    follow_budget();
    return search::begin_answer(table, args, host_);
  };
}

Indexing::~Indexing() { local_.storage.cache->begin_search = nullptr; }

void Indexing::close() { host_.guard.close(); }

void Indexing::follow_budget() {
  const Tuning& tuning = local_.env.tuning;
  const size_t budget = local_.storage.account.budget != 0 ? local_.storage.account.budget : SIZE_MAX / 4;
  host_.room->limit = std::min(budget / 2, tuning.index_bytes);
  host_.room->live_layout = local_.map.map().layout().number;
  host_.searches.memory.shared_bytes = budget / 8;
  host_.step_memory.shared_bytes = budget / 32;
  host_.searches.memory.large_bytes = host_.step_memory.large_bytes = std::max(budget / 2, tuning.least_unit_bytes);
}

// Returns false if a replica with indexes was in the middle of an entry, or if more builds wait than one round begins.
bool Indexing::add_steps() {
  bool has_seen_all = true;
  auto effort = static_cast<int64_t>(local_.env.tuning.slice_bytes);
  for (const auto& [group, replica] : local_.replicas.all()) {
    kv::GroupState* const state = replica->reads().applied_state();
    has_seen_all &= state != nullptr || !replica->machine().table().index_feed;
    const auto indexes = state != nullptr ? search::TableIndexes::update(state->table(), host_) : nullptr;
    if (!indexes) continue;
    has_seen_all &= indexes->add_steps(state->table(), effort);
    indexes->open_searches.close_unused(local_.env.clock.now(), host_.searches.longest_search);
  }
  return has_seen_all;
}

// Works a little on each index. Returns true if an index is still being built, or has vectors that are not linked yet.
bool Indexing::work(storage::Pace& pace) {
  bool has_more = false;
  for (auto next = host_.indexes.begin(); next != host_.indexes.end(); ++next) {  // NOLINT(modernize-loop-convert)
    // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): so it stays in the list while this fiber pauses
    const std::shared_ptr<search::FedIndex> index = *next;
    if (index->share.is_discarded() || !index->work_a_little(pace)) continue;
    has_more |= !index->share.is_ready() || index->unlinked_vectors() > 0;
  }
  return has_more;
}

bool Indexing::has_replayed() {
  std::erase_if(replay_ends_, [this](const auto& end) {
    const replica::Replica* replica = local_.replicas.find(end.first);
    return replica == nullptr || replica->machine().applied() >= std::min(end.second, replica->raft().log().last());
  });
  return replay_ends_.empty();
}

// Reports the state of the indexes to the IndexRoom and the build guard. Returns true if further builds may begin.
// Suspends.
bool Indexing::review(bool has_read_all) {
  std::vector<const search::TableIndexes::Slot*> slots;
  search::IndexRoom::Conditions conditions{.written_bytes = local_.storage.cache->counts.applied_bytes};
  for (const auto& [group, replica] : local_.replicas.all()) {
    const search::TableIndexes* indexes = search::TableIndexes::of(replica->machine().table());
    if (indexes == nullptr) continue;
    conditions.data_bytes += replica->machine().table().totals().bytes;
    for (const auto& [name, slot] : indexes->slots()) slots.push_back(&slot);
  }
  for (const auto* slot : slots) slot->claim->is_ready = true;
  for (const auto* slot : slots)
    if (const auto index = slot->index(); !index || !index->share.is_ready()) slot->claim->is_ready = false;
  const bool has_admitted = host_.room->review(conditions);

  std::map<std::string, bool> readiness;
  for (const auto* slot : slots) {
    if (slot->claim->is_given_up) continue;
    bool& is_ready = readiness.try_emplace(slot->claim->name, true).first->second;
    is_ready &= slot->claim->is_ready;
  }
  return host_.guard.review(readiness, has_read_all) || has_admitted;
}

void Indexing::keep_working() {
  Env& env = local_.env;
  storage::Pace pace = storage::Pace::urgent(env);
  // The cache must shrink as fast as the indexes grow.
  size_t reviewed_bytes = 0;
  const auto review_memory = [&] {
    const size_t budget = local_.storage.account.budget;
    if (host_.bytes() <= reviewed_bytes + budget / 64 && host_.bytes() >= reviewed_bytes / 2) return;
    reviewed_bytes = host_.bytes();
    if (budget != 0) local_.storage.ask_for_review();
  };
  pace.after_slice = review_memory;
  for (bool has_read_replay = false;;) {
    follow_budget();
    host_.is_awaited = false;
    const bool is_after_replay = has_replayed();
    const bool has_seen_all = add_steps();
    bool has_more = work(pace);
    has_read_replay |= is_after_replay && has_seen_all;
    has_more |= review(has_read_replay);
    review_memory();
    if (has_more) {
      env.scheduler.yield();
      env.scheduler.throw_if_cancelled();
      continue;
    }
    if (has_seen_all)
      host_.woken.wait_until(env.clock.timers(), env.clock.now() + kIdleInterval, [this] { return host_.has_work; });
    host_.woken.wait_until(env.clock.timers(), env.clock.now() + kGatheringInterval,
                           [this] { return host_.is_awaited; });
    host_.has_work = false;
  }
}

// In a fiber of its own, because a growing index waits for this memory.
Result<void> Indexing::free_garbage() {
  Env& env = local_.env;
  storage::Pace pace = storage::Pace::urgent(env);
  for (;;) {
    host_.room->has_garbage.wait_until([this] { return host_.room->garbage_bytes() > 0; });
    for (auto next = host_.indexes.begin(); next != host_.indexes.end();) {
      search::FedIndex& index = **next;
      if (!index.share.is_discarded() || next->use_count() > 1) {
        ++next;
        continue;
      }
      if (index.error() && index.error()->code == ErrorCode::kInvalid)
        return fail(ErrorCode::kCorrupt, index.error()->message);
      index.free_memory(pace);
      next = host_.indexes.erase(next);
      pace.spend(search::Footprint::kEffortOfEntry);
    }
    host_.wake();
    if (host_.room->garbage_bytes() > 0)
      env.clock.sleep_for(env.scheduler, kGatheringInterval);  // a fiber still uses it
  }
}

Result<void> Indexing::run() {
  for (const auto& [group, replica] : local_.replicas.all()) replay_ends_[group] = replica->raft().log().last();
  return fiber::with_scope(local_.env.scheduler, [this](fiber::Scope& scope) {
    scope.spawn("freeing indexes", [this] { return free_garbage(); });
    keep_working();
  });
}

size_t Indexing::bytes_with_shards(size_t shards) const {
  std::vector<std::pair<std::weak_ptr<search::FedIndex>, size_t>> divided;
  for (const auto& [group, replica] : local_.replicas.all()) {
    const search::TableIndexes* indexes = search::TableIndexes::of(replica->machine().table());
    if (indexes == nullptr) continue;
    const size_t parts = (shards * replica->machine().shard().slots.size() + kSlots / 2) / kSlots;
    for (const auto& [name, slot] : indexes->slots())
      if (parts > 1 && slot.claim->layout == host_.room->live_layout) divided.emplace_back(slot.last, parts);
  }
  storage::Pace pace(local_.env);
  size_t bytes = host_.room->bytes() - host_.room->garbage_bytes();
  for (const auto& [weak, parts] : divided)
    if (const auto index = weak.lock(); index && !index->share.is_discarded())
      bytes += index->bytes_of_dividing(parts, pace);
  return bytes;
}

}  // namespace mneme::node
