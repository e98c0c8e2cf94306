// Reads the keys of a Redis or Valkey server, or of all masters of its cluster. Sends no command that writes.
//
//   const SourceState before = TRY(source.survey());
//   for (const Master& master : before.masters)
//     for (const auto& [database, keys] : master.keys) TRY(source.scan(master.address, database, take));
//
// Nothing is retried, because a cursor of SCAN is not valid after a restart or failover. All functions suspend.
#pragma once

#include <map>
#include <optional>

#include "cmd/input/redis_url.h"
#include "cmd/store/import/page.h"
#include "cmd/store/import/replies.h"

namespace mneme::cmd::importing {

struct Master {
  env::Address address;
  std::vector<uint16_t> slots;         // empty without a cluster
  std::map<uint32_t, uint64_t> keys;   // The number of keys in each database. Always has database 0.
  std::optional<int64_t> changes;      // a counter of writes, which each save and restart resets
  std::string run_id;                  // differs after a restart
  std::optional<int64_t> write_calls;  // Calls of commands that may write. No save resets this counter.
  std::string last_reset;              // Differs after each reset of `changes`.
  int64_t function_libraries = 0;
  bool is_stale_replica = false;    // the server of the URL is a replica that has lost its master
  std::string eviction_policy;      // empty: it evicts no keys
  std::vector<env::Address> peers;  // all nodes of its cluster

  uint64_t all_keys() const;
};

struct SourceState {
  std::vector<Master> masters;  // sorted by address

  bool has_same_slots(const SourceState& earlier) const;
  // `earlier` must have the same slots. Returns nullopt if the number is unknown.
  std::optional<uint64_t> changes_since(const SourceState& earlier) const;
};

// How often the server has executed each command, such as "client|list", except those of replicas and operators.
Result<std::map<std::string, int64_t>> count_calls(Connection& server);

// Divides the names of keys into pages.
Result<std::vector<std::span<const protocol::Reply>>> paginate(Connection& server,
                                                               std::span<const protocol::Reply> names);

struct Dump {
  std::vector<DumpedKey> keys;  // without those that are gone
  ServerState before, after;    // Only the fields of INFO replication are set.
};
Result<Dump> dump_keys(Connection& server, std::span<const protocol::Reply> names);

class Source {
 public:
  Source(Dialer dialer, RedisUrl url) : dialer_(std::move(dialer)), url_(std::move(url)) {}

  // Asks one of `others` if the server of the URL takes no connection.
  Result<SourceState> survey(std::span<const env::Address> others = {}) const;
  Result<std::string> dump_libraries(const env::Address& master) const;  // the payload for FUNCTION RESTORE
  // Gives each key that exists during the whole scan to `take`, at least once.
  Result<void> scan(const env::Address& master, uint32_t database, const TakePage& take) const;
  Result<Connection> log_in(const env::Address& address) const;
  void move_to(env::Address address) { url_.address = std::move(address); }  // after a failover
  const RedisUrl& url() const { return url_; }

 private:
  Result<SourceState> survey_cluster(Connection& any_node) const;

  Dialer dialer_;
  RedisUrl url_;
};

}  // namespace mneme::cmd::importing
