// Helpers for the tests of core/kv: Driver applies commands to a state machine, each as a log entry of its own.
//
//   Driver d;
//   CHECK(d.run({"INCR", "n"}) == integer(1));  // through the log
//   CHECK(d.read({"GET", "n"}) == bulk("1"));   // without a log entry
//   d.now += 1000;                              // log time of the next entries, in milliseconds
#pragma once

#include <fmt/format.h>

#include <initializer_list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/hash.h"
#include "core/kv/machine/checkpoint.h"
#include "core/kv/machine/state_machine.h"
#include "core/kv/machine/state_reader.h"
#include "core/kv/stored/verify.h"
#include "core/kv/table/demand.h"
#include "tests/unit/storage/support.h"

namespace mneme::kv::testing {

using Words = std::vector<std::string>;

inline constexpr uint32_t kVersionWithBudgets = first_version_with(&Rules::unit_budgets);
inline constexpr uint32_t kVersionWithPages = first_version_with(&Rules::paged_values);

inline std::vector<std::string_view> views(const Words& words) { return {words.begin(), words.end()}; }

using storage::testing::SplitMix;

// The cache and the sorted files of one node. Each state machine of these tests has an Engine as its cache.
struct Engine : storage::testing::Files, Cache {
  explicit Engine(const Tuning& tuning, storage::testing::InstantDisk::Contents contents)
      : Files(tuning, std::move(contents)), Cache(tuning, &store) {
    limit = tuning.cache_bytes;
  }

  // Frees all garbage, and evicts down to the limit.
  void tidy_fully() {
    while (tidy()) continue;
  }
};

inline std::shared_ptr<Engine> new_engine(const Tuning& tuning = {},
                                          storage::testing::InstantDisk::Contents contents = {}) {
  return std::make_shared<Engine>(tuning, std::move(contents));
}

inline Resources new_resources(const Tuning& tuning = {}, storage::testing::InstantDisk::Contents contents = {}) {
  return Resources(new_engine(tuning, std::move(contents)));
}

inline Engine& engine_of(const StateMachine& machine) { return static_cast<Engine&>(*machine.table().cache()); }

// Bounds with which a few keys fill several blocks, files and runs, and no clean key stays in memory.
inline Tuning tiny_tuning() {
  return {.cache_bytes = 1,
          .block_bytes = 64,
          .file_bytes = 1500,
          .filter_bits = 4,
          .merge_runs = 2,
          .open_files = 2,
          .sealed_changes = 5,
          .short_value_bytes = 10,
          .expiry_window = 2,
          .packed_fields = 3};
}

inline void run_jobs(Demand& demand, StateMachine& machine) {
  Engine& engine = engine_of(machine);
  for (Demand::Job& job : demand.take_jobs()) demand.run(job, machine.table(), engine.pace).value();
  engine.tidy_fully();
}

// Applies the next entry, and loads what it needs from files.
inline Result<void> apply_fully(StateMachine& machine, std::string_view payload, ReplySink& sink) {
  for (;; run_jobs(*machine.waiting(), machine)) {
    TRY(machine.apply(machine.applied().next(), payload, sink));
    if (!machine.waiting()) break;
  }
  engine_of(machine).tidy_fully();
  return {};
}

inline Result<Checkpoint> flush(StateMachine& machine, Term term = Term(3)) {
  Engine& engine = engine_of(machine);
  return kv::flush(machine, term, engine.store, storage::testing::kWritingGroup, engine.pace);
}

// Compares the entries of the machine, in memory and in files, with its totals.
inline Result<void> verify(const StateMachine& machine) {
  storage::Pace pace;
  return verify_entries(machine.table().contents.runs.layers_with_changes(), machine.table().ownership(),
                        totals_by_slot(machine.table().contents.keys), pace);
}

// Records everything that a state machine reports while it applies a batch.
struct Collected final : ReplySink {
  void reply(size_t, Execution outcome, std::string_view reply) override {
    outcomes.push_back(outcome);
    replies.emplace_back(reply);
  }
  void stale(const BatchHeader&, size_t commands) override { stale_commands += commands; }
  void split(const SplitRequest& request, std::unique_ptr<StateMachine> child) override {
    splits.emplace_back(request, std::move(child));
  }
  void announce(Effects& effects, std::optional<size_t> /*position*/) override {
    for (const Publication& publication : effects.messages) messages.push_back(publication.message);
  }
  Words messages;
  size_t stale_commands = 0;
  std::vector<std::pair<SplitRequest, std::unique_ptr<StateMachine>>> splits;
  std::vector<Execution> outcomes;
  std::vector<std::string> replies;
};

// Builds the payload of a log entry: Batch(now).add({"SET", "k", "v"}).finish().
struct Batch {
  explicit Batch(int64_t log_time_ms = 0, Epoch epoch = Epoch(1), int64_t wall_time_ms = 0,
                 uint32_t cluster_version = kLeastVersionInBatch)
      : builder(BatchHeader{.cluster_version = cluster_version,
                            .epoch = epoch,
                            .log_time_ms = log_time_ms,
                            .wall_time_ms = wall_time_ms}) {}
  Batch& add(const Words& words, CommandMeta meta = {}) {
    builder.add(meta, views(words));
    return *this;
  }
  Batch& transaction(const std::vector<Words>& commands, CommandMeta meta = {}) {
    for (size_t i = 0; i < commands.size(); ++i) {
      meta.flags = kInTransaction;
      if (i == 0) meta.flags |= kFirstOfTransaction;
      if (i + 1 == commands.size()) meta.flags |= kLastOfTransaction;
      add(commands[i], meta);
    }
    return *this;
  }
  std::string finish() { return std::move(builder).finish(); }
  BatchBuilder builder;
};

// Applies batches and commands to a state machine, at the log time `now`.
class Driver {
 public:
  // The state machine of a shard with all slots.
  Driver() : Driver(Tuning()) {}
  explicit Driver(const Tuning& tuning)
      : machine_(std::make_unique<StateMachine>(new_resources(tuning), ShardState::whole())) {}
  explicit Driver(std::unique_ptr<StateMachine> machine) : machine_(std::move(machine)) {
    now = machine_->table().log_time_ms();
    wall_ahead = machine_->table().wall_minus_log_ms();
  }

