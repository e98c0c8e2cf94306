#include "sim/store/clients/races/race.h"

#include <fmt/format.h>

#include <map>

#include "core/fiber/scope.h"
#include "core/store/probes.h"
#include "sim/store/clients/races/order.h"
#include "sim/store/clients/races/reference.h"
#include "sim/store/clients/races/rights.h"
#include "sim/store/grammar/grammar.h"

namespace mneme::sim::races {

namespace {

using protocol::Reply;

constexpr Duration kErrorOfExpiry = 1s;  // as GUARANTEES.md promises
constexpr Caller::Expected kAnyReply{.error = "", .wait = 1s};

// The commands for one copy of a unit, without its number.
std::vector<Words> commands_to_send(const PlannedUnit& unit) {
  std::vector<Words> commands;
  Words keys;
  for (const Command& command : unit.commands) {
    commands.push_back(command.words);
    for (const size_t at : command.keys)
      if (unit.declares_keys) keys.push_back(command.words[at]);
  }
  if (unit.way == Way::kScript) return {script_with(commands, keys)};
  if (unit.way == Way::kTransaction) {
    commands.insert(commands.begin(), Words{"MULTI"});
    commands.push_back({"EXEC"});
  }
  return commands;
}

// Whether the error says that the store has done nothing, for a reason that the reference does not know.
bool is_refusal(const Reply& reply, const Caller& caller) {
  constexpr std::string_view kReasons[] = {"MOVED ", "UNBLOCKED client unblocked",
                                           "ERR the search exceeded the limit of", "ERR there are at most",
                                           "ERR this command needs cluster version"};
  const auto is_named = [&](std::string_view reason) { return reply.text.starts_with(reason); };
  return is_error(reply) && (std::ranges::any_of(kReasons, is_named) || is_denial(reply.text) ||
                             (caller.may_lack_memory && reply.text.contains("exceed")));
}

// Reads the replies to one copy of a unit, and returns the last one.
Result<Reply> receive_copy(Caller& caller, const PlannedUnit& unit) {
  if (unit.numbered_copies > 0 && !TRY(caller.receive("SESSION", {})).text.starts_with("OK"))
    return corrupt("SESSION SEQ -> {}", caller.last_reply());
  if (unit.way != Way::kTransaction) {
    Reply reply = TRY(caller.receive(unit.way == Way::kScript ? "EVAL" : unit.commands[0].words[0], kAnyReply));
    if (is_refusal(reply, caller)) return not_yet("{}", reply.text);
    return reply;
  }
  TRY(caller.receive("MULTI", {}));
  std::optional<std::string> refusal;  // Set if the node has refused to queue a command.
  for (const Command& command : unit.commands) {
    const Result<Reply> queued = caller.receive(command.words[0], kAnyReply);
    if (!queued && !is_refused(queued)) return queued;
    if (queued && is_error(*queued) && !is_refusal(*queued, caller))
      return corrupt("{} is not queued: {}", shown(command.words), queued->text);
    if (!queued || is_error(*queued)) refusal = queued ? queued->text : queued.error().message;
  }
  Reply reply = TRY(caller.receive("EXEC", kAnyReply));
  TRY(demand(!refusal || is_error(reply), "EXEC after a refused command -> {}", shown(reply)));
  if (refusal) return not_yet("{}", *refusal);
  // A node may abort a transaction with WATCH although no key has changed.
  if (is_refusal(reply, caller) || (unit.is_guarded && is_null(reply))) return not_yet("{}", reply.text);
  return reply;
}

// The reference judges the commands that it knows. The others must not fail, unless their description allows it.
Result<void> check_errors(const Unit& unit) {
  for (size_t at = 0; at < unit.commands.size(); ++at) {
    const Command& command = unit.commands[at];
    const Reply& reply = unit.replies[at];
    if (Reference::knows(*command.row) || !is_error(reply) || is_temporary_error("-" + reply.text) ||
        is_denial(reply.text))
      continue;
    if (unit.way == Way::kScript && reply.text.ends_with("from script")) continue;  // Scripts have few such commands.
    TRY(demand(grammar::description_of(command.row->name).allows_error(reply.text), "no fault explains {} -> {}",
               shown(command.words), shown(reply)));
  }
  return {};
}

bool has_select(const PlannedUnit& unit) {
  const auto selects = [](const Command& command) { return command.words[0] == "SELECT"; };
  return unit.way != Way::kScript && std::ranges::any_of(unit.commands, selects);
}

// The commands that show all of a key. `type` is the reply to TYPE.
std::vector<Words> reads_of(const std::string& key, const std::string& type) {
  if (type == "none") return {};
  const Words life{"PTTL", key};
  if (type == "string") return {life, {"GET", key}};
  if (type == "list") return {life, {"LRANGE", key, "0", "-1"}};
  if (type == "set") return {life, {"SMEMBERS", key}};
  if (type == "zset") return {life, {"ZRANGE", key, "0", "-1", "WITHSCORES"}};
  if (type == "stream") return {life, {"XINFO", "STREAM", key, "FULL", "COUNT", "0"}};
  if (type == "hash") return {life, {"HGETALL", key}, {"HPTTL", key, "FIELDS", "5", "m0", "m1", "m2", "m3", "m4"}};
  return {life, {"JSON.GET", key}};
}

}  // namespace

Race::Race(World& world, Arena arena, uint64_t seed)
    : world_(world), arena_(std::move(arena)), plan_(draw_race(arena_, seed)) {
  if (plan_.has_brief_lives || arena_.may_evict)
    history_ = {.brief_keys = plan_.named_keys, .databases = plan_.databases, .may_evict = arena_.may_evict};
}

Result<Race::Connection> Race::open(const Connect& connect, const Racer& racer) {
  Connection connection{TRY(connect()), connections_++, racer.is_resp3, racer.is_limited};
  Caller& caller = connection.caller;
  if (arena_.databases[0] != 0) TRY(caller.call({"SELECT", std::to_string(arena_.databases[0])}));
  // A node that was cut off may not know the user yet.
  if (racer.is_limited && is_error(TRY(caller.call({"AUTH", plan_.user, "any"}, {.error = "WRONGPASS"}))))
    return not_yet("the node does not know {}", plan_.user);
  if (racer.is_resp3) TRY(caller.call({"HELLO", "3"}));
  if (racer.reads_from_followers) TRY(caller.call({"READONLY"}));
  if (racer.has_session) {
    caller.may_lose_session = true;
    const int64_t session = TRY(caller.call({"SESSION", "OPEN"})).integer;
    TRY(caller.call({"SESSION", "RESUME", std::to_string(session)}));
  }
  return connection;
}

Result<void> Race::exchange(Connection& connection, std::span<const PlannedUnit> pipeline) {
  const size_t first = history_.units.size();
  std::vector<Words> commands;
  for (const PlannedUnit& planned : pipeline) {
    if (planned.numbered_copies > 0) ++connection.sequence;
    for (size_t copy = 0; copy < std::max<size_t>(planned.numbered_copies, 1); ++copy) {
      if (planned.numbered_copies > 0) commands.push_back({"SESSION", "SEQ", std::to_string(connection.sequence)});
      commands.append_range(commands_to_send(planned));
    }
    if (planned.commands[0].words[0] == "WATCH") connection.watch = history_.units.size();
    history_.units.push_back({.way = planned.way,
                              .commands = planned.commands,
                              .connection = connection.number,
                              .is_resp3 = connection.is_resp3,
                              .is_limited = connection.is_limited,
                              .watch = planned.is_guarded ? connection.watch : std::nullopt,
                              .called = ++events_,
                              .is_after_brief_lives = world_.now() >= brief_lives_end_});
  }
  TRY(connection.caller.send(commands));
  for (size_t nth = 0; nth < pipeline.size(); ++nth) {
    TRY(receive(connection, pipeline[nth], first + nth));
    if (!has_select(pipeline[nth]) || history_.units[first + nth].outcome == ClientOutcome::kOk) continue;
    connection.has_unknown_database = true;
    has_unknown_database_ |= nth + 1 < pipeline.size();
  }
  return {};
}

// Other connections add units to the history while this function waits. Returns an error if no reply can follow.
Result<void> Race::receive(Connection& connection, const PlannedUnit& planned, size_t position) {
  Caller& caller = connection.caller;
  std::optional<Reply> reply;
  bool may_be_executed = false;
  bool was_denied = false;
  for (size_t copy = 0; copy < std::max<size_t>(planned.numbered_copies, 1); ++copy) {
    Result<Reply> got = receive_copy(caller, planned);
    if (!got && !is_refused(got) && !caller.last_reply().starts_with("-UNCERTAIN")) return error_of(got);
    may_be_executed |= !is_refused(got);
    was_denied |= !got && is_denial(got.error().message);
    // The first reply counts. The history then shows whether the second copy has had an effect.
    if (got && !reply) reply = std::move(*got);
  }
  Unit& unit = history_.units[position];
  // A refused XREADGROUP may have created its consumer before it waited.
  may_be_executed |= planned.way == Way::kAlone && planned.commands[0].words[0] == "XREADGROUP";
  if (!reply && may_be_executed) return {};
  unit.returned = ++events_;
  unit.outcome = reply ? ClientOutcome::kOk : ClientOutcome::kFailed;
  unit.was_denied = !reply && was_denied;
  if (!reply) return {};
  unit.replies = unit.way == Way::kAlone ? std::vector{*reply} : reply->elements;
  TRY(demand(unit.replies.size() == unit.commands.size(), "a {} of {} commands that begins with {} -> {}",
             unit.way == Way::kScript ? "script" : "transaction", unit.commands.size(), shown(unit.commands[0].words),
             shown(*reply)));
  return check_errors(unit);
}

Result<std::span<const Unit>> Race::exchange_all(Connection& connection, std::span<const Command> commands) {
  std::vector<PlannedUnit> pipeline;
  for (const Command& command : commands) pipeline.push_back({.commands = {command}});
  if (!pipeline.empty()) TRY(exchange(connection, pipeline));
  const std::span<const Unit> units = std::span(history_.units).last(commands.size());
  for (const Unit& unit : units)
    if (unit.outcome != ClientOutcome::kOk)
      return fail(connection.caller.may_lack_memory ? ErrorCode::kNoSpace : ErrorCode::kUnavailable,
                  shown(unit.commands[0].words) + " has not succeeded");
  return units;
}

Result<void> Race::prepare(const Connect& connect) {
  Connection referee = TRY(open(connect, {}));
  TRY(exchange_all(referee, plan_.setup));
  if (plan_.has_brief_lives && arena_.has_true_clocks)
    brief_lives_end_ = world_.now() + (kLongestBriefLife + kErrorOfExpiry).count();
  return {};
}

Result<void> Race::run(Env& env, const Connect& connect) {
  const auto play = [&](const Racer& racer) -> Result<void> {
    Connection connection = TRY(open(connect, racer));
    for (const Pipeline& pipeline : racer.pipelines) {
      sleep_for(env, pipeline.pause);
      if (!connection.has_unknown_database) TRY(exchange(connection, pipeline.units));
    }
    return {};
  };
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    for (const Racer& racer : plan_.racers)
      scope.spawn("racer", [&]() -> Result<void> {
        const Result<void> played = play(racer);
        return is_corrupt(played) ? played : Result<void>();
      });
  });
}

