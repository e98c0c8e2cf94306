// Clients use the commands over several slots and over all shards (property "keyspace").
//
// Each client has keys of its own. It creates each key once, three at a time with MSET, and deletes some with DEL. So
// it knows which keys exist, except for those whose write had an unknown outcome. MGET, EXISTS, RANGE, KEYS, SCAN,
// DBSIZE and INFO keyspace must agree with that, also in scripts, and while shards split and move. These keys are never
// written again, so a loss is not hidden by the next write.
//
// Clients scan as applications do: they keep the cursor in a double, as node-redis does, and send the calls of every
// other scan to the nodes in turn, as a pool or a load balancer does.
#include <fmt/format.h>

#include <ranges>
#include <set>

#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

namespace {

constexpr const char* kScanLua = R"(local keys, cursor = {}, '0'
repeat
  local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', 1000)
  cursor = page[1]
  for _, key in ipairs(page[2]) do keys[#keys + 1] = key end
until cursor == '0'
return keys)";

// The keys of one client. A key's value is the key itself.
class KeysOfClient {
 public:
  explicit KeysOfClient(uint32_t client) : prefix_(fmt::format("c{}:", client)) {}

  Result<void> act(ClientStep& step) {
    constexpr size_t kMaxKeys = 100;  // each read covers all of them
    const uint64_t choice = step.draw(16);
    if (choice < 2) return remove(step);
    if (choice < 8 && keys_.size() < kMaxKeys) return create(step);
    switch (step.draw(10)) {
      case 0: return get(step);
      case 1: return count(step, with_all_keys("EXISTS"));
      case 2: return count(step, {"DBSIZE"});
      case 3: return count_by_info(step);
      case 4: return check_list(TRY(ask(step, listing())), false);
      case 5: return check_list(TRY(ask(step, {"RANGE", prefix_, prefix_, "PREFIX"})), true);
      case 6: return list_in_script(step, "return redis.call('KEYS', ARGV[1])");
      case 7: return list_in_script(step, kScanLua);
      default: return scan(step, step.draw(2) == 0);
    }
  }

  Result<void> audit(Caller& caller) const { return check_list(TRY(caller.call(listing())), false); }

 private:
  enum class Exists : uint8_t { kNo, kYes, kUnknown };

  std::unexpected<Error> wrong(std::string_view command, const std::string& how) const {
    return corrupt("the reply to {} for the keys {}* {}", command, prefix_, how);
  }

  Result<protocol::Reply> ask(const ClientStep& step, const Words& command) const {
    const client::Answer answer = step.call_library(command);
    if (answer.outcome != client::Outcome::kDone) return fail(ErrorCode::kUnavailable, answer.why);
    if (answer.raw.starts_with('-')) return wrong(command[0], "is " + shown_reply(answer.raw));
    return answer.reply();
  }

  Result<protocol::Reply> ask_next_node(const ClientStep& step, const Words& command) {
    Caller caller = TRY(step.connect(1 + asked_nodes_++ % step.nodes.size()));
    caller.begin(step.nth);
    return caller.call(command);
  }

  // --- Writes

  Result<void> create(const ClientStep& step) {
    Words command{"MSET"};
    Words keys;
    for (const char letter : {'a', 'b', 'c'})
      command.insert(command.end(), 2, keys.emplace_back(fmt::format("{}{}{}", prefix_, letter, step.nth)));
    return write(step, command, keys, Exists::kYes);
  }

  Result<void> remove(const ClientStep& step) {
    Words command{"DEL"};
    for (const auto& [key, exists] : keys_)
      if (exists == Exists::kYes && command.size() <= 2) command.push_back(key);
    if (command.size() == 1) return {};
    return write(step, command, Words(command.begin() + 1, command.end()), Exists::kNo);
  }

  Result<void> write(const ClientStep& step, const Words& command, const Words& keys, Exists after) {
    const auto note = [&](Exists exists) {
      for (const std::string& key : keys) keys_[key] = exists;
    };
    note(Exists::kUnknown);  // this process may be killed during the call
    const client::Answer answer = step.call_library(command);
    if (answer.outcome == client::Outcome::kUnknown) return {};
    const bool has_effect = answer.outcome == client::Outcome::kDone && !answer.raw.starts_with("-OOM");
    note(has_effect == (after == Exists::kYes) ? Exists::kYes : Exists::kNo);
    if (!has_effect || answer.raw == (after == Exists::kYes ? "+OK\r\n" : fmt::format(":{}\r\n", keys.size())))
      return {};
    return wrong(command[0], fmt::format("is {}, for {} keys", shown_reply(answer.raw), keys.size()));
  }

  // --- Reads

  Words listing() const { return {"KEYS", prefix_ + "*"}; }
  int64_t count_of(Exists exists) const { return std::ranges::count(keys_ | std::views::values, exists); }

  Words with_all_keys(std::string command) const {
    Words words{std::move(command)};
    for (const auto& [key, exists] : keys_) words.push_back(key);
    return words;
  }

