// Clients send commands that need much memory or time, relative to the option `memory` (property "costly").
//
// oracles/costs.cc judges what these commands cost the nodes. The workload judges their results:
//   - A pipeline of changes to a long value succeeds, however many copies of the value it makes.
//   - A transaction or script is done or undone whole. Each increments one counter before its costly part and another
//     one after it, so the two are always equal. They count every unit that was acknowledged, and none that was
//     refused.
//   - A refusal names a limit. An endless script is always refused. A script that reads many small keys never
//     is, nor is a transaction that reads single bits of a long value.
//
// Each client has its own keys, in one slot. A cluster of an earlier version has no budget for a unit, so it gets only
// pipelines; all commands of a pipeline are then in one entry.
#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "sim/store/clients/workloads/workload.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

using protocol::Reply;

class Costly final : public Workload {
 public:
  explicit Costly(const Options& options)
      : value_bytes_(longest_costly_value(options)),
        whole_bytes_(tuning_of(options).whole_string_bytes),
        has_budgets_(options[KvOption::old_entries] == 0),
        has_real_blocks_(std::cmp_equal(options["block_bytes"], kRealTuning.block_bytes)) {}
  const char* property() const override { return "costly"; }
  bool attends() const override { return false; }

  Result<void> act(ClientStep& step, Caller& caller) override {
    Client& client = clients_.try_emplace(step.client, fmt::format("{{costly.{}}}", step.client)).first->second;
    if (TRY(caller.call({"EXISTS", client.key("long")})).integer == 0)
      TRY(caller.call({"SETNX", client.key("long"), std::string(value_bytes_, '\0')}));
    if (!has_budgets_ && step.draw(4) == 0) return read_flat_set(step, caller, client);
    switch (has_budgets_ ? step.draw(24) : step.draw(3)) {
      case 0:
      case 1: return change_long_value(step, caller, client);
      case 2: return run_many_scripts(step, caller, client);
      case 3: return copy(step, caller, client);
      case 4:
      case 5:
      case 6: return visit_sets(step, caller, client);
      case 7:
      case 8: return read_slowly(step, caller, client);
      case 9: return read_bits(step, caller, client);
      case 10: return describe_commands(step, caller, client);
      case 11: return combine_sets(step, caller, client);
      case 12: return read_small_keys(step, caller, client);
      case 13: return run_endless_script(step, caller, client);
      case 14: return ask_for_long_replies(step, caller, client);
      case 15: return transact(caller, client, repeated(step, {"SETBIT", client.key("long"), "0", "1"}));
      case 16:
      case 17: return write_in_crowd(step, caller);
      case 18: return multiply(step, caller, client);
      case 19: return queue_long_members(step, caller, client);
      case 20:
      case 21: return visit_long_members(step, caller, client);
      case 22: return visit_whole_strings(step, caller, client);
      default: return check_counters(caller, client);
    }
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    Caller caller = TRY(step.connect_to_one_of(machines));
    for (const auto& [number, client] : clients_) {
      TRY(check_counters(caller, client));
      const std::string value = TRY(caller.call({"GET", client.key("long")})).text;
      for (const size_t at : client.marked)
        if (at >= value.size() || value[at] != kMark)
          return corrupt("byte {} of {} has lost its change", at, client.key("long"));
    }
    return {};
  }

 private:
  static constexpr uint64_t kMaxRepeats = 150;  // so many long values take five times the budget
  static constexpr size_t kSets = 24;  // Each has four long values, so all take more than three times the budget.
  static constexpr uint64_t kMaxConnections = 64;
  static constexpr uint64_t kMaxRounds = 4;  // The limit for write_in_crowd().
  static constexpr size_t kMembers = 32;
  // The set with this number has seven long values, nearly a quarter of the memory.
  static constexpr size_t kLargestSet = 3;
  static constexpr int64_t kSmallKeys = 800;
  static constexpr char kMark = 1;  // a byte whose last bit is set

