#include "core/service/transactions/unlocking.h"

#include <algorithm>
#include <utility>

#include "core/base/check.h"
#include "core/service/elements.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

kv::Unlock unlock_of(const kv::TransactionId& transaction, std::string_view record) {
  kv::CommitRecord decoded = kv::decode_word<kv::CommitRecord>(record).value_or(kv::CommitRecord());
  return {transaction, 0, std::move(decoded.releases), std::move(decoded.shards)};
}

// Divides the slots of one lock by owner, because a split may have given them to several shards.
std::map<GroupId, shard::SlotSet> by_owner(const shard::SlotSet& slots, const shard::Map& map) {
  std::map<GroupId, shard::SlotSet> parts;
  for (const shard::SlotRange range : slots.ranges()) {
    for (uint16_t begin = range.begin, end = begin; begin < range.end; begin = end) {
      while (end < range.end && map.owner_of(end) == map.owner_of(begin)) ++end;
      parts[map.owner_of(begin)].add(shard::SlotRange{begin, end});
    }
  }
  return parts;
}

}  // namespace

Unlocking::Unlocking(kv::Unlock all)
    : left_(std::move(all)),
      has_changes_(left_.shards.has_changes() || std::ranges::any_of(left_.releases, [](const kv::KeyRelease& one) {
                     return !one.changes.empty();
                   })) {}

Unlocking::Unlocking(const kv::TransactionId& transaction, std::shared_ptr<const std::string> record)
    : Unlocking(unlock_of(transaction, *record)) {
  bytes_ = std::move(record);
}

Unlocking Unlocking::of_record(const kv::CommitState& primary, const kv::TransactionId& transaction) {
  const auto record = primary.records().find(transaction);
  return record != primary.records().end() ? Unlocking(transaction, record->second) : Unlocking();
}

Unlocking Unlocking::of_locks(const kv::Locks& participant, const kv::TransactionId& transaction,
                              const Request& resolved, const shard::SlotSet& slots) {
  CHECK(resolved.outcome != Outcome::kPending);
  if (resolved.outcome != Outcome::kDone || resolved.text != ":0\r\n") return {};
  kv::CommitRecord unchanged;
  for (const auto& [key, lock] : participant.all())
    if (lock.transaction == transaction) unchanged.releases.push_back({key});
  if (const kv::Lock* lock = participant.of_shard(); lock != nullptr && lock->transaction == transaction)
    unchanged.shards.locks.push_back({slots});
  return {transaction, std::make_shared<const std::string>(kv::encode_word(unchanged))};
}

ShardBatches Unlocking::ask(const OwnerOfKey& owner_of) {
  CHECK(asked_.empty());
  CHECK(!has_shard_locks());
  for (const kv::KeyRelease& one : std::exchange(left_.releases, {})) {
    std::vector<Part>& parts = asked_[owner_of(one.key)];
    parts.resize(1);
    parts.front().releases.push_back(one);
  }
  ShardBatches batches;
  for (const auto& [group, parts] : asked_) {
    const kv::KeyReleases& releases = parts.front().releases;
    const std::string word = kv::encode_word(kv::Unlock{left_.transaction, left_.reserving, releases});
    const std::string_view words[] = {"mneme.return", word, releases.front().key};
    batches[group].emplace_back(*kv::store_commands().find(words[0]), words).keep_args();
  }
  return batches;
}

ShardBatches Unlocking::ask_shards(const shard::Map& map, size_t max_bytes) {
  CHECK(asked_.empty());
  std::deque<Part> parts;
  std::vector<Part*> part_of_slot(kSlots);
  for (const kv::LockedSlots& lock : std::exchange(left_.shards.locks, {})) {
    for (const auto& [owner, slots] : by_owner(lock.slots, map)) {
      parts.push_back({.shard = kv::LockedSlots{slots, lock.lock_id}});
      for (const shard::SlotRange range : slots.ranges())
        std::fill_n(part_of_slot.begin() + range.begin, range.size(), &parts.back());
    }
  }
  // A key has no part only if a reshard has given it another slot, and a reshard waits until all locks have ended.
  for (const kv::KeyRelease& one : std::exchange(left_.releases, {}))
    if (Part* part = part_of_slot[map.slot_rules().slot_of(one.key)]) part->releases.push_back(one);

  ShardBatches batches;
  for (size_t bytes = 0; Part& part : parts) {
    if (bytes > max_bytes) {
      put_back(part);
      continue;
    }
    const kv::ShardReleases shards{{*part.shard}, left_.shards.scripts, left_.shards.commands};
    const std::string word = kv::encode_word(kv::Unlock{left_.transaction, left_.reserving, part.releases, shards});
    const std::string_view words[] = {"mneme.return", word};
    const GroupId owner = map.owner_of(part.shard->slots.nth(0));
    batches[owner].emplace_back(*kv::store_commands().find(words[0]), words).keep_args();
    asked_[owner].push_back(std::move(part));
    bytes += word.size();
  }
  return batches;
}

void Unlocking::put_back(const Part& part) {
  left_.releases.insert(left_.releases.end(), part.releases.begin(), part.releases.end());
  if (part.shard) left_.shards.locks.push_back(*part.shard);
}

bool Unlocking::take(const ShardBatches& answered) {
  CHECK(answered.size() == asked_.size());
  bool have_all_confirmed = true;
  for (const auto& [group, parts] : std::exchange(asked_, {})) {
    for (size_t at = 0; at < parts.size(); ++at) {
      if (answered.at(group)[at].succeeded()) continue;
      put_back(parts[at]);
      have_all_confirmed = false;
    }
  }
  return have_all_confirmed;
}

Request resolve_request(const kv::TransactionId& transaction) {
  return Request(std::vector<std::string>{"mneme.resolve", kv::encode_word(transaction)});
}

Request forget_request(const std::vector<kv::TransactionId>& transactions) {
  CHECK(!transactions.empty());
  std::vector<std::string> words{"mneme.paid"};
  for (const kv::TransactionId& transaction : transactions) words.push_back(kv::encode_word(transaction));
  return Request(words);
}

std::string_view bulk_reply_of(const Request& request) {
  std::string_view reply = request.text;
  if (request.outcome != Outcome::kDone || !reply.starts_with('$')) return {};
  return take_element(reply).value_or(Element{}).text.value_or("");
}

}  // namespace mneme::node
