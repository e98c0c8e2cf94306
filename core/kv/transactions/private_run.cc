#include "core/kv/transactions/private_run.h"

#include <ranges>

#include "core/base/check.h"
#include "core/kv/executor/executor.h"
#include "core/kv/scan_options.h"
#include "core/kv/transactions/changes.h"
#include "core/protocol/reply_reader.h"

namespace mneme::kv {

namespace {

// The table never commits. So nothing reaches its runs, and its journal can show each value before and after.
class PrivateTable final : private Lane, private KeyCopies {
 public:
  PrivateTable(const Resources& resources, const PrivateUnit& unit, const FetchedKeys& fetched, const Pauses* pauses)
      : table_(resources.cache),
        executor_(table_, scripts_, *resources.lua, no_demand_, this),
        unit_(unit),
        fetched_(fetched),
        pauses_(pauses) {
    table_.rules = &rules_of(unit.cluster_version);
    scripts_.last_time_us = fetched.clock.script_time_us - 1;
    table_.shard = &no_slots_;
    table_.is_private = true;
    table_.clock = EntryClock(0, LogIndex(), 0, fetched.clock.wall_minus_log_ms);
    table_.begin_entry(LogIndex(1), fetched.clock.log_time_ms);
    for (const auto& [name, value] : fetched.values) {
      const HashedKey key = hashed(name);
      value.install(table_, key);
      has_watched_key_changed_ |= value.has_changed();
      installed_.push_back(table_.contents.keys.record_of(key));
    }
    for (const auto& [name, value] : fetched.scripts) scripts_.set(name, value);
    before_unit_ = table_.journal.savepoint();
  }

  PrivateResult run() {
    execute();
    result_.work = take_work();
    if (!result_.is_slow && result_.wanted.empty() && !result_.wanted_listing && !result_.over_budget)
      note_changes(result_.changes);
    return std::move(result_);
  }

 private:
  void execute() {
    executor_.set_listeners(unit_.audience, unit_.wanted_effects);
    Lane* const lane = pauses_ != nullptr ? this : nullptr;
    Executor::Attempt attempt(executor_, {unit_.budget, table_.tuning->slow_work, lane, table_.tuning->turn_work},
                              {.seed = unit_.pick});
    for (const auto& [args, meta] : unit_.commands) attempt.execute(args, meta);
    const Executor::Ending ending = attempt.end();
    result_.is_slow = attempt.was_stopped() && table_.meter.needs_lane();
    attempt.finish(/*wants_changed_keys=*/false);
    for (const Miss& miss : table_.residency.take_misses()) result_.wanted.push_back(wanted_for(miss));
    join_windows(result_.wanted);
    result_.replies = std::move(attempt.replies());
    result_.effects = std::move(attempt.effects());
    // In a transaction, a costly read is refused by itself. Commands of a pipeline can each get a budget of their own.
    const bool is_transaction = !unit_.commands.empty() && (unit_.commands.front().meta.flags & kInTransaction) != 0;
    if (!result_.wanted.empty() || (is_transaction && ending != Executor::Ending::kOverBudget)) return;
    for (size_t nth = 0; nth < result_.replies.size() && !result_.over_budget; ++nth)
      if (result_.replies.refusal(nth).is_over_budget()) result_.over_budget = result_.replies.refusal(nth);
  }

  void pause() override { pauses_->pause(take_work()); }  // Lane
  void throw_if_cancelled() override { pauses_->throw_if_cancelled(); }
  void wait_for(const std::shared_ptr<Demand>& /*demand*/) override { CHECK(!table_.is_private); }  // it has no files
  uint64_t take_work() { return table_.meter.total() - std::exchange(reported_work_, table_.meter.total()); }

  HashedKey hashed(const FetchedKeys::Name& name) const {
    return HashedKey(name.first, table_.contents.keys.spaces[name.second], table_.slot_rules);
  }

