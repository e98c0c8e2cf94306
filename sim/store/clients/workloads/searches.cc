// Each client has an index over hashes or documents of its own, which lie in all shards (property "search"). It writes,
// changes, deletes and renames them, lets them expire, and builds the index anew. Between these writes it searches
// through any node, also at followers, and model/search.h judges each reply. Some operations move a token
// instead (moving_token.h).
//
// A key whose write had an unknown outcome is never written again, and may have either value from then on.
#include <fmt/format.h>

#include "core/store/probes.h"
#include "sim/store/clients/workloads/moving_token.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/model/search.h"

namespace mneme::sim {

namespace {

using searches::Candidates;
using searches::Record;
using searches::SearchCase;

class RecordsOfClient {
 public:
  RecordsOfClient(ClientStep& step, bool may_cross)
      : schema_{fmt::format("s{}:", step.client), step.draw(2) == 0, step.draw(2) == 0},
        size_(std::array{4, 12, 40}[step.draw(3)]),
        may_cross_(may_cross) {}

  Result<void> act(ClientStep& step) {
    Caller caller = TRY(connect(step, step.any_machine()));
    // Without `may_cross_`, the node writes the entries of an old release until its upgrade.
    if (!has_begun_ && !may_cross_ && !TRY(rules_at(caller)).is_newest()) return {};
    has_begun_ = true;
    for (uint64_t left = step.draw(size_); left > 0; --left) TRY(change(step, caller));
    if (step.draw(24) == 0 && has_index_) {
      const std::string dropped = index();
      has_index_ = false;
      ++indexes_;
      TRY(caller.call({"FT.DROPINDEX", dropped}));
    }
    TRY(provide_index(caller));
    Caller searcher = TRY(connect(step, 1 + step.draw(step.nodes.founders())));
    if (step.draw(2) == 0) TRY(searcher.call({"READONLY"}));
    for (uint64_t left = 1 + step.draw(3); left > 0; --left)
      TRY(search(step, searcher, SearchCase::drawn(draws_of(step))));
    return {};
  }

  // Each node answers from its own replicas.
  Result<void> audit(ClientStep& step, Workload::Machines machines) {
    if (!has_index_) return {};
    for (const uint32_t machine : machines) {
      Caller caller = TRY(connect(step, machine));
      TRY(caller.call({"READONLY"}));
      for (const SearchCase& one :
           {SearchCase::of_all(), SearchCase::drawn(draws_of(step)), SearchCase::drawn(draws_of(step))})
        if (Result<void> done = search(step, caller, one); !done && !fails_with(done, ErrorCode::kNoSpace)) return done;
    }
    return {};
  }

 private:
  struct Key {
    Candidates candidates{std::nullopt};
    WorldTime written_from = 0;  // The last write took effect between this time and `written_by`.
    WorldTime written_by = 0;
    bool expires = false;
    bool is_retired = false;
  };
  using Outcomes = std::map<std::string, std::optional<Record>>;

  static searches::Draw draws_of(ClientStep& step) {
    return [&step](uint64_t count) { return step.draw(count); };
  }

  static Result<Caller> connect(const ClientStep& step, uint32_t machine) {
    Caller caller = TRY(step.connect(machine));
    caller.begin(step.nth);
    return caller;
  }

  std::string index() const { return fmt::format("{}index{}", schema_.prefix, indexes_); }

  Result<void> provide_index(Caller& caller) {
    if (!has_index_) TRY(caller.call(schema_.create(index()), {.error = "already exists"}));
    has_index_ = true;
    return {};
  }

  // A key whose value is known.
  std::string draw_key(ClientStep& step) {
    for (uint64_t number = step.draw(size_);; number += size_) {
      std::string name = fmt::format("{}{}", schema_.prefix, number);
      if (const Key& key = keys_[name]; !key.is_retired && !key.expires) return name;
    }
  }