  // An empty batch, routed at the shard's current epoch.
  Batch batch() const { return Batch(now, machine_->shard().epoch, now + wall_ahead, cluster_version); }
  Collected apply(std::string_view payload) {
    Collected collected;
    auto result = apply_fully(*machine_, payload, collected);
    if (!result) collected.replies.push_back("apply failed: " + result.error().message);
    return collected;
  }
  // Applies one command as a log entry and returns its reply.
  std::string run(const Words& words, CommandMeta meta = {}) {
    return apply(batch().add(words, meta).finish()).replies.at(0);
  }
  std::string in_session(uint64_t session, uint64_t sequence, const Words& words, uint64_t ack = 0) {
    return run(words, {.session = SessionId(session), .sequence = sequence, .ack = ack});
  }
  uint64_t open_session() {
    std::string reply = run({"SESSION", "OPEN"});
    return std::stoull(reply.substr(1));
  }
  // Opens and closes a session. From then on the shard refuses unknown sessions with ids up to the returned one.
  uint64_t forget_session() {
    uint64_t id = open_session();
    run({"SESSION", "CLOSE", std::to_string(id)});
    return id;
  }
  // Executes a read without a log entry. Returns "not a read" for other valid commands.
  std::string read(const Words& words, int64_t now_ms = 0, Sender sender = Sender::kClient) {
    std::string out;
    auto args = views(words);
    const CommandSpec* spec = store_commands().check(args, out, sender);
    if (spec == nullptr) return out;
    if (!spec->is(kRead)) return "not a read";
    for (std::shared_ptr<Demand> demand;; run_jobs(*demand, *machine_)) {
      out.clear();
      const ReadResult result = StateReader(*machine_, {now_ms, cluster_version})
                                    .read({.spec = *spec, .args = args, .pick = pick}, demand, out);
      due = result == ReadResult::kExpiryDue;
      if (result != ReadResult::kWaiting) return out;
    }
  }

