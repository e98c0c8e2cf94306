// A simulated client of the store that uses the commands over several slots and over all shards, and checks their
// replies itself (property "keyspace").
//
// The client has keys of its own. It creates each key once, three at a time with MSET, and deletes some with DEL. So it
// knows which keys exist, except for those whose write had an unknown outcome. MGET, EXISTS, RANGE, KEYS, SCAN and
// DBSIZE must agree with that, also while shards split and move. These keys are never written again, so a loss is not
// hidden by the next write. The operations are not in the run's ClientHistory.
//
// The client scans as applications do: it keeps the cursor in a double, as node-redis does, and sends the calls of
// every other scan to the nodes in turn, as a pool or a load balancer does.
#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <ranges>

#include "sim/store/clients/call_log.h"
#include "sim/store/clients/client_process.h"
#include "sim/store/clients/resp_connection.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr int kMaxScanPages = 10'000;

class KeyspaceClient final : public KvClientProcess {
 public:
  using KvClientProcess::KvClientProcess;

  // Turns each planned GET into one of the reads, each DEL and CAS into a DEL, and all others into an MSET.
  Result<void> run(Env& env) override {
    return client::with_client(env, library_options(own_.number % 2 == 0), [&](client::Client& client) {
      for_each_operation(env, [&](const PlannedOp& op) {
        log_.begin(op.nth);
        if (op.kind == OpKind::kDel || op.kind == OpKind::kCas) return remove(client);
        if (op.kind != OpKind::kGet) return create(client, op.nth);
        switch (op.nth % 6) {
          case 0: return get(client);
          case 1: return count(client, false);
          case 2: return count(client, true);
          case 3: return list(client, false);
          case 4: return list(client, true);
          default: return op.nth % 12 == 5 ? scan_nodes_in_turn(env, client) : scan(client);
        }
      });
    });
  }

 private:
  enum class Exists : uint8_t { kNo, kYes, kUnknown };
  using Words = std::vector<std::string>;

  // Nothing: an error, or no reply.
  std::optional<protocol::Reply> ask(client::Client& client, const Words& command) {
    const client::Answer answer = log_.call(client, command);
    if (answer.outcome != client::Outcome::kDone) return {};
    if (!answer.raw.starts_with('-')) return answer.reply().value();
    wrong(command[0], "is " + shown_reply(answer.raw));
    return {};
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

  std::optional<std::string> cursor_of(const protocol::Reply& page) {
    if (page.elements.size() != 2) {
      wrong("SCAN", "is not a cursor and a list");
      return {};
    }
    const std::string& text = page.elements[0].text;
    double cursor = 0;
    std::from_chars(text.data(), text.data() + text.size(), cursor);
    if (cursor < 0x1p53 && fmt::format("{:.0f}", cursor) == text) return text;
    wrong("SCAN", fmt::format("has the cursor {}, which does not fit into a double", text));
    return {};
  }

  void scan(client::Client& client) {
    std::set<std::string> listed;
    std::optional<std::string> cursor = "0";
    for (int page = 1; page <= kMaxScanPages; ++page) {
      const auto reply = ask(client, {"SCAN", *cursor, "MATCH", prefix_ + "*", "COUNT", std::to_string(page * page)});
      if (!reply) return;
      cursor = cursor_of(*reply);
      if (!cursor) return;
      for (const protocol::Reply& key : reply->elements[1].elements) listed.insert(key.text);
      if (cursor == "0") return check_listed("SCAN", std::move(listed));
    }
    wrong("SCAN", "never has the cursor 0");
  }

  std::optional<protocol::Reply> ask_next_node(Env& env, const Words& command) {
    const client::Options options = library_options(false);
    auto connection = RespConnection::open(env, options.seeds[turn_++ % options.seeds.size()], options.silence);
    if (!connection) return {};
    const Result<std::string> reply = log_.call(*connection, command);
    if (!reply || is_temporary_error(*reply)) return {};
    if (!reply->starts_with('-')) return protocol::parse_reply(*reply).value();
    wrong(command[0], "is " + shown_reply(*reply));
    return {};
  }

  // COUNT is a fraction of all keys, so a scan that starts again on each node does not end. If a call fails, the next
  // node gets the same cursor.
  void scan_nodes_in_turn(Env& env, client::Client& client) {
    constexpr int kPagesPerCount = 16;
    constexpr int kMaxFailures = 4;
    constexpr int kMaxRepeats = 32;  // of one key; only a split of its shard may repeat a key
    std::map<std::string, int> returned;
    std::set<std::string> listed;
    std::optional<std::string> cursor = "0";
    int64_t count = 0;
    int failures = 0;
    for (int page = 0; page < kMaxScanPages; ++page) {
      if (page % kPagesPerCount == 0) {
        const auto keys = ask(client, {"DBSIZE"});
        if (!keys) return;
        count = 1 + keys->integer / 8;
      }
      const auto reply = ask_next_node(env, {"SCAN", *cursor, "COUNT", std::to_string(count)});
      if (!reply) {
        if (++failures == kMaxFailures) return;
        continue;
      }
      cursor = cursor_of(*reply);
      if (!cursor) return;
      for (const protocol::Reply& key : reply->elements[1].elements) {
        if (++returned[key.text] > kMaxRepeats)
          return wrong("SCAN", fmt::format("has {} again and again when the calls go to the nodes in turn", key.text));
        if (key.text.starts_with(prefix_)) listed.insert(key.text);
      }
      if (cursor == "0") return check_listed("SCAN", std::move(listed));
    }
    wrong("SCAN", "never has the cursor 0 when the calls go to the nodes in turn");
  }

  void check_listed(std::string_view command, std::set<std::string> listed) {
    for (const auto& [key, exists] : keys_)
      if (exists != Exists::kNo && listed.erase(key) == 0 && exists == Exists::kYes)
        return wrong(command, fmt::format("lacks {}, whose write was acknowledged", key));
    if (!listed.empty()) wrong(command, fmt::format("has {}, which was deleted or never written", *listed.begin()));
  }

  CallLog log_{own_.world};
  const std::string prefix_ = fmt::format("c{}:", own_.number);  // of its keys; a key's value is the key itself
  size_t turn_ = 0;                                              // counts the calls of ask_next_node()
  std::map<std::string, Exists> keys_{{prefix_ + "never", Exists::kNo}};
};

}  // namespace

std::unique_ptr<KvClientProcess> make_keyspace_client(const ClientParts& parts) {
  return std::make_unique<KeyspaceClient>(parts);
}

}  // namespace mneme::sim
