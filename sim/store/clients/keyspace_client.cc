// A simulated client of the store that uses the commands over several slots and over all shards, and checks their
// replies itself (property "keyspace").
//
// The client has keys of its own. It creates each key once, three at a time with MSET, and deletes some with DEL. So it
// knows which keys exist, except for those whose write had an unknown outcome. MGET, EXISTS, RANGE, KEYS, SCAN,
// DBSIZE and INFO keyspace must agree with that, also while shards split and move. These keys are never written again,
// so a loss is not hidden by the next write. The operations are not in the run's ClientHistory.
//
// The client scans as applications do: it keeps the cursor in a double, as node-redis does, and sends the calls of
// every other scan to the nodes in turn, as a pool or a load balancer does.
#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <ranges>
#include <utility>

#include "core/store/rules.h"
#include "sim/store/clients/call_log.h"
#include "sim/store/clients/client_process.h"
#include "sim/store/clients/resp_connection.h"
#include "sim/store/model/words.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr int kMaxScanPages = 10'000;

class KeyspaceClient final : public KvClientProcess {
 public:
  using KvClientProcess::KvClientProcess;

  // Turns each planned GET into one of the reads, each DEL and CAS into a DEL, and all others into an MSET.
  Result<void> run(Env& env) override {
    return with_library(env, own_.number % 2 == 0, [&](client::Client& client) {
      for_each_operation(env, [&](const PlannedOp& op) {
        if (op.kind == OpKind::kDel || op.kind == OpKind::kCas) return remove(client);
        if (op.kind != OpKind::kGet) return create(client, op.nth);
        switch (op.nth % 6) {
          case 0: return get(client);
          case 1: return count(client, false);
          case 2: return op.nth % 12 == 2 ? count(client, true) : count_by_info(env);
          case 3: return list(client, false);
          case 4: return list(client, true);
          default: return scan(env, client, op.nth % 12 == 5);
        }
      });
    });
  }

 private:
  enum class Exists : uint8_t { kNo, kYes, kUnknown };

  Result<protocol::Reply> ask(client::Client& client, const Words& command) {
    const client::Answer answer = log_.call(client, command);
    if (answer.outcome != client::Outcome::kDone) return fail(ErrorCode::kUnavailable, answer.why);
    if (answer.raw.starts_with('-')) wrong(command[0], "is " + shown_reply(answer.raw));
    return answer.reply();
  }

  void wrong(std::string_view command, const std::string& how) {
    own_.found({"keyspace", fmt::format("the reply to {} for the keys {}* {}", command, prefix_, how)});
  }

  // --- Writes

  void create(client::Client& client, uint32_t nth) {
    Words command{"MSET"};
    Words keys;
    for (const char letter : {'a', 'b', 'c'})
      command.insert(command.end(), 2, keys.emplace_back(fmt::format("{}{}{}", prefix_, letter, nth)));
    if (!keys_.contains(keys[0])) write(client, command, keys, Exists::kYes);
  }

  void remove(client::Client& client) {
    Words command{"DEL"};
    for (const auto& [key, exists] : keys_)
      if (exists == Exists::kYes && command.size() <= 2) command.push_back(key);
    if (command.size() > 1) write(client, command, Words(command.begin() + 1, command.end()), Exists::kNo);
  }

  void write(client::Client& client, const Words& command, const Words& keys, Exists after) {
    auto note = [&](Exists exists) {
      for (const std::string& key : keys) keys_[key] = exists;
    };
    note(Exists::kUnknown);  // this process may be killed during the call
    const client::Answer answer = log_.call(client, command);
    if (answer.outcome == client::Outcome::kUnknown) return;
    if (answer.outcome == client::Outcome::kNotDone || answer.raw.starts_with("-OOM"))
      return note(after == Exists::kYes ? Exists::kNo : Exists::kYes);
    note(after);
    if (answer.raw != (after == Exists::kYes ? "+OK\r\n" : fmt::format(":{}\r\n", keys.size())))
      wrong(command[0], fmt::format("is {}, for {} keys", shown_reply(answer.raw), keys.size()));
  }

  // --- Reads

  Words with_all_keys(std::string command) const {
    Words words{std::move(command)};
    for (const auto& [key, exists] : keys_) words.push_back(key);
    return words;
  }

  void get(client::Client& client) {
    const Words command = with_all_keys("MGET");
    const auto reply = ask(client, command);
    if (!reply) return;
    if (reply->elements.size() != keys_.size()) return wrong("MGET", "has another number of values than of keys");
    std::set<std::string> listed;
    for (size_t i = 1; const protocol::Reply& value : reply->elements) {
      const std::string& key = command[i++];
      if (value.kind == protocol::Reply::Kind::kNull) continue;
      if (value.text != key) return wrong("MGET", fmt::format("has '{}' as the value of {}", value.text, key));
      listed.insert(key);
    }
    check_listed("MGET", std::move(listed));
  }

  // `all`: counts the keys of all clients, so there is no upper bound.
  void count(client::Client& client, bool all) {
    const Words command = all ? Words{"DBSIZE"} : with_all_keys("EXISTS");
    const auto reply = ask(client, command);
    const auto sure = std::ranges::count(keys_ | std::views::values, Exists::kYes);
    const auto unsure = std::ranges::count(keys_ | std::views::values, Exists::kUnknown);
    if (reply && (reply->integer < sure || (!all && reply->integer > sure + unsure)))
      wrong(command[0], fmt::format("is {}, but {} of them exist and {} more may", reply->integer, sure, unsure));
  }

