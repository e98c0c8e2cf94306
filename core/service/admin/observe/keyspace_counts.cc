#include "core/service/admin/observe/keyspace_counts.h"

#include "core/kv/table/table.h"
#include "core/service/elements.h"

namespace mneme::node {

Result<KeyspaceCounts> read_keyspace_counts(Server& server, Duration timeout) {
  if (!server.local.ready) return fail(ErrorCode::kUnavailable, "the node is starting");
  replica::Request request({"mneme.databases"});
  server.router.read_until(request, server.local.env.clock.now() + timeout);
  if (!request.succeeded()) return fail(ErrorCode::kUnavailable, "not all shards can count their keys now");
  KeyspaceCounts sum;
  for (Elements elements = TRY(Elements::open(request.text)); elements.left() > 0;) {
    const auto counts = kv::DatabaseCounts::decode(TRY(elements.next()).text.value_or(""));
    if (!counts) return fail(ErrorCode::kCorrupt, "a shard's counts are malformed");
    static_assert(sum.size() > std::numeric_limits<decltype(counts->database)>::max());
    sum[counts->database].add(*counts);
  }
  return sum;
}

KeyspaceCounts local_keyspace_counts(const Server& server) {
  KeyspaceCounts sum;
  const ShardFilter as_dbsize = server.router.shards_covered_by(*kv::store_commands().find("dbsize"));
  for (const auto& [group, replica] : server.local.replicas.all()) {
    const shard::Shard* shard = server.local.map.map().shard(group);
    if (shard == nullptr && replica->machine().seal() != 0) continue;
    if (as_dbsize && (shard == nullptr || !as_dbsize(*shard))) continue;
    const kv::Table& table = replica->machine().table();
    // The table's log time stands still while the shard is idle.
    const int64_t now_ms = std::max(table.log_time_ms(), server.local.env.clock.wall().ms - table.wall_minus_log_ms());
    for (size_t database = 0; database < server.local.databases(); ++database)
      sum[database].add(table.counts(static_cast<uint8_t>(database), now_ms));
  }
  return sum;
}

}  // namespace mneme::node
