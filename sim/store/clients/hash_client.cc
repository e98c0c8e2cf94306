#include "sim/store/clients/hash_client.h"

#include <fmt/format.h>

#include "core/base/hash.h"
#include "sim/store/clients/resp_connection.h"
#include "sim/store/model/history.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr size_t kHashes = 4;
constexpr uint64_t kFieldNames = 24;

std::string integer_reply(size_t number) { return fmt::format(":{}\r\n", number); }

}  // namespace

KvHashClient::KvHashClient(World& world, const PlannedClient& plan, uint32_t number,
                           std::function<client::Options()> options, std::function<void(std::string)> report_violation)
    : world_(world),
      plan_(plan),
      prefix_(fmt::format("{{h{}}}", number)),
      options_(std::move(options)),
      report_violation_(std::move(report_violation)) {
  while (hashes_.size() < kHashes) hashes_.push_back({.key = new_key()});
}

Result<void> KvHashClient::run(Env& env) {
  return client::with_client(env, options_(), [&](client::Client& client) {
    for (;;) {
      next_ = plan_.skip_overdue(next_, world_.now());
      if (finished()) break;
      const PlannedOp& op = plan_.operations[next_++];
      env.clock.sleep_for(env.scheduler, Duration(op.at - world_.now()));
      log_.begin(op.nth);
      if (op.kind == OpKind::kGet)
        read(client, hashes_[mix(op.nth) % kHashes], op.nth % 3 == 0);
      else
        perform(env, client, plan_write(op));
    }
  });
}

void KvHashClient::add_set(Write& write, size_t place, uint64_t bits) const {
  Fields& fields = write.after.try_emplace(place, hashes_[place].fields).first->second;
  Words command{"HSET", hashes_[place].key};
  const size_t before = fields.size();
  for (uint64_t left = 1 + bits % 5; left > 0; --left) {
    bits = mix(bits);
    command.push_back(fmt::format("f{}", bits % kFieldNames));
    // Some values are so long that two of them make a hash large, whatever Tuning::packed_fields is.
    command.push_back(fmt::format("{:.<{}}", bits % 1000, bits % 23 == 0 ? 1100 : 4));
    fields[command[command.size() - 2]] = command.back();
  }
  write.commands.push_back(std::move(command));
  write.replies += integer_reply(fields.size() - before);
}

void KvHashClient::add_increment(Write& write, size_t place) const {
  std::string& count = write.after.try_emplace(place, hashes_[place].fields).first->second["count"];
  count = std::to_string(count.empty() ? 1 : std::stoull(count) + 1);
  write.commands.push_back({"HINCRBY", hashes_[place].key, "count", "1"});
  write.replies += fmt::format(":{}\r\n", count);
}

KvHashClient::Write KvHashClient::plan_write(const PlannedOp& op) {
  const uint64_t bits = mix(uint64_t{op.nth} << 32 | op.key);
  const size_t place = bits % kHashes;
  const size_t other = (place + 1 + bits / 4 % (kHashes - 1)) % kHashes;
  const Hash& hash = hashes_[place];
  const bool exists = !hash.fields.empty();
  Write write;
  const uint64_t choice = bits / 16 % 24;
  if (choice == 0) return {{{"DEL", hash.key}}, integer_reply(exists), {{place, {}}}};
  if (choice == 1 && exists)
    return {{{"RENAME", hash.key, hashes_[other].key}}, "+OK\r\n", {{place, {}}, {other, hash.fields}}};
  if (choice == 2 && exists)
    return {{{"COPY", hash.key, hashes_[other].key, "REPLACE"}}, ":1\r\n", {{other, hash.fields}}};
  if (choice < 8) {
    Fields& fields = write.after[place] = hash.fields;
    const Words names{fmt::format("f{}", mix(bits) % kFieldNames), exists ? fields.begin()->first : "count"};
    write.commands.push_back({"HDEL", hash.key, names[0], names[1]});
    const size_t erased = fields.erase(names[0]);
    write.replies = integer_reply(erased + fields.erase(names[1]));
    return write;
  }
  if (choice < 14) add_increment(write, place);
  if (choice == 12 || choice == 13) {  // must see the write before it; refused with several shards
    write.commands.push_back({"KEYS", hash.key});
    write.replies += fmt::format("*1\r\n${}\r\n{}\r\n", hash.key.size(), hash.key);
  }
  if (choice >= 10) add_set(write, other, mix(bits));
  return write;
}

