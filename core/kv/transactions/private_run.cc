#include "core/kv/transactions/private_run.h"

#include <numeric>
#include <ranges>
#include <set>

#include "core/base/check.h"
#include "core/kv/executor/blocker.h"
#include "core/kv/executor/executor.h"
#include "core/kv/transactions/changes.h"
#include "core/kv/transactions/private_listings.h"

namespace mneme::kv {

namespace {

// The flushes and swaps that give a shard's databases the order of `spaces`.
void add_database_commands(const Spaces& spaces, std::vector<ShardCommand>& commands) {
  std::vector<ShardCommand> flushes;
  for (size_t database = 0; database < spaces.size(); ++database)
    if (!is_first_space(spaces[database])) flushes.push_back({place_of_space(spaces[database]), {"flushdb"}});
  if (flushes.size() == limits::kMaxDatabases) return commands.push_back({0, {"flushall"}});
  commands.insert(commands.end(), flushes.begin(), flushes.end());

  std::vector<size_t> places(spaces.size());  // The place of each database after the swaps so far.
  std::iota(places.begin(), places.end(), size_t{0});
  for (size_t database = 0; database < places.size(); ++database) {
    const auto other =
        static_cast<size_t>(std::ranges::find(places, place_of_space(spaces[database])) - places.begin());
    if (other == database) continue;
    std::swap(places[database], places[other]);
    commands.push_back({0, {"swapdb", std::to_string(database), std::to_string(other)}});
  }
}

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
  }

  PrivateResult run() {
    install();
    if (!result_.is_slow) execute();
    if (result_.is_complete()) note_changes();
    result_.work = take_work();
    return std::move(result_);
  }

 private:
  void install() {
    for (const auto& [name, value] : fetched_.values) {
      const HashedKey key = hashed(name);
      value.install(table_, key);
      has_watched_key_changed_ |= value.has_changed();
      installed_.push_back(table_.contents.keys.record_of(key));
      spend_outside_unit(work_of_key() + kWorkOfVisit * value.fields());
      result_.is_slow = pauses_ == nullptr && table_.meter.total() > table_.tuning->slow_work;
      if (result_.is_slow) return;
    }
    for (const auto& [name, value] : fetched_.scripts) scripts_.set(name, value);
    before_unit_ = table_.journal.savepoint();
  }

  // The work for one key in a pass over the fetched keys. It counts only if they are so many that the pass needs
  // pauses.
  uint64_t work_of_key() const { return fetched_.values.size() > limits::kMaxCommandArgs ? kWorkOfStep : 0; }

  void spend_outside_unit(uint64_t work) {
    table_.meter.spend_aside(work);
    if (pauses_ == nullptr || table_.meter.total() - reported_work_ < table_.tuning->turn_work) return;
    pause();
    throw_if_cancelled();
  }

  void execute() {
    Lane* const lane = pauses_ != nullptr ? this : nullptr;
    Executor::Attempt attempt(executor_, {unit_.budget, table_.tuning->slow_work, lane, table_.tuning->turn_work},
                              {.seed = unit_.pick});
    for (const PrivateUnit::Command& command : unit_.commands) {
      if (command.begins_member) end_member(attempt);
      if (result_.bytes > unit_.max_changed_bytes) {  // So far, this counts only the members' replies.
        result_.over_budget = {Refusal::kOverMemory, unit_.max_changed_bytes};
        break;
      }
      executor_.set_listeners(command.audience, unit_.wanted_effects);
      attempt.execute(command.args, command.meta);
      if (!fetched_.shards.empty()) note_script_change(command.args, attempt.replies());
      message_ends_.push_back(attempt.effects().messages.size());
    }
    const Executor::Ending ending = attempt.end();
    result_.is_slow = attempt.was_stopped() && table_.meter.needs_lane();
    attempt.finish(/*wants_changed_keys=*/false);
    script_time_us_ = attempt.last_script_time_us();
    end_member(attempt);
    for (const Miss& miss : table_.residency.take_misses()) result_.wanted.push_back(wanted_for(miss));
    join_windows(result_.wanted);
    divide_windows(result_.wanted);
    // In a transaction, a costly read is refused by itself.
    const bool is_transaction =
        !unit_.is_shared && !unit_.commands.empty() && (unit_.commands.front().meta.flags & kInTransaction) != 0;
    if (!result_.wanted.empty() || (is_transaction && ending != Executor::Ending::kOverBudget)) return;
    for (const auto& [replies, effects, message_ends] : result_.members)
      for (size_t nth = 0; nth < replies.size() && !result_.over_budget; ++nth)
        if (replies.refusal(nth).is_over_budget()) result_.over_budget = replies.refusal(nth);
  }