  Result<void> change(ClientStep& step, Caller& caller) {
    take_evictions(step, step.world.now());
    const std::string name = draw_key(step);
    const std::optional<Record> old = keys_[name].candidates[0];
    Record next = Record::drawn(draws_of(step), fmt::format("w{}", ++writes_));
    // Evictions may come at any time, so a write must not depend on what is there.
    const uint64_t way = !old ? 0 : step.draw(step.nodes.may_evict() ? 4 : 8);
    switch (way) {
      case 0:
      case 1: return write(step, caller, {next.write(schema_, name)}, {{name, next}});
      case 2: return write(step, caller, {{"DEL", name}}, {{name, std::nullopt}});
      case 3:
        keys_[name].expires = true;
        keys_[name].candidates.emplace_back();
        TRY(caller.call({"PEXPIRE", name, std::to_string(1 + step.draw(50))}));
        return {};
      case 4: {
        Record changed = *old;
        changed.number = next.number;
        const std::string number = std::to_string(*next.number);
        const Words command =
            schema_.is_json ? Words{"JSON.SET", name, "$.number", number} : Words{"HSET", name, "number", number};
        return write(step, caller, {command}, {{name, changed}});
      }
      case 5: {
        Record changed = *old;
        changed.number.reset();
        const Words command = schema_.is_json ? Words{"JSON.DEL", name, "$.number"} : Words{"HDEL", name, "number"};
        return write(step, caller, {command}, {{name, changed}});
      }
      default: break;
    }
    const std::string other = draw_key(step);
    if (other == name || !may_cross_) return {};
    if (way == 6) return write(step, caller, {{"RENAME", name, other}}, {{name, std::nullopt}, {other, old}});
    return write(step, caller, {{"DEL", name}, next.write(schema_, other)}, {{name, std::nullopt}, {other, next}});
  }

  // Several commands are a transaction.
  Result<void> write(const ClientStep& step, Caller& caller, const std::vector<Words>& commands,
                     const Outcomes& outcomes) {
    const WorldTime began = step.world.now();
    for (const auto& [name, record] : outcomes) {  // this process may be killed during the call
      keys_[name].candidates.push_back(record);
      keys_[name].is_retired = true;
    }
    const Result<protocol::Reply> reply = commands.size() == 1 ? caller.call(commands[0]) : caller.transact(commands);
    if (outcome_of(reply) == ClientOutcome::kUnknown) return error_of(reply);
    for (const auto& [name, record] : outcomes) {
      Key& key = keys_[name];
      key.is_retired = false;
      key.candidates.pop_back();
      if (reply) key = {{record}, began, step.world.now()};
    }
    return reply.transform([](const protocol::Reply&) {});
  }

  // `began` is when the search was sent that these evictions may concern.
  void take_evictions(const ClientStep& step, WorldTime began) {
    const std::vector<EvictedKey>& all = step.nodes.evicted_keys();
    for (; seen_evictions_ < all.size(); ++seen_evictions_) {
      const EvictedKey& evicted = all[seen_evictions_];
      if (evicted.database != 0 || !keys_.contains(evicted.key)) continue;
      Key& key = keys_[evicted.key];
      if (evicted.at < key.written_from) continue;
      if (!key.is_retired && evicted.at > key.written_by && evicted.at < began) key.candidates.clear();
      key.candidates.emplace_back();
      key.is_retired = true;
    }
  }

  Result<void> search(ClientStep& step, Caller& caller, const SearchCase& search) {
    // The clocks of a cluster may stand still, so only the store can tell when a time to live is over.
    for (auto& [name, key] : keys_)
      if (key.expires && TRY(caller.call({"EXISTS", name})).integer == 0) key = {.is_retired = true};
    const WorldTime began = step.world.now();
    const protocol::Reply reply = TRY(caller.call(search.command(index())));
    take_evictions(step, began);
    searches::Records records;
    for (const auto& [name, key] : keys_) records[name] = key.candidates;
    step.world.trace().note(Probe::search_judged);
    return search.judge(reply, schema_, records);
  }

  const searches::Schema schema_;
  const uint64_t size_;  // about so many keys are in use
  const bool may_cross_;
  bool has_begun_ = false;  // Set once the cluster's version supports search.
  bool has_index_ = false;
  uint64_t indexes_ = 0;  // The number of indexes that were dropped, or may have been.
  uint64_t writes_ = 0;
  size_t seen_evictions_ = 0;
  std::map<std::string, Key> keys_;
};

class Searches final : public Workload {
 public:
  explicit Searches(bool may_cross) : may_cross_(may_cross) {}

  const char* property() const override { return "search"; }
  bool attends() const override { return false; }

  Result<void> act(ClientStep& step, Caller& /*caller*/) override {
    if (may_cross_ && !step.nodes.may_evict() && step.draw(3) == 0) return tokens_[step.client].act(step);
    return records_.try_emplace(step.client, step, may_cross_).first->second.act(step);
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    for (auto& [client, records] : records_) TRY(records.audit(step, machines));
    return {};
  }

 private:
  const bool may_cross_;
  std::map<uint32_t, RecordsOfClient> records_;  // Indexed by client.
  std::map<uint32_t, MovingToken> tokens_;       // Indexed by client.
};

}  // namespace

std::unique_ptr<Workload> make_searches(bool may_cross) { return std::make_unique<Searches>(may_cross); }

}  // namespace mneme::sim
