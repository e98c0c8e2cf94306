#include "core/kv/rows/command.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/replies/errors.h"
#include "core/kv/rows/unsupported_commands.h"
#include "core/protocol/size_errors.h"

namespace mneme::kv {

namespace {

constexpr size_t kMaxNameBytes = 32;

constexpr uint32_t name_hash(std::string_view name) {
  uint32_t hash = static_cast<uint32_t>(name.size());
  for (char c : name) hash = hash * 0x01000193u + static_cast<unsigned char>(to_lower(c));
  return hash ^ (hash >> 15);
}

constexpr size_t kShownBytes = 128;

void put_unknown_command(Args args, std::string& out) {
  out += "-ERR unknown command '";
  append_shown(out, args[0], kShownBytes);
  out += "', with args beginning with: ";
  size_t from = out.size();
  for (size_t i = 1; i < args.size() && out.size() - from < kShownBytes; ++i) {
    size_t left = kShownBytes - (out.size() - from);
    out += '\'';
    append_shown(out, args[i], left);
    out += "' ";
  }
  out += "\r\n";
}

void put_unknown_subcommand(const CommandSpec& container, std::string_view word, std::string& out) {
  out += "-ERR unknown subcommand '";
  append_shown(out, word, kShownBytes);
  out += "'. Try ";
  for (char c : container.name) out += static_cast<char>(c >= 'a' && c <= 'z' ? c - ('a' - 'A') : c);
  out += " HELP.\r\n";
}

// The name of a sub-command, such as "client|id". Longer names than any in the table are truncated.
struct SubcommandName {
  SubcommandName(std::string_view container, std::string_view word) {
    for (std::string_view part : {container, std::string_view("|"), word}) {
      part = part.substr(0, sizeof bytes - size);
      part.copy(bytes + size, part.size());
      size += part.size();
    }
  }
  std::string_view view() const { return {bytes, size}; }