  // Writes all changes to files, and evicts down to the cache's limit.
  void flush() {
    testing::flush(*machine_).value();
    engine().tidy_fully();
  }
  // Makes one step of compaction, and removes the unused files. False: no step is needed.
  bool compact() {
    Engine& files = engine();
    if (!compactor_) compactor_ = std::make_unique<storage::Compactor>(files.store);
    const bool stepped =
        kv::compact(machine_->table(), *compactor_, files.store, storage::testing::kWritingGroup, files.pace).value();
    files.remove_unused();
    return stepped;
  }
  void compact_fully() {
    while (compact()) continue;
  }

  // Continues with another state machine.
  void replace(std::unique_ptr<StateMachine> machine) {
    compactor_ = nullptr;
    machine_ = std::move(machine);
  }

  Engine& engine() { return engine_of(*machine_); }
  StateMachine& machine() { return *machine_; }
  // Whether expired keys or idle sessions are left, which the next entries will remove.
  bool sweep_pending() const {
    const int64_t log_time_ms = machine_->table().log_time_ms();
    return machine_->table().contents.expiries.first_ms() <= log_time_ms ||
           machine_->sessions().sweep_pending(log_time_ms);
  }

  int64_t now = 1'000'000'000'000;                  // log time of the next entries, in milliseconds
  int64_t wall_ahead = 0;                           // the leader's wall clock minus log time
  uint32_t cluster_version = kLeastVersionInBatch;  // of the next entries
  uint64_t pick = 0;                                // random number of the next reads
  bool due = false;                                 // the last read() has ended with kExpiryDue

 private:
  std::unique_ptr<StateMachine> machine_;
  std::unique_ptr<storage::Compactor> compactor_;
};

// A manifest and the sorted files of its node.
struct Saved {
  std::string manifest;
  storage::testing::InstantDisk::Contents files;
};

inline Saved checkpoint_of(StateMachine& machine, Term term = Term(3)) {
  return {flush(machine, term).value().manifest(), engine_of(machine).disk.contents};
}

// Loads the checkpoint on a new node, and verifies all of its entries.
inline Result<std::unique_ptr<StateMachine>> load(const Saved& saved, const Tuning& tuning = {}) {
  auto machine = std::make_unique<StateMachine>(new_resources(tuning, saved.files));
  TRY(kv::load(*machine, TRY(decode_manifest(saved.manifest)), engine_of(*machine).store));
  TRY(verify(*machine));
  return machine;
}

// The keys that the machine stores, expired ones included, each with its kind, expiry and content.
inline Words stored_keys(const StateMachine& machine) {
  Words keys;
  storage::Pace pace;
  visit_key_entries(machine.table().contents.runs.layers_with_changes(), machine.table().ownership(), kHeadEntries,
                    kHeadEntries, pace,
                    [&](const KeyEntry& entry) {
                      const Value& value = entry.value;
                      keys.push_back(fmt::format("{} {} {} {}", entry.key, static_cast<int>(value.kind),
                                                 value.expire_at_ms, content_of(value.kind, value.bytes).hash));
                      return true;
                    })
      .value();
  return keys;
}

inline std::string bulk(std::string_view text) {
  return "$" + std::to_string(text.size()) + "\r\n" + std::string(text) + "\r\n";
}
inline std::string integer(int64_t n) { return ":" + std::to_string(n) + "\r\n"; }
inline std::string error(std::string_view text) { return "-" + std::string(text) + "\r\n"; }
inline const std::string kOk = "+OK\r\n";
inline const std::string kNull = "_\r\n";

}  // namespace mneme::kv::testing