  // Each shard has all libraries, so it repeats a command such as FUNCTION LOAD with the same result.
  void note_script_change(Args args, const UnitReplies& replies) {
    std::string ignored;
    const CommandSpec* spec = store_commands().check(args, ignored);
    if (spec == nullptr || !spec->is(kAllKeys) || !spec->is(kWrite) || concerns_all_keys(*spec)) return;
    const std::string_view reply = replies.text(replies.size() - 1);
    if (!reply.starts_with('+') && !reply.starts_with('$')) return;
    result_.shard_commands.push_back({0, {args.begin(), args.end()}});
  }

  void end_member(Executor::Attempt& attempt) {
    result_.members.push_back(
        {attempt.take_replies(), std::exchange(attempt.effects(), {}), std::exchange(message_ends_, {})});
    result_.bytes += result_.members.back().replies.buffer().size();
  }

  void pause() override { pauses_->pause(take_work()); }  // Lane
  void throw_if_cancelled() override { pauses_->throw_if_cancelled(); }
  // A private table has no files.
  void wait_for(const std::shared_ptr<Demand>& /*demand*/) override { CHECK(!table_.is_private); }
  uint64_t take_work() { return table_.meter.total() - std::exchange(reported_work_, table_.meter.total()); }

  HashedKey hashed(const FetchedKeys::Name& name) const {
    return HashedKey(name.first, first_space(name.second), table_.slot_rules);
  }

  bool answer_for_all_shards(const CommandSpec& spec, Args args, std::string& reply) override {  // KeyCopies
    if (fetched_.shards.empty()) {
      result_.needs_shard_locks = true;
      return true;
    }
    if (spec.is(kWrite)) return false;
    listings_.answer(spec, args, reply);
    return true;
  }

  void ask_node(Args args, std::string& reply) override {
    OutsideCall call{.is_for_node = true, .words = {args.begin(), args.end()}};
    if (const auto known = unit_.answers.find(call); known != unit_.answers.end()) {
      reply += known->second;
      table_.meter.spend(work_of_keeping(known->second.size()));
    } else if (!result_.wanted_answer) {
      result_.wanted_answer = std::move(call);
    }
  }

  bool has_watched_key_changed() const override { return has_watched_key_changed_; }

  // A missed key takes memory before any limit has counted it.
  bool has_missed_enough() const override {
    constexpr uint64_t kBudgetOfMiss = 16 * limits::kKiB;
    const uint64_t max_misses =
        std::clamp<uint64_t>(unit_.budget.bytes / kBudgetOfMiss, 1024, limits::kMaxLargeCommandArgs);
    return table_.residency.has_missed() && result_.wanted.size() + table_.residency.misses().size() >= max_misses;
  }

