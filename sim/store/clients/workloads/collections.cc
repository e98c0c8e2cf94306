// Clients share a list, a set, a sorted set and a stream in each of three databases, and move them between those.
//
// The commands enter the run's history, so the model judges their replies and their order (model/collection_model.h).
// The model sees FLUSHDB only in the logs that have it, so the workload itself checks that FLUSHDB misses no shard
// (property "collections").
#include <fmt/format.h>

#include "core/base/store_probes.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/model/collection_model.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

class Collections final : public Workload {
 public:
  explicit Collections(ClientHistory& history) : history_(history) {}
  const char* property() const override { return "collections"; }

  Result<void> act(Turn& turn, Caller& caller) override {
    const size_t place = turn.draw(kDatabases.size());
    const uint8_t database = kDatabases[place];
    const Family& family = kFamilies[turn.draw(std::size(kFamilies))];
    TRY(caller.call({"SELECT", std::to_string(database)}));
    auto perform = [&](const Words& command) { return record(turn, caller, database, command); };
    const uint64_t choice = turn.draw(40);
    if (choice == 0 && database != 0) return flush(turn, caller);
    if (choice < 2) return perform({"DEL", family.key()});
    if (choice < 7) return perform({"MOVE", family.key(), std::to_string(kDatabases[(place + 1) % kDatabases.size()])});
    TRY(perform(family.draw(turn, family.key())));
    return perform(choice < 24 ? family.draw(turn, family.key()) : family.listing(family.key()));
  }

  Result<void> audit(Turn& turn, Machines machines) override {
    Caller caller = TRY(turn.connect_to_one_of(machines));
    for (const uint8_t database : kDatabases) {
      TRY(caller.call({"SELECT", std::to_string(database)}));
      for (const Family& family : kFamilies) TRY(record(turn, caller, database, family.listing(family.key())));
    }
    return {};
  }

 private:
  using Words = Caller::Words;
  // Only this workload uses 11 and 12, so it may flush them.
  static constexpr std::array<uint8_t, 3> kDatabases = {0, 11, 12};
  static constexpr uint64_t kMembers = 20;

  // Two members are so long that together they make a collection large, whatever Tuning::packed_fields is.
  static std::string member(uint64_t nth) { return fmt::format("{:.<{}}", nth, nth < 2 ? 1100 : 1); }
  static std::string any_member(Turn& turn) { return member(turn.draw(kMembers)); }
  static Words with_members(Turn& turn, Words command, bool scored = false) {
    for (uint64_t left = 1 + turn.draw(5); left > 0; --left) {
      if (scored) command.push_back(std::to_string(static_cast<int>(turn.draw(7)) - 3));
      command.push_back(any_member(turn));
    }
    return command;
  }

  static Words on_list(Turn& turn, const std::string& key) {
    switch (turn.draw(5)) {
      case 0: return {"LPOP", key};
      case 1: return {"LREM", key, "0", any_member(turn)};
      case 2: return {"LINSERT", key, "BEFORE", any_member(turn), turn.name()};
      default: return with_members(turn, {"RPUSH", key});
    }
  }
  static Words on_set(Turn& turn, const std::string& key) {
    switch (turn.draw(4)) {
      case 0: return {"SCARD", key};
      case 1: return with_members(turn, {"SREM", key});
      default: return with_members(turn, {"SADD", key});
    }
  }
  static Words on_sorted_set(Turn& turn, const std::string& key) {
    switch (turn.draw(4)) {
      case 0: return {"ZPOPMIN", key};
      case 1: return {"ZRANK", key, any_member(turn)};
      default: return with_members(turn, {"ZADD", key}, true);
    }
  }
  static Words on_stream(Turn& turn, const std::string& key) {
    switch (turn.draw(5)) {
      case 0: return {"XLEN", key};
      case 1: return {"XTRIM", key, "MAXLEN", std::to_string(turn.draw(8))};
      default: return {"XADD", key, std::to_string(1 + turn.world.now() / kMillisecond), "f", any_member(turn)};
    }
  }

  static Words whole_list(const std::string& key) { return {"LRANGE", key, "0", "-1"}; }
  static Words whole_set(const std::string& key) {
    Words command{"SMISMEMBER", key};  // the order of SMEMBERS is not specified
    for (uint64_t nth = 0; nth < kMembers; ++nth) command.push_back(member(nth));
    return command;
  }
  static Words whole_sorted_set(const std::string& key) { return {"ZRANGE", key, "0", "-1", "WITHSCORES"}; }
  static Words whole_stream(const std::string& key) { return {"XRANGE", key, "-", "+"}; }

  struct Family {
    std::string key() const { return fmt::format("{}{}", CollectionModel::kPrefix, name); }

    std::string_view name;
    Words (*draw)(Turn&, const std::string& key);
    Words (*listing)(const std::string& key);
  };
  static constexpr Family kFamilies[] = {{"list", on_list, whole_list},
                                         {"set", on_set, whole_set},
                                         {"sorted", on_sorted_set, whole_sorted_set},
                                         {"stream", on_stream, whole_stream}};

  Result<void> record(const Turn& turn, Caller& caller, uint8_t database, const Words& command) {
    HistoryRecorder recorder(turn.world, history_, turn.client);
    const size_t at = recorder.begin_on_collection(turn.nth, database, command);
    recorder.sent(at, caller.id(), caller.sent() + 1);
    const auto reply = caller.call(command, {.error = "ID specified in XADD"});
    recorder.finish(at, outcome_of(reply), caller.last_reply());
    return error_of(reply);
  }

  static Result<void> flush(const Turn& turn, Caller& caller) {
    const std::string key = "flushed:" + turn.name();  // in any shard
    TRY(caller.call({"SET", key, "1"}));
    TRY(caller.call({"FLUSHDB"}));
    if (TRY(caller.call({"EXISTS", key})).integer != 0) return fail(ErrorCode::kCorrupt, "FLUSHDB has left " + key);
    turn.world.trace().note(Probe::flushed_database_checked);
    return {};
  }

  ClientHistory& history_;
};

}  // namespace

std::unique_ptr<Workload> make_collections(ClientHistory& history) { return std::make_unique<Collections>(history); }

}  // namespace mneme::sim
