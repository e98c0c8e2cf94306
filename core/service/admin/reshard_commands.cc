// The commands that `mneme cluster reshard` sends (core/service/upkeep/reshard/resharding.h). Any node takes them.
//
//   MNEME.RESHARD BEGIN shards rules ms [DRYRUN]   begins an attempt with a pause of at most `ms` milliseconds, and
//                                                  replies with its number. `rules`: with commas; may be empty
//   MNEME.RESHARD ABORT                            ends the attempt that is under way, and keeps the old shards
//   MNEME.RESHARD STATUS                           JSON: "attempts", "layout" (the attempt that has made the live
//                                                  shards), "under_way", and of the last attempt that has ended
//                                                  "outcome", "reason" and "pause_ms"; "nodes" has a CopyStatus of each
//   MNEME.RESHARD INDEXES shards                   three integers: the estimated bytes of this node's search indexes
//                                                  with that many shards, the slots that they cover, and their limit
//   MNEME.RESHARD SAMPLE ms                        watches this node for `ms`, and lists the keys of each unit
//
// operator.cc explains the errors.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "core/protocol/reply.h"
#include "core/search/index_host.h"
#include "core/service/admin/commands.h"

namespace mneme::node {

namespace {

Result<uint64_t> reshard_argument(std::string_view text, std::string_view what, int64_t highest) {
  const int64_t number = parse_integer(text).value_or(0);
  if (number < 1 || number > highest)
    return fail(ErrorCode::kInvalid, fmt::format("{} must be from 1 to {}", what, highest));
  return static_cast<uint64_t>(number);
}

Result<void> begin_reshard(Server& server, kv::Args args, std::string& out) {
  const bool is_dry = args.size() == 6 && equals_ignoring_case(args[5], "dryrun");
  if (args.size() != 5 && !is_dry)
    return fail(ErrorCode::kInvalid, "the form is MNEME.RESHARD BEGIN shards rules ms [DRYRUN]");
  const auto shards = static_cast<uint32_t>(TRY(reshard_argument(args[2], "the number of shards", kSlots)));
  const shard::SlotRules rules = TRY(shard::SlotRules::parse(args[3]));
  const uint64_t max_pause_ms = TRY(reshard_argument(args[4], "the longest pause in ms", shard::kLongestPauseMs));
  const shard::BeginReshard command = server.upkeep.resharding.plan(shards, rules, max_pause_ms);
  if (is_dry) {
    TRY(shard::Map(server.local.map.map()).apply(command));
    protocol::put_ok(out);
  } else {
    protocol::put_integer(out, static_cast<int64_t>(TRY(server.upkeep.resharding.begin(command))));
  }
  return {};
}

Result<void> abort_reshard(Server& server, kv::Args /*args*/, std::string& out) {
  TRY(server.upkeep.resharding.abort());
  protocol::put_ok(out);
  return {};
}

Result<void> show_reshard(Server& server, kv::Args /*args*/, std::string& out) {
  constexpr const char* kOutcomes[] = {"committed", "interrupted", "given up"};
  constexpr const char* kSteps[] = {"none", "first pass", "changes", "done", "failed", "failed"};
  const shard::Layout layout = server.local.map.map().layout();
  nlohmann::ordered_json json;
  json["attempts"] = layout.attempts;
  json["layout"] = layout.number;
  json["under_way"] = layout.staged.has_value();
  if (layout.attempts > (layout.staged ? 1 : 0)) {
    json["outcome"] = kOutcomes[static_cast<size_t>(layout.last_end.outcome) - 1];
    json["reason"] = layout.last_end.reason;
    json["pause_ms"] = layout.last_end.pause_ms;
  }
  json["nodes"] = nlohmann::ordered_json::array();
  for (const auto& [node, status] : server.upkeep.resharding.ask(layout.attempts, /*starts=*/false, nullptr)) {
    nlohmann::ordered_json& one = json["nodes"].emplace_back();
    one["node"] = node.value;
    one["step"] = kSteps[static_cast<size_t>(status.step)];
    one["copied_keys"] = status.copied_keys;
    one["keys"] = status.all_keys;
    one["last_pass_ms"] = status.last_pass_ms;
    one["data_bytes"] = status.live_bytes;
    one["free_bytes"] = status.free_bytes;
  }
  protocol::put_bulk(out, json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  return {};
}

Result<void> forecast_indexes(Server& server, kv::Args args, std::string& out) {
  const uint64_t shards = TRY(reshard_argument(args[2], "the number of shards", kSlots));
  size_t slots = 0;
  for (const auto& [group, shard] : server.local.map.map().shards())
    if (server.local.replicas.find(group) != nullptr) slots += shard.slots.size();
  const size_t bytes = server.upkeep.indexing.bytes_with_shards(shards);
  protocol::put_array(out, 3);
  for (const size_t number : {bytes, slots, server.upkeep.indexing.host().room->limit})
    protocol::put_integer(out, static_cast<int64_t>(number));
  return {};
}

Result<void> sample_traffic(Server& server, kv::Args args, std::string& out) {
  const uint64_t ms = TRY(reshard_argument(args[2], "the time in ms", 10'000));
  std::weak_ptr<TrafficSample>& open = server.monitoring.monitors.sample;
  const std::shared_ptr<TrafficSample> sample = open.expired() ? std::make_shared<TrafficSample>() : open.lock();
  open = sample;
  server.local.env.clock.sleep_for(server.local.env.scheduler, 1ms * ms);
  protocol::put_array(out, sample->units().size());
  for (const std::vector<std::string>& keys : sample->units()) {
    protocol::put_array(out, keys.size());
    for (const std::string& key : keys) protocol::put_bulk(out, key);
  }
  return {};
}

template <auto function>
void answer_reshard_command(Server& server, Client& /*client*/, kv::Args args, std::string& out) {
  if (!server.local.ready) return protocol::put_error(out, kStarting);
  if (const Result<void> done = function(server, args, out); !done) put_operator_error(out, done.error());
}

}  // namespace

std::span<const kv::CommandSpec> resharding_commands() {
  using namespace kv;  // the flags
  constexpr CommandFlags kOfOperator = kLocal | kAdmin | kNoScript | kNoMulti;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.reshard", -2, kLocal | kContainer, 0, 0, 0, "mneme", "0.3.0", "Commands that `mneme cluster reshard` sends"},
    {"mneme.reshard|abort", 2, kOfOperator, 0, 0, 0, "mneme", "0.3.0", "Ends a reshard, and keeps the old shards", answer_reshard_command<abort_reshard>},
    {"mneme.reshard|begin", -5, kOfOperator, 0, 0, 0, "mneme", "0.3.0", "Begins to copy all keys into new shards", answer_reshard_command<begin_reshard>},
    {"mneme.reshard|indexes", 3, kOfOperator, 0, 0, 0, "mneme", "0.5.0", "Estimates the memory of search indexes after a reshard", answer_reshard_command<forecast_indexes>},
    {"mneme.reshard|sample", 3, kOfOperator | kLongReply | kReturnsAnyValue, 0, 0, 0, "mneme", "0.3.0", "Lists the keys of the next requests", answer_reshard_command<sample_traffic>},
    {"mneme.reshard|status", 2, kOfOperator, 0, 0, 0, "mneme", "0.3.0", "Describes the latest reshard, as JSON", answer_reshard_command<show_reshard>},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
