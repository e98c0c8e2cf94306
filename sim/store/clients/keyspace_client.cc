#include "sim/store/clients/keyspace_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <ranges>

#include "sim/store/clients/resp_connection.h"
#include "sim/store/model/history.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr int kMaxScanPages = 10'000;

}  // namespace

KvKeyspaceClient::KvKeyspaceClient(World& world, const PlannedClient& plan, uint32_t number,
                                   std::function<client::Options()> options,
                                   std::function<void(std::string)> report_violation)
    : world_(world),
      plan_(plan),
      prefix_(fmt::format("c{}:", number)),
      options_(std::move(options)),
      report_violation_(std::move(report_violation)),
      keys_{{prefix_ + "never", Exists::kNo}} {}

Result<void> KvKeyspaceClient::run(Env& env) {
  return client::with_client(env, options_(), [&](client::Client& client) {
    for (;;) {
      next_ = plan_.skip_overdue(next_, world_.now());
      if (finished()) break;
      const PlannedOp& op = plan_.operations[next_++];
      env.clock.sleep_for(env.scheduler, Duration(op.at - world_.now()));
      log_.begin(op.nth);
      if (op.kind == OpKind::kDel || op.kind == OpKind::kCas) {
        remove(client);
      } else if (op.kind != OpKind::kGet) {
        create(client, op.nth);
      } else {
        switch (op.nth % 6) {
          case 0: get(client); break;
          case 1: count(client, false); break;
          case 2: count(client, true); break;
          case 3: list(client, false); break;
          case 4: list(client, true); break;
          default: op.nth % 12 == 5 ? scan_nodes_in_turn(env, client) : scan(client);
        }
      }
    }
  });
}

std::optional<protocol::Reply> KvKeyspaceClient::ask(client::Client& client, const Words& command) {
  const client::Answer answer = log_.call(client, command);
  if (answer.outcome != client::Outcome::kDone) return {};
  if (!answer.raw.starts_with('-')) return answer.reply().value();
  wrong(command[0], "is " + shown_reply(answer.raw));
  return {};
}

void KvKeyspaceClient::wrong(std::string_view command, const std::string& how) {
  report_violation_(fmt::format("the reply to {} for the keys {}* {}", command, prefix_, how));
}

// --- Writes

void KvKeyspaceClient::create(client::Client& client, uint32_t nth) {
  Words command{"MSET"};
  Words keys;
  for (const char letter : {'a', 'b', 'c'})
    command.insert(command.end(), 2, keys.emplace_back(fmt::format("{}{}{}", prefix_, letter, nth)));
  if (!keys_.contains(keys[0])) write(client, command, keys, Exists::kYes);
}

void KvKeyspaceClient::remove(client::Client& client) {
  Words command{"DEL"};
  for (const auto& [key, exists] : keys_)
    if (exists == Exists::kYes && command.size() <= 2) command.push_back(key);
  if (command.size() > 1) write(client, command, Words(command.begin() + 1, command.end()), Exists::kNo);
}

void KvKeyspaceClient::write(client::Client& client, const Words& command, const Words& keys, Exists after) {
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

KvKeyspaceClient::Words KvKeyspaceClient::with_all_keys(std::string command) const {
  Words words{std::move(command)};
  for (const auto& [key, exists] : keys_) words.push_back(key);
  return words;
}

void KvKeyspaceClient::get(client::Client& client) {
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
void KvKeyspaceClient::count(client::Client& client, bool all) {
  const Words command = all ? Words{"DBSIZE"} : with_all_keys("EXISTS");
  const auto reply = ask(client, command);
  const auto sure = std::ranges::count(keys_ | std::views::values, Exists::kYes);
  const auto unsure = std::ranges::count(keys_ | std::views::values, Exists::kUnknown);
  if (reply && (reply->integer < sure || (!all && reply->integer > sure + unsure)))
    wrong(command[0], fmt::format("is {}, but {} of them exist and {} more may", reply->integer, sure, unsure));
}

void KvKeyspaceClient::list(client::Client& client, bool with_values) {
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

std::optional<std::string> KvKeyspaceClient::cursor_of(const protocol::Reply& page) {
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

void KvKeyspaceClient::scan(client::Client& client) {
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

std::optional<protocol::Reply> KvKeyspaceClient::ask_next_node(Env& env, const Words& command) {
  const client::Options options = options_();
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
void KvKeyspaceClient::scan_nodes_in_turn(Env& env, client::Client& client) {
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

void KvKeyspaceClient::check_listed(std::string_view command, std::set<std::string> listed) {
  for (const auto& [key, exists] : keys_)
    if (exists != Exists::kNo && listed.erase(key) == 0 && exists == Exists::kYes)
      return wrong(command, fmt::format("lacks {}, whose write was acknowledged", key));
  if (!listed.empty()) wrong(command, fmt::format("has {}, which was deleted or never written", *listed.begin()));
}

}  // namespace mneme::sim
