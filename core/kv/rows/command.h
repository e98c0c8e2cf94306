// The description of a command: how it is checked, routed and executed. A command is one row in one file.
//
//   {"incr", 2, kGrowFast, 1, 1, 1, "string", "1.0.0", "Adds 1 to an integer", add<1>},
//   {"del", -2, kWrite, 1, -1, 1, "generic", "1.0.0", "Deletes keys", erase_many,
//    {.gather = Gather::kSum, .needs = acl::kOnlyWrites}},
//
// Other code reads a row's flags and traits, and never compares its name; tests/unit/tidy checks that.
//
// The rows are in the file that has the functions: commands/ has one for each data type, and core/service has the
// commands that a connection executes itself.
//
//   std::string error;
//   const CommandSpec* spec = commands.check(args, error);   // before the command is routed or proposed
//   if (spec == nullptr) ...                                 // send `error` to the client
//   for_each_key(*spec, args, [](std::string_view key) { ... });
//
// Names, arities, key positions and flags follow Redis 7.0, as COMMAND reports them. A sub-command has a row of its
// own, such as "client|id".
#pragma once

#include <array>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/kv/rows/acl_categories.h"
#include "core/kv/rows/acl_needs.h"
#include "core/kv/rows/command_flags.h"
#include "core/kv/rows/text.h"
#include "core/protocol/size_errors.h"
#include "core/shard/slot_rules.h"

// Defined in core/service. The store only passes pointers to functions that have them as parameters.
namespace mneme::node {
struct Server;
struct Client;
class RespSession;
}  // namespace mneme::node

namespace mneme::kv {

// How a command whose keys are in several shards is executed: each shard gets a part, and this is how their replies
// become one (core/service/routing/scatter.h).
enum class Gather : uint8_t {
  kNone,          // never divided: the command must be atomic, or it concerns one slot
  kSum,           // adds up integers
  kAllOk,         // OK if all parts are
  kAllHave,       // an array of 0 and 1, with 1 where all parts have it
  kInOrder,       // one array, with the elements in the order of the command's keys
  kAny,           // one of the replies that are not null, chosen at random
  kConcatenated,  // one array, in any order
  kByKey,         // one array of keys and values, sorted by key, up to the option LIMIT
  kCursor,        // asks one shard after the other (core/service/routing/scan.h)
};

class RunningUnit;
class Store;
struct Listing;
struct MachineCall;
struct Reading;

// The function that executes a command. Each appends one canonical reply (core/protocol/reply.h).
using ReadFunction = void (*)(Args args, Reading& reading, std::string& out);            // reading.h
using ListFunction = void (*)(Args args, Listing& listing, std::string& out);            // stored/listing.h
using WriteFunction = void (*)(Args args, Store& store, std::string& out);               // reading.h
using MachineFunction = void (*)(Args args, const MachineCall& call, std::string& out);  // group_commands.h
using UnitFunction = void (*)(Args args, RunningUnit& unit, std::string& out);           // running_unit.h
using LocalFunction = void (*)(node::Server& server, node::Client& client, Args args, std::string& out);
using SessionFunction = void (node::RespSession::*)(Args args);  // changes how the connection treats later commands

// The keys of a command, as up to two parts of its arguments.
using KeyRanges = std::array<Args, 2>;

// What a command does with channels. A publisher's channel is its first argument; all of a subscriber's are channels.
enum class ChannelUse : uint8_t { kNone, kPublishes, kPublishesSharded, kSubscribes, kSubscribesToPatterns };

// What a command does to its connection's transaction, which must know that even if the command is only queued or is
// refused (core/service/frontend/transaction.h).
enum class TransactionEffect : uint8_t { kNone, kAddsGuards, kDropsGuards, kSelectsDatabase, kExecutes };

// In which states a write changes nothing (executor/idle_write.h).
enum class Idleness : uint8_t { kNever, kWithoutKeys, kWithoutFirstKey, kWithFirstKey };
template <Idleness kIdleness>
Idleness always(Args /*args*/) {
  return kIdleness;
}

// The fields of a row that have a default. A row names those that differ. Functions get `args` that passed check().
struct CommandTraits {
  Gather gather = Gather::kNone;
  // For a command whose options decide where its keys are. Its first_key is 1, and means only that it may have keys.
  KeyRanges (*find_keys)(Args args) = nullptr;
  // With kLongReply: the most elements that the reply can have; SIZE_MAX if the arguments do not bound them.
  size_t (*max_values)(Args args) = nullptr;