  bool guess_absent() override {
    if (has_missed_enough()) return false;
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

  bool pass_missed_members() override {
    const auto is_of_member = [this](const Miss& miss) {
      const Record* record = table_.contents.keys.record_of(HashedKey(miss.key, miss.space, table_.slot_rules));
      return miss.pages && is_key(record) && !is_sorted_by_name(type_of(record->kind()));
    };
    if (!std::ranges::all_of(table_.residency.misses(), is_of_member)) return false;
    for (const Miss& miss : table_.residency.take_misses()) result_.wanted.push_back(wanted_for(miss));
    return true;
  }

  WantedPart wanted_for(const Miss& miss) const {
    const uint8_t database = place_of_space(miss.space);
    const auto known = fetched_.values.find({miss.key, database});
    return known != fetched_.values.end() ? known->second.wanted_for(miss, database) : WantedPart{database, miss.key};
  }

  // Replaces many windows of one tree by the whole tree. Each window has some fields beside the wanted one, so together
  // they would be larger.
  void join_windows(std::vector<WantedPart>& wanted) const {
    using Tree = std::pair<FetchedKeys::Name, Order>;
    std::map<Tree, std::set<uint64_t>> windows;  // the hashes of their places
    for (const WantedPart& part : wanted)
      if (part.extent == WantedPart::Extent::kWindow)
        windows[{{part.key, part.database}, part.order}].insert(xxh3(part.name, part.number) +
                                                                static_cast<uint64_t>(part.offset));
    std::erase_if(windows, [this](const auto& one) {
      const auto& [name, order] = one.first;
      return !fetched_.values.at(name).is_covered_by(order, one.second.size(),
                                                     table_.tuning->page_bytes / (order == Order::kByName ? 16 : 2));
    });
    std::erase_if(wanted,
                  [&](const WantedPart& part) { return windows.contains({{part.key, part.database}, part.order}); });
    for (const auto& [name, order] : std::views::keys(windows))
      wanted.push_back({.database = name.second,
                        .key = name.first,
                        .extent = WantedPart::Extent::kWindow,
                        .order = order,
                        .count = UINT64_MAX});
  }

  void divide_windows(std::vector<WantedPart>& wanted) const {
    for (WantedPart& part : std::exchange(wanted, {})) {
      if (part.extent == WantedPart::Extent::kWindow && part.count > 1)
        fetched_.values.at({part.key, part.database}).divide(std::move(part), table_.tuning->reply_bytes / 4, wanted);
      else
        wanted.push_back(std::move(part));
    }
  }

  // A lower bound on the size of the changes. Checked first, because computing the changes takes several times their
  // size.
  size_t least_changed_bytes() {
    constexpr size_t kEncodedFieldBytes = 17;
    size_t bytes = 0;
    for (size_t at = 0; const auto& [name, value] : fetched_.values) {
      spend_outside_unit(work_of_key());
      const Record* before = installed_[at++];
      const Record* after = table_.contents.keys.record_of(hashed(name));
      if (after == before || !is_key(after) || after->fields() == nullptr) continue;
      const auto encoded = [](const Record& record) {
        const ElementSums sums = record.collection().sums;
        return sums.bytes - sums.count * bytes_of_element(0) + sums.count * kEncodedFieldBytes;
      };
      const size_t kept = is_key(before) && before->fields() == after->fields() ? encoded(*before) : 0;
      bytes += encoded(*after) - std::min(kept, encoded(*after));
    }
    return bytes;
  }

  void note_changes() {
    add_database_commands(table_.contents.keys.spaces, result_.shard_commands);
    size_t bytes = least_changed_bytes();
    if (bytes <= unit_.max_changed_bytes) {
      bytes = note_keys_after_flush();
      bytes += compare_values();
    }
    if (bytes > unit_.max_changed_bytes) result_.over_budget = {Refusal::kOverCommitRecord, unit_.max_changed_bytes};
    add_notes();
    for (const auto& [key, changes] : result_.changes) result_.bytes += changes.size();
    for (const ShardCommand& command : result_.shard_commands)
      for (const std::string& word : command.words) result_.bytes += sizeof(std::string) + word.size();
  }

  // Returns the bytes of the change.
  size_t add_change(const std::string& key, uint8_t database, const KnownValue& before, const KnownValue& after,
                    int64_t shift_ms) {
    std::string& changes = result_.changes[key];
    const size_t begin = changes.size();
    append_change(database, before, after, -shift_ms, changes);
    if (changes.size() > limits::kKiB) changes.shrink_to_fit();  // its last byte may have doubled the buffer
    spend_outside_unit(kWorkOfComputedKey + work_of_copying(changes.size()));
    return key.size() + changes.size() - begin;
  }

  // Adds the changes of the keys that the unit has written after a flush, and so never fetched. Returns their bytes.
  size_t note_keys_after_flush() {
    const Spaces& spaces = table_.contents.keys.spaces;
    if (!spaces.has_flushed()) return 0;
    std::set<std::pair<std::string, Space>> names;
    table_.journal.for_each_written_name([&](std::string_view key, Space space) {
      if (!is_first_space(space) && spaces.contains(space)) names.emplace(key, space);
    });
    size_t bytes = 0;
    for (const auto& [key, space] : names) {
      const KnownValue after = KnownValue::of(table_.contents.keys.record_of(HashedKey(key, space, table_.slot_rules)));
      const auto owner = std::ranges::find_if(
          fetched_.shards,
          [slot = unit_.slot_rules.slot_of(key)](const auto& shard) { return shard.slots.contains(slot); });
      CHECK(owner != fetched_.shards.end());  // only a transaction with all shards can flush
      if (after.exists) bytes += add_change(key, spaces.database_of(space), {}, after, owner->shift_ms);
    }
    return bytes;
  }

  // Undoes the unit. Returns the bytes of the changes to the fetched keys.
  size_t compare_values() {
    const Spaces spaces = table_.contents.keys.spaces;
    std::map<size_t, KnownValue> written;  // Keyed by the index in installed_.
    for (size_t at = 0; const auto& [name, value] : fetched_.values) {
      const Record* record = table_.contents.keys.record_of(hashed(name));
      if (record != installed_[at] && spaces.contains(first_space(name.second))) {
        const KnownValue& after = written.emplace_hint(written.end(), at, KnownValue::of(record))->second;
        // Any other large value replaces the participant's, so the fields in its gaps would be lost.
        const bool is_fetched_value = is_key(installed_[at]) && installed_[at]->fields() == after.identity;
        CHECK(after.identity == nullptr || is_fetched_value || after.elements.size() == after.identity->size());
      }
      spend_outside_unit(kWorkOfStep);
      ++at;
    }
    table_.journal.undo(before_unit_);
    size_t bytes = 0;
    for (size_t at = 0; const auto& [name, value] : fetched_.values) {
      const Record* before = installed_[at];
      const auto after = written.extract(at++);
      if (!after) continue;
      bytes += add_change(name.first, spaces.database_of(first_space(name.second)),
                          KnownValue::of(after.mapped().exists ? before : nullptr), after.mapped(), value.shift_ms());
    }
    return bytes;
  }

  void add_notes() {
    for (uint32_t number = 0; auto& [replies, effects, message_ends] : result_.members) {
      for (const Event& event : effects.events.all()) append_event(event, number++, result_.changes[event.key]);
      effects.events.undo(0);
    }
    const uint64_t writer = unit_.commands.empty() ? 0 : unit_.commands.back().meta.writer();
    const int64_t wall_us = script_time_us_ != 0 ? script_time_us_ + 1000 * table_.wall_minus_log_ms() : 0;
    if (writer == 0 && wall_us == 0) return;
    for (auto& [key, changes] : result_.changes) append_origin(writer, wall_us, changes);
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
  std::vector<size_t> message_ends_;      // Belongs to the current member.
  size_t before_unit_ = 0;
  int64_t script_time_us_ = 0;  // The latest time that a script has seen, or 0.
  bool has_watched_key_changed_ = false;
  PrivateResult result_;
  PrivateListings listings_{table_, unit_, fetched_, result_.wanted_answer};
};

}  // namespace

PrivateResult run_privately(const Resources& resources, const PrivateUnit& unit, const FetchedKeys& fetched,
                            const Pauses* pauses) {
  return std::make_unique<PrivateTable>(resources, unit, fetched, pauses)->run();
}

}  // namespace mneme::kv
