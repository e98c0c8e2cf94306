// Clients send commands that need much memory or time, relative to the option `memory` (property "costly").
//
// cluster/costs.h judges what these commands cost the nodes. The workload judges their results:
//   - A pipeline of changes to a long value succeeds, however many copies of the value it makes.
//   - A transaction or script is done or undone whole. Each increments one counter before its costly part and another
//     one after it, so the two are always equal. They count every unit that was acknowledged, and none that was
//     refused.
//   - A refusal names a limit. A script that reads many small keys is not refused, and an endless one always is.
//
// Each client has its own keys, in one slot. A cluster of an earlier version has no budget for a unit, so it gets only
// pipelines; all commands of a pipeline are then in one entry.
#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "sim/store/workloads/workload.h"

namespace mneme::sim {

namespace {

using Words = Caller::Words;
using protocol::Reply;

class Costly final : public Workload {
 public:
  Costly(size_t memory_bytes, bool has_budgets)
      : value_bytes_(memory_bytes / 29),  // as 8 MiB are to 230
        has_budgets_(has_budgets) {}
  const char* property() const override { return "costly"; }
  bool attends() const override { return false; }

  Result<void> act(Turn& turn, Caller& caller) override {
    Client& client = clients_.try_emplace(turn.client, fmt::format("{{costly.{}}}", turn.client)).first->second;
    TRY(caller.call({"SETRANGE", client.key("long"), std::to_string(value_bytes_ - 1), "x"}));
    switch (has_budgets_ ? turn.draw(8) : 0) {
      case 0: return change_long_value(turn, caller, client);
      case 1: return copy(turn, caller, client);
      case 2: return combine_sets(turn, caller, client);
      case 3: return read_small_keys(turn, caller, client);
      case 4: return run_endless_script(turn, caller, client);
      case 5: return ask_for_long_replies(turn, caller, client);
      case 6: return transact(caller, client, repeated(turn, {"SETBIT", client.key("long"), "0", "1"}));
      default: return check_counters(caller, client);
    }
  }

  Result<void> audit(Turn& turn, Machines machines) override {
    Caller caller = TRY(turn.connect_to_one_of(machines));
    for (const auto& [number, client] : clients_) {
      TRY(check_counters(caller, client));
      const std::string value = TRY(caller.call({"GET", client.key("long")})).text;
      for (const size_t at : client.marked)
        if (at >= value.size() || value[at] != kMark)
          return fail(ErrorCode::kCorrupt, fmt::format("byte {} of {} has lost its change", at, client.key("long")));
    }
    return {};
  }

 private:
  static constexpr uint64_t kMostRepeats = 150;  // so many long values take five times the budget
  static constexpr size_t kSets = 24;            // of four long values each: more than three times the budget
  static constexpr size_t kMembers = 32;
  static constexpr int64_t kSmallKeys = 400;
  static constexpr char kMark = 1;  // a byte whose last bit is set

  struct Client {
    explicit Client(std::string hash_tag) : tag(std::move(hash_tag)) {}
    std::string key(std::string_view name) const { return tag + std::string(name); }

    std::string tag;
    std::set<size_t> marked;  // bytes of the long value that are kMark for certain
    int64_t done = 0;         // units that were acknowledged
    int64_t possible = 0;     // those, and units with an unknown outcome
    size_t sets = 0;          // that exist for certain
    bool has_small_keys = false;
  };

  static bool is_error(const Reply& reply) { return reply.kind == Reply::Kind::kError; }
  static Result<void> check_errors(const Reply& reply) {
    for (const Reply& element : reply.elements) TRY(check_errors(element));
    constexpr std::string_view kLimits[] = {"exceed", "OOM"};
    if (!is_error(reply) || std::ranges::any_of(kLimits, [&](auto word) { return reply.text.contains(word); }))
      return {};
    return fail(ErrorCode::kCorrupt, "a costly command gets an error that names no limit: " + reply.text);
  }
  static std::vector<Words> repeated(Turn& turn, const Words& command) {
    std::vector<Words> commands(1 + turn.draw(kMostRepeats), command);
    return commands;
  }

