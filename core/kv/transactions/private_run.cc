#include "core/kv/transactions/private_run.h"

#include <ranges>

#include "core/base/check.h"
#include "core/kv/errors.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/scan_options.h"
#include "core/kv/transactions/changes.h"
#include "core/protocol/reply_reader.h"

namespace mneme::kv {

namespace {

constexpr size_t kMostGuesses = 4;  // for one command

// The table never commits. So nothing reaches its runs, and its journal can show each value before and after.
class PrivateTable final : private Lane {
 public:
  PrivateTable(const std::shared_ptr<Cache>& cache, const Borrowed& borrowed, const Pauses* pauses)
      : table_(cache), borrowed_(borrowed), pauses_(pauses) {
    table_.shard = &no_slots_;
    table_.is_private = true;
    table_.clock = EntryClock(0, LogIndex(), 0, borrowed.clock.wall_minus_log_ms);
    table_.begin_entry(LogIndex(1), borrowed.clock.log_time_ms);
    for (const auto& [name, value] : borrowed.values) {
      const HashedKey key = hashed(name);
      value.install(table_, key);
      installed_.push_back(table_.contents.keys.record_of(key));
    }
    for (const auto& [name, value] : borrowed.scripts) scripts_.set(name, value);
    before_unit_ = table_.journal.savepoint();
  }

  void run(const PrivateUnit& unit, PrivateResult& result) {
    result.events.filter = table_.cache()->events.filter;
    table_.events = result.events.filter.is_on() ? &result.events : nullptr;
    table_.rules = &rules_of(unit.cluster_version);
    running_.audience = unit.audience;
    running_.last_script_time_us = borrowed_.clock.script_time_us - 1;
    running_.list_all_shards = [&](const CommandSpec& spec, Args args, std::string& reply) {
      const size_t begin = reply.size();
      ListingCall call{table_.database, {args.begin(), args.end()}};
      if (const auto known = unit.listings.find(call); known != unit.listings.end())
        reply += spec.traits.gather != Gather::kCursor ? with_borrowed_keys(known->second, args[1]) : known->second;
      else if (!result.wanted_listing)
        result.wanted_listing = std::move(call);
      table_.meter.spend(work_of_keeping(reply.size() - begin));
    };
    bool is_exceeded = false;
    {
      Lane* const lane = pauses_ != nullptr ? this : nullptr;
      const Meter::Attempt attempt(table_.meter,
                                   {unit.budget, table_.tuning->slow_work, lane, table_.tuning->turn_work});
      size_t reply_bytes = 0;
      for (size_t at = 0; at < unit.commands.size() && !is_slow_ && table_.meter.exceeded() == Meter::Limit::kNone;
           ++at)
        reply_bytes += result.replies.emplace_back(execute(unit, at, reply_bytes, result.wanted)).size();
      is_exceeded = table_.meter.exceeded() != Meter::Limit::kNone;
    }
    table_.events = nullptr;
    result.work = take_work();
    result.is_slow = is_slow_;
    if (is_slow_) return;
    for (const Miss& miss : table_.residency.take_misses()) result.wanted.push_back(wanted_for(miss));
    join_windows(result.wanted);
    result.is_over_budget = result.wanted.empty() && is_exceeded;
    if (!result.wanted.empty() || result.wanted_listing || result.is_over_budget) return;
    result.events.commit();
    result.publications = running_.take_publications();
    result.script_calls = std::move(running_.script_calls);
    result.lookups = table_.lookups;
    note_changes(result.changes);
  }

 private:
  void pause() override { pauses_->pause(take_work()); }  // Lane
  void throw_if_cancelled() override { pauses_->throw_if_cancelled(); }
  void wait_for(const std::shared_ptr<Demand>& /*demand*/) override { CHECK(!table_.is_private); }  // it has no files
  uint64_t take_work() { return table_.meter.total() - std::exchange(reported_work_, table_.meter.total()); }

  HashedKey hashed(const Borrowed::Name& name) const {
    return HashedKey(name.first, table_.contents.keys.spaces[name.second], table_.slot_rules);
  }

  // Corrects a reply of KEYS by the present state of the borrowed keys, so that the unit sees its own writes.
  std::string with_borrowed_keys(const std::string& listed, std::string_view pattern) {
    auto reply = protocol::parse_reply(listed);
    if (!reply || reply->kind != protocol::Reply::Kind::kArray) return listed;
    std::vector<std::string_view> names;
    for (const protocol::Reply& one : reply->elements)
      if (!borrowed_.values.contains({one.text, table_.database})) names.push_back(one.text);
    GlobBudget budget = glob_budget(*table_.tuning);
    for (const auto& [name, value] : borrowed_.values)
      if (name.second == table_.database && glob_matches(pattern, name.first, &budget) && table_.head(name.first))
        names.push_back(name.first);
    table_.meter.spend(budget.steps);
    std::string out;
    protocol::put_array(out, names.size());
    for (const std::string_view name : names) protocol::put_bulk(out, name);
    return out;
  }

