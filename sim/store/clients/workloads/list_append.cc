// Transactions append unique numbers to keys of several shards, and read these (property "strict serializability").
//
// Half of the keys are lists, and half are strings. A transaction is a MULTI, a script that computes its keys, an MGET
// or a single command; some MULTIs are numbered and retried. The list-append checker judges the history. Besides:
//   - The scripts and commands of a pipeline must take effect in their order.
//   - A retry must get the first reply.
//   - Once an EVAL is acknowledged, EVALSHA must find its script at any key.
#include <fmt/format.h>

#include <set>

#include "core/kv/rows/text.h"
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

  Result<void> act(ClientStep& step, Caller& caller) override {
    const uint64_t way = step.draw(12);
    KeyAccesses accesses = draw_accesses(step, way < 2 ? 1 : 2 + step.draw(3));
    if (way < 2) return record(step, accesses, [&] { return in_array(caller.call(accesses[0].command())); });
    if (way < 5) return record(step, accesses, [&] { return caller.transact(commands_of_accesses(accesses)); });
    if (way < 8) return record(step, accesses, [&] { return evaluate(step, caller, accesses); });
    if (way == 8) return record(step, accesses, [&] { return transact_with_retries(step, caller, accesses); });
    if (way == 9) return pipeline(step, caller, accesses.back().key);
    Words mget{"MGET"};
    for (KeyAccess& access : accesses) mget.push_back((access = {draw_key(step, "text")}).key);
    return record(step, accesses, [&] { return caller.call(mget); });
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    Caller caller = TRY(step.connect_to_one_of(machines));
    std::map<std::string, std::vector<int64_t>> stored;
    for (const std::string& key : keys_)
      TRY(record(step, {{key}}, [&] {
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
    if (verdict.judged > 0) step.world.trace().note(Probe::units_over_shards_judged);
    return {};
  }

 private:
  // Clients move on to new keys, so that values stay short.
  std::string draw_key(ClientStep& step, std::string_view type) {
    constexpr uint64_t kOperationsOfGeneration = 100;
    return *keys_.insert(fmt::format("{}{}.{}", type, operations_ / kOperationsOfGeneration, step.draw(3))).first;
  }
  KeyAccesses draw_accesses(ClientStep& step, size_t count) {
    ++operations_;
    KeyAccesses accesses;
    while (accesses.size() < count) {
      std::string key = draw_key(step, step.draw(2) == 0 ? "list" : "text");
      accesses.push_back({std::move(key), step.draw(3) == 0 ? 0 : ++last_element_});
    }
    return accesses;
  }

  static Result<protocol::Reply> in_array(Result<protocol::Reply> reply) {
    protocol::Reply array;
    array.elements.push_back(TRY(std::move(reply)));
    return array;
  }

  check::OpId invoke(const ClientStep& step, const KeyAccesses& accesses) {
    const auto client = static_cast<uint32_t>(history_.operations.size());  // the operations of a process may overlap
    return history_.invoke({client, "txn", transaction_of(accesses, nullptr)}, step.world.now());
  }

  Result<void> complete(const ClientStep& step, check::OpId id, const KeyAccesses& accesses,
                        const Result<protocol::Reply>& reply) {
    if (outcome_of(reply) == ClientOutcome::kFailed) history_.did_not_happen(id, step.world.now());
    if (!reply) return error_of(reply);
    if (reply->elements.size() != accesses.size())
      return corrupt("{} has {} replies to {} commands", step.name(), reply->elements.size(), accesses.size());
    history_.complete(id, transaction_of(accesses, reply->elements.data()), step.world.now());
    return {};
  }

  Result<void> record(const ClientStep& step, const KeyAccesses& accesses,
                      const std::function<Result<protocol::Reply>()>& call) {
    const check::OpId id = invoke(step, accesses);
    return complete(step, id, accesses, call());
  }

  // The script names its first key, its first and its last, or none.
  Words script_of(ClientStep& step, const KeyAccesses& accesses) const {
    Words words = is_script_known_ && step.draw(4) != 0 ? Words{"EVALSHA", kCommandsSha} : Words{"EVAL", kCommandsLua};
    const uint64_t named = std::min<uint64_t>(step.draw(4), 2);
    words.push_back(std::to_string(named));
    if (named > 0) words.push_back(accesses.front().key);
    if (named > 1) words.push_back(accesses.back().key);
    for (Words& command : commands_of_accesses(accesses)) {
      command.resize(4);
      words.insert(words.end(), command.begin(), command.end());
    }
    return words;
  }

  Result<protocol::Reply> evaluate(ClientStep& step, Caller& caller, const KeyAccesses& accesses) {
    protocol::Reply reply = TRY(caller.call(script_of(step, accesses)));
    is_script_known_ = true;
    return reply;
  }

  // Some scripts, which may share a commit, and a command. Each appends to `key`.
  Result<void> pipeline(ClientStep& step, Caller& caller, const std::string& key) {
    std::vector<KeyAccesses> units(2 + step.draw(4));
    std::vector<Words> commands;
    std::vector<check::OpId> ids;
    for (KeyAccesses& unit : units) {
      const bool is_script = &unit != &units.back();
      if (is_script) unit = draw_accesses(step, 1 + step.draw(2));
      unit.push_back({key, ++last_element_});
      commands.push_back(is_script ? script_of(step, unit) : unit[0].command());
      ids.push_back(invoke(step, unit));
    }
    TRY(caller.send(commands));
    for (size_t at = 0; at < units.size(); ++at) {
      Result<protocol::Reply> reply = caller.receive(commands[at][0], {});
      if (at + 1 == units.size()) reply = in_array(std::move(reply));
      TRY(complete(step, ids[at], units[at], reply));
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
  static Result<protocol::Reply> transact_with_retries(ClientStep& step, Caller& caller, const KeyAccesses& accesses) {
    const auto session = caller.call({"SESSION", "OPEN"});
    if (!session) return is_corrupt(session) ? session : fail(ErrorCode::kUnavailable, session.error().message);
    Result<protocol::Reply> known = fail(ErrorCode::kUnavailable, "no attempt has reached a shard");
    std::string first_reply;
    for (uint64_t left = 2 + step.draw(2); left > 0; --left) {
      step.draw(2);  // so that connect_anywhere() may choose another node
      auto own = step.connect_anywhere();
      if (!own) continue;
      const auto reply = transact_in_session(*own, session->integer, accesses);
      if (is_corrupt(reply)) return reply;
      if (reply && known && own->last_reply() != first_reply)
        return corrupt("a retry of {} gets another reply", step.name());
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
