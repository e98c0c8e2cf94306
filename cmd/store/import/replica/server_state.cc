#include "cmd/store/import/replica/server_state.h"

#include <iterator>
#include <sstream>

#include "core/kv/rows/text.h"

namespace mneme::cmd::importing {

namespace {

// ip=10.0.0.2,port=6379,state=online,offset=14,lag=0
InfoFields parse_pairs(const std::string& text) {
  InfoFields pairs;
  std::istringstream in(text);
  for (std::string name; std::getline(in, name, '=');) std::getline(in, pairs[name], ',');
  return pairs;
}

uint16_t port_or_zero(std::string_view text) {
  const int64_t port = parse_integer(text).value_or(0);
  return port > 0 && port <= UINT16_MAX ? port : 0;
}

}  // namespace

InfoFields parse_info(const std::string& text) {
  InfoFields fields;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines >> std::ws, line, '\r');) {
    if (const size_t colon = line.find(':'); colon != std::string::npos)
      fields[line.substr(0, colon)] = line.substr(colon + 1);
  }
  return fields;
}

ServerState ServerState::parse(InfoFields info) {
  ServerState state{
      .history = info["master_replid"],
      .offset = parse_integer(info["master_repl_offset"]).value_or(INT64_MAX),
      .changes = parse_integer(info["rdb_changes_since_last_save"]).value_or(0),
      .has_lost_master = info["master_link_status"] == "down",
      .is_failing_over = info.contains("master_failover_state") && info["master_failover_state"] != "no-failover",
      .is_shutting_down = info.contains("shutdown_in_milliseconds"),
      .needs_replicas = info.contains("min_slaves_good_slaves")};
  if (info["master_replid2"].find_first_not_of('0') != std::string::npos) state.former_history = info["master_replid2"];
  if (const auto bytes = parse_integer(info["total_net_repl_input_bytes"])) state.was_replica = *bytes > 0;
  if (info["role"] == "slave") state.master = env::Address{info["master_host"], port_or_zero(info["master_port"])};
  for (size_t number = 0; info.contains("slave" + std::to_string(number)); ++number) {
    InfoFields replica = parse_pairs(info["slave" + std::to_string(number)]);
    const int64_t silent_s = replica["state"] == "online" ? parse_integer(replica["lag"]).value_or(0) : INT64_MAX;
    if (const uint16_t port = port_or_zero(replica["port"]); port != 0)
      state.replicas.push_back({{replica["ip"], port}, silent_s});
  }
  return state;
}

// ID ADDRESS myself,master - 0 0 1 connected 0-99 101 [101->-ID]
bool has_other_slots(const std::string& nodes, const std::vector<uint16_t>& slots) {
  constexpr size_t kWordsBeforeSlots = 6;
  const size_t flags = nodes.find(" myself,master");
  if (flags == std::string::npos) return false;
  std::istringstream line(nodes.substr(flags, nodes.find('\n', flags) - flags));
  const std::vector<std::string> words{std::istream_iterator<std::string>(line), {}};
  auto expected = slots.begin();
  for (size_t at = kWordsBeforeSlots; at < words.size(); ++at) {
    const std::string_view range = words[at];
    const auto first = parse_integer(range.substr(0, range.find('-')));
    const auto last = parse_integer(range.substr(range.find('-') + 1));
    if (!first || !last) return true;
    for (int64_t slot = *first; slot <= *last; ++slot, ++expected)
      if (expected == slots.end() || *expected != slot) return true;
  }
  return expected != slots.end();
}

}  // namespace mneme::cmd::importing