  // Corrects a reply of KEYS by the present state of the fetched keys, so that the unit sees its own writes.
  std::string with_fetched_keys(const std::string& listed, std::string_view pattern) {
    auto reply = protocol::parse_reply(listed);
    if (!reply || reply->kind != protocol::Reply::Kind::kArray) return listed;
    std::vector<std::string_view> names;
    for (const protocol::Reply& one : reply->elements)
      if (!fetched_.values.contains({one.text, table_.database})) names.push_back(one.text);
    GlobBudget budget = glob_budget(*table_.tuning);
    for (const auto& [name, value] : fetched_.values)
      if (name.second == table_.database && glob_matches(pattern, name.first, &budget) && table_.head(name.first))
        names.push_back(name.first);
    table_.meter.spend(budget.steps);
    std::string out;
    protocol::put_array(out, names.size());
    for (const std::string_view name : names) protocol::put_bulk(out, name);
    return out;
  }

  void list_all_shards(const CommandSpec& spec, Args args, std::string& reply) override {  // KeyCopies
    const size_t begin = reply.size();
    ListingCall call{table_.database, {args.begin(), args.end()}};
    if (const auto known = unit_.listings.find(call); known != unit_.listings.end())
      reply += spec.traits.gather != Gather::kCursor ? with_fetched_keys(known->second, args[1]) : known->second;
    else if (!result_.wanted_listing)
      result_.wanted_listing = std::move(call);
    table_.meter.spend(work_of_keeping(reply.size() - begin));
  }

  bool has_watched_key_changed() const override { return has_watched_key_changed_; }

  bool guess_absent() override {
    bool has_guessed = false;
    for (const Miss& miss : table_.residency.take_misses()) {
      const HashedKey key(miss.key, miss.space, table_.slot_rules);
      result_.wanted.push_back(wanted_for(miss));
      if (table_.contents.keys.record_of(key) != nullptr) continue;
      ValueCopy(0).install(table_, key);
      has_guessed = true;
    }
    return has_guessed;
  }

  WantedPart wanted_for(const Miss& miss) const {
    const uint8_t database = table_.contents.keys.spaces.database_of(miss.space);
    const auto known = fetched_.values.find({miss.key, database});
    return known != fetched_.values.end() ? known->second.wanted_for(miss, database) : WantedPart{database, miss.key};
  }

  // Each window has some fields beside the wanted one, so many windows take more than their whole tree.
  void join_windows(std::vector<WantedPart>& wanted) const {
    using Tree = std::pair<FetchedKeys::Name, Order>;
    std::map<Tree, uint64_t> windows;
    for (const WantedPart& part : wanted)
      if (part.extent == WantedPart::Extent::kWindow) ++windows[{{part.key, part.database}, part.order}];
    std::erase_if(windows, [this](const auto& one) {
      const auto& [name, order] = one.first;
      return !fetched_.values.at(name).is_covered_by(order, one.second, table_.tuning->page_bytes / 2);
    });
    std::erase_if(wanted, [&](const WantedPart& part) {
      return windows.contains({{part.key, part.database}, part.order});
    });
    for (const auto& [name, order] : std::views::keys(windows))
      wanted.push_back({.database = name.second,
                        .key = name.first,
                        .extent = WantedPart::Extent::kWindow,
                        .order = order,
                        .count = UINT64_MAX});
  }

  void note_changes(std::map<std::string, std::string>& changes) {
    std::vector<std::optional<KnownValue>> after;
    for (const auto& [name, value] : fetched_.values) {
      const Record* record = table_.contents.keys.record_of(hashed(name));
      after.push_back(record != installed_[after.size()] ? std::optional(KnownValue::of(record)) : std::nullopt);
    }
    table_.journal.undo(before_unit_);
    for (size_t at = 0; const auto& [name, value] : fetched_.values) {
      if (after[at])
        append_change(name.second, KnownValue::of(installed_[at]), *after[at], -value.shift_ms(), changes[name.first]);
      ++at;
    }
  }

  const ShardState no_slots_;
  Table table_;
  ScriptTable scripts_;
  std::shared_ptr<Demand> no_demand_;
  Executor executor_;
  const PrivateUnit& unit_;
  const FetchedKeys& fetched_;
  const Pauses* pauses_;  // may be null
  uint64_t reported_work_ = 0;
  std::vector<const Record*> installed_;  // in the order of fetched_.values
  size_t before_unit_ = 0;
  bool has_watched_key_changed_ = false;
  PrivateResult result_;
};

}  // namespace

PrivateResult run_privately(const Resources& resources, const PrivateUnit& unit, const FetchedKeys& fetched,
                            const Pauses* pauses) {
  return std::make_unique<PrivateTable>(resources, unit, fetched, pauses)->run();
}

}  // namespace mneme::kv
