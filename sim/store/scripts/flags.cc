#include "sim/store/model/words.h"
#include "sim/store/scripts/script_node.h"

namespace mneme::sim {

namespace {

constexpr uint16_t kScriptPort = 6399;

env::Address script_address(std::string_view text) {
  return env::parse_address(text).value_or(env::Address{std::string(text), kScriptPort});
}

void set_flag(env::Address& address, std::string_view text) { address = script_address(text); }
void set_flag(std::string& word, std::string_view text) { word = text; }
void set_flag(shard::SlotRules& rules, std::string_view text) { rules = shard::SlotRules::parse(text).value(); }
void set_flag(NodeId& id, std::string_view text) { id = NodeId(leading_number(text)); }
void set_flag(Duration& time, std::string_view text) { time = std::chrono::milliseconds(leading_number(text)); }

template <std::integral Number>
void set_flag(Number& number, std::string_view text) {
  number = static_cast<Number>(leading_number(text));
}

void set_flag(std::vector<node::Member>& members, std::string_view text) {
  for (const std::string_view address : split_at(text, ","))
    members.push_back({NodeId(members.size() + 1), script_address(address)});
}

template <class Item>
void set_flag(std::vector<Item>& list, std::string_view text) {
  list.clear();
  if (text == "none") return;
  for (const std::string_view item : split_at(text, ",")) set_flag(list.emplace_back(), item);
}

struct ScriptFlag {
  std::string_view name;
  void (*set)(node::Config&, std::string_view);
};

template <auto kMember>
constexpr ScriptFlag script_flag(std::string_view name) {
  return {name, [](node::Config& config, std::string_view text) { set_flag(config.*kMember, text); }};
}

constexpr ScriptFlag kScriptFlags[] = {
    script_flag<&node::Config::advertise>("--advertise"),
    script_flag<&node::Config::balance>("--balance"),
    script_flag<&node::Config::checkpoint_log_bytes>("--checkpoint"),
    script_flag<&node::Config::client_silence>("--client-silence"),
    script_flag<&node::Config::cluster>("--cluster"),
    script_flag<&node::Config::cluster_version>("--cluster-version"),
    script_flag<&node::Config::replication_factor>("--copies"),
    script_flag<&node::Config::max_descriptors>("--descriptors"),
    script_flag<&node::Config::notify_keyspace_events>("--events"),
    script_flag<&node::Config::entry_version>("--entry-version"),
    script_flag<&node::Config::founders>("--founders"),
    script_flag<&node::Config::id>("--id"),
    script_flag<&node::Config::join>("--join"),
    script_flag<&node::Config::led_keyspace>("--led-keyspace"),
    script_flag<&node::Config::appear>("--appear"),
    script_flag<&node::Config::listen>("--listen"),
    script_flag<&node::Config::lost_after>("--lost-after"),
    script_flag<&node::Config::max_buffered_bytes>("--max-buffered"),
    script_flag<&node::Config::max_clients>("--max-clients"),
    script_flag<&node::Config::max_memory_bytes>("--max-memory"),
    script_flag<&node::Config::monitored>("--monitored"),
    script_flag<&node::Config::password>("--password"),
    script_flag<&node::Config::rack>("--rack"),
    script_flag<&node::Config::secrets>("--secrets"),
    script_flag<&node::Config::shards>("--shards"),
    script_flag<&node::Config::split_bytes>("--split-above"),
    script_flag<&node::Config::together>("--together"),
    script_flag<&node::Config::unlock_default>("--unlock-default"),
};

}  // namespace

Result<node::Config> script_config(uint32_t machine, std::string_view flags) {
  node::Config config{.id = NodeId(flags.contains("--cluster ") ? machine : 0),
                      .listen = {fmt::format("n{}", machine), kScriptPort},
                      .secrets = {"old"},
                      .election_timeout = 400ms,
                      .heartbeat_interval = 150ms,
                      .request_timeout = 1s,
                      .balance = false,
                      .segment_bytes = 64 * limits::kKiB,
                      .keep_entries = 0,
                      .snapshot_chunk_bytes = 512};
  // These stand in for the operating system. All numbers differ, so a script can tell them apart.
  config.process_usage = [] { return node::ProcessUsage{77, {4s, 3s}, {2s, 1s}, 5 * limits::kMiB, 6 * limits::kMiB}; };
  config.process_memory = [](size_t, size_t) { return 7 * limits::kMiB; };
  config.certificate_expiry = [] { return 88; };
  while (!flags.empty()) {
    const std::string_view name = take_until(flags, " ");
    const auto* flag = std::ranges::find(kScriptFlags, name, &ScriptFlag::name);
    if (flag == std::end(kScriptFlags)) return fail(ErrorCode::kInvalid, fmt::format("scripts have no flag {}", name));
    flag->set(config, take_until(flags, " "));
    config.wants_one_shard |= name == "--shards" && config.shards == 1;
  }
  if (!config.founders.empty() && config.advertise.host.empty()) config.advertise = config.listen;
  return config;
}

Result<void> set_limits(Tuning& tuning, std::string_view limits) {
  for (std::string_view word : split_at(limits, " ")) {
    const auto limit = std::ranges::find(named_limits(), take_until(word, "="), &NamedLimit::name);
    if (limit == named_limits().end()) return fail(ErrorCode::kInvalid, "scripts have no such limit");
    tuning.*limit->member = word.empty() ? kRealTuning.*limit->member : leading_number(word);
  }
  return {};
}

}  // namespace mneme::sim