  // Dump tools scan only the databases that INFO lists. Before cluster version 6, a node counts its own replicas.
  void count_by_info(Env& env) {
    constexpr std::string_view kField = "db0:keys=";
    const auto reply = ask_next_node(env, {"INFO", "consensus", "keyspace"});
    if (!succeeded("keyspace", error_of(reply))) return;
    if (!reply->text.contains(fmt::format("\ncluster_version:{}\r", kClusterVersion))) return;
    const size_t at = reply->text.find(kField);
    const uint64_t counted = at == std::string::npos ? 0 : leading_number(reply->text.substr(at + kField.size()));
    if (const auto sure = std::ranges::count(keys_ | std::views::values, Exists::kYes); std::cmp_less(counted, sure))
      wrong("INFO", fmt::format("counts {} keys, but {} of them exist", counted, sure));
  }

  void list(client::Client& client, bool with_values) {
    const Words command = with_values ? Words{"RANGE", prefix_, prefix_, "PREFIX"} : Words{"KEYS", prefix_ + "*"};
    const auto reply = ask(client, command);
    if (!reply) return;
    std::set<std::string> listed;
    for (const protocol::Reply& element : reply->elements) listed.insert(element.text);
    if (reply->elements.size() != listed.size() * (with_values ? 2 : 1))
      return wrong(command[0], "has a key twice, or a wrong value");
    if (with_values && !std::ranges::is_sorted(reply->elements, {}, &protocol::Reply::text))
      return wrong(command[0], "is not sorted");
    check_listed(command[0], std::move(listed));
  }

  Result<protocol::Reply> ask_next_node(Env& env, const Words& command) {
    log_.calls(command);
    const std::string reply =
        TRY(ask_once(env, own_.nodes.address(1 + turn_++ % own_.nodes.size()), own_.timeout, command));
    log_.returns(command[0], reply);
    if (!reply.starts_with('-')) return protocol::parse_reply(reply);
    return fail(is_temporary_error(reply) ? ErrorCode::kUnavailable : ErrorCode::kCorrupt,
                command[0] + " gets " + shown_reply(reply));
  }

  // `in_turn`: COUNT is a fraction of all keys, so a scan that starts again on each node does not end. If a call fails,
  // the next node gets the same cursor.
  void scan(Env& env, client::Client& client, bool in_turn) {
    constexpr int kPagesPerCount = 16;
    constexpr int kMaxFailures = 4;
    constexpr int kMaxRepeats = 32;  // of one key; only a split of its shard may repeat a key
    std::map<std::string, int> returned;
    std::set<std::string> listed;
    std::string cursor = "0";
    Result<protocol::Reply> size;
    for (int page = 1, failures = 0; page <= kMaxScanPages; ++page) {
      if (in_turn && page % kPagesPerCount == 1) size = ask(client, {"DBSIZE"});
      if (!size || failures == (in_turn ? kMaxFailures : 1)) return;
      const auto reply =
          in_turn ? ask_next_node(env, {"SCAN", cursor, "COUNT", std::to_string(1 + size->integer / 8)})
                  : ask(client, {"SCAN", cursor, "MATCH", prefix_ + "*", "COUNT", std::to_string(page * page)});
      failures += succeeded("keyspace", error_of(reply)) ? 0 : 1;
      if (!reply) continue;
      if (reply->elements.size() != 2) return wrong("SCAN", "is not a cursor and a list");
      cursor = reply->elements[0].text;
      if (std::to_string(leading_number(cursor) % (uint64_t{1} << 53)) != cursor)
        return wrong("SCAN", fmt::format("has the cursor {}, which does not fit into a double", cursor));
      for (const protocol::Reply& key : reply->elements[1].elements) {
        if (++returned[key.text] > kMaxRepeats) return wrong("SCAN", fmt::format("has {} again and again", key.text));
        if (!in_turn || key.text.starts_with(prefix_)) listed.insert(key.text);
      }
      if (cursor == "0") return check_listed("SCAN", std::move(listed));
    }
    wrong("SCAN", "never has the cursor 0");
  }

  void check_listed(std::string_view command, std::set<std::string> listed) {
    for (const auto& [key, exists] : keys_)
      if (exists != Exists::kNo && listed.erase(key) == 0 && exists == Exists::kYes)
        return wrong(command, fmt::format("lacks {}, whose write was acknowledged", key));
    if (!listed.empty()) wrong(command, fmt::format("has {}, which was deleted or never written", *listed.begin()));
  }

  const std::string prefix_ = fmt::format("c{}:", own_.number);  // of its keys; a key's value is the key itself
  uint32_t turn_ = 0;                                            // counts the calls of ask_next_node()
  std::map<std::string, Exists> keys_{{prefix_ + "never", Exists::kNo}};
};

}  // namespace

std::unique_ptr<KvClientProcess> make_keyspace_client(const ClientParts& parts) {
  return std::make_unique<KeyspaceClient>(parts);
}

}  // namespace mneme::sim
