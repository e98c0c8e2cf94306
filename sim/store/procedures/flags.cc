#include "sim/store/procedures/flags.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/store/clients/words.h"

namespace mneme::sim {

namespace {

constexpr uint16_t kProcedurePort = 6399;

env::Address procedure_address(std::string_view text) {
  return env::parse_address(text).value_or(env::Address{std::string(text), kProcedurePort});
}

void set_flag(env::Address& address, std::string_view text) { address = procedure_address(text); }
void set_flag(std::string& word, std::string_view text) { word = text; }
void set_flag(NodeId& id, std::string_view text) { id = NodeId(leading_number(text)); }
void set_flag(Duration& time, std::string_view text) { time = std::chrono::milliseconds(leading_number(text)); }

template <std::integral Number>
void set_flag(Number& number, std::string_view text) {
  number = static_cast<Number>(leading_number(text));
}

void set_flag(std::vector<node::Member>& members, std::string_view text) {
  for (const std::string_view address : split_at(text, ","))
    members.push_back({NodeId(members.size() + 1), procedure_address(address)});
}

template <class Item>
void set_flag(std::vector<Item>& list, std::string_view text) {
  list.clear();
  if (text == "none") return;
  for (const std::string_view item : split_at(text, ",")) set_flag(list.emplace_back(), item);
}

struct ProcedureFlag {
  std::string_view name;
  void (*set)(node::Config&, std::string_view);
};

template <auto kMember>
constexpr ProcedureFlag procedure_flag(std::string_view name) {
  return {name, [](node::Config& config, std::string_view text) { set_flag(config.*kMember, text); }};
}

constexpr ProcedureFlag kProcedureFlags[] = {
    procedure_flag<&node::Config::advertise>("--advertise"),
    procedure_flag<&node::Config::balance>("--balance"),
    procedure_flag<&node::Config::checkpoint_log_bytes>("--checkpoint"),
    procedure_flag<&node::Config::client_silence>("--client-silence"),
    procedure_flag<&node::Config::cluster>("--cluster"),
    procedure_flag<&node::Config::cluster_version>("--cluster-version"),
    procedure_flag<&node::Config::replication_factor>("--copies"),
    procedure_flag<&node::Config::max_descriptors>("--descriptors"),
    procedure_flag<&node::Config::notify_keyspace_events>("--events"),
    procedure_flag<&node::Config::founders>("--founders"),
    procedure_flag<&node::Config::id>("--id"),
    procedure_flag<&node::Config::join>("--join"),
    procedure_flag<&node::Config::led_keyspace>("--led-keyspace"),
    procedure_flag<&node::Config::listen>("--listen"),
    procedure_flag<&node::Config::lost_after>("--lost-after"),
    procedure_flag<&node::Config::max_memory_bytes>("--max-memory"),
    procedure_flag<&node::Config::monitored>("--monitored"),
    procedure_flag<&node::Config::password>("--password"),
    procedure_flag<&node::Config::secrets>("--secrets"),
    procedure_flag<&node::Config::shards>("--shards"),
};

}  // namespace

Result<node::Config> procedure_config(uint32_t machine, std::string_view flags) {
  node::Config config{.id = NodeId(flags.contains("--cluster ") ? machine : 0),
                      .listen = {fmt::format("n{}", machine), kProcedurePort},
                      .secrets = {"old"},
                      .election_timeout = 400ms,
                      .heartbeat_interval = 150ms,
                      .request_timeout = 1s,
                      .balance = false,
                      .segment_bytes = 64 * limits::kKiB,
                      .keep_entries = 0,
                      .snapshot_chunk_bytes = 512};
  // These stand in for the operating system. All numbers differ, so a dialogue can tell them apart.
  config.process_usage = [] { return node::ProcessUsage{77, {4s, 3s}, {2s, 1s}, 5 * limits::kMiB, 6 * limits::kMiB}; };
  config.process_memory = [](size_t, size_t) { return 7 * limits::kMiB; };
  config.certificate_expiry = [] { return 88; };
  while (!flags.empty()) {
    const std::string_view name = take_until(flags, " ");
    const auto* flag = std::ranges::find(kProcedureFlags, name, &ProcedureFlag::name);
    if (flag == std::end(kProcedureFlags))
      return fail(ErrorCode::kInvalid, fmt::format("procedures have no flag {}", name));
    flag->set(config, take_until(flags, " "));
    config.wants_one_shard |= name == "--shards" && config.shards == 1;
  }
  if (!config.founders.empty() && config.advertise.host.empty()) config.advertise = config.listen;
  return config;
}

}  // namespace mneme::sim