  std::string execute(const PrivateUnit& unit, size_t position, size_t earlier_reply_bytes,
                      std::vector<WantedPart>& wanted) {
    const auto& [spec, args, meta] = unit.commands[position];
    std::string reply;
    if (spec->is(kInternal)) return "+OK\r\n";  // a guard of WATCH, which its lender has checked
    running_.begin_command(meta.database, position, mix(unit.pick + position));
    running_.permissions = meta.permissions;
    running_.is_on_full_disk = (meta.flags & kOnFullDisk) != 0;
    try {
      auto before = std::tuple(running_.savepoint(), running_.overruns, table_.database, table_.pick);
      running_.execute(*spec, args, reply);
      for (size_t guesses = 0; guesses < kMostGuesses && !has_met_gap_ && table_.residency.has_missed(); ++guesses) {
        RunningUnit::Savepoint savepoint{};
        std::tie(savepoint, running_.overruns, table_.database, table_.pick) = before;
        running_.undo_to(savepoint);
        if (!guess_absent(wanted)) break;
        std::get<0>(before) = running_.savepoint();
        reply.clear();
        running_.execute(*spec, args, reply);
      }
    } catch (const Meter::Stop&) {  // after a gap, the later commands gather their own misses
      has_met_gap_ = true;
      is_slow_ = table_.meter.needs_lane();
      return {};
    }
    if (!drops_reply(earlier_reply_bytes, reply.size(), table_.tuning->reply_bytes / 2)) return reply;
    std::string error;
    protocol::put_error(error, spec->is(kRead) ? kReplyTooLong : kReplyDropped);
    return error;
  }

  // After a miss, writes have no effect. So a pipeline of scripts that each take the next job would learn one name in
  // each round trip. Instead the run goes on as if the missed keys were absent. False: only parts of values were
  // missed, so the same command would miss them again.
  bool guess_absent(std::vector<WantedPart>& wanted) {
    bool has_guessed = false;
    for (const Miss& miss : table_.residency.take_misses()) {
      const HashedKey key(miss.key, miss.space, table_.slot_rules);
      wanted.push_back(wanted_for(miss));
      if (table_.contents.keys.record_of(key) != nullptr) continue;
      BorrowedValue(0).install(table_, key);
      has_guessed = true;
    }
    return has_guessed;
  }

  WantedPart wanted_for(const Miss& miss) const {
    const uint8_t database = table_.contents.keys.spaces.database_of(miss.space);
    const auto known = borrowed_.values.find({miss.key, database});
    return known != borrowed_.values.end() ? known->second.wanted_for(miss, database) : WantedPart{database, miss.key};
  }

  // Each window has some fields beside the wanted one, so many windows take more than their whole tree.
  void join_windows(std::vector<WantedPart>& wanted) const {
    using Tree = std::pair<Borrowed::Name, Order>;
    std::map<Tree, uint64_t> windows;
    for (const WantedPart& part : wanted)
      if (part.extent == WantedPart::Extent::kWindow) ++windows[{{part.key, part.database}, part.order}];
    std::erase_if(windows, [this](const auto& one) {
      const auto& [name, order] = one.first;
      return !borrowed_.values.at(name).is_covered_by(order, one.second, table_.tuning->page_bytes / 2);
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
    for (const auto& [name, value] : borrowed_.values) {
      const Record* record = table_.contents.keys.record_of(hashed(name));
      after.push_back(record != installed_[after.size()] ? std::optional(KnownValue::of(record)) : std::nullopt);
    }
    table_.journal.undo(before_unit_);
    for (size_t at = 0; const auto& [name, value] : borrowed_.values) {
      if (after[at])
        append_change(name.second, KnownValue::of(installed_[at]), *after[at], -value.shift_ms(), changes[name.first]);
      ++at;
    }
  }

  const ShardState no_slots_;
  Table table_;
  ScriptTable scripts_;
  std::shared_ptr<Demand> no_demand_;
  RunningUnit running_{table_, scripts_, no_demand_};
  const Borrowed& borrowed_;
  const Pauses* pauses_;  // may be null
  uint64_t reported_work_ = 0;
  std::vector<const Record*> installed_;  // in the order of borrowed_.values
  size_t before_unit_ = 0;
  bool has_met_gap_ = false;
  bool is_slow_ = false;
};

}  // namespace

PrivateResult run_privately(const std::shared_ptr<Cache>& cache, const PrivateUnit& unit, const Borrowed& borrowed,
                            const Pauses* pauses) {
  PrivateResult result{.events = EventQueue(cache->tuning().event_bytes)};
  if (std::ranges::any_of(borrowed.values, [](const auto& one) { return one.second.has_changed(); })) {
    result.replies.resize(unit.commands.size());
    for (std::string& reply : result.replies) protocol::put_null_array(reply);
  } else {
    std::make_unique<PrivateTable>(cache, borrowed, pauses)->run(unit, result);
  }
  return result;
}

}  // namespace mneme::kv