Result<void> Race::read_all(Env& env, const Connect& connect) {
  if (brief_lives_end_ != INT64_MAX) sleep_for(env, Duration(std::max<WorldTime>(brief_lives_end_ - world_.now(), 0)));
  Connection referee = TRY(open(connect, {}));
  for (const uint8_t database : plan_.databases) {
    std::vector<Command> reads;
    if (database != arena_.databases[0]) TRY(referee.caller.call({"SELECT", std::to_string(database)}));
    for (const std::string& key : plan_.named_keys) reads.emplace_back(Words{"TYPE", key}, database);
    const std::span<const Unit> types = TRY(exchange_all(referee, reads));
    reads.clear();
    for (const Unit& type : types)
      for (Words& read : reads_of(type.commands[0].words[1], type.replies[0].text))
        reads.emplace_back(std::move(read), database);
    if (arena_.share != Arena::Share::kKeys) reads.emplace_back(Words{"KEYS", "*"}, database);
    if (database == 0 && !plan_.indexes.empty())
      reads.emplace_back(Words{"FT.SEARCH", plan_.indexes[0], "*", "WITHSCORES", "LIMIT", "0", "100"}, database);
    TRY(exchange_all(referee, reads));
  }
  return {};
}

bool Race::has_open_write() const {
  const auto may_write = [](const Command& command) { return command.row->is(kv::kWrite); };
  return std::ranges::any_of(history_.units, [&](const Unit& unit) {
    return unit.outcome == ClientOutcome::kUnknown && std::ranges::any_of(unit.commands, may_write);
  });
}

