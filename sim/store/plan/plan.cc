#include "sim/store/plan/plan.h"

#include <algorithm>

namespace mneme::sim {

namespace {

PlannedOp draw_operation(const Fate& fate, const Options& options, uint64_t client, uint64_t nth) {
  auto between = [&](uint64_t low, uint64_t high, uint64_t what) {
    return fate.between(low, high, Choice::kOperation, client, nth, what);
  };
  constexpr std::pair<KvOption, OpKind> kMix[] = {
      {KvOption::mix_get, OpKind::kGet},      {KvOption::mix_set, OpKind::kSet},
      {KvOption::mix_del, OpKind::kDel},      {KvOption::mix_cas, OpKind::kCas},
      {KvOption::mix_incr, OpKind::kIncr},    {KvOption::mix_append, OpKind::kAppend},
      {KvOption::mix_expire, OpKind::kSetPx}, {KvOption::mix_getset, OpKind::kGetSet},
  };
  uint64_t total = 0;
  for (auto& [option, kind] : kMix) total += static_cast<uint64_t>(options[option]);
  uint64_t at = between(0, total - 1, 0);
  PlannedOp op{.nth = static_cast<uint32_t>(nth)};
  for (auto& [option, kind] : kMix) {
    op.kind = kind;
    if (std::cmp_less(at, options[option])) break;
    at -= static_cast<uint64_t>(options[option]);
  }
  if (op.kind == OpKind::kSetPx && between(0, 3, 1) == 0) op.kind = OpKind::kPexpire;
  if (op.kind == OpKind::kGetSet && between(0, 1, 1) == 0) op.kind = OpKind::kSetNx;
  op.key = static_cast<uint32_t>(between(0, static_cast<uint64_t>(options[KvOption::keys]) - 1, 2));
  if (static_cast<int64_t>(between(0, 99, 8)) < options[KvOption::hot_key]) op.key = 0;
  // A third of the keys can expire. Commands that change a value and keep its time to live are not used on these keys,
  // so the checker knows exactly which value may expire, and the histories are cheap to check.
  const bool expiring = op.key % 3 == 2;
  if (expiring && keeps_expiry(op.kind)) op.kind = OpKind::kSetPx;
  if (!expiring && sets_expiry(op.kind)) op.kind = OpKind::kSet;
  if (op.kind == OpKind::kIncr) op.amount = static_cast<int64_t>(between(1, 9, 5));
  if (sets_expiry(op.kind)) op.amount = static_cast<int64_t>(between(100, 5000, 5));
  op.by_wall = op.kind == OpKind::kSetPx && between(0, 3, 10) == 0;
  const bool large = static_cast<int64_t>(between(0, 999'999, 6)) < options[KvOption::large_values];
  const auto least = static_cast<uint64_t>(options[KvOption::value_bytes]);
  op.padding = static_cast<uint32_t>(large ? between(least, 100 * least, 11) : least);
  op.guess = between(0, 3, 7) == 0;
  return op;
}

// Draws the operations of a client, with their times and groups. All are drawn before any is left out, so the others
// keep their times.
std::vector<PlannedOp> draw_operations(const Fate& fate, const Options& options, uint32_t client, bool grouped,
                                       uint64_t count) {
  constexpr WorldTime kAfterFaults = 1000 * kMillisecond;  // the clients go on while the cluster recovers
  const uint64_t mean_pause =
      static_cast<uint64_t>((options[WorldOption::duration] + options[KvOption::calm]) * kMillisecond + kAfterFaults) /
      count;
  std::vector<PlannedOp> operations;
  WorldTime at = 0;
  for (uint32_t nth = 0; nth < count;) {
    auto between = [&](uint64_t low, uint64_t high, uint64_t what) {
      return fate.between(low, high, Choice::kOperation, client, nth, what);
    };
    const uint64_t longest = static_cast<uint64_t>(options[KvOption::pipeline]);
    const auto burst = static_cast<uint32_t>(grouped ? between(1, longest, 9) : 1);
    // Half of the groups follow the previous one almost at once.
    at +=
        static_cast<WorldTime>(between(0, 1, 3) == 0 ? between(0, 200'000, 4) : between(0, 4 * mean_pause * burst, 4));
    for (const uint32_t group = nth; nth < count && nth < group + burst; ++nth) {
      operations.push_back(draw_operation(fate, options, client, nth));
      operations.back().at = at;
      operations.back().group = group;
    }
  }
  // All clients end at about the same time, however few operations they have.
  const auto end = static_cast<WorldTime>(mean_pause * count);
  if (at > end)
    for (PlannedOp& op : operations) op.at = static_cast<WorldTime>(static_cast<__int128>(op.at) * end / at);
  return operations;
}

// All clients of a seed have the same features, so that they compete for the keys that they share. A third of the seeds
// have only one, which then gets all operations.
std::vector<ClientStyle> draw_features(const Fate& fate) {
  using enum ClientStyle;
  // In percent of the other seeds. kCaches and kFunctions are also features of the mixer that kDataTypes has.
  constexpr std::pair<ClientStyle, uint64_t> kShares[] = {
      {kKeyspace, 30},      {kHashes, 20},      {kCollections, 35}, {kWorkQueue, 35},  {kBank, 35},
      {kConsumerGroup, 20}, {kSubscribers, 25}, {kConnections, 10}, {kListAppend, 45}, {kRivals, 45},
      {kOneRedis, 30},      {kSearch, 30},      {kDataTypes, 75}};
  std::vector<ClientStyle> features;
  for (const auto& [feature, percent] : kShares)
    if (fate.between(0, 99, Choice::kClient, 0, 23, std::to_underlying(feature)) < percent) features.push_back(feature);
  if (features.empty()) return {kDataTypes};
  if (fate.between(0, 2, Choice::kClient, 0, 24) != 0) return features;
  return {features[fate.between(0, features.size() - 1, Choice::kClient, 0, 25)]};
}

void draw_library_options(PlannedClient& client, const Fate& fate, uint32_t c) {
  constexpr uint32_t kRoom[] = {1, 3, 1024, 1024};
  client.timeout_factor = static_cast<uint32_t>(fate.between(1, 8, Choice::kClient, c, 4));
  client.max_requests = kRoom[fate.between(0, std::size(kRoom) - 1, Choice::kClient, c, 5)];
}

// `operations`: of a plain client. These operations have several commands, so there are fewer of them. All get the same
// key, from which the client derives its data types and sizes. So these stay the same while a case shrinks.
PlannedClient draw_generated(ClientStyle style, const Fate& fate, const Options& options, uint32_t c,
                             uint64_t operations) {
  constexpr uint64_t kLastKey = 99'999;
  const uint64_t count = style == ClientStyle::kDataTypes ? std::min<uint64_t>(1 + operations / 4, 80)
                                                          : std::min<uint64_t>(1 + operations / 3, 200);
  PlannedClient client{.style = style, .operations = draw_operations(fate, options, c, false, count)};
  const auto key = static_cast<uint32_t>(fate.between(0, kLastKey, Choice::kClient, c, 41));
  for (PlannedOp& op : client.operations) op = {.nth = op.nth, .key = key, .at = op.at, .group = op.group};
  if (style == ClientStyle::kGenerated) client.features = draw_features(fate);
  draw_library_options(client, fate, c);
  return client;
}

ClientStyle style_of_application(int64_t option) {
  if (option == 0) return ClientStyle::kGenerated;
  return static_cast<ClientStyle>(std::to_underlying(ClientStyle::kCollections) + option - 1);
}

// Draws the client `c`, from 0, with all of its operations.
PlannedClient draw_client(const Fate& fate, const Options& options, uint32_t c) {
  const auto clients = static_cast<uint32_t>(options[KvOption::clients]);
  const uint64_t each = (static_cast<uint64_t>(options[KvOption::operations]) + clients - 1) / clients;
  PlannedClient client;
  const auto percent = static_cast<int64_t>(fate.between(0, 99, Choice::kClient, c, 0));
  if (percent < options[KvOption::retrying])
    client.style = ClientStyle::kRetrying;
  else if (percent < options[KvOption::retrying] + options[KvOption::sessions])
    client.style = ClientStyle::kSession;
  auto drawn = [&](KvOption share, uint64_t what) {
    return static_cast<int64_t>(fate.between(0, 99, Choice::kClient, c, what)) < options[share];
  };
  constexpr uint64_t kCostlyOperations = 32;
  if (clients - c <= options[KvOption::costly])
    return {.style = ClientStyle::kCostly,
            .operations = draw_operations(fate, options, c, false, std::min(each, kCostlyOperations))};
  if (c > 0 && drawn(KvOption::applications, 22))
    return draw_generated(style_of_application(options[KvOption::application]), fate, options, c, each);
  if (drawn(KvOption::transferring, 6)) return draw_generated(ClientStyle::kBank, fate, options, c, each);
  if (c > 0 && drawn(KvOption::data_types, 40)) return draw_generated(ClientStyle::kDataTypes, fate, options, c, each);
  if (c > 0 && drawn(KvOption::keyspace, 8)) return draw_generated(ClientStyle::kKeyspace, fate, options, c, each);
  if (c > 0 && drawn(KvOption::hashes, 21)) return draw_generated(ClientStyle::kHashes, fate, options, c, 3 * each);
  if (drawn(KvOption::library, 3)) {
    client.style = client.style == ClientStyle::kSession ? ClientStyle::kLibrarySession : ClientStyle::kLibrary;
    draw_library_options(client, fate, c);
  } else {
    client.readonly = drawn(KvOption::readonly, 9);
  }
  const bool grouped = drawn(KvOption::pipelining, 2);
  client.pipelines = grouped && client.style != ClientStyle::kRetrying;
  client.transactions = client.pipelines && options[KvOption::shards] == 1 && drawn(KvOption::transactions, 7);
  client.operations = draw_operations(fate, options, c, grouped, each);
  return client;
}

}  // namespace

size_t PlannedClient::end_of_group(size_t first) const {
  size_t end = first + 1;
  while (end < operations.size() && operations[end].group == operations[first].group) ++end;
  return end;
}

size_t PlannedClient::skip_overdue(size_t next, WorldTime now) const {
  constexpr WorldTime kPatience = 100 * kMillisecond;
  while (next < operations.size() && operations[next].at + kPatience < now) next = end_of_group(next);
  return next;
}

uint64_t Plan::largest_value() const {
  uint32_t largest = 0;
  for (const PlannedClient& client : clients)
    for (const PlannedOp& op : client.operations) largest = std::max(largest, op.padding);
  return largest;
}

WorldTime Plan::last_operation_at() const {
  WorldTime last = 0;
  for (const PlannedClient& client : clients)
    if (!client.operations.empty()) last = std::max(last, client.operations.back().at);
  return last;
}

bool Plan::tolerates_eviction() const {
  using enum ClientStyle;
  const auto tolerates = [](ClientStyle style) {
    constexpr ClientStyle kWithModel[] = {kCollections, kCaches,    kFunctions, kConnections,
                                          kSearch,      kDataTypes, kGenerated};
    return style < kKeyspace || std::ranges::count(kWithModel, style) > 0;
  };
  return std::ranges::all_of(clients, [&](const PlannedClient& client) {
    return tolerates(client.style) && std::ranges::all_of(client.features, tolerates);
  });
}

Result<std::vector<PlannedClient>> plan_clients(const Fate& fate, const Options& options, const PlanEdits& edits) {
  const auto count = static_cast<uint32_t>(options[KvOption::clients]);
  auto clients = edits.written ? TRY(clients_from(*edits.written, count)) : std::vector<PlannedClient>();
  for (uint32_t c = 0; clients.size() < count; ++c) clients.push_back(draw_client(fate, options, c));
  for (uint32_t c = 0; c < clients.size(); ++c)
    std::erase_if(clients[c].operations,
                  [&](const PlannedOp& op) { return edits.operations.contains({c, op.nth}) || op.at >= edits.end; });
  return clients;
}

}  // namespace mneme::sim
