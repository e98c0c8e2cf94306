// MOVE and SWAPDB, the commands that involve two databases.
#include "core/kv/commands/databases.h"

#include <utility>

#include "core/kv/commands/rows.h"

namespace mneme::kv {

using namespace protocol;

std::optional<uint8_t> parse_database(std::string_view text, std::string& out, size_t databases) {
  const std::optional<int64_t> number = parse_integer(text);
  if (!number)
    put_error(out, kNotAnInteger);
  else if (!std::in_range<int32_t>(*number))
    put_error(out, "ERR value is out of range, value must between -2147483648 and 2147483647");
  else if (static_cast<uint64_t>(*number) >= databases)
    put_error(out, "ERR DB index is out of range");
  else
    return static_cast<uint8_t>(*number);
  return std::nullopt;
}

bool exists_in(Store& store, uint8_t database, std::string_view key) {
  const uint8_t own = std::exchange(store.database, database);
  const bool exists = store.head(key).has_value();
  store.database = own;
  return exists;
}

namespace {

void move_to_database(Args args, Store& store, std::string& out) {
  const std::optional<uint8_t> database = parse_database(args[2], out, store.databases);
  if (!database) return;
  if (*database == store.database) return put_error(out, kSameObjects);
  if (!store.head(args[1]) || exists_in(store, *database, args[1])) return put_integer(out, 0);
  store.copy(args[1], args[1], *database);
  store.erase(args[1]);
  store.notify(EventClass::kGeneric, "move_from", args[1]);
  store.notify(EventClass::kGeneric, "move_to", args[1], *database);
  put_integer(out, 1);
}

void swap_databases(Args args, Store& store, std::string& out) {
  auto is_number = [](std::string_view text) {
    return std::in_range<int32_t>(parse_integer(text).value_or(INT64_MAX));
  };
  if (!is_number(args[1])) return put_error(out, "ERR invalid first DB index");
  if (!is_number(args[2])) return put_error(out, "ERR invalid second DB index");
  const std::optional<uint8_t> first = parse_database(args[1], out, store.databases);
  const std::optional<uint8_t> second = first ? parse_database(args[2], out, store.databases) : std::nullopt;
  if (!second) return;
  store.swap_databases(*first, *second);
  put_ok(out);
}

acl::Databases databases_of_move(Args args, uint8_t selected) {
  return acl::only_database(selected) | acl::named_database(args[2]);
}

}  // namespace

std::span<const CommandSpec> database_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"move", 3, kWriteFast, 1, 1, 1, "generic", "1.0.0", "Moves a key to another database", move_to_database, {.find_databases = databases_of_move, .is_cheap = false}},
    {"swapdb", 3, kWriteFast | kDangerous | kAllKeys | kOrdered, 0, 0, 0, "server", "4.0.0", "Exchanges two databases", swap_databases, {.gather = Gather::kAllOk, .find_databases = acl::database_at<1, 2>}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
