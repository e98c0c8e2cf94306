#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "sim/faults/words.h"
#include "sim/store/plan/plan.h"

namespace mneme::sim {

namespace {

constexpr std::string_view kCommands[] = {"GET",    "SET",   "DEL",     "CAS",    "INCRBY",
                                          "APPEND", "SETPX", "PEXPIRE", "GETSET", "SETNX"};
constexpr std::string_view kStyles[] = {"plain",          "retrying",    "session",     "library",    "library_session",
                                        "keyspace",       "hashes",      "collections", "work_queue", "bank",
                                        "consumer_group", "subscribers", "caches",      "functions",  "connections",
                                        "list_append",    "rivals",      "one_redis",   "search",     "data_types",
                                        "costly",         "generated"};

bool has_value(OpKind kind) {
  return kind != OpKind::kGet && kind != OpKind::kDel && kind != OpKind::kPexpire && kind != OpKind::kIncr;
}

// For people: "SET k1 c3.17".
std::string command_text(const PlannedOp& op, uint32_t client) {
  constexpr uint32_t kLargeValue = 4096;
  const std::string text =
      fmt::format("{} k{}", op.kind == OpKind::kSetPx ? "SET PX" : kCommands[static_cast<size_t>(op.kind)], op.key);
  if (op.kind == OpKind::kSet && op.padding >= kLargeValue)
    return fmt::format("{} with {} KiB", text, op.padding / 1024);
  if (op.kind == OpKind::kIncr) return fmt::format("{} {}", text, op.amount);
  return has_value(op.kind) ? fmt::format("{} c{}.{}", text, client, op.nth) : text;
}

// A number with letters in front of it, such as "k12".
Result<uint32_t> number_after(std::string_view letters, std::string_view word, uint32_t highest) {
  const auto number = word.starts_with(letters) ? whole_number<uint32_t>(word.substr(letters.size())) : std::nullopt;
  if (!number || *number > highest)
    return fail(ErrorCode::kInvalid, fmt::format("'{}' is not one of {}0 to {}{}", word, letters, letters, highest));
  return *number;
}

Result<uint32_t> client_from(std::string_view word, uint32_t clients) {
  const uint32_t client = TRY(number_after("c", word, clients));
  if (client == 0) return fail(ErrorCode::kInvalid, "clients are numbered from 1");
  return client;
}

// Returns the place of `word` in `names`.
Result<size_t> place_of(std::string_view word, std::span<const std::string_view> names, std::string_view what) {
  const auto found = std::ranges::find(names, word);
  if (found == names.end())
    return fail(ErrorCode::kInvalid, fmt::format("'{}' is no {}{}", word, what, suggestion(word, names)));
  return static_cast<size_t>(found - names.begin());
}

Result<void> all_taken(const PlanLine& line) {
  if (line.values.empty()) return {};
  return fail(ErrorCode::kInvalid, fmt::format("there is no parameter '{}' here", line.values.begin()->first));
}

Result<void> read_operation(std::string_view text, std::vector<PlannedClient>& clients) {
  PlanLine line = TRY(parse_line(text));
  const size_t point = line.words[0].find('.');
  if (line.words.size() != 3 || point == std::string_view::npos)
    return fail(ErrorCode::kInvalid, "an operation is written like 16.2s c3.17 SET k1");
  const uint32_t client = TRY(client_from(line.words[0].substr(0, point), static_cast<uint32_t>(clients.size())));
  PlannedOp op{.at = line.at};
  op.nth = TRY(number_after(".", line.words[0].substr(point), 10'000'000));
  op.kind = static_cast<OpKind>(TRY(place_of(line.words[1], kCommands, "command of a plan")));
  op.key = TRY(number_after("k", line.words[2], 10'000'000));
  op.amount = TRY(line.take(op.kind == OpKind::kIncr ? "by" : "ms", 0, 0, 1'000'000'000));
  op.by_wall = TRY(line.take("by_wall", 0, 0, 1)) != 0;
  op.padding = static_cast<uint32_t>(TRY(line.take("bytes", 0, 0, 100'000'000)));
  op.guess = TRY(line.take("guess", 0, 0, 1)) != 0;
  op.group = static_cast<uint32_t>(TRY(line.take("group", op.nth, 0, 10'000'000)));
  // As in drawn plans (draw_operation()): the checker knows which keys can expire.
  if (op.key % 3 == 2 ? keeps_expiry(op.kind) : sets_expiry(op.kind))
    return fail(ErrorCode::kInvalid,
                fmt::format("{} cannot use k{}: only k2, k5, k8 and so on can expire, and only they "
                            "cannot have APPEND, INCRBY and CAS",
                            line.words[1], op.key));
  clients[client - 1].operations.push_back(op);
  return all_taken(line);
}

Result<void> read_client(std::string_view text, std::vector<PlannedClient>& clients) {
  PlanLine line = TRY(parse_words(text));
  if (line.words.size() != 2) return fail(ErrorCode::kInvalid, "a client is written like c3 session pipelines=1");
  PlannedClient& client = clients[TRY(client_from(line.words[0], static_cast<uint32_t>(clients.size()))) - 1];
  const std::string_view style =
      line.words[1] == "transfers" ? std::string_view("bank") : line.words[1];  // in old cases
  client.style = static_cast<ClientStyle>(TRY(place_of(style, kStyles, "kind of client")));
  client.pipelines = TRY(line.take("pipelines", 0, 0, 1)) != 0;
  client.transactions = TRY(line.take("transactions", 0, 0, 1)) != 0;
  client.readonly = TRY(line.take("readonly", 0, 0, 1)) != 0;
  client.timeout_factor = static_cast<uint32_t>(TRY(line.take("timeout", 1, 1, 1000)));
  client.max_requests = static_cast<uint32_t>(TRY(line.take("requests", 1, 1, 1'000'000)));
  client.features.clear();
  for (auto at = std::to_underlying(ClientStyle::kKeyspace); at < std::to_underlying(ClientStyle::kCostly); ++at)
    if (client.style == ClientStyle::kGenerated && TRY(line.take(kStyles[at], 0, 0, 1)) != 0)
      client.features.push_back(static_cast<ClientStyle>(at));
  return all_taken(line);
}

}  // namespace

ClientOperation to_client_operation(const PlannedOp& op, uint32_t client, ClientStyle style) {
  std::string words = fmt::format("c{}.{} {} k{}", client, op.nth, kCommands[static_cast<size_t>(op.kind)], op.key);
  if (op.amount != 0) words += fmt::format(" {}={}", op.kind == OpKind::kIncr ? "by" : "ms", op.amount);
  if (op.by_wall) words += " by_wall=1";
  if (op.guess && op.kind == OpKind::kCas) words += " guess=1";
  if (op.group != op.nth) words += fmt::format(" group={}", op.group);
  std::string simplest = words;
  if (op.padding != 0 && has_value(op.kind)) words += fmt::format(" bytes={}", op.padding);
  const std::string text = style < ClientStyle::kKeyspace
                               ? command_text(op, client)
                               : fmt::format("an operation of the workload '{}'", kStyles[static_cast<size_t>(style)]);
  return {client - 1, op.nth, op.at, fmt::format("c{} {}", client, text), words, fmt::format("k{}", op.key), simplest};
}

ClientOperation combine_writes(std::span<const ClientOperation> operations) {
  constexpr uint32_t kEntryBytes = 200;  // what a small write adds to the log besides its value
  constexpr uint32_t kMostBytes = 160 * 1024;
  const uint32_t client = operations.back().client + 1;
  PlannedOp set{.nth = operations.back().nth, .kind = OpKind::kSet, .at = operations.back().at};
  set.group = set.nth;
  set.key = number_after("k", operations.back().key, UINT32_MAX).value();
  for (const ClientOperation& op : operations) {
    PlanLine line = parse_words(op.words).value();
    const auto bytes = static_cast<uint32_t>(line.take("bytes", 0, 0, INT32_MAX).value());
    if (line.words[1] != "GET") set.padding = std::min(set.padding + bytes + kEntryBytes, kMostBytes);
  }
  return set.padding == 0 ? operations.back() : to_client_operation(set, client);
}

std::string words_of(const PlannedClient& planned, uint32_t client) {
  std::string words = fmt::format("c{} {}", client, kStyles[static_cast<size_t>(planned.style)]);
  for (const ClientStyle feature : planned.features)
    words += fmt::format(" {}=1", kStyles[std::to_underlying(feature)]);
  if (planned.pipelines) words += " pipelines=1";
  if (planned.transactions) words += " transactions=1";
  if (planned.readonly) words += " readonly=1";
  if (planned.timeout_factor != 1) words += fmt::format(" timeout={}", planned.timeout_factor);
  if (planned.max_requests != 1) words += fmt::format(" requests={}", planned.max_requests);
  return words;
}

Result<std::vector<PlannedClient>> clients_from(const WrittenPlan& plan, uint32_t clients) {
  std::vector<PlannedClient> all(clients);
  for (const std::string& line : plan.clients) TRY(read_client(line, all));
  for (const std::string& line : plan.operations) TRY(read_operation(line, all));
  for (size_t c = 0; c < all.size(); ++c) {
    std::ranges::sort(all[c].operations, {}, &PlannedOp::nth);
    const auto twice = std::ranges::adjacent_find(all[c].operations, {}, &PlannedOp::nth);
    if (twice != all[c].operations.end())
      return fail(ErrorCode::kInvalid, fmt::format("there are two operations c{}.{}", c + 1, twice->nth));
  }
  return all;
}

}  // namespace mneme::sim