Result<void> Race::judge(Env& env) const {
  if (const Violation wrong = judge_rights(history_, plan_.user, arena_.share == Arena::Share::kStore))
    return corrupt("{}\n{}", *wrong, story());
  const Verdict verdict = has_unknown_database_ ? Verdict{Verdict::Kind::kUndecided} : find_order(history_, env);
  if (verdict.kind == Verdict::Kind::kNoOrder)
    return corrupt("no order of a race explains {}\n{}", verdict.reason, story());
  const bool is_judged = verdict.kind == Verdict::Kind::kSequential;
  world_.trace().note(is_judged ? Probe::units_over_shards_judged : Probe::excused_ambiguous_replies);
  return {};
}

// One line for each unit, with the positions of its call and its return.
std::string Race::story() const {
  std::string story;
  for (const Unit& unit : history_.units) {
    constexpr std::string_view kWays[] = {"", "MULTI ", "a script with "};
    const bool is_unknown = unit.outcome == ClientOutcome::kUnknown;
    story += fmt::format("{:3} to {:>3}  connection {}, db {}: {}", unit.called,
                         is_unknown ? "?" : std::to_string(unit.returned), unit.connection + 1,
                         unit.commands[0].database, kWays[std::to_underlying(unit.way)]);
    for (size_t at = 0; at < unit.commands.size(); ++at) {
      story += (at == 0 ? "" : "; ") + shown(unit.commands[at].words);
      if (unit.outcome == ClientOutcome::kOk) story += " -> " + shown(unit.replies[at]);
    }
    story += unit.outcome == ClientOutcome::kFailed ? " was refused\n" : "\n";
  }
  return story;
}

}  // namespace mneme::sim::races
