// The plan of a run: client operations and timed faults, all drawn before the run begins.
//
// Each item is drawn by a number of its own, so leaving out one item (PlanEdits) changes no other. Shrinking relies on
// that.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/faults/fault.h"
#include "sim/run/run.h"
#include "sim/store/plan/options.h"
#include "sim/world/fate.h"

namespace mneme::sim {

enum class OpKind : uint8_t { kGet, kSet, kDel, kCas, kIncr, kAppend, kSetPx, kPexpire, kGetSet, kSetNx };

constexpr bool sets_expiry(OpKind kind) { return kind == OpKind::kSetPx || kind == OpKind::kPexpire; }
// Changes the value, but not its time to live.
constexpr bool keeps_expiry(OpKind kind) {
  return kind == OpKind::kAppend || kind == OpKind::kIncr || kind == OpKind::kCas;
}

struct PlannedOp {
  uint32_t nth = 0;  // number in its client's plan; stays the same when earlier operations are left out
  OpKind kind = OpKind::kGet;
  uint32_t key = 0;      // from 0
  WorldTime at = 0;      // when the client sends it; later if the operation before it has not returned by then
  int64_t amount = 0;    // INCRBY: the increment; commands with expiry: the time to live in ms
  bool by_wall = false;  // SET with expiry: given as a time of day
  uint32_t padding = 0;  // least size of the value, in bytes
  bool guess = false;    // CAS: expects a value that no key ever has
  uint32_t group = 0;    // the operations of a group follow each other at once; the `nth` of the first
  bool operator==(const PlannedOp&) const = default;
};

enum class ClientStyle : uint8_t {
  kPlain,
  kRetrying,
  kSession,
  kLibrary,
  kLibrarySession,
  // The features of kGenerated (workloads/workload.h). As a style, each is the preset with only that feature. From
  // kCollections on, they have the order of the option `application`.
  kKeyspace,
  kHashes,
  kCollections,
  kWorkQueue,
  kBank,
  kConsumerGroup,
  kSubscribers,
  kCaches,
  kFunctions,
  kConnections,
  kListAppend,
  kRivals,
  kOneRedis,
  kSearch,
  kDataTypes,
  kCostly,
  kGenerated
};

struct PlannedClient {
  ClientStyle style = ClientStyle::kPlain;
  bool pipelines = false;     // sends the commands of a group at once
  bool transactions = false;  // what it sends at once is one transaction
  bool readonly = false;      // sends READONLY first, so followers answer its reads
  // For clients that use the client library:
  uint32_t timeout_factor = 1;  // a call may take this many times KvOption::client_timeout
  uint32_t max_requests = 1;    // client::Options::max_requests
  std::vector<PlannedOp> operations;
  std::vector<ClientStyle> features = {};  // only of kGenerated, in rising order
  bool operator==(const PlannedClient&) const = default;
  // The end of the group that begins with this operation, both as places in `operations`.
  size_t end_of_group(size_t first) const;
  // The next group from this operation on that is not overdue: a client that had to wait leaves out what it would have
  // done meanwhile, so that it is soon back in time with its plan. `now`: the world's time.
  size_t skip_overdue(size_t next, WorldTime now) const;
};

struct Plan {
  std::vector<FaultPtr> faults;  // by time
  std::vector<PlannedClient> clients;
  // Bit n: faults may damage the disk of machine n. In the recoverable regime these machines never have a majority of a
  // group's replicas.
  uint64_t damageable = 0;

  uint64_t largest_value() const;  // in bytes
  WorldTime last_operation_at() const;
  // False if some client has an invariant that ends with its keys, as the sum of a bank does.
  bool tolerates_eviction() const;
};

// In words, as WrittenPlan has them; `client` is numbered from 1:
//
//    16.214000000s c3.17 SET k1 bytes=100         the operation 17 of c3
//    c3 session pipelines=1                       what the client is like
std::string words_of(const PlannedClient& planned, uint32_t client);
// Clients from kKeyspace on make up their own commands, for which an operation's command and key are only random bits.
ClientOperation to_client_operation(const PlannedOp& op, uint32_t client, ClientStyle style = ClientStyle::kPlain);
// SystemKind::combine: the last of the operations becomes a SET that adds as much to the log as all of them.
ClientOperation combine_writes(std::span<const ClientOperation> operations);
// kInvalid: the plan has an unknown word, or a client beyond these.
Result<std::vector<PlannedClient>> clients_from(const WrittenPlan& plan, uint32_t clients);

// Draws the clients, or reads them if the plan is written.
Result<std::vector<PlannedClient>> plan_clients(const Fate& fate, const Options& options, const PlanEdits& edits);

}  // namespace mneme::sim
