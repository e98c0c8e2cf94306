// Transactions append unique numbers to keys of several shards, and read these (property "strict serializability").
//
// Half of the keys are lists, and half are strings. A transaction is a MULTI, a script that computes its keys, an MGET
// or a single command; some MULTIs are numbered and retried. The list-append checker judges the history. Besides:
//   - The scripts and commands of a pipeline must take effect in their order.
//   - A retry must get the first reply.
//   - Once an EVAL is acknowledged, EVALSHA must find its script at any key.
#include <fmt/format.h>

#include <set>

#include "core/kv/text.h"
#include "core/store/probes.h"
#include "sim/check/models/built_in.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

// A script whose arguments are commands, each padded with empty words to four words.
constexpr const char* kCommandsLua = R"(local replies = {}
for at = 1, #ARGV, 4 do
  replies[#replies + 1] = redis.call(unpack(ARGV, at, at + (ARGV[at + 2] == '' and 1 or ARGV[at + 3] == '' and 2 or 3)))
end
return replies)";
constexpr const char* kCommandsSha = "2671a1b547cc283aa68d9410e13e5241268a7066";

struct KeyAccess {
  bool is_list() const { return key.starts_with("list"); }
  Words command() const {
    if (element == 0) return is_list() ? Words{"LRANGE", key, "0", "-1"} : Words{"GET", key};
    return is_list() ? Words{"RPUSH", key, std::to_string(element)} : Words{"APPEND", key, fmt::format("{},", element)};
  }

  std::string key;
  uint64_t element = 0;  // The number to append, or 0 for a read.
};
using KeyAccesses = std::vector<KeyAccess>;

std::vector<int64_t> elements_in(const protocol::Reply& reply) {
  std::vector<int64_t> elements;
  for (const std::string& text : texts_of(reply))
    for (const std::string_view number : split_at(text, ","))
      if (!number.empty()) elements.push_back(parse_integer(number).value_or(-1));
  return elements;
}

// `replies` has one reply for each access, or is null for the invocation.
check::Data transaction_of(const KeyAccesses& accesses, const protocol::Reply* replies) {
  std::vector<check::Data> steps;
  for (size_t at = 0; at < accesses.size(); ++at) {
    const auto& [key, element] = accesses[at];
    const check::Data read = replies != nullptr ? check::Data(elements_in(replies[at])) : check::Data();
    steps.push_back(
        check::Data::list({element != 0 ? "append" : "r", key, element != 0 ? check::Data(element) : read}));
  }
  return check::Data::list(steps);
}

std::vector<Words> commands_of_accesses(const KeyAccesses& accesses) {
  std::vector<Words> commands;
  for (const KeyAccess& access : accesses) commands.push_back(access.command());
  return commands;
}

class ListAppend final : public Workload {
 public:
  const char* property() const override { return "strict serializability"; }

  Result<void> act(Turn& turn, Caller& caller) override {
    const uint64_t way = turn.draw(12);
    KeyAccesses accesses = draw_accesses(turn, way < 2 ? 1 : 2 + turn.draw(3));
    if (way < 2) return record(turn, accesses, [&] { return in_array(caller.call(accesses[0].command())); });
    if (way < 5) return record(turn, accesses, [&] { return caller.transact(commands_of_accesses(accesses)); });
    if (way < 8) return record(turn, accesses, [&] { return evaluate(turn, caller, accesses); });
    if (way == 8) return record(turn, accesses, [&] { return transact_with_retries(turn, caller, accesses); });
    if (way == 9) return pipeline(turn, caller, accesses.back().key);
    Words mget{"MGET"};
    for (KeyAccess& access : accesses) mget.push_back((access = {draw_key(turn, "text")}).key);
    return record(turn, accesses, [&] { return caller.call(mget); });
  }

  Result<void> audit(Turn& turn, Machines machines) override {
    Caller caller = TRY(turn.connect_to_one_of(machines));
    std::map<std::string, std::vector<int64_t>> stored;
    for (const std::string& key : keys_)
      TRY(record(turn, {{key}}, [&] {
        Result<protocol::Reply> reply = caller.call(KeyAccess{key}.command());
        if (reply) stored[key] = elements_in(*reply);
        return in_array(std::move(reply));
      }));
    for (const auto& [first, second] : pipelined_)
      if (const auto& all = stored[first.key];
          std::ranges::find(all, second.element) < std::ranges::find(all, first.element))
        return corrupt("{} has {} before {}, against the order of their pipeline", first.key, second.element,
                       first.element);
    const check::ModelVerdict verdict = TRY(check::check_built_in(history_, {"list-append"}));
    if (verdict.validity == check::Validity::kViolation) return corrupt("{}: {}", verdict.anomaly, verdict.summary);
    if (verdict.judged > 0) turn.world.trace().note(Probe::units_over_shards_judged);
    return {};
  }

 private:
  // Clients move on to new keys, so that values stay short.
  std::string draw_key(Turn& turn, std::string_view type) {
    constexpr uint64_t kOperationsOfGeneration = 100;
    return *keys_.insert(fmt::format("{}{}.{}", type, operations_ / kOperationsOfGeneration, turn.draw(3))).first;
  }
  KeyAccesses draw_accesses(Turn& turn, size_t count) {
    ++operations_;
    KeyAccesses accesses;
    while (accesses.size() < count) {
      std::string key = draw_key(turn, turn.draw(2) == 0 ? "list" : "text");
      accesses.push_back({std::move(key), turn.draw(3) == 0 ? 0 : ++last_element_});
    }
    return accesses;
  }

