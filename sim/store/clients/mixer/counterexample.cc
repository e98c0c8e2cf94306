#include "sim/store/clients/mixer/counterexample.h"

#include <fmt/ranges.h>

#include "core/base/text.h"
#include "sim/store/cluster/memory_shard.h"
#include "sim/store/model/words.h"
#include "sim/store/plan/limits.h"
#include "sim/world/machine_clock.h"

namespace mneme::sim {

namespace {

constexpr std::string_view kScriptHeading = "these commands fail without any fault, as a script:\n";

// Returns the words per member if the command ends with any number of members, and otherwise 0.
size_t words_per_member(std::string_view name) {
  constexpr std::pair<std::string_view, size_t> kVariadic[] = {
      {"PFADD", 1},  {"SADD", 1},   {"SREM", 1}, {"HDEL", 1}, {"ZREM", 1},  {"LPUSH", 1}, {"RPUSH", 1},
      {"LPUSHX", 1}, {"RPUSHX", 1}, {"HSET", 2}, {"ZADD", 2}, {"HMSET", 2}, {"GEOADD", 3}};
  for (const auto& [command, words] : kVariadic)
    if (command == name) return words;
  return 0;
}

class CommandShrinker {
 public:
  CommandShrinker(SentCommands commands, const Replay& replay) : replay_(replay) { attempt(std::move(commands)); }

  SentCommands run() && {
    remove_commands();
    for (size_t at = 0; at < best_.size(); ++at) unwrap_script(at);
    remove_commands();
    for (size_t at = 0; at < best_.size(); ++at) remove_members(at);
    remove_commands();
    for (int64_t SentCommand::* detail : {&SentCommand::at_ms, &SentCommand::database}) {
      SentCommands plainer = best_;
      for (SentCommand& command : plainer) command.*detail = 0;
      attempt(std::move(plainer));
    }
    return std::move(best_);
  }

 private:
  bool attempt(SentCommands commands) {
    constexpr size_t kMaxReplayed = 50'000;  // commands in all attempts; about a second
    if (replayed_ > kMaxReplayed) return false;
    for (const SentCommand& command : commands) replayed_ += 1 + command.words.size() / 16;
    const std::optional<WrongReply> wrong = replay_(commands);
    if (!wrong) return false;
    commands.resize(wrong->at + 1);
    best_ = std::move(commands);
    return true;
  }

  // Halves, then quarters, and so on.
  void remove_commands() {
    for (auto length = std::ssize(best_) / 2; length > 0; length /= 2)
      for (ptrdiff_t at = 0; at + length < std::ssize(best_);) {
        SentCommands fewer = best_;
        fewer.erase(fewer.begin() + at, fewer.begin() + at + length);
        if (!attempt(std::move(fewer))) at += length;
      }
  }

  void unwrap_script(size_t at) {
    const types::Commands inner = types::commands_in(best_[at].words);
    if (inner.empty()) return;
    SentCommands unwrapped = best_;
    auto next = unwrapped.erase(unwrapped.begin() + static_cast<ptrdiff_t>(at));
    for (int64_t database = best_[at].database; const types::Words& words : inner) {
      if (words[0] == "SELECT")
        database = std::stoll(words[1]);
      else
        next = unwrapped.insert(next, {words, database, best_[at].at_ms}) + 1;
    }
    attempt(std::move(unwrapped));
  }

  void remove_members(size_t at) {
    const auto stride = static_cast<ptrdiff_t>(words_per_member(best_[at].words[0]));
    if (stride == 0) return;
    const auto is_option = [](const std::string& word) { return word >= "A" && word < "a"; };
    const ptrdiff_t first = 1 + std::ranges::count_if(best_[at].words, is_option);  // the name counts as one
    for (ptrdiff_t next = first; at < best_.size() && std::ssize(best_[at].words) > std::max(next, first + stride);) {
      SentCommands shorter = best_;
      types::Words& words = shorter[at].words;
      words.erase(words.begin() + next, words.begin() + next + stride);
      if (!attempt(std::move(shorter))) next += stride;
    }
  }