  // Sends the last command of a unit that increments both counters.
  static Result<Reply> end_unit(Caller& caller, Client& client, const Words& command) {
    ++client.possible;
    Result<Reply> reply = caller.call(command, {.error = "", .wait = 10s});
    const bool is_refused = reply && is_error(*reply) && !reply->text.contains("was executed");
    if (is_refused || outcome_of(reply) == ClientOutcome::kFailed) --client.possible;
    if (!reply) return reply;
    if (!is_refused) ++client.done;
    TRY(check_errors(*reply));
    return reply;
  }
  static Result<void> transact(Caller& caller, Client& client, std::vector<Words> commands) {
    commands.insert(commands.begin(), {"INCR", client.key("begun")});
    commands.push_back({"INCR", client.key("ended")});
    TRY(caller.queue(commands));
    TRY(end_unit(caller, client, {"EXEC"}));
    return check_counters(caller, client);
  }
  // `body` finds the client's hash tag in `tag`, and may set `result`.
  static Words script(const Client& client, std::string_view body) {
    return {"EVAL",
            fmt::format("local tag, result = KEYS[1], 0 redis.call('INCR', tag .. 'begun') {} "
                        "redis.call('INCR', tag .. 'ended') return result",
                        body),
            "1", client.tag};
  }
  static Result<void> check_counters(Caller& caller, const Client& client) {
    const Reply reply = TRY(caller.call({"MGET", client.key("begun"), client.key("ended")}));
    const auto count = [&](size_t at) { return is_null(reply.elements[at]) ? 0 : std::stoll(reply.elements[at].text); };
    if (count(0) == count(1) && count(0) >= client.done && count(0) <= client.possible) return {};
    return fail(ErrorCode::kCorrupt,
                fmt::format("{} units of {} have begun and {} have ended, but {} to {} were executed", count(0),
                            client.tag, count(1), client.done, client.possible));
  }

  Result<void> change_long_value(Turn& turn, Caller& caller, Client& client) const {
    std::vector<Words> commands(1 + turn.draw(kMostRepeats));
    std::vector<size_t> places;
    for (Words& command : commands) {
      const size_t at = places.emplace_back(1 + turn.draw(value_bytes_ - 2));
      switch (turn.draw(8)) {
        case 0: command = {"APPEND", client.key("long"), "x"}; break;
        case 1: command = {"SETRANGE", client.key("long"), std::to_string(at), {kMark}}; break;
        default: command = {"SETBIT", client.key("long"), std::to_string(8 * at + 7), "1"};
      }
    }
    TRY(caller.send(commands));
    for (size_t i = 0; i < commands.size(); ++i) {
      TRY(caller.receive(commands[i][0], {}));
      if (commands[i][0] != "APPEND") client.marked.insert(places[i]);
    }
    return {};
  }

  static Result<void> copy(Turn& turn, Caller& caller, Client& client) {
    std::vector<Words> commands(1 + turn.draw(kMostRepeats));
    const std::string source = client.key(turn.draw(2) == 0 && client.sets > 0 ? "set0" : "long");
    Words removal{"DEL"};
    for (size_t i = 0; i < commands.size(); ++i)
      commands[i] = {"COPY", source, removal.emplace_back(client.key(fmt::format("copy{}", i))), "REPLACE"};
    TRY(transact(caller, client, std::move(commands)));
    return error_of(caller.call(removal));
  }

