// XGROUP, which creates and removes the consumer groups of a stream and their consumers.
#include "core/kv/commands/rows.h"
#include "core/kv/commands/streams/stream.h"

namespace mneme::kv::streams {

using namespace protocol;

namespace {

struct GroupOptions {
  bool makes_stream = false;
  std::optional<uint64_t> entries_read;
};

Result<GroupOptions> parse_group_options(Args args, bool creates) {
  GroupOptions options;
  for (size_t at = 5; at < args.size(); ++at) {
    if (creates && has_option(args, at, "mkstream")) {
      options.makes_stream = true;
    } else if (has_option(args, at, "entriesread", 1)) {
      const int64_t read = TRY(checked_integer(args[++at]));
      if (read < -1) return rejected("ERR value for ENTRIESREAD must be positive or -1");
      options.entries_read = read >= 0 ? std::optional<uint64_t>(read) : std::nullopt;
    } else {
      return rejected_subcommand("XGROUP", args);
    }
  }
  return options;
}

Result<WritableStream> open_for_xgroup(Args args, Store& store, bool may_be_missing = false) {
  WritableStream stream = TRY(WritableStream::open(store, args[2]));
  if (stream.exists() || may_be_missing) return stream;
  return rejected(
      "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM "
      "option to create an empty stream automatically.");
}

Result<void> create_group(Args args, Store& store, std::string& out) {
  const GroupOptions options = TRY(parse_group_options(args, true));
  WritableStream stream = TRY(open_for_xgroup(args, store, options.makes_stream));
  if (args.size() > 8) return rejected_subcommand("XGROUP", args);
  const EntryId id = args[4] == "$" ? stream.last_id() : TRY(parse_id(args[4]));
  if (stream.group(args[3])) return rejected("BUSYGROUP Consumer Group name already exists");
  TRY(stream.add_group({.name = std::string(args[3]), .last_delivered = id, .entries_read = options.entries_read}));
  store.notify(EventClass::kStream, "xgroup-create", args[2]);
  put_ok(out);
  return {};
}

Result<void> set_group_id(Args args, Store& store, std::string& out) {
  const GroupOptions options = TRY(parse_group_options(args, false));
  WritableStream stream = TRY(open_for_xgroup(args, store));
  std::optional<Group> group = stream.group(args[3]);
  if (!group) return no_such_group(args[2], args[3]);
  if (args.size() > 7) return rejected_subcommand("XGROUP", args);
  group->last_delivered = args[4] == "$" ? stream.last_id() : TRY(parse_bound(args[4]));
  group->entries_read = options.entries_read;
  stream.put_group(*group);
  store.notify(EventClass::kStream, "xgroup-setid", args[2]);
  put_ok(out);
  return {};
}

Result<void> destroy_group(Args args, Store& store, std::string& out) {
  WritableStream stream = TRY(open_for_xgroup(args, store));
  const std::optional<Group> group = stream.group(args[3]);
  if (group) stream.erase_group(*group);
  if (group) store.notify(EventClass::kStream, "xgroup-destroy", args[2]);
  put_integer(out, group ? 1 : 0);
  return {};
}

Result<void> create_consumer(Args args, Store& store, std::string& out) {
  WritableStream stream = TRY(open_for_xgroup(args, store));
  const std::optional<Group> group = stream.group(args[3]);
  if (!group) return no_such_group(args[2], args[3]);
  const bool is_new = !stream.consumer(*group, args[4]);
  if (is_new) TRY(stream.meet_consumer(*group, args[4]));
  put_integer(out, is_new ? 1 : 0);
  return {};
}

Result<void> delete_consumer(Args args, Store& store, std::string& out) {
  WritableStream stream = TRY(open_for_xgroup(args, store));
  const std::optional<Group> group = stream.group(args[3]);
  if (!group) return no_such_group(args[2], args[3]);
  const std::optional<Consumer> consumer = stream.consumer(*group, args[4]);
  put_number(out, consumer ? stream.erase_consumer(*group, *consumer) : 0);
  if (consumer) store.notify(EventClass::kStream, "xgroup-delconsumer", args[2]);
  return {};
}

// clang-format off
constexpr CommandSpec kGroupRows[] = {
  {"xgroup", -2, kLocal | kContainer, 0, 0, 0, "stream", "5.0.0", "Commands that manage consumer groups"},
  {"xgroup|create", -5, kGrow, 2, 2, 1, "stream", "5.0.0", "Creates a consumer group", replying<create_group>, {.needs = acl::kOnlyWrites}},
  {"xgroup|createconsumer", 5, kGrow, 2, 2, 1, "stream", "6.2.0", "Adds a consumer to a group", replying<create_consumer>, {.needs = acl::kOnlyWrites}},
  {"xgroup|delconsumer", 5, kWrite, 2, 2, 1, "stream", "5.0.0", "Removes a consumer with its pending entries", replying<delete_consumer>, {.needs = acl::kOnlyWrites}},
  {"xgroup|destroy", 4, kWrite, 2, 2, 1, "stream", "5.0.0", "Removes a consumer group", replying<destroy_group>, {.needs = acl::kOnlyWrites}},
  {"xgroup|help", 2, kAnywhere, 0, 0, 0, "stream", "5.0.0", "Lists the sub-commands", list_subcommands},
  {"xgroup|setid", -5, kWrite, 2, 2, 1, "stream", "5.0.0", "Sets the id after which a group delivers", replying<set_group_id>, {.needs = acl::kOnlyWrites}},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::streams

std::span<const mneme::kv::CommandSpec> mneme::kv::stream_group_commands() { return streams::kGroupRows; }