  Result<void> get(const ClientStep& step) const {
    const Words command = with_all_keys("MGET");
    const protocol::Reply reply = TRY(ask(step, command));
    if (reply.elements.size() != keys_.size()) return wrong("MGET", "has another number of values than of keys");
    std::set<std::string> listed;
    for (size_t i = 1; const protocol::Reply& value : reply.elements) {
      const std::string& key = command[i++];
      if (is_null(value)) continue;
      if (value.text != key) return wrong("MGET", fmt::format("has '{}' as the value of {}", value.text, key));
      listed.insert(key);
    }
    return check_listed("MGET", std::move(listed));
  }

  // DBSIZE counts the keys of all clients, so it has no upper bound.
  Result<void> count(const ClientStep& step, const Words& command) const {
    const int64_t counted = TRY(ask(step, command)).integer;
    const int64_t sure = count_of(Exists::kYes), unsure = count_of(Exists::kUnknown);
    if (counted >= sure && (command[0] == "DBSIZE" || counted <= sure + unsure)) return {};
    return wrong(command[0], fmt::format("is {}, but {} of them exist and {} more may", counted, sure, unsure));
  }

  // Dump tools scan only the databases that INFO lists.
  Result<void> count_by_info(const ClientStep& step) {
    constexpr std::string_view kField = "db0:keys=";
    const std::string info = TRY(ask_next_node(step, {"INFO", "keyspace"})).text;
    const size_t at = info.find(kField);
    const uint64_t counted = at == std::string::npos ? 0 : leading_number(info.substr(at + kField.size()));
    if (std::cmp_greater_equal(counted, count_of(Exists::kYes))) return {};
    return wrong("INFO", fmt::format("counts {} keys, but {} of them exist", counted, count_of(Exists::kYes)));
  }

  Result<void> check_list(const protocol::Reply& reply, bool with_values) const {
    const char* command = with_values ? "RANGE" : "KEYS";
    std::set<std::string> listed;
    for (const protocol::Reply& element : reply.elements) listed.insert(element.text);
    if (reply.elements.size() != listed.size() * (with_values ? 2 : 1))
      return wrong(command, "has a key twice, or a wrong value");
    if (with_values && !std::ranges::is_sorted(reply.elements, {}, &protocol::Reply::text))
      return wrong(command, "is not sorted");
    return check_listed(command, std::move(listed));
  }

  Result<void> list_in_script(ClientStep& step, const char* script) const {
    Caller caller = TRY(step.connect_anywhere());
    caller.begin(step.nth);
    const protocol::Reply reply =
        TRY(caller.call({step.draw(2) == 0 ? "EVAL" : "EVAL_RO", script, "0", prefix_ + "*"}, {.error = "exceed"}));
    const std::vector<std::string> keys = texts_of(reply);
    return is_error(reply) ? Result<void>() : check_listed("a script's listing", {keys.begin(), keys.end()});
  }

  // With `in_turn`, the calls go to the nodes in turn. COUNT is then a fraction of all keys, so a scan that starts
  // again on each node does not end. If a call fails, the next node gets the same cursor.
  Result<void> scan(const ClientStep& step, bool in_turn) {
    constexpr int kMaxPages = 10'000;
    constexpr int kPagesPerCount = 16;
    constexpr int kMaxFailures = 4;
    constexpr int kMaxRepeats = 32;  // The limit for each key. Only a split of its shard may repeat a key.
    std::map<std::string, int> returned;
    std::set<std::string> listed;
    std::string cursor = "0";
    int64_t size = 0;
    for (int page = 1, failures = 0; page <= kMaxPages; ++page) {
      if (in_turn && page % kPagesPerCount == 1) size = TRY(ask(step, {"DBSIZE"})).integer;
      const auto reply =
          in_turn ? ask_next_node(step, {"SCAN", cursor, "COUNT", std::to_string(1 + size / 8)})
                  : ask(step, {"SCAN", cursor, "MATCH", prefix_ + "*", "COUNT", std::to_string(page * page)});
      if (!reply && in_turn && !is_corrupt(reply) && ++failures < kMaxFailures) continue;
      if (!reply) return error_of(reply);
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
    return wrong("SCAN", "never has the cursor 0");
  }

  Result<void> check_listed(std::string_view command, std::set<std::string> listed) const {
    for (const auto& [key, exists] : keys_)
      if (exists != Exists::kNo && listed.erase(key) == 0 && exists == Exists::kYes)
        return wrong(command, fmt::format("lacks {}, whose write was acknowledged", key));
    if (listed.empty()) return {};
    return wrong(command, fmt::format("has {}, which was deleted or never written", *listed.begin()));
  }

  const std::string prefix_;
  uint32_t asked_nodes_ = 0;  // Counts the calls of ask_next_node().
  std::map<std::string, Exists> keys_{{prefix_ + "never", Exists::kNo}};
};

class KeyspaceWorkload final : public Workload {
 public:
  const char* property() const override { return "keyspace"; }
  bool attends() const override { return false; }
  bool uses_library() const override { return true; }

  Result<void> act(ClientStep& step, Caller& /*caller*/) override {
    return keys_.try_emplace(step.client, step.client).first->second.act(step);
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    Caller caller = TRY(step.connect_to_one_of(machines));
    for (const auto& [client, keys] : keys_) TRY(keys.audit(caller));
    return {};
  }

 private:
  std::map<uint32_t, KeysOfClient> keys_;  // Indexed by client.
};

}  // namespace

std::unique_ptr<Workload> make_keyspace() { return std::make_unique<KeyspaceWorkload>(); }

}  // namespace mneme::sim