  static Result<protocol::Reply> in_array(Result<protocol::Reply> reply) {
    protocol::Reply array;
    array.elements.push_back(TRY(std::move(reply)));
    return array;
  }

  check::OpId invoke(const Turn& turn, const KeyAccesses& accesses) {
    const auto client = static_cast<uint32_t>(history_.operations.size());  // the operations of a process may overlap
    return history_.invoke({client, "txn", transaction_of(accesses, nullptr)}, turn.world.now());
  }

  Result<void> complete(const Turn& turn, check::OpId id, const KeyAccesses& accesses,
                        const Result<protocol::Reply>& reply) {
    if (outcome_of(reply) == ClientOutcome::kFailed) history_.did_not_happen(id, turn.world.now());
    if (!reply) return error_of(reply);
    if (reply->elements.size() != accesses.size())
      return corrupt("{} has {} replies to {} commands", turn.name(), reply->elements.size(), accesses.size());
    history_.complete(id, transaction_of(accesses, reply->elements.data()), turn.world.now());
    return {};
  }

  Result<void> record(const Turn& turn, const KeyAccesses& accesses,
                      const std::function<Result<protocol::Reply>()>& call) {
    const check::OpId id = invoke(turn, accesses);
    return complete(turn, id, accesses, call());
  }

  // The script names its first key, its first and its last, or none.
  Words script_of(Turn& turn, const KeyAccesses& accesses) const {
    Words words = is_script_known_ && turn.draw(4) != 0 ? Words{"EVALSHA", kCommandsSha} : Words{"EVAL", kCommandsLua};
    const uint64_t named = std::min<uint64_t>(turn.draw(4), 2);
    words.push_back(std::to_string(named));
    if (named > 0) words.push_back(accesses.front().key);
    if (named > 1) words.push_back(accesses.back().key);
    for (Words& command : commands_of_accesses(accesses)) {
      command.resize(4);
      words.insert(words.end(), command.begin(), command.end());
    }
    return words;
  }

  Result<protocol::Reply> evaluate(Turn& turn, Caller& caller, const KeyAccesses& accesses) {
    protocol::Reply reply = TRY(caller.call(script_of(turn, accesses)));
    is_script_known_ = true;
    return reply;
  }

  // Some scripts, which may share a commit, and a command. Each appends to `key`.
  Result<void> pipeline(Turn& turn, Caller& caller, const std::string& key) {
    std::vector<KeyAccesses> units(2 + turn.draw(4));
    std::vector<Words> commands;
    std::vector<check::OpId> ids;
    for (KeyAccesses& unit : units) {
      const bool is_script = &unit != &units.back();
      if (is_script) unit = draw_accesses(turn, 1 + turn.draw(2));
      unit.push_back({key, ++last_element_});
      commands.push_back(is_script ? script_of(turn, unit) : unit[0].command());
      ids.push_back(invoke(turn, unit));
    }
    TRY(caller.send(commands));
    for (size_t at = 0; at < units.size(); ++at) {
      Result<protocol::Reply> reply = caller.receive(commands[at][0], {});
      if (at + 1 == units.size()) reply = in_array(std::move(reply));
      TRY(complete(turn, ids[at], units[at], reply));
      if (at > 0) pipelined_.emplace_back(units[at - 1].back(), units[at].back());
    }
    return {};
  }

  static Result<protocol::Reply> transact_in_session(Caller& caller, int64_t session, const KeyAccesses& accesses) {
    const Caller::Expected expiry{.error = "EXPIRED"};
    for (const Words& words : {Words{"SESSION", "RESUME", std::to_string(session)}, Words{"SESSION", "SEQ", "1"}})
      if (const auto reply = caller.call(words, expiry); !reply || is_error(*reply))
        return is_corrupt(reply) ? reply : fail(ErrorCode::kUnavailable, "the session is not bound");
    TRY(caller.queue(commands_of_accesses(accesses)));
    protocol::Reply reply = TRY(caller.call({"EXEC"}, expiry));
    if (is_error(reply)) return fail(ErrorCode::kUnavailable, reply.text);
    return reply;
  }

  // Each attempt has a connection of its own, so the client's is never bound to a session.
  static Result<protocol::Reply> transact_with_retries(Turn& turn, Caller& caller, const KeyAccesses& accesses) {
    const auto session = caller.call({"SESSION", "OPEN"});
    if (!session) return is_corrupt(session) ? session : fail(ErrorCode::kUnavailable, session.error().message);
    Result<protocol::Reply> known = fail(ErrorCode::kUnavailable, "no attempt has reached a shard");
    std::string first_reply;
    for (uint64_t left = 2 + turn.draw(2); left > 0; --left) {
      turn.draw(2);  // so that connect_anywhere() may choose another node
      auto own = turn.connect_anywhere();
      if (!own) continue;
      const auto reply = transact_in_session(*own, session->integer, accesses);
      if (is_corrupt(reply)) return reply;
      if (reply && known && own->last_reply() != first_reply)
        return corrupt("a retry of {} gets another reply", turn.name());
      if (reply) first_reply = own->last_reply();
      if (reply || (!known && outcome_of(reply) == ClientOutcome::kUnknown)) known = reply;
    }
    return known;
  }

  check::ModelHistory history_;
  std::set<std::string> keys_;
  std::vector<std::pair<KeyAccess, KeyAccess>> pipelined_;
  uint64_t operations_ = 0;
  uint64_t last_element_ = 0;
  bool is_script_known_ = false;
};

}  // namespace

std::unique_ptr<Workload> make_list_append() { return std::make_unique<ListAppend>(); }

}  // namespace mneme::sim