client::Answer KvHashClient::transact(Env& env, const std::vector<Words>& commands) {
  const client::Options options = options_();
  client::Answer not_done{.outcome = client::Outcome::kNotDone};
  auto connection = RespConnection::open(env, options.seeds[next_ % options.seeds.size()], options.silence);
  if (!connection || log_.call(*connection, {"MULTI"}).value_or("") != "+OK\r\n") return not_done;
  for (const Words& command : commands)
    if (log_.call(*connection, command).value_or("") != "+QUEUED\r\n") return not_done;
  const Result<std::string> reply = log_.call(*connection, {"EXEC"});
  if (!reply || reply->starts_with('-')) return {.outcome = client::Outcome::kUnknown};
  return {.outcome = client::Outcome::kDone, .raw = *reply};
}

void KvHashClient::perform(Env& env, client::Client& client, const Write& write) {
  // Given up until the outcome is known, because this process may be killed during the call.
  std::map<size_t, Hash> before;
  for (const auto& [place, fields] : write.after) before[place] = std::exchange(hashes_[place], {.key = new_key()});
  const bool is_transaction = write.commands.size() > 1;
  const std::vector<Words>& commands = write.commands;
  const client::Answer answer = is_transaction ? transact(env, commands) : log_.call(client, commands[0]);
  if (answer.outcome == client::Outcome::kUnknown) return;
  for (auto& [place, hash] : before) hashes_[place] = std::move(hash);
  if (answer.outcome == client::Outcome::kNotDone || answer.raw.contains("OOM ")) return;
  for (const auto& [place, fields] : write.after) hashes_[place].fields = fields;
  const std::string expected = (is_transaction ? fmt::format("*{}\r\n", commands.size()) : "") + write.replies;
  if (answer.raw != expected)
    report_violation_(fmt::format("the reply to {} {} is {} instead of {}", commands[0][0], commands[0][1],
                                  shown_reply(answer.raw), shown_reply(expected)));
}

void KvHashClient::read(client::Client& client, const Hash& hash, bool by_scan) {
  const std::string_view name = by_scan ? "HSCAN" : "HGETALL";
  Fields found;
  size_t returned = 0;
  std::string cursor = "0";
  do {
    const client::Answer answer =
        log_.call(client, by_scan ? Words{"HSCAN", hash.key, cursor, "COUNT", "3"} : Words{"HGETALL", hash.key});
    if (answer.outcome != client::Outcome::kDone) return;
    const protocol::Reply reply = answer.reply().value();
    if (answer.raw.starts_with('-') || (by_scan && reply.elements.size() != 2))
      return report_violation_(fmt::format("the reply to {} {} is {}", name, hash.key, shown_reply(answer.raw)));
    const std::vector<protocol::Reply>& elements = by_scan ? reply.elements[1].elements : reply.elements;
    for (size_t i = 0; i + 1 < elements.size(); i += 2, ++returned) found[elements[i].text] = elements[i + 1].text;
    if (by_scan) cursor = reply.elements[0].text;
  } while (cursor != "0" && returned <= hash.fields.size());
  if (found != hash.fields || returned != found.size())
    report_violation_(fmt::format("{} {} returns {} fields, which are not the {} that were written", name, hash.key,
                                  returned, hash.fields.size()));
}

}  // namespace mneme::sim