  Result<void> combine_sets(Turn& turn, Caller& caller, Client& client) const {
    constexpr const char* kFill =
        "for n = 1, ARGV[1] do redis.call('SADD', KEYS[1], KEYS[1] .. n .. ('m'):rep(ARGV[2])) end";
    for (; client.sets < kSets; ++client.sets)
      TRY(caller.call({"EVAL", kFill, "1", client.key(fmt::format("set{}", client.sets)), std::to_string(kMembers),
                       std::to_string(4 * value_bytes_ / kMembers)}));
    const size_t count = 1 + turn.draw(kSets);
    const Words kinds[] = {{"SUNIONSTORE", client.key("result")},
                           {"SDIFFSTORE", client.key("result")},
                           {"ZUNIONSTORE", client.key("result"), std::to_string(count)},
                           {"SINTERCARD", std::to_string(count)},
                           {"SUNION"}};
    Words command = kinds[turn.draw(std::size(kinds))];
    for (size_t i = 0; i < count; ++i) command.push_back(client.key(fmt::format("set{}", i)));
    if (turn.draw(2) == 0) return transact(caller, client, {command});
    return check_errors(TRY(caller.call(command, {.error = ""})));
  }

  // The script computes the names, so it meets one key after the other that is only on disk.
  static Result<void> read_small_keys(Turn& turn, Caller& caller, Client& client) {
    if (!client.has_small_keys) {
      Words command{"MSET"};
      for (int64_t n = 1; n <= kSmallKeys; ++n) command.insert(command.end(), {client.key(std::to_string(n)), "1"});
      client.has_small_keys = !is_error(TRY(caller.call(command)));
      return {};
    }
    const auto count = static_cast<int64_t>(1 + turn.draw(kSmallKeys));
    const std::string sum = fmt::format("for n = 1, {} do result = result + redis.call('GET', tag .. n) end", count);
    const Reply reply = TRY(end_unit(caller, client, script(client, sum)));
    if (!is_error(reply) && reply.integer == count) return {};
    return fail(ErrorCode::kCorrupt, fmt::format("a script that counts {} keys -> {}", count, caller.last_reply()));
  }

  static Result<void> run_endless_script(Turn& turn, Caller& caller, Client& client) {
    constexpr std::string_view kSteps[] = {
        "result = #{}",
        "redis.pcall('HGETALL', tag .. 'packed')",
        "redis.pcall('HINCRBY', tag .. 'packed', 1, 1)",
        "redis.pcall('SETBIT', tag .. 'long', 0, result % 2)",
        "redis.pcall('BITCOUNT', tag .. 'long')",
        "redis.pcall('COPY', tag .. 'long', tag .. 'endless' .. result)",
        "redis.pcall('SISMEMBER', tag .. 'set' .. result % 24, 1)",
    };
    const std::string loop = fmt::format(
        "for n = 1, 100 do redis.call('HSET', tag .. 'packed', n, 1) end while true do result = result + 1 {} end",
        kSteps[turn.draw(std::size(kSteps))]);
    if (!is_error(TRY(end_unit(caller, client, script(client, loop)))))
      return fail(ErrorCode::kCorrupt, "an endless script has returned");
    return check_counters(caller, client);
  }

  static Result<void> ask_for_long_replies(Turn& turn, Caller& caller, Client& client) {
    const Words get{"GET", client.key("long")};
    const Words from_script{"EVAL", "local v = redis.call('GET', KEYS[1]) return {v, v, v}", "1", client.key("long")};
    const std::vector<Words> commands = repeated(turn, turn.draw(2) == 0 ? get : from_script);
    if (turn.draw(2) == 0) return transact(caller, client, commands);
    TRY(caller.send(commands));
    for (const Words& command : commands) TRY(check_errors(TRY(caller.receive(command[0], {.error = ""}))));
    return {};
  }

  const size_t value_bytes_;
  const bool has_budgets_;
  std::map<uint32_t, Client> clients_;
};

}  // namespace

std::unique_ptr<Workload> make_costly(const Options& options) {
  return std::make_unique<Costly>(static_cast<size_t>(options[KvOption::memory]) * limits::kKiB,
                                  options[KvOption::previous_release] == 0);
}

}  // namespace mneme::sim
