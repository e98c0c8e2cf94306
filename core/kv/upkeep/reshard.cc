#include "core/kv/upkeep/reshard.h"

#include <ranges>

#include "core/kv/commands/ranks.h"
#include "core/kv/commands/restore/restored_part.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/commands/rows.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/replies/errors.h"
#include "core/store/probes.h"

namespace mneme::kv {

namespace {

uint64_t attempt_of(Args args) {
  return static_cast<uint64_t>(std::max<int64_t>(parse_integer(args[1]).value_or(0), 0));
}

// With a lock, the shard could still lack its part of a committed transaction.
void seal_shard(Args args, RunningUnit& unit, std::string& out) {
  Locks& locks = unit.table.commits.locks;
  const uint64_t attempt = attempt_of(args);
  locks.set_seal(std::max(locks.seal(), attempt));
  unit.table.cache()->reached(Probe::shard_sealed);
  protocol::put_integer(out, locks.seal() == attempt && locks.count() == 0 ? 1 : 0);
}

// erase() leaves a key that has expired, whose removal the old shard has announced already.
void erase_even_if_expired(Table& table, std::string_view key) {
  if (table.erase(key)) return;
  table.put(key, {});
  table.erase(key);
}

void take_part(Args args, Table& table, std::string& out) {
  const Result<RestoredPart> part = parse_restored_part(table, args, /*to_log_ms=*/0);
  if (!part) return protocol::put_error(out, part.error().message);
  if (args[2] == "f" || part->has_expired(table)) table.erase(part->key);
  // A field whose deadline has passed is not written, so it would keep the state of an earlier pass.
  if (is_timed(part->kind) && table.rules->copies_changed_fields && table.collection(part->key, Type::kHash))
    for (const auto field : part->content | std::views::chunk(2))
      if (const int64_t ms = TimedValue::decode(field[1]).deadline_ms; ms != 0 && ms <= table.log_time_ms())
        table.erase_field(part->key, field[0]);
  if (part->has_expired(table) || put_restored_part(table, *part, out)) protocol::put_ok(out);
}

// The old shard may have given the key more time just before it expired here.
void take_update(Args args, Table& table, std::string& out) {
  const Result<RestoredPart> part = parse_restored_part(table, args, /*to_log_ms=*/0);
  if (!part) return protocol::put_error(out, part.error().message);
  const std::optional<Head> old = table.head(part->key);
  if (!old || type_of(old->kind) != type_of(part->kind)) return protocol::put_integer(out, 0);
  take_part(args, table, out);
}

void take_removals(Args args, Table& table) {
  const std::string_view key = args[3];
  const std::optional<Head> head = table.head(key);
  if (!head || is_string(head->kind)) return;
  const Type type = type_of(head->kind);
  if (args[2] == "x") {
    for (const std::string_view name : args.subspan(4)) table.erase_field(key, name);
  } else if (const auto view = table.collection(key, type); view && is_sorted_by_name(type) && args[4] < args[5]) {
    erase_ranks(table, key, *view, {view->lower_bound({args[4]}), view->lower_bound({args[5]})});
  }
}

void take_copied(Args args, RunningUnit& unit, std::string& out) {
  Table& table = unit.table;
  if (attempt_of(args) == 0 || attempt_of(args) != table.commits.locks.seal())
    return protocol::put_error(out, "REFUSED the shard is not staged by this attempt");
  table.meter.lift_budget();  // The value has fit into the old shard.
  table.events = nullptr;     // for the rest of this entry
  const std::string_view what = args[2];
  if ((what == "f" || what == "m") && args.size() >= 7) return take_part(args, table, out);
  if (what == "u" && args.size() >= 6 && table.rules->copies_changed_fields) return take_update(args, table, out);
  if (what == "t") {
    std::string times;
    Writer(times).i64(table.log_time_ms());
    Writer(times).i64(table.wall_minus_log_ms());
    return protocol::put_bulk(out, times);
  }
  if (what == "d" && args.size() == 4)
    erase_even_if_expired(table, args[3]);
  else if (((what == "x" && args.size() > 4) || (what == "c" && args.size() == 6)) &&
           table.rules->copies_changed_fields)
    take_removals(args, table);
  else if (what == "l" && args.size() == 5)
    unit.scripts.set(std::string(args[3]), args[4]);
  else if (what == "e" && args.size() == 5)
    unit.remember_script(std::string(args[3]), args[4]);
  else
    return protocol::put_error(out, kSyntaxError);
  protocol::put_ok(out);
}

}  // namespace

std::string Remainder::encoded() const {
  std::string bytes;
  Writer(bytes).id(last_session);
  Writer(bytes).i64(script_time_us);
  order.encode(bytes);
  return bytes;
}

std::optional<Remainder> Remainder::decode(std::string_view bytes) {
  Reader in(bytes);
  Remainder remainder{in.id<SessionId>(), in.i64()};
  remainder.order.decode(in);
  const bool has_time = remainder.script_time_us >= 0 && remainder.script_time_us / 2000 <= limits::kMaxTimeMs;
  return in.ok() && in.at_end() && has_time ? std::optional(std::move(remainder)) : std::nullopt;
}

bool Remainder::merge(const Remainder& other) {
  last_session = std::max(last_session, other.last_session);
  script_time_us = std::max(script_time_us, other.script_time_us);
  return order.last() == other.order.last();
}

std::span<const CommandSpec> reshard_commands() {
  constexpr CommandFlags kOfReshard = kInternal | kWrite | kPassesSeal | kNoScript | kVersion4;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"mneme.seal", 2, kOfReshard | kNoMulti, 0, 0, 0, "mneme", "0.3.0", "Stops a shard for the end of a reshard", seal_shard},
    {"mneme.take", -3, kOfReshard | kLongArgument, 3, 3, 1, "mneme", "0.3.0", "Gives a staged shard a key or a script", take_copied},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
