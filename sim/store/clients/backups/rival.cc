#include "sim/store/clients/backups/rival.h"

#include <fmt/format.h>

#include "sim/store/clients/resp_connection.h"
#include "sim/world/fate.h"

namespace mneme::sim {

namespace {

constexpr size_t kLongestRivalKey = 200;
constexpr uint64_t kMaxRivalWrites = 200;

}  // namespace

Rival::Rival(const BackupContents& saved, std::vector<env::Address> nodes, uint64_t choice)
    : nodes_(std::move(nodes)), value_(fmt::format("rival {}", choice)), choice_(choice) {
  if (!saved.keys.empty())
    database_ = std::next(saved.keys.begin(), static_cast<ptrdiff_t>(below(saved.keys.size())))->first.first;
  for (const auto& [name, key] : saved.keys)
    if (name.first == database_ && name.second.size() <= kLongestRivalKey) keys_.push_back(name.second);
  keys_.emplace_back("not in the backup");
}

uint64_t Rival::below(uint64_t count) {
  choice_ = mix(choice_ + 1);
  return Fate::scale(choice_, count);
}

// Draws a way to write two keys: MSET, a transaction or a script. The last reply tells the outcome.
std::vector<Words> Rival::draw_write(const std::string& first, const std::string& second) {
  constexpr char kScript[] = "redis.call('set', ARGV[1], ARGV[3]) return redis.call('set', ARGV[2], ARGV[3])";
  if (first == second) return {{"SET", first, value_}};
  switch (below(3)) {
    case 0: return {{"MSET", first, value_, second, value_}};
    case 1: return {{"MULTI"}, {"SET", first, value_}, {"SET", second, value_}, {"EXEC"}};
    default: return {{"EVAL", kScript, "0", first, second, value_}};
  }
}

void Rival::write(Env& env) {
  for (uint64_t nth = 0; nth < kMaxRivalWrites && !is_stopped_; ++nth) {
    const std::string& first = keys_[below(keys_.size())];
    const std::string& second = below(3) == 0 ? first : keys_[below(keys_.size())];
    const Result<std::string> reply = [&]() -> Result<std::string> {
      RespConnection connection = TRY(RespConnection::open(env, nodes_[below(nodes_.size())], 1s));
      std::string last = TRY(connection.ask({"SELECT", fmt::to_string(database_)}));
      if (last != "+OK\r\n") return last;
      const std::vector<Words> commands = draw_write(first, second);
      TRY(connection.send_commands(commands));
      for (size_t left = commands.size(); left > 0; --left) last = TRY(connection.receive());
      return last;
    }();
    const Outcome outcome = !reply                           ? Outcome::kUnknown
                            : reply->ends_with("+OK\r\n")    ? Outcome::kAcknowledged
                            : reply->starts_with("-LOADING") ? Outcome::kRefused
                                                             : Outcome::kUnknown;
    for (const std::string& key : {first, second}) outcomes_[key] = std::max(outcomes_[key], outcome);
    env.clock.sleep_for(env.scheduler, 1us * below(100 * nth + 1));
  }
}

Result<void> Rival::judge(backup::RemoteCluster& cluster) const {
  for (const auto& [key, outcome] : outcomes_) {
    client::Commands read;
    read.add({"SELECT", fmt::to_string(database_)}).add({"MGET", key});
    const bool has_value = backup::texts_of(TRY(cluster.execute(read))) == std::vector{value_};
    if (outcome == Outcome::kAcknowledged && !has_value)
      return corrupt("a restore has overwritten an acknowledged write to {:?}", key);
    if (outcome == Outcome::kRefused && has_value) return corrupt("a write to {:?} got LOADING, but took effect", key);
  }
  return {};
}

}  // namespace mneme::sim