  struct Client {
    explicit Client(std::string hash_tag) : tag(std::move(hash_tag)) {}
    std::string key(std::string_view name) const { return tag + std::string(name); }

    std::string tag;
    std::set<size_t> marked;  // bytes of the long value that are kMark for certain
    int64_t done = 0;         // units that were acknowledged
    int64_t possible = 0;     // Acknowledged units, and units with an unknown outcome.
    // How many sets, long members and whole strings exist for certain.
    size_t sets = 0;
    size_t long_members = 0;
    size_t strings = 0;
    bool has_small_keys = false;
  };

  static Result<void> check_errors(const Reply& reply) {
    for (const Reply& element : reply.elements) TRY(check_errors(element));
    constexpr std::string_view kLimits[] = {"exceed", "OOM", "too often"};
    if (!is_error(reply) || std::ranges::any_of(kLimits, [&](auto word) { return reply.text.contains(word); }))
      return {};
    return fail(ErrorCode::kCorrupt, "a costly command gets an error that names no limit: " + reply.text);
  }
  static std::vector<Words> repeated(ClientStep& step, const Words& command, uint64_t max_count = kMaxRepeats) {
    std::vector<Words> commands(1 + step.draw(max_count), command);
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
  static Result<void> send_pipeline(Caller& caller, const std::vector<Words>& commands) {
    TRY(caller.send(commands));
    for (const Words& command : commands)
      TRY(check_errors(TRY(caller.receive(command[0], {.error = "", .wait = 20s}))));
    return {};
  }
  // Sends the commands as a transaction or a pipeline, with or without a write that forces reads through the log.
  static Result<void> send_in_any_way(ClientStep& step, Caller& caller, Client& client, std::vector<Words> commands) {
    const uint64_t way = step.draw(4);
    if (way == 0) return transact(caller, client, std::move(commands));
    if (way == 1) {
      TRY(caller.queue(commands));
      return send_pipeline(caller, {{"EXEC"}});
    }
    if (way == 2) commands.insert(commands.begin(), {"DEL", client.key("result")});
    return send_pipeline(caller, commands);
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
    return corrupt("{} units of {} have begun and {} have ended, but {} to {} were executed", count(0), client.tag,
                   count(1), client.done, client.possible);
  }

  Result<void> change_long_value(ClientStep& step, Caller& caller, Client& client) const {
    std::vector<Words> commands(1 + step.draw(kMaxRepeats));
    std::vector<size_t> places;
    for (Words& command : commands) {
      const size_t at = places.emplace_back(1 + step.draw(value_bytes_ - 2));
      switch (step.draw(8)) {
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

  // Many connections write long values at once, into all shards.
  Result<void> write_in_crowd(ClientStep& step, Caller& caller) const {
    std::vector<Caller> crowd;
    const bool has_one_node = step.draw(2) == 0;
    for (uint64_t n = step.draw(kMaxConnections); n-- > 0;) {
      if (!has_one_node) step.draw(2);  // connect_anywhere() follows the last draw
      crowd.push_back(TRY(step.connect_anywhere()));
    }
    const std::string value(value_bytes_ >> step.draw(2), 'v');
    const auto key_of = [](size_t n) { return fmt::format("crowd{}", n); };
    for (uint64_t rounds = 1 + step.draw(kMaxRounds); rounds > 0; --rounds) {
      for (size_t n = 0; n < crowd.size(); ++n) TRY(crowd[n].send({{"SET", key_of(n), value}}));
      for (Caller& one : crowd) TRY(one.receive("SET", {.wait = 20s}));
    }
    if (crowd.empty() || TRY(caller.call({"STRLEN", key_of(crowd.size() - 1)})).integer > 0) return {};
    return corrupt("a long value is lost");
  }

  static Result<void> copy(ClientStep& step, Caller& caller, Client& client) {
    std::vector<Words> commands(1 + step.draw(kMaxRepeats));
    const std::string source = client.key(step.draw(2) == 0 && client.sets > 0 ? "set0" : "long");
    Words removal{"DEL"};
    for (size_t i = 0; i < commands.size(); ++i)
      commands[i] = {"COPY", source, removal.emplace_back(client.key(fmt::format("copy{}", i))), "REPLACE"};
    TRY(transact(caller, client, std::move(commands)));
    return error_of(caller.call(removal));
  }

  Result<void> make_sets(Caller& caller, Client& client, size_t count) const {
    for (; client.sets < count; ++client.sets) {
      for (size_t member = 0; member < (client.sets == kLargestSet ? kMembers * 7 / 4 : kMembers);) {
        Words command{"SADD", client.key(fmt::format("set{}", client.sets))};
        // An index needs the whole of names that differ only at their ends. With tiny pages, all of it is in memory.
        while (command.size() - 2 < kMembers / 4)
          command.push_back(fmt::format(fmt::runtime(has_real_blocks_ ? "{}.{:m>{}}" : "{}.{:m<{}}"), client.sets,
                                        member++, 4 * value_bytes_ / kMembers));
        TRY(caller.call(command));
      }
    }
    return {};
  }

  // Cheap commands, but each needs a page that the others may have pushed out of the cache.
  Result<void> visit_sets(ClientStep& step, Caller& caller, Client& client) const {
    const uint64_t sets = 4 + step.draw(5);
    TRY(make_sets(caller, client, sets));
    const char* name = step.draw(2) == 0 ? "SREM" : "SISMEMBER";
    std::vector<Words> commands(kMaxRepeats * (1 + step.draw(6)));
    for (size_t i = 0; i < commands.size(); ++i)
      commands[i] = {name, client.key(fmt::format("set{}", i % sets)), std::to_string(i)};
    return send_in_any_way(step, caller, client, std::move(commands));
  }

  // Like visit_sets(), but in one set with long members: the search for an absent member loads its neighbour.
  Result<void> visit_long_members(ClientStep& step, Caller& caller, Client& client) const {
    const std::string key = client.key("members");
    for (; client.long_members < kMembers / 2; ++client.long_members)
      TRY(caller.call({"SADD", key, fmt::format("{:m<{}}", client.long_members, value_bytes_)}));
    std::vector<Words> commands = repeated(step, {step.draw(2) == 0 ? "SREM" : "SMISMEMBER", key}, 4 * kMaxRepeats);
    const uint64_t each = 1 + step.draw(8);
    for (size_t i = 0; i < each * commands.size(); ++i)
      commands[i / each].push_back(std::to_string(i % client.long_members));
    return send_in_any_way(step, caller, client, std::move(commands));
  }

  // Strings without chunks are loaded whole. These fit into the budget of a unit, but may not fit into the cache.
  Result<void> visit_whole_strings(ClientStep& step, Caller& caller, Client& client) const {
    for (const uint64_t wanted = 1 + step.draw(kMaxRepeats); client.strings < wanted; ++client.strings)
      TRY(caller.call({"SET", client.key(fmt::format("whole{}", client.strings)), std::string(whole_bytes_, 'w')}));
    const std::string visit =
        fmt::format("for n = 1, 300 do redis.call('GETBIT', KEYS[1] .. 'whole' .. n % {}, 0) end", client.strings);
    return send_in_any_way(step, caller, client, repeated(step, {"EVAL", visit, "1", client.tag}));
  }

  // An earlier cluster version has no pages: a set is loaded whole, and each member is a key in the sorted files.
  Result<void> read_flat_set(ClientStep& step, Caller& caller, Client& client) const {
    TRY(make_sets(caller, client, kLargestSet + 1 + step.draw(kSets - kLargestSet)));
    return send_pipeline(caller, repeated(step, {"SISMEMBER", client.key(fmt::format("set{}", kLargestSet)), "1"}));
  }

  Result<void> read_slowly(ClientStep& step, Caller& caller, Client& client) const {
    TRY(make_sets(caller, client, 1));
    const uint64_t operands = 1 + step.draw(16);
    Words command{"SINTERCARD", std::to_string(operands)};
    command.insert(command.end(), operands, client.key("set0"));
    return send_in_any_way(step, caller, client, repeated(step, command));
  }

  // A queue of delayed jobs. With equal scores, an index needs the whole of members that differ only at their ends.
  Result<void> queue_long_members(ClientStep& step, Caller& caller, const Client& client) const {
    const size_t bytes = value_bytes_ >> step.draw(3);
    const uint64_t scores = 1 + step.draw(3);
    const std::string key = client.key("delayed");
    for (uint64_t left = 1 + step.draw(kMembers); left > 0; --left) {
      const std::string member = fmt::format("{:m>{}}", step.draw(1000), bytes);
      TRY(caller.call({"ZADD", key, std::to_string(step.draw(scores)), member}));
      TRY(demand(!is_null(TRY(caller.call({"ZSCORE", key, member}))), "a long member of {} is lost", key));
    }
    return error_of(caller.call({"ZREMRANGEBYRANK", key, "0", std::to_string(step.draw(kMembers / 4))}));
  }

  static Result<void> read_bits(ClientStep& step, Caller& caller, const Client& client) {
    const Reply reply = TRY(caller.transact(repeated(step, {"GETBIT", client.key("long"), "1"}, 8 * kMaxRepeats)));
    for (const Reply& bit : reply.elements) TRY(demand(!is_error(bit), "GETBIT in a transaction -> {}", bit.text));
    return {};
  }

  // Compiling costs the square of the number of `or`, but fails at the first. So this work takes only virtual time.
  Result<void> run_many_scripts(ClientStep& step, Caller& caller, Client& client) const {
    const uint64_t words = step.draw(has_budgets_ ? 1000 : 200);
    const Words command{"EVAL", fmt::format("loadstring(('or '):rep({}))", words), "1", client.tag};
    std::vector<Words> commands = repeated(step, command);
    if (!has_budgets_) return send_pipeline(caller, commands);
    if (step.draw(3) == 0) {  // Puts the words into the scripts themselves, which are then in no cache.
      std::string comment = "--";
      for (uint64_t i = 0; i < words; ++i) comment += " or";
      for (Words& one : commands) one[1] = comment + std::to_string(step.draw(1'000'000));
    }
    return send_in_any_way(step, caller, client, std::move(commands));
  }

  // The client's node answers these itself.
  Result<void> describe_commands(ClientStep& step, Caller& caller, Client& client) const {
    if (step.draw(3) == 0) return send_in_any_way(step, caller, client, repeated(step, {"COMMAND"}, 2 * kMaxRepeats));
    Words command{"COMMAND", "INFO"};
    if (step.draw(2) == 0)
      command.insert(command.end(), step.draw(12'000), "xgroup");
    else
      command = {"COMMAND", "LIST", "FILTERBY", "PATTERN", "*[" + std::string(step.draw(value_bytes_), 'z') + "]b"};
    return send_pipeline(caller, {command});
  }

  Result<void> combine_sets(ClientStep& step, Caller& caller, Client& client) const {
    const size_t count = 1 + step.draw(kSets);
    TRY(make_sets(caller, client, count));
    const Words kinds[] = {{"SUNIONSTORE", client.key("result")},
                           {"SDIFFSTORE", client.key("result")},
                           {"ZUNIONSTORE", client.key("result"), std::to_string(count)},
                           {"SINTERCARD", std::to_string(count)},
                           {"SUNION"}};
    Words command = kinds[step.draw(std::size(kinds))];
    for (size_t i = 0; i < count; ++i) command.push_back(client.key(fmt::format("set{}", i)));
    if (step.draw(2) == 0) return transact(caller, client, {command});
    return check_errors(TRY(caller.call(command, {.error = ""})));
  }

  // One short command whose result has a value many times.
  Result<void> multiply(ClientStep& step, Caller& caller, Client& client) const {
    TRY(make_sets(caller, client, 1));
    const uint64_t times = 1 + step.draw(kMaxRepeats);
    Words get{"MGET"}, sort{"SORT", client.key("set0"), "ALPHA", "STORE", client.key("result")};
    get.insert(get.end(), times, client.key("long"));
    for (uint64_t i = 0; i < times; ++i) sort.insert(sort.end(), {"GET", "#"});
    const Words kinds[] = {get, sort, {"SRANDMEMBER", client.key("set0"), fmt::format("-{}", times * kMembers)}};
    return send_in_any_way(step, caller, client, {kinds[step.draw(std::size(kinds))]});
  }

  // The script computes the names, so it meets one key after the other that is only on disk.
  static Result<void> read_small_keys(ClientStep& step, Caller& caller, Client& client) {
    if (!client.has_small_keys) {
      Words command{"MSET"};
      for (int64_t n = 1; n <= kSmallKeys; ++n) command.insert(command.end(), {client.key(std::to_string(n)), "1"});
      client.has_small_keys = !is_error(TRY(caller.call(command)));
      return {};
    }
    const auto count = static_cast<int64_t>(1 + step.draw(kSmallKeys));
    const std::string sum = fmt::format("for n = 1, {} do result = result + redis.call('GET', tag .. n) end", count);
    const Reply reply = TRY(end_unit(caller, client, script(client, sum)));
    if (!is_error(reply) && reply.integer == count) return {};
    return corrupt("a script that counts {} keys -> {}", count, caller.last_reply());
  }

  static Result<void> run_endless_script(ClientStep& step, Caller& caller, Client& client) {
    constexpr std::string_view kSteps[] = {
        "result = #{}",
        "redis.pcall('HGETALL', tag .. 'packed')",
        "redis.pcall('HINCRBY', tag .. 'packed', 1, 1)",
        "redis.pcall('SETBIT', tag .. 'long', 0, result % 2)",
        "redis.pcall('BITCOUNT', tag .. 'long')",
        "redis.pcall('COPY', tag .. 'long', tag .. 'endless' .. result)",
        "redis.pcall('SISMEMBER', tag .. 'set' .. result % 24, 1)",
        "redis.pcall('SISMEMBER', tag .. 'set' .. result % 5, 1)",
    };
    const std::string loop = fmt::format(
        "for n = 1, 100 do redis.call('HSET', tag .. 'packed', n, 1) end while true do result = result + 1 {} end",
        kSteps[step.draw(std::size(kSteps))]);
    if (!is_error(TRY(end_unit(caller, client, script(client, loop)))))
      return corrupt("an endless script has returned");
    return check_counters(caller, client);
  }

  static Result<void> ask_for_long_replies(ClientStep& step, Caller& caller, Client& client) {
    const Words get{"GET", client.key("long")};
    const Words from_script{"EVAL", "local v = redis.call('GET', KEYS[1]) return {v, v, v}", "1", client.key("long")};
    const Words kinds[] = {get, from_script, {"GETEX", client.key("long")}};
    return send_in_any_way(step, caller, client, repeated(step, kinds[step.draw(std::size(kinds))]));
  }

  const size_t value_bytes_;
  const size_t whole_bytes_;  // The length of the longest string without chunks.
  const bool has_budgets_;
  const bool has_real_blocks_;
  std::map<uint32_t, Client> clients_;
};

}  // namespace

uint64_t longest_costly_value(const Options& options) {
  constexpr uint64_t kValuesInMemory = 29;  // The ratio of an 8 MiB value to 230 MiB of memory.
  if (options[KvOption::costly] == 0) return 0;
  return static_cast<uint64_t>(options[KvOption::memory]) * limits::kKiB / kValuesInMemory;
}

std::unique_ptr<Workload> make_costly(const Options& options) { return std::make_unique<Costly>(options); }

}  // namespace mneme::sim
