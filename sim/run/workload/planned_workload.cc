#include "sim/run/workload/planned_workload.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "core/base/check.h"
#include "core/base/text.h"
#include "sim/faults/words.h"

namespace mneme::sim {

namespace {

constexpr std::string_view kClosingWord = "closing";
constexpr WorldTime kClosingRetry = 100 * kMillisecond;
// A client's clock may drift, so the client compares it with the world's at least this often.
constexpr WorldTime kLongestSleep = 500 * kMillisecond;

void sleep_until_world_time(Env& env, const World& world, WorldTime at) {
  while (world.now() < at) env.clock.sleep_for(env.scheduler, Duration(std::min(at - world.now(), kLongestSleep)));
}

// Returns whether the operation has succeeded. `planned` becomes env::TraceEvent::planned.
bool call_and_log(Env& env, const TextWorkload::Perform& one, const std::string& words, int64_t planned) {
  env::log_event(env.trace, {.kind = env::TraceEvent::kCall, .planned = planned}, env::Level::kInfo, "client",
                 "calls {}", words);
  const Result<std::string> reply = one(words);
  env::log_event(env.trace, {.kind = env::TraceEvent::kReturn, .planned = planned}, env::Level::kInfo, "client",
                 "{} -> {}{}", words, reply ? "" : "error: ", reply ? *reply : reply.error().message);
  return reply.has_value();
}

// Returns the position after the first `count` words.
size_t end_of_words(std::string_view line, int count) {
  size_t end = 0;
  for (; count > 0; --count) end = line.find(' ', line.find_first_not_of(' ', end));
  return std::min(end, line.size());
}

}  // namespace

PlannedWorkload::PlannedWorkload(TextWorkload workload) : workload_(std::move(workload)) {
  CHECK(workload_.clients >= 0 && workload_.pause > Duration::zero());
  clients_.resize(static_cast<size_t>(workload_.clients));
}

Result<void> PlannedWorkload::plan(uint64_t seed, WorldTime until, const PlanEdits& edits) {
  if (edits.written)
    TRY(read(*edits.written));
  else
    draw(Fate(seed), until, edits);
  for (ClientPlan& client : clients_)
    std::erase_if(client.items, [&](const Item& item) { return item.at >= std::min(until, edits.end); });
  return {};
}

void PlannedWorkload::draw(Fate fate, WorldTime until, const PlanEdits& edits) {
  const auto pause = std::max<uint64_t>(workload_.pause.count(), until / kMaxOperations * workload_.clients);
  for (uint32_t number = 1; number <= clients_.size(); ++number) {
    ClientPlan& client = clients_[number - 1];
    client.closing = !workload_.closing.empty();
    WorldTime at = 0;
    for (uint32_t nth = 0;; ++nth) {
      Dice dice(fate, number, nth, nth * clients_.size() + number);
      at += static_cast<WorldTime>(1 + dice.below(2 * pause));
      if (at >= until) break;
      if (!edits.operations.contains({number - 1, nth})) client.items.push_back({at, nth, workload_.draw(dice)});
    }
  }
}

Result<void> PlannedWorkload::read(const WrittenPlan& written) {
  for (const std::string& line : written.clients) TRY(read_client(line));
  for (const std::string& line : written.operations) TRY(read_operation(line));
  for (size_t i = 0; i < clients_.size(); ++i) {
    std::vector<Item>& items = clients_[i].items;
    std::ranges::sort(items, {}, &Item::nth);
    if (const auto twice = std::ranges::adjacent_find(items, {}, &Item::nth); twice != items.end())
      return fail(ErrorCode::kInvalid, fmt::format("there are two operations c{}.{}", i + 1, twice->nth));
    std::ranges::stable_sort(items, {}, &Item::at);
  }
  return {};
}

Result<void> PlannedWorkload::read_operation(std::string_view line) {
  const size_t words = end_of_words(line, 2);
  const PlanLine head = TRY(parse_line(line.substr(0, words)));
  const std::string_view name = head.words[0];
  const size_t point = name.find('.');
  const auto number = point == std::string_view::npos ? std::nullopt : whole_number<uint32_t>(name.substr(point + 1));
  if (!number) return fail(ErrorCode::kInvalid, fmt::format("'{}' is not a client and a number, such as c1.17", name));
  const uint32_t nth = *number;
  ClientPlan* client = TRY(client_named(name.substr(0, point)));
  Result<OperationText> text = workload_.read(line.substr(words));
  if (!text) return fail(ErrorCode::kInvalid, fmt::format("operation {}: {}", name, text.error().message));
  client->items.push_back({head.at, nth, std::move(*text)});
  return {};
}

Result<void> PlannedWorkload::read_client(std::string_view line) {
  const PlanLine parsed = TRY(parse_words(line));
  if (parsed.words.size() != 2 || parsed.words[1] != kClosingWord || !parsed.values.empty())
    return fail(ErrorCode::kInvalid, fmt::format("a client is written like c1 {}", kClosingWord));
  ClientPlan* client = TRY(client_named(parsed.words[0]));
  client->closing = true;
  return {};
}

Result<PlannedWorkload::ClientPlan*> PlannedWorkload::client_named(std::string_view name) {
  for (size_t i = 0; i < clients_.size(); ++i)
    if (name == fmt::format("c{}", i + 1)) return &clients_[i];
  return fail(ErrorCode::kInvalid, fmt::format("'{}' is not one of the clients c1 to c{}", name, clients_.size()));
}

void PlannedWorkload::add_to(RunPlan& plan) const {
  for (uint32_t i = 0; i < clients_.size(); ++i) {
    if (clients_[i].closing) plan.clients.push_back(fmt::format("c{} {}", i + 1, kClosingWord));
    for (const Item& item : clients_[i].items) {
      const std::string words = fmt::format("c{}.{} {}", i + 1, item.nth, item.text.words);
      plan.operations.push_back({.client = i,
                                 .nth = item.nth,
                                 .at = item.at,
                                 .text = fmt::format("c{} {}", i + 1, item.text.words),
                                 .words = words,
                                 .key = item.text.key,
                                 .simplest = words});
    }
  }
}

Result<void> PlannedWorkload::run_client(Env& env, uint32_t number, const Builder& run) {
  auto perform_all = [&](const TextWorkload::Perform& one) {
    perform(env, clients_[number - 1], run, [&](std::string_view operation) {
      ++calls_;
      Result<std::string> reply = one(operation);
      unknown_ += !reply && (reply.error().code == ErrorCode::kTimeout || reply.error().code == ErrorCode::kClosed);
      return reply;
    });
  };
  return workload_.client(env, {number, run.world(), perform_all});
}

void PlannedWorkload::perform(Env& env, const ClientPlan& client, const Builder& run,
                              const TextWorkload::Perform& one) const {
  const World& world = run.world();
  for (const Item& item : client.items) {
    // With a backlog, each operation would be needed for the timing of all later ones, and none could be left out.
    if (world.now() > item.at + workload_.pause.count()) continue;
    sleep_until_world_time(env, world, item.at);
    if (world.now() >= run.faults_end()) break;
    call_and_log(env, one, item.text.words, item.nth);
  }
  if (!client.closing) return;
  sleep_until_world_time(env, world, run.faults_end() + kMillisecond);
  for (const OperationText& operation : workload_.closing)
    while (!call_and_log(env, one, operation.words, env::TraceEvent::kUnplanned))
      sleep_until_world_time(env, world, world.now() + kClosingRetry);
}

}  // namespace mneme::sim
