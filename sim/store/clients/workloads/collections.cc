// Clients send generated commands to a few shared collections in two databases.
//
// The commands enter the run's history, so the model judges their replies and their order (model/log_model.h).
// The model sees FLUSHDB only in the logs that have it, so the workload itself checks that FLUSHDB misses no shard
// (property "collections").
#include <fmt/format.h>

#include "core/store/probes.h"
#include "sim/store/clients/transcript.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/model/generator.h"
#include "sim/store/model/log_model.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

class Collections final : public Workload {
 public:
  explicit Collections(ClientHistory& history) : history_(history) {}
  const char* property() const override { return "collections"; }

  Result<void> act(ClientStep& step, Caller& caller) override {
    const uint8_t database = kDatabases[step.draw(kDatabases.size())];
    types::Generator& generator = generators_[step.draw(generators_.size())];
    generator.begin_step(step.bits);
    TRY(caller.call({"SELECT", std::to_string(database)}));
    auto perform = [&](const Words& command) { return record(step, caller, database, command); };
    const uint64_t choice = step.draw(40);
    if (choice < 3 && database != 0) return flush(step, caller);
    if (choice >= 7 && &generator == &generators_.back())
      for (uint64_t left = step.draw(4); left > 0; --left) TRY(perform(generator.words_of(kFieldExpiries)));
    if (choice < 7)
      return perform(generator.words_of("DEL <key>|MOVE <key> (0|11)|MOVE <own key> (0|11)|RENAME <own key> <key>"));
    TRY(perform(generator.draw_one(types::kWrites)));
    return perform(choice < 24 ? generator.draw_one(types::kWrites) : generator.read_whole({}));
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    Caller caller = TRY(step.connect_to_one_of(machines));
    for (const uint8_t database : kDatabases) {
      TRY(caller.call({"SELECT", std::to_string(database)}));
      for (types::Generator& generator : generators_)
        for (const Words& read : generator.reads_of_own_keys()) TRY(record(step, caller, database, read));
    }
    return {};
  }

 private:
  static constexpr std::array<uint8_t, 2> kDatabases = {0, 11};  // only this workload uses 11, so it may flush it
  // Many fields expire together, so that commands meet those that are not removed yet.
  static constexpr std::string_view kFieldExpiries =
      "HSETEX <own key> (PX (<1..50>|<1..9>00)|KEEPTTL) FIELDS 4 m<n> a m<n> b m<n> c m<n> d|"
      "HPEXPIRE <own key> (<1..50>|<1..9>00) FIELDS 8 m<0..1> m2 m3 m4 m5 m6 m<n> m<n>|"
      "HLEN <own key>|HRANDFIELD <own key> <signed count>|HMGET <own key> m0 m2 m4 m<n>|COPY <own key> <own key> "
      "REPLACE";

  Result<void> record(const ClientStep& step, Caller& caller, uint8_t database, const Words& command) {
    HistoryRecorder recorder(step.world, history_, step.client);
    const size_t at =
        recorder.begin_other({.nth = step.nth, .args = command, .on_collection = true, .database = database});
    recorder.sent(at, caller.id(), caller.sent() + 1);
    const auto reply = caller.call(command, {.error = ""});
    recorder.finish(at, outcome_of(reply), caller.last_reply());
    // The model judges which of these is right, but only where the logs are known.
    constexpr std::string_view kErrors =
        "WRONGTYPE ... | NOGROUP ... | BUSYGROUP ... | ERR no such key | ERR index out of range | ERR source and "
        "dest... | ERR The ID specified ... | ERR The XGROUP ... | ERR resulting score ... | ERR hash value ... | ERR "
        "increment ...";
    if (reply && is_error(*reply) && !reply_matches(kErrors, reply->text))
      return corrupt("no fault explains {} -> {}", command[0], reply->text);
    return error_of(reply);
  }

  static Result<void> flush(const ClientStep& step, Caller& caller) {
    constexpr int kKeys = 16;  // so that most shards have one, also a child that has just been split off
    std::vector<Words> writes, reads;
    for (int nth = 0; nth < kKeys; ++nth) {
      writes.push_back({"SET", fmt::format("flushed:{}.{}", step.name(), nth), "1"});
      reads.push_back({"EXISTS", writes.back()[1]});
    }
    TRY(caller.send(writes));
    for (const Words& write : writes) TRY(caller.receive(write[0], {}));
    TRY(caller.call({"FLUSHDB"}));
    TRY(caller.send(reads));
    for (const Words& read : reads)
      TRY(demand(TRY(caller.receive(read[0], {})).integer == 0, "FLUSHDB has left {}", read[1]));
    step.world.trace().note(Probe::flushed_database_checked);
    return {};
  }

  ClientHistory& history_;
  std::array<types::Generator, 3> generators_{
      types::Generator(fmt::format("{}{{a}}", KvModel::kSharedPrefix), {"list", "set"}, 12),
      types::Generator(fmt::format("{}{{b}}", KvModel::kSharedPrefix), {"sorted", "stream"}, 12),
      types::Generator(fmt::format("{}{{c}}", KvModel::kSharedPrefix), {"hash", "hash"}, 12)};
};

}  // namespace

std::unique_ptr<Workload> make_collections(ClientHistory& history) { return std::make_unique<Collections>(history); }

}  // namespace mneme::sim