  char bytes[kMaxNameBytes + 1];
  size_t size = 0;
};

bool right_arity(const CommandSpec& spec, Args args) {
  if (std::holds_alternative<std::monostate>(spec.execute)) return false;  // a container without its sub-command
  auto count = static_cast<int64_t>(args.size());
  return spec.arity >= 0 ? count == spec.arity : count >= -spec.arity;
}

}  // namespace

CommandTable::CommandTable(std::initializer_list<std::span<const CommandSpec>> rows) {
  for (std::span<const CommandSpec> some : rows)
    for (const CommandSpec& row : some) commands_.push_back(&row);
  std::ranges::sort(commands_, {}, &CommandSpec::name);
  CHECK(commands_.size() * 2 < kPlaces);
  for (size_t i = 0; i < commands_.size(); ++i) {
    CHECK(commands_[i]->name.size() <= kMaxNameBytes && (i == 0 || commands_[i - 1]->name != commands_[i]->name));
    size_t at = name_hash(commands_[i]->name) % kPlaces;
    while (place_of_name_[at] != 0) at = (at + 1) % kPlaces;
    place_of_name_[at] = static_cast<uint16_t>(i + 1);
  }
}

std::span<const CommandSpec> container_commands() {
  static constexpr CommandSpec kRows[] = {
      {"cluster", -2, kLocal | kContainer, 0, 0, 0, "cluster", "3.0.0", "Commands about the cluster"},
      {"memory", -2, kLocal | kContainer, 0, 0, 0, "server", "4.0.0", "Commands about memory"},
      {"session", -2, kLocal | kContainer, 0, 0, 0, "mneme", "0.1.0", "Commands that make retries safe"},
  };
  return kRows;
}

const CommandSpec* CommandTable::find(std::string_view name) const {
  if (name.size() > kMaxNameBytes) return nullptr;
  for (size_t at = name_hash(name) % kPlaces; place_of_name_[at] != 0; at = (at + 1) % kPlaces) {
    const CommandSpec& spec = *commands_[place_of_name_[at] - 1u];
    if (equals_ignoring_case(name, spec.name)) return &spec;
  }
  return nullptr;
}

namespace {

// Empty: the command is within its bounds.
std::string excess_of(const CommandSpec& spec, Args args, size_t total, protocol::CommandBounds bounds) {
  bool is_without_data = false;  // so proto-max-bulk-len does not apply
  if (bounds.has_long_elements) {
    // The node keeps the arguments of the other commands, or sends them to all nodes.
    const bool carries_data = (spec.first_key != 0 && !spec.is(kLocal)) || spec.is(kLongArgument) || spec.publishes();
    is_without_data = !carries_data;
    if (is_without_data) bounds = {};
    if (spec.is(kInternal)) bounds.string_bytes = bounds.bytes;  // one word has all changes of a transaction
  } else {
    if ((spec.first_key == 0 && !spec.is(kLongArgument)) || spec.is(kLocal) || spec.publishes()) bounds = {};
    if (spec.group != "string" && !spec.is(kLongArgument)) bounds.string_bytes = limits::kMaxValueBytes;
  }
  if (args.size() > bounds.args) return bounds.too_many_arguments();
  if (std::ranges::max(args, {}, &std::string_view::size).size() > bounds.string_bytes)
    return is_without_data
               ? fmt::format(
                     "ERR argument exceeds maximum allowed size of {} bytes for this command, which stores no value",
                     bounds.string_bytes)
               : bounds.argument_too_long();
  if (total > bounds.bytes) return bounds.command_too_long();
  bool has_long_key = false;
  for_each_key(spec, args, [&](std::string_view key) { has_long_key |= key.size() > limits::kMaxKeyBytes; });
  return std::string(has_long_key ? kKeyTooLong : "");
}

}  // namespace

const CommandSpec* CommandTable::check(Args args, std::string& error, Sender sender,
                                       const protocol::CommandBounds& bounds) const {
  if (args.empty() || args.size() > bounds.args) {
    protocol::put_error(error, args.empty() ? "ERR empty command" : bounds.too_many_arguments());
    return nullptr;
  }
  const CommandSpec* spec = find(args[0]);
  const bool hidden = spec != nullptr && spec->is(kInternal) && sender == Sender::kClient;
  const bool compound = args[0].find('|') != std::string_view::npos;
  if (spec == nullptr || hidden || compound) {
    const std::string_view refusal = compound ? std::string_view() : refusal_of(args[0]);
    refusal.empty() ? put_unknown_command(args, error) : protocol::put_error(error, refusal);
    return nullptr;
  }
  if (args.size() > 1 && spec->is(kContainer)) {
    const CommandSpec* container = spec;
    const SubcommandName name(container->name, args[1]);
    spec = find(name.view());
    if (spec == nullptr) {
      const std::string_view refusal = refusal_of(name.view());
      refusal.empty() ? put_unknown_subcommand(*container, args[1], error) : protocol::put_error(error, refusal);
      return nullptr;
    }
  }
  if (!right_arity(*spec, args)) {
    put_arity_error(error, spec->name);
    return nullptr;
  }
  size_t total = 0;
  for (std::string_view arg : args) total += arg.size();
  if (total + args.size() <= limits::kMaxKeyBytes) return spec;  // the least of the bounds
  const std::string excess = excess_of(*spec, args, total, bounds);
  if (excess.empty()) return spec;
  protocol::put_error(error, excess);
  return nullptr;
}

CommandFlaw CommandTable::flaw_of(Args args, const protocol::CommandBounds& bounds) const {
  const auto of_missing = [](std::string_view name) {
    return refusal_of(name).empty() ? CommandFlaw::kUnknownName : CommandFlaw::kOther;
  };
  if (args.empty() || args.size() > bounds.args) return CommandFlaw::kOther;
  if (args[0].contains('|')) return CommandFlaw::kUnknownName;
  const CommandSpec* spec = find(args[0]);
  if (spec == nullptr || spec->is(kInternal)) return of_missing(args[0]);
  if (args.size() > 1 && spec->is(kContainer)) {
    const SubcommandName name(spec->name, args[1]);
    spec = find(name.view());
    if (spec == nullptr) return of_missing(name.view());
  }
  return right_arity(*spec, args) ? CommandFlaw::kOther : CommandFlaw::kWrongArity;
}

bool has_short_reply(const CommandSpec& spec, Args args) {
  if (spec.is(kReturnsValues) || spec.is(kLongReply)) return false;
  const auto is_get = [](std::string_view word) { return equals_ignoring_case(word, "get"); };
  return !spec.is(kOptionReturnsValue) || std::ranges::none_of(args.subspan(3), is_get);
}

uint32_t needed_version(const CommandSpec& spec, Args args) {
  const uint32_t of_command = version_of_command(spec);
  return spec.traits.find_version == nullptr ? of_command : std::max(of_command, spec.traits.find_version(args));
}

uint16_t slot_of_command(const CommandSpec& spec, Args args, const shard::SlotRules& rules) {
  uint16_t slot = kNoSlot;
  for_each_key(spec, args, [&](std::string_view key) {
    if (slot == kNoSlot) slot = rules.slot_of(key);
  });
  return slot;
}

uint16_t named_slot(const CommandSpec& spec, Args args) {
  if (!spec.is(kNamesSlot)) return kNoSlot;
  auto slot = parse_integer(args[2]);
  return slot && *slot >= 0 && *slot < kSlots ? static_cast<uint16_t>(*slot) : uint16_t{0};
}

void SlotUse::add(const CommandSpec& spec, Args args, const shard::SlotRules& rules) {
  if (spec.is(kAllKeys) || spec.traits.gather == Gather::kCursor) several_ = true;
  if (const uint16_t named = named_slot(spec, args); named != kNoSlot) add_slot(named);
  for_each_key(spec, args, [&](std::string_view key) {
    if (several_ && first_key_ != kNoSlot) return;
    const uint16_t slot = rules.slot_of(key);
    if (first_key_ == kNoSlot) first_key_ = slot;
    add_slot(slot);
  });
}

void SlotUse::add_slot(uint16_t slot) {
  several_ |= slot_ != kNoSlot && slot_ != slot;
  slot_ = slot;
}

}  // namespace mneme::kv
