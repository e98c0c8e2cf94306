#include "sim/store/plan/options.h"

#include <fmt/format.h>

#include <algorithm>

namespace mneme::sim {

namespace {

using enum Spread;

constexpr OptionSpec kSpecs[] = {
#define X(section, name, ...) {#section, #name, __VA_ARGS__},
    MNEME_KV_OPTIONS(X)
#undef X
};

auto contradiction(std::string why) { return fail(ErrorCode::kInvalid, std::move(why)); }

// Leases are safe if no two clocks drift apart by more than nodes were told, so each clock keeps to half of that. If
// the user gives all three options, they stay as they are; this shows what happens to leases beyond their bound.
Result<void> bound_drift(Options& drawn, const Options& asked) {
  const int64_t needed = 2 * drawn["drift"];
  if (drawn[KvOption::leases] == 0 || needed <= drawn[KvOption::max_drift]) return {};
  if (!asked.given("drift")) {
    drawn.fix("drift", drawn[KvOption::max_drift] / 2);
  } else if (!asked.given(KvOption::max_drift) && needed <= drawn.spec(KvOption::max_drift).highest) {
    drawn.fix(KvOption::max_drift, needed);
  } else if (!asked.given(KvOption::leases)) {
    drawn.fix(KvOption::leases, 0);
  } else if (!asked.given(KvOption::max_drift)) {
    return contradiction(fmt::format(
        "leases = 1 is not safe with drift = {} ppm: use leases = 0, or set max_drift as well and expect violations",
        drawn["drift"]));
  }
  return {};
}

}  // namespace

Result<void> fit_options(Options& drawn, const Options& asked) {
  auto raise = [&](auto option, int64_t least) {
    if (!asked.given(option)) drawn.fix(option, std::min(std::max(drawn[option], least), drawn.spec(option).highest));
  };
  // A reply waits for a sync on the slowest disk of a majority, and for the sync before it if one is under way.
  const int64_t slowest_sync =
      drawn[WorldOption::sync_latency] * (1 + drawn[WorldOption::sync_spread]) / 1000;  // ms, at least
  const int64_t round_trips = 20 * drawn[WorldOption::latency] / 1000;                  // ms
  // Disks that are slower than any default one cannot keep up with the audit, if they also block their node, or need a
  // sync for each record.
  if (slowest_sync > 40) {
    if (!asked.given(WorldOption::disk_blocks)) drawn.fix(WorldOption::disk_blocks, 0);
    raise("group_commit_bytes", 8192);
  }
  // On a disk that blocks its node, a message also waits for the syncs of flushes, compaction and the map.
  const int64_t syncs = drawn[WorldOption::disk_blocks] != 0 ? 14 : 7;
  for (const char* timeout :
       {"request_timeout", "election_timeout", "client_timeout", "handshake_timeout", "join_timeout"})
    raise(timeout, syncs * slowest_sync + round_trips);
  // A write across shards takes several such replies in a row. But the audit must have time for a few attempts.
  raise("request_timeout", std::min(4 * (syncs * slowest_sync + round_trips), drawn[WorldOption::heal_timeout] / 4));
  // The syncs of a checkpoint stall a node whose disk blocks it, so not every few commands may cause one.
  if (drawn[WorldOption::disk_blocks] != 0)
    for (const char* bytes : {"unsaved_bytes", "least_share_bytes"}) raise(bytes, 8192);
  // The log may have to wait for all syncs of a new segment, so there are at most three.
  raise("segment_fill_bytes", drawn[KvOption::segment] * 400);
  // Each file of a merge takes four syncs, so a thousand tiny ones would not be done when the cluster must be at rest.
  raise("file_bytes", drawn[KvOption::bulk_keys]);
  // Through a narrow window, each tiny part of a request waits for a sync, and a dump of functions has dozens.
  if (drawn[KvOption::max_append] * drawn[KvOption::max_inflight] < 2048 &&
      drawn[KvOption::request_timeout] < 100 * slowest_sync)
    raise("staged_bytes", 256);
  // A queue must hold one round of all groups' messages, or a starved node loses some whenever it runs.
  raise("peer_queue_bytes", 512 * (drawn[KvOption::shards] + 1));
  if (drawn[KvOption::heartbeat] * 2 > drawn[KvOption::election_timeout]) {
    if (asked.given(KvOption::heartbeat) && asked.given(KvOption::election_timeout))
      return contradiction(fmt::format("heartbeat = {} ms must be at most half of election_timeout = {} ms",
                                       drawn[KvOption::heartbeat], drawn[KvOption::election_timeout]));
    if (asked.given(KvOption::heartbeat))
      drawn.fix(KvOption::election_timeout, drawn[KvOption::heartbeat] * 3);
    else
      drawn.fix(KvOption::heartbeat, std::max<int64_t>(drawn[KvOption::election_timeout] / 3, 5));
  }
  // The models of other clients do not know that keys may be evicted.
  if (drawn[KvOption::max_data] != 0) {
    for (const char* writers : {"mix_set", "mix_del", "mix_cas", "mix_incr", "mix_append", "mix_expire", "mix_getset",
                                "transactions", "transferring", "hashes", "keyspace", "applications", "data_types",
                                "costly", "transcripts", "backups", "previous_release", "memory"}) {
      if (asked.given(writers) && drawn[writers] != 0)
        return contradiction(fmt::format("max_data needs {} = 0", writers));
      drawn.fix(writers, 0);
    }
    raise("request_timeout", 2000);  // a burst waits for several rounds of eviction, each of which asks all shards
    raise("file_bytes", 4096);       // and a round samples all files
  }
  int64_t weights = 0;
  for (KvOption mix : {KvOption::mix_get, KvOption::mix_set, KvOption::mix_del, KvOption::mix_cas, KvOption::mix_incr,
                       KvOption::mix_append, KvOption::mix_expire, KvOption::mix_getset})
    weights += drawn[mix];
  if (weights == 0) return contradiction("the weights mix_* are all 0: there is no operation to choose from");
  if (drawn[KvOption::retrying] + drawn[KvOption::sessions] > 100) {
    if (asked.given(KvOption::retrying) && asked.given(KvOption::sessions))
      return contradiction(
          fmt::format("retrying = {} and sessions = {} are more than 100 percent of the clients together",
                      drawn[KvOption::retrying], drawn[KvOption::sessions]));
    if (asked.given(KvOption::retrying))
      drawn.fix(KvOption::sessions, 100 - drawn[KvOption::retrying]);
    else
      drawn.fix(KvOption::retrying, 100 - drawn[KvOption::sessions]);
  }
  // With little memory a node may refuse any command of a transaction or script, which those oracles do not allow for.
  if (drawn[KvOption::memory] != 0 && drawn[KvOption::applications] != 0) {
    if (asked.asked(KvOption::applications)) return contradiction("applications need memory = 0");
    drawn.fix(KvOption::applications, 0);
  }
  if (drawn[KvOption::costly] != 0 && (drawn[KvOption::memory] < 256 || drawn[KvOption::memory] > 32'768))
    return contradiction("costly needs memory from 256 KiB to 32 MiB");
  if (drawn[KvOption::old_entries] != 0 && (drawn[KvOption::nodes] != 1 || drawn[KvOption::shards] != 1))
    return contradiction("old_entries needs nodes = 1 and shards = 1");
  // The model of the data types judges less in these runs, so they get its clients only on request.
  if (drawn[KvOption::memory] != 0 && !asked.asked(KvOption::data_types)) drawn.fix(KvOption::data_types, 0);
  const int64_t largest = drawn[KvOption::value_bytes] * (drawn[KvOption::large_values] > 0 ? 100 : 1);  // bytes
  // Each attempt to read a value that exceeds the cache seeks its hundred pages in all files. With few descriptors that
  // takes over a thousand opens, of a tenth of a sync each, and no attempt might end within the request timeout. So
  // does the audit's command on a hundred of many bulk keys.
  const bool seeks_much =
      (drawn[KvOption::large_values] > 0 && drawn["cache_bytes"] < largest) || drawn[KvOption::bulk_keys] > 1000;
  if (seeks_much && drawn[KvOption::request_timeout] < 150 * slowest_sync) raise("open_files", 64);
  // The pages of the longest values are in dozens of files. Unless the cache holds their indexes, a value takes many
  // thousand reads; and a slow disk has no time for a hundred.
  if (largest > 100'000) {
    const int64_t timeout = std::min(drawn[KvOption::request_timeout], drawn[KvOption::client_timeout]);
    raise("cache_bytes", timeout < 300 * slowest_sync ? largest : 65'536);
  }
  // A slower link could hardly carry the heartbeats, or a large value would take longer than the client's timeout. The
  // value passes two links and shares them with other traffic.
  if (drawn[WorldOption::bandwidth] > 0) {
    const int64_t usable = 8 * largest * 1000 / 1024 / drawn[KvOption::client_timeout];  // KiB per second
    raise(WorldOption::bandwidth, std::max<int64_t>(usable, 256));
  }
  // A chunk of a snapshot must arrive, and the file must be synced, before the transfer is given up.
  const int64_t bandwidth = drawn[WorldOption::bandwidth];
  const int64_t chunk_ms =
      (bandwidth == 0 ? 0 : drawn[KvOption::snapshot_chunk] / bandwidth) + 7 * slowest_sync + round_trips;
  if (drawn["snapshot_timeout"] < 4 * chunk_ms) raise("snapshot_timeout", INT64_MAX);
  if (!asked.given(KvOption::tick))
    drawn.fix(KvOption::tick, std::min(drawn[KvOption::tick], drawn[KvOption::heartbeat] * 250));
  return bound_drift(drawn, asked);
}

std::span<const OptionSpec> specs_of(KvOption) { return kSpecs; }

int32_t slowest_clock(const Options& options) {
  return options[KvOption::leases] != 0 ? -static_cast<int32_t>(options["drift"]) : -1'000'000;
}

}  // namespace mneme::sim