  // The permissions for its keys. Default: to read them and, with kWrite, to write them.
  std::optional<acl::KeyNeeds> needs;
  // Replaces `needs` for a command whose options decide them.
  acl::KeyNeeds (*find_needs)(Args args) = nullptr;
  // The option that computes names of keys, such as "BY", or empty. The user must then be allowed to read all keys.
  std::string_view (*find_lookup)(Args args) = nullptr;
  // The databases that it needs, for the client's `selected` one. Default: that one, if the command is about data.
  acl::Databases (*find_databases)(Args args, uint8_t selected) = nullptr;
  ChannelUse channels = ChannelUse::kNone;
  // Its categories beside those that follow from its flags. Default: that of its group.
  std::optional<acl::Categories> subject;

  // The cluster version that its options need, if some are newer than the command.
  uint32_t (*find_version)(Args args) = nullptr;
  TransactionEffect transaction = TransactionEffect::kNone;
  // SLOWLOG hides the words from this position on. Options are not parsed for that, because they may be mistyped.
  size_t secrets_from = SIZE_MAX;
  // Whether its work hardly depends on the size of the stored values. Default: if it has kFast.
  std::optional<bool> is_cheap;
  // For a WriteFunction with kDenyOom. Default: never.
  Idleness (*find_idleness)(Args args) = nullptr;
};

struct CommandSpec {
  std::string_view name;  // lower case
  int8_t arity;           // number of arguments, including the name; -n: at least n
  CommandFlags flags;
  int8_t first_key;  // position of the first key; 0: the command has no keys
  // Position of the last key; negative: counted from the end. With kNumKeys the position of the number of keys, which
  // follow it; the arguments from first_key up to that number are keys, too.
  int8_t last_key;
  int8_t key_step;  // distance between two keys
  std::string_view group;
  std::string_view since;  // version that introduced it, of Redis or (group "mneme") of Mneme
  std::string_view summary;
  // monostate: only its sub-commands can be executed.
  std::variant<std::monostate, ReadFunction, ListFunction, WriteFunction, UnitFunction, MachineFunction, LocalFunction,
               SessionFunction>
      execute = {};
  CommandTraits traits = {};

  bool is(CommandFlag auto flag) const { return flags.has(flag); }
  bool is_cheap() const { return traits.is_cheap.value_or(is(kFast)); }
  bool lists() const { return std::holds_alternative<ListFunction>(execute); }
  bool publishes() const { return traits.channels == ChannelUse::kPublishes || publishes_sharded(); }
  bool publishes_sharded() const { return traits.channels == ChannelUse::kPublishesSharded; }
};

// The sender of a command. Internal commands are unknown to clients.
enum class Sender : uint8_t { kClient, kNode };

// Why CommandTable::check() has failed.
enum class CommandFlaw : uint8_t { kUnknownName, kWrongArity, kOther };

// Finds commands by name. There are two tables: store_commands() below, and node::commands() with those of connections
// too (core/service/admin/commands.h).
class CommandTable {
 public:
  // The rows must outlive the table, and no name may occur twice.
  explicit CommandTable(std::initializer_list<std::span<const CommandSpec>> rows);

  std::span<const CommandSpec* const> all() const { return commands_; }  // sorted by name

  // Finds a command by its name in any case; null if unknown. Finds sub-commands ("client|id") and internal commands
  // too.
  [[nodiscard]] const CommandSpec* find(std::string_view name) const;

  // Checks a command before it is executed or proposed: its name, its number of arguments and the bounds of limits.h.
  // Returns its row, for "CLIENT ID" that of "client|id". On failure returns null and appends an error reply to
  // `error`. Options and numbers are not checked here but during execution.
  //
  // `bounds` are for commands that carry data: those with keys, with a message or with kLongArgument.
  [[nodiscard]] const CommandSpec* check(Args args, std::string& error, Sender sender = Sender::kClient,
                                         const protocol::CommandBounds& bounds = protocol::kLargestCommand) const;
  // For `args` that have failed check() as a client's.
  [[nodiscard]] CommandFlaw flaw_of(Args args, const protocol::CommandBounds& bounds = protocol::kLargestCommand) const;

