// Several connections race with pipelines, listings and flushes on a few keys of several shards (property "one Redis").
//
// Each race begins with two empty databases, and model/sequential.h judges all its replies together. A unit is a
// command, a transaction or a script, and on some connections it has a number in a session. After a race with an
// unknown outcome the workload moves on to other databases, because that unit may still arrive. Each race first raises
// the number of databases with CONFIG SET.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/hash.h"
#include "core/fiber/scope.h"
#include "core/store/probes.h"
#include "sim/store/clients/workloads/same_results.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/model/sequential.h"
#include "sim/store/model/words.h"

namespace mneme::sim {

namespace {

constexpr int64_t kRacedDatabases = 64;  // the workload uses those from 16 on

// Each command has its number of words in front. A script lists keys with SCAN instead of KEYS if ARGV[1] says so.
constexpr const char* kRacingLua = R"(local replies, at = {}, 2
while at <= #ARGV do
  local last, reply = at + ARGV[at]
  if ARGV[at + 1] == 'KEYS' and ARGV[1] == 'scan' then
    local cursor, seen = '0', {}
    reply = {}
    repeat
      local page = redis.call('SCAN', cursor)
      for _, key in ipairs(page[2]) do
        if not seen[key] then reply[#reply + 1], seen[key] = key, true end
      end
      cursor = page[1]
    until cursor == '0'
  else
    reply = redis.call(unpack(ARGV, at + 1, last))
  end
  replies[#replies + 1], at = reply, last + 1
end
return replies)";

class Race {
 public:
  Race(ClientStep& step, int64_t database, bool swaps) : step_(step), database_(database), swaps_(swaps) {}

  // Suspends.
  Result<void> run() {
    Caller referee = TRY(step_.connect_anywhere());
    referee.begin(step_.nth);
    // A node that has not raised the number itself may not know of it yet.
    TRY(provide_databases(referee));
    std::vector<Caller> racers;
    for (uint64_t left = 2 + step_.draw(3); left > 0; --left) {
      step_.draw(2);  // so that connect_anywhere() may choose another node
      Caller& racer = racers.emplace_back(TRY(step_.connect_anywhere()));
      racer.begin(step_.nth);
      TRY(provide_databases(racer));
      TRY(racer.call({"SELECT", std::to_string(database_)}));
    }
    const int64_t session = step_.draw(4) == 0 ? TRY(begin_session(racers.front())) : 0;
    TRY(clear(referee));

    Result<void> raced = fiber::with_scope(step_.env.scheduler, [&](fiber::Scope& scope) {
      for (size_t at = 0; at < racers.size(); ++at)
        scope.spawn("racer", [&, at]() -> Result<void> {
          const Result<void> played = play(racers[at], at, at == 0 && session != 0);
          return is_corrupt(played) ? played : Result<void>();
        });
    });
    if (raced) raced = exchange(referee, racers.size(), {{Way::kPlain, {{"RANGE", "", ""}}}}, /*is_numbered=*/false);
    if (is_corrupt(raced)) return raced;
    TRY(demand(is_sequential(units_, database_), "no order of these units gives their replies\n{}",
               fmt::join(story_, "\n")));
    step_.world.trace().note(Probe::units_over_shards_judged);
    return {};
  }

  bool may_have_late_units() const { return open_units_ > 0; }

 private:
  enum class Way : uint8_t { kPlain, kTransaction, kScript, kScanningScript };
  struct Unit {
    Way way;
    std::vector<Words> commands;
  };

  static Result<void> provide_databases(Caller& caller) {
    const Result<protocol::Reply> raised =
        caller.call({"CONFIG", "SET", "databases", std::to_string(kRacedDatabases)}, {.error = ""});
    if (raised && is_error(*raised)) return not_yet("{}", raised->text);
    return error_of(raised);
  }

  static Result<int64_t> begin_session(Caller& caller) {
    caller.may_lose_session = true;
    const int64_t session = TRY(caller.call({"SESSION", "OPEN"})).integer;
    TRY(caller.call({"SESSION", "RESUME", std::to_string(session)}));
    return session;
  }

  // Leaves the first database selected.
  Result<void> clear(Caller& caller) {
    Words command{"DEL"};
    for (uint64_t nth = 0; nth < kKeys; ++nth) command.push_back(key_of(nth));
    for (const int64_t database : {database_ + 1, database_}) {
      TRY(caller.call({"SELECT", std::to_string(database)}));
      ++open_units_;
      const Result<protocol::Reply> deleted = caller.call(command);
      if (outcome_of(deleted) != ClientOutcome::kUnknown) --open_units_;
      TRY(error_of(deleted));
    }
    return {};
  }

  static std::string key_of(uint64_t nth) {
    return fmt::format("{}race{}", kKeysOverSlots[nth % std::size(kKeysOverSlots)], nth);
  }

  Words draw_command() {
    const uint64_t first = step_.draw(kKeys);
    const std::string key = key_of(first);
    const std::string other = key_of((first + 1 + step_.draw(kKeys - 1)) % kKeys);
    const std::string value = std::to_string(++values_);
    const std::string second_database = std::to_string(database_ + 1);
    switch (step_.draw(29)) {
      case 0: return {"FLUSHDB"};
      case 1: return swaps_ ? Words{"SWAPDB", std::to_string(database_), second_database} : Words{"FLUSHDB"};
      case 2: return {"MOVE", key, second_database};
      case 3: return {"RANDOMKEY"};
      case 4: return {"RANGE", "", ""};
      case 5:
      case 6: return {"KEYS", "*"};
      case 7:
      case 8: return {"DBSIZE"};
      case 9: return {"DEL", key, other};
      case 10: return {"GETDEL", key};
      case 11: return {"MSET", key, value, other, value};
      case 12: return {"MGET", key, other};
      case 13: return {"COPY", key, other, "REPLACE"};
      case 14: return {"APPEND", key, value};
      case 15: return {"CLUSTER", "COUNTKEYSINSLOT", std::to_string(slot_of(key))};
      default: return step_.draw(2) == 0 ? Words{"GET", key} : Words{"SET", key, value};
    }
  }

  Unit draw_unit() {
    constexpr Way kWays[] = {Way::kTransaction, Way::kTransaction, Way::kScript, Way::kScanningScript};
    const uint64_t choice = step_.draw(4 * std::size(kWays));
    Unit unit{choice < std::size(kWays) ? kWays[choice] : Way::kPlain, {draw_command()}};
    for (uint64_t left = unit.way == Way::kPlain ? 0 : 1 + step_.draw(3); left > 0; --left)
      unit.commands.push_back(draw_command());
    return unit;
  }

  static std::vector<Words> commands_to_send(const Unit& unit) {
    std::vector<Words> commands = unit.commands;
    if (unit.way == Way::kPlain) return commands;
    if (unit.way == Way::kTransaction) {
      commands.insert(commands.begin(), Words{"MULTI"});
      commands.push_back({"EXEC"});
      return commands;
    }
    Words script{"EVAL", kRacingLua, "0", unit.way == Way::kScanningScript ? "scan" : "keys"};
    for (const Words& command : commands) {
      script.push_back(std::to_string(command.size()));
      script.insert(script.end(), command.begin(), command.end());
    }
    return {script};
  }

  Result<void> play(Caller& caller, size_t connection, bool is_numbered) {
    for (uint64_t pipelines = 1 + step_.draw(2); pipelines > 0; --pipelines) {
      std::vector<Unit> pipeline(1 + step_.draw(4));
      for (Unit& unit : pipeline) unit = draw_unit();
      TRY(exchange(caller, connection, pipeline, is_numbered));
    }
    return {};
  }

  // Sends one pipeline, and records it. After a refused unit the others still have their order.
  Result<void> exchange(Caller& caller, size_t connection, const std::vector<Unit>& pipeline, bool is_numbered) {
    const size_t first = units_.size();
    std::vector<Words> commands;
    std::vector<size_t> ends;  // Where each unit's commands end.
    for (const Unit& unit : pipeline) {
      if (is_numbered) commands.push_back({"SESSION", "SEQ", std::to_string(++numbers_)});
      std::ranges::move(commands_to_send(unit), std::back_inserter(commands));
      ends.push_back(commands.size());
      units_.push_back({connection, unit.commands, ++events_});
      ++open_units_;
      tell(connection, "calls", unit, {});
    }
    TRY(caller.send(commands));
    for (size_t nth = 0, read = 0; nth < pipeline.size(); ++nth) {
      Result<protocol::Reply> reply;
      for (bool is_aborted = false; read < ends[nth]; ++read) {
        reply = caller.receive(commands[read][0], {.error = is_aborted ? std::optional("EXECABORT") : std::nullopt});
        if (!reply && !is_refused(reply)) return error_of(reply);
        is_aborted |= !reply;
      }
      TRY(conclude(units_[first + nth], pipeline[nth], reply && !is_error(*reply) ? &*reply : nullptr));
      tell(connection, "has returned from", pipeline[nth], ": " + in_one_line(caller.last_reply()));
    }
    return {};
  }

  // `reply` is null after a refusal.
  Result<void> conclude(SequentialUnit& record, const Unit& unit, const protocol::Reply* reply) {
    --open_units_;
    record.returned = ++events_;
    record.outcome = reply != nullptr ? ClientOutcome::kOk : ClientOutcome::kFailed;
    if (reply == nullptr) return {};
    record.replies = unit.way == Way::kPlain ? std::vector{*reply} : reply->elements;
    return demand(record.replies.size() == unit.commands.size(), "{} commands have {} replies", unit.commands.size(),
                  record.replies.size());
  }

  void tell(size_t connection, std::string_view what, const Unit& unit, std::string_view reply) {
    constexpr std::string_view kWays[] = {"", "MULTI ", "a script with ", "a scanning script with "};
    std::vector<std::string> commands;
    std::ranges::transform(unit.commands, std::back_inserter(commands), shown_command);
    story_.push_back(fmt::format("connection {} {} {}{}{}", connection + 1, what, kWays[std::to_underlying(unit.way)],
                                 fmt::join(commands, "; "), reply));
  }

  static constexpr uint64_t kKeys = 4;

  ClientStep& step_;
  const int64_t database_;
  const bool swaps_;
  std::vector<SequentialUnit> units_;
  std::vector<std::string> story_;
  size_t open_units_ = 0;  // Units that were sent and have no outcome yet.
  uint64_t events_ = 0;
  uint64_t values_ = 0;
  uint64_t numbers_ = 0;
};

class OneRedis final : public Workload {
 public:
  OneRedis(bool may_cross, bool swaps) : may_cross_(may_cross), swaps_(swaps) {
    for (int64_t database = limits::kDatabases; database < kRacedDatabases; database += 2)
      free_databases_.push_back(database);
  }

  const char* property() const override { return "one Redis"; }
  bool attends() const override { return false; }

  // A race takes as long as many other operations, so few run at once.
  Result<void> act(ClientStep& step, Caller& /*caller*/) override {
    constexpr size_t kMaxRaces = 2;
    if (!may_cross_ || free_databases_.empty() || races_ == kMaxRaces) return {};
    const int64_t database = free_databases_.back();
    free_databases_.pop_back();
    ++races_;
    Race race(step, database, swaps_);
    const fiber::Finally end(step.env.scheduler, [&] {
      --races_;
      if (!race.may_have_late_units()) free_databases_.push_back(database);
    });
    return race.run();
  }

  Result<void> audit(ClientStep& /*step*/, Machines /*machines*/) override { return {}; }

 private:
  const bool may_cross_;
  const bool swaps_;
  std::vector<int64_t> free_databases_;  // The first database of each free pair.
  size_t races_ = 0;
};

}  // namespace

std::unique_ptr<Workload> make_one_redis(bool may_cross, bool swaps) {
  return std::make_unique<OneRedis>(may_cross, swaps);
}

}  // namespace mneme::sim
