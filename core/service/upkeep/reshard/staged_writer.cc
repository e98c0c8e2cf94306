#include "core/service/upkeep/reshard/staged_writer.h"

#include <fmt/format.h>

#include <ranges>

#include "core/base/check.h"
#include "core/fiber/scope.h"
#include "core/kv/commands/restore/stored_form.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

constexpr int kTimeoutsOfCopy = 6;
constexpr size_t kMaxWordsOfPart = 16 * limits::kKiB;

std::unexpected<Error> staged_failure(GroupId group, const Request& request) {
  return fail(ErrorCode::kUnavailable,
              fmt::format("the new shard {} has not confirmed a write: {}", group.value,
                          std::string_view(request.text).substr(0, std::min<size_t>(request.text.find('\r'), 200))));
}

}  // namespace

StagedWriter::StagedWriter(const LocalNode& local, ShardCalls& calls, const shard::Map& map)
    : local_(local),
      calls_(calls),
      attempt_(std::to_string(map.layout().attempts)),
      rules_(map.layout().staged->plan.rules) {
  for (const auto& [group, shard] : map.staged_shards()) by_first_slot_[shard.slots.nth(0)] = group;
}

Instant StagedWriter::deadline() const {
  return local_.env.clock.now() +
         kTimeoutsOfCopy * std::max(local_.config.request_timeout, local_.config.election_timeout);
}

// The shards are asked in groups, each with its own deadline, because thousands take long to begin.
Result<void> StagedWriter::open(const std::function<void()>& progress) {
  constexpr size_t kShardsAtOnce = 32;
  for (const auto shards : by_first_slot_ | std::views::values | std::views::chunk(kShardsAtOnce)) {
    TRY(fiber::with_scope(local_.env.scheduler, [&](fiber::Scope& scope) {
      for (const GroupId group : shards) scope.spawn("copy", [this, group] { return read_clock(group); });
    }));
    progress();
  }
  return {};
}

// The first answer of a shard has waited for its election, so it tells little about the time.
Result<void> StagedWriter::read_clock(GroupId group) {
  constexpr Duration kLongestRoundTrip = 500ms;
  const Instant until = deadline();
  for (int answers = 0;;) {
    const Instant asked = local_.env.clock.now();
    const Request read = calls_.send(group, Request(std::vector<std::string>{"mneme.take", attempt_, "t"}), until);
    Reader in(bulk_reply_of(read));
    const TargetClock clock{asked, local_.env.clock.now(), in.i64(), in.i64()};
    if (in.ok() && ++answers > 1 && clock.answered < asked + kLongestRoundTrip) {
      clocks_[group] = clock;
      return {};
    }
    if (read.outcome == Outcome::kNotDone || clock.answered >= until)
      return fail(ErrorCode::kUnavailable, fmt::format("the new shard {} does not answer in time", group.value));
    if (in.ok()) continue;
    // The shard refuses before it has begun, and after the attempt has ended.
    if (!local_.map.map().layout().is_under_way(*whole_number<uint64_t>(attempt_))) return staged_failure(group, read);
    local_.env.clock.sleep_for(local_.env.scheduler, local_.config.heartbeat_interval);
  }
}

// The wall clocks count if the round trip confirms them, as in a cross-shard transaction, so EXPIRETIME stays the same.
// Otherwise a key expires a little early rather than late, so none comes back that a client has seen expire.
int64_t StagedWriter::shift_ms(const SourceClock& source, const TargetClock& target) {
  constexpr int64_t kAgreeingMs = 20;
  const int64_t min_ms = target.log_time_ms - source.log_time_ms - (target.answered - source.at) / 1ms;
  const int64_t max_ms = target.log_time_ms - source.log_time_ms - (target.asked - source.at) / 1ms;
  const int64_t by_wall = source.wall_minus_log_ms - target.wall_minus_log_ms;
  return by_wall >= min_ms - kAgreeingMs && by_wall <= max_ms + kAgreeingMs ? by_wall : min_ms;
}

GroupId StagedWriter::target_of(std::string_view name) const {
  return std::prev(by_first_slot_.upper_bound(rules_.slot_of(name)))->second;
}

void StagedWriter::add(GroupId group, uint8_t database, std::vector<std::string> words) {
  CHECK(clocks_.contains(group));  // open() has reached the shard
  Request& request = batches_[group].emplace_back(std::exchange(words, {}));
  request.meta.database = database;
  bytes_ += request.encoded_bytes();
}

std::vector<std::string> StagedWriter::head_of_part(const char* part, std::string_view name, kv::Kind kind,
                                                    int64_t expire_at_ms) const {
  return {"mneme.take",
          attempt_,
          part,
          std::string(name),
          std::to_string(static_cast<int>(kind)),
          std::to_string(expire_at_ms)};
}