  const Replay& replay_;
  SentCommands best_;
  size_t replayed_ = 0;
};

// In a script, ~ stands for a hash tag.
std::string with_short_keys(std::string text, std::string_view tag) {
  for (size_t at = text.find(tag); at != text.npos; at = text.find(tag, at)) text.replace(at, tag.size(), "~");
  return text;
}

std::string as_script(const SentCommands& commands, const std::string& last_reply) {
  // No time passes in a transaction, so a time to live is exact.
  const bool is_atomic = commands.back().words[0].ends_with("TTL") && commands[0].at_ms == commands.back().at_ms;
  std::string lines = is_atomic ? "  MULTI -> +OK\n" : "";
  int64_t database = 0;
  for (int64_t ms = commands[0].at_ms; const SentCommand& command : commands) {
    if (command.at_ms > ms) lines += fmt::format("  sleep {}\n", command.at_ms - std::exchange(ms, command.at_ms));
    if (command.database != database) {
      database = command.database;
      lines += fmt::format("  SELECT {} -> {}\n", database, is_atomic ? "..." : "+OK");
    }
    lines += ' ';
    for (const std::string& word : command.words)
      lines += word.empty() ? " ''" : ' ' + escaped(word, types::kSignsOfScripts);
    lines += fmt::format(" -> {}\n", &command == &commands.back() && !is_atomic ? last_reply : "...");
  }
  return is_atomic ? fmt::format("{}  EXEC -> [...{}]\n", lines, last_reply) : lines;
}

types::Set keys_in(const types::Words& words, std::string_view tag) {
  types::Set keys;
  for (const std::string& word : words)
    if (word.starts_with(tag) && !word.ends_with("}script")) keys.insert(word);
  return keys;
}

}  // namespace

std::optional<WrongReply> replay_in_memory(const SentCommands& commands, const Tuning& tuning, types::Release release) {
  MemoryShard shard(tuning, kv::ShardState::whole());
  types::State state{.has_old_replies = release != types::kCurrent};
  if (state.has_old_replies) shard.cluster_version = first_version_with(&Rules::paged_values) - 1;
  for (size_t at = 0; at < commands.size(); ++at) {
    if (commands[at].words[0] == "PUBLISH") continue;  // no shard executes it
    const int64_t ms = kEpochMs + commands[at].at_ms;
    replica::Request request = client_request(commands[at].words, commands[at].database);
    shard.apply(std::array{&request}, ms);
    const protocol::Reply reply = reply_of_client(request);
    state.clock = {.now = {{ms, ms}}, .wall_error_ms = 0};
    state.selected = commands[at].database;
    types::expire(state, ms);
    const types::Expected expected = types::execute(state, commands[at].words, reply);
    if (!expected.difference(reply).empty()) return WrongReply{at, expected.pattern()};
  }
  return {};
}

SentCommands shrink_commands(SentCommands commands, const Replay& replay) {
  return CommandShrinker(std::move(commands), replay).run();
}

std::string explain_wrong_reply(const SentCommands& commands, std::string_view tag, const Tuning& tuning,
                                types::Release release) {
  Tuning limits;
  const Replay replay = [&](const SentCommands& some) { return replay_in_memory(some, limits, release); };
  if (!replay(commands))
    for (const NamedLimit& limit : named_limits()) limits.*limit.member = tuning.*limit.member;
  if (!replay(commands))
    return history_of_keys(std::span(commands).first(commands.size() - 1), tag, keys_in(commands.back().words, tag));

  const SentCommands few = shrink_commands(commands, replay);
  std::string needed_limits;
  for (const auto& [name, member] : named_limits()) {
    const size_t small = std::exchange(limits.*member, kRealTuning.*member);
    if (const auto wrong = replay(few); wrong && wrong->at + 1 == few.size()) continue;
    limits.*member = small;
    needed_limits += fmt::format(" {}={}", name, small);
  }
  std::string steps = needed_limits.empty() ? "" : "  do tune 1" + needed_limits + '\n';
  if (release != types::kCurrent && !replay_in_memory(few, limits, types::kCurrent))
    steps += "  do start 1 --cluster-version 6 --entry-version 3\n  do await 1 LLEN a -> :0\n";
  else if (!steps.empty())
    steps += "  do start 1\n  do ready 1\n";
  return std::string(kScriptHeading) + steps + with_short_keys(as_script(few, replay(few)->pattern), tag);
}

std::string script_in(std::string_view explanation) {
  if (!explanation.starts_with(kScriptHeading)) return "";
  explanation.remove_prefix(kScriptHeading.size());
  std::string script = "== a wrong reply [stepwise]\n";
  while (explanation.starts_with("  ")) script.append(take_until(explanation, "\n").substr(2)) += '\n';
  return script;
}

std::string history_of_keys(std::span<const SentCommand> commands, std::string_view tag, types::Set keys) {
  constexpr size_t kMaxWrites = 10;
  constexpr size_t kMaxBytes = 90;  // The limit for each write shown.
  const bool wants_all = keys.empty();
  const std::string heading = fmt::format("the last writes{}{}:\n", wants_all ? "" : " to ", fmt::join(keys, ", "));
  std::string lines;
  for (size_t at = commands.size(), shown = 0; at > 0 && shown < kMaxWrites; --at) {
    const auto& [words, database, at_ms, has_effect] = commands[at - 1];
    types::Set named = keys_in(words, tag);
    const auto is_wanted = [&](const std::string& key) { return keys.contains(key); };
    if (!has_effect || (!wants_all && !named.empty() && std::ranges::none_of(named, is_wanted))) continue;
    keys.merge(named);
    lines.insert(0, fmt::format("  {:>9}  db {}  {}\n", format_seconds(at_ms * kMillisecond), database,
                                abridged(types::shown_words(words), kMaxBytes)));
    ++shown;
  }
  return lines.empty() ? "" : heading + lines;
}

}  // namespace mneme::sim