 private:
  // A hash table with open addressing. It stores indices of `commands_` plus one; 0 is an empty place.
  static constexpr size_t kPlaces = 2048;

  std::vector<const CommandSpec*> commands_;
  std::array<uint16_t, kPlaces> place_of_name_{};
};

// The commands that a state machine executes. Clients may also send those of connections.
[[nodiscard]] const CommandTable& store_commands();
// The rows of all commands on data (commands/rows.h).
[[nodiscard]] std::span<const CommandSpec> data_commands();
// PUBLISH and SPUBLISH as parts of a transaction or script. Connections have rows of their own for them.
[[nodiscard]] std::span<const CommandSpec> unit_commands();
// The commands about sessions, shards and the shard map (machine/group_commands.h).
[[nodiscard]] std::span<const CommandSpec> group_commands();
// Commands that consist of sub-commands, some of which the store executes, such as MEMORY.
[[nodiscard]] std::span<const CommandSpec> container_commands();

// The lowest cluster version in which a client may send the command.
[[nodiscard]] uint32_t needed_version(const CommandSpec& spec, Args args);
// The same without regard to its options.
[[nodiscard]] inline uint32_t version_of_command(const CommandSpec& spec) {
  return static_cast<uint32_t>(spec.flags.added_in());
}

// True if the reply has no stored values, so the size of the command bounds it.
[[nodiscard]] bool has_short_reply(const CommandSpec& spec, Args args);

// Calls fn(key) for each key, in order. `args` passed check().
template <class Fn>
void for_each_key(const CommandSpec& spec, Args args, Fn fn) {
  if (spec.first_key == 0) return;
  if (spec.traits.find_keys != nullptr) {
    for (const Args keys : spec.traits.find_keys(args))
      for (const std::string_view key : keys) fn(key);
    return;
  }
  if (spec.is(kNumKeys)) {
    const auto number_at = static_cast<size_t>(spec.last_key);
    for (auto at = static_cast<size_t>(spec.first_key); at < number_at; ++at) fn(args[at]);
    // The command replies with an error to a wrong number.
    const int64_t count = parse_integer(args[number_at]).value_or(0);
    const auto step = static_cast<size_t>(spec.key_step);
    if (count > 0 && static_cast<size_t>(count) <= (args.size() - number_at - 1) / step)
      for (size_t nth = 0; nth < static_cast<size_t>(count); ++nth) fn(args[number_at + 1 + nth * step]);
    return;
  }
  auto last = spec.last_key >= 0 ? spec.last_key : static_cast<int>(args.size()) + spec.last_key;
  for (int at = spec.first_key; at <= last && at < static_cast<int>(args.size()); at += spec.key_step) fn(args[at]);
}

// The slot of a command's first key; kNoSlot if it has no keys.
inline constexpr uint16_t kNoSlot = 0xffff;
[[nodiscard]] uint16_t slot_of_command(const CommandSpec& spec, Args args, const shard::SlotRules& rules);

// The slot argument of a command with kNamesSlot; kNoSlot for other commands. An invalid slot counts as 0, because
// every shard answers it with the same error.
[[nodiscard]] uint16_t named_slot(const CommandSpec& spec, Args args);

// The hash slots of a unit: of a single command, or of all commands of a transaction.
//
// Call add() for each command of the unit. Before cluster version 4, if several() is true, a transaction or a command
// with a session is executed only by a shard that has all slots.
class SlotUse {
 public:
  void add(const CommandSpec& spec, Args args, const shard::SlotRules& rules);
  // Slot of the first key; kNoSlot without keys. A session stores the unit's replies under this slot.
  uint16_t first_key() const { return first_key_; }
  // Slot by which the unit is routed; kNoSlot if it names neither a key nor a slot.
  uint16_t slot() const { return first_key_ != kNoSlot ? first_key_ : slot_; }
  // Whether the unit concerns more than one slot.
  bool several() const { return several_; }

 private:
  void add_slot(uint16_t slot);

  uint16_t first_key_ = kNoSlot;
  uint16_t slot_ = kNoSlot;  // the last one added
  bool several_ = false;
};

}  // namespace mneme::kv