Result<size_t> StagedWriter::put(const SourceClock& clock, const CopiedKey& key) {
  const GroupId group = target_of(key.name);
  const int64_t shift = shift_ms(clock, clocks_.at(group));
  const kv::Kind kind = key.value.kind;
  CHECK(!kv::is_large(kind) || key.layers != nullptr);  // only the layers have the fields
  const auto head = [&](const char* part) {
    return head_of_part(part, key.name, kind, kv::shifted_expiry(key.value.expire_at_ms, shift));
  };
  std::vector<std::string> words = head("f");
  size_t all_bytes = 0;
  size_t part_bytes = 0;
  std::string buffer;
  const auto add_field = [&](kv::FieldView field) -> Result<void> {
    if (kv::is_large(kind) && (part_bytes >= local_.env.tuning.copied_bytes || words.size() >= kMaxWordsOfPart)) {
      add(group, key.database, std::exchange(words, head("m")));
      all_bytes += std::exchange(part_bytes, 0);
      TRY(flush());
    }
    words.emplace_back(field.name);
    words.emplace_back(kv::shifted_value(kind, field, shift, buffer));
    part_bytes += field.name.size() + field.value.size() + 1;
    return {};
  };
  if (kv::is_whole_string(kind)) {
    part_bytes = words.emplace_back(key.value.bytes).size();
  } else {
    storage::Pace pace(local_.env);
    const storage::Layers none;
    TRY(kv::visit_stored_form(key.layers != nullptr ? *key.layers : none, key.space, key.slot, key.value, pace,
                              add_field));
  }
  add(group, key.database, std::move(words));
  return all_bytes + part_bytes;
}

// The first command checks that the key exists. The cuts may empty the key for a moment, so later commands must not
// check.
Result<void> StagedWriter::edit(const SourceClock& clock, const kv::ChangedKeys::Name& key, const kv::ValueEdit& edit) {
  const auto& [database, name] = key;
  const GroupId group = target_of(name);
  const int64_t shift = shift_ms(clock, clocks_.at(group));
  const int64_t expire_at_ms = kv::shifted_expiry(edit.expire_at_ms, shift);
  add(group, database, head_of_part("u", name, edit.kind, expire_at_ms));
  for (const auto& [from, to] : edit.cuts) {
    add(group, database, {"mneme.take", attempt_, "c", name, from, to});
    if (is_full()) TRY(flush());
  }
  // Removals come last. Otherwise a value could lose its last field, and with it its expiry.
  for (const bool removes : {false, true}) {
    const std::vector<std::string> head = removes ? std::vector<std::string>{"mneme.take", attempt_, "x", name}
                                                  : head_of_part("m", name, edit.kind, expire_at_ms);
    std::vector<std::string> words = head;
    size_t part_bytes = 0;
    std::string buffer;
    for (const auto& [field, state] : edit.fields) {
      if (state.has_value() == removes) continue;
      if (part_bytes >= local_.env.tuning.copied_bytes || words.size() >= kMaxWordsOfPart) {
        add(group, database, std::exchange(words, head));
        part_bytes = 0;
        TRY(flush());
      }
      part_bytes += words.emplace_back(field).size() + 1;
      if (removes) continue;
      const auto& [value, deadline_ms] = *state;
      const std::string stored = kv::is_timed(edit.kind) ? kv::TimedValue{deadline_ms, value}.encoded() : value;
      part_bytes += words.emplace_back(kv::shifted_value(edit.kind, {field, stored}, shift, buffer)).size();
    }
    if (words.size() > head.size()) add(group, database, std::move(words));
  }
  return {};
}

void StagedWriter::erase(uint8_t database, std::string_view name) {
  add(target_of(name), database, {"mneme.take", attempt_, "d", std::string(name)});
}

void StagedWriter::add_script(std::string_view name, std::string_view source, bool is_loaded) {
  for (const auto& [slot, group] : by_first_slot_)
    add(group, 0, {"mneme.take", attempt_, is_loaded ? "l" : "e", std::string(name), std::string(source)});
}

Result<void> StagedWriter::send(GroupId group, std::deque<Request>& requests, Instant deadline) {
  while (!requests.empty()) {
    std::vector<Request*> batch;
    for (size_t at = 0; at < std::min(requests.size(), limits::kMaxBatchCommands); ++at) batch.push_back(&requests[at]);
    calls_.send(group, batch, deadline);
    // An entry that has worked for long leaves the rest to a later one.
    for (const Request* request : batch) {
      if (request->outcome == Outcome::kDone && request->is_deferred()) break;
      if (!request->succeeded()) return staged_failure(group, *request);
      if (request->text == ":0\r\n") missing_.emplace(request->meta.database, request->args()[3]);
      requests.pop_front();
    }
  }
  return {};
}

Result<void> StagedWriter::flush() {
  CHECK(batches_.empty() == (bytes_ == 0));
  ShardBatches batches = std::exchange(batches_, {});
  bytes_ = 0;
  const Instant until = deadline();
  return fiber::with_scope(local_.env.scheduler, [&](fiber::Scope& scope) {
    for (auto& batch : batches)
      scope.spawn("copy", [this, &batch, until] { return send(batch.first, batch.second, until); });
  });
}

}  // namespace mneme::node
