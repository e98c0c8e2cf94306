// XINFO, which describes a stream, its groups and their consumers.
#include "core/kv/commands/rows.h"
#include "core/kv/commands/streams/idle_time.h"
#include "core/kv/commands/streams/stream.h"

namespace mneme::kv::streams {

using namespace protocol;

namespace {

// Appends the key of a map, and returns `out` for the value.
std::string& under(std::string& out, std::string_view name) {
  put_bulk(out, name);
  return out;
}

void put_if_known(std::string& out, std::optional<uint64_t> number) {
  if (number)
    put_number(out, *number);
  else
    put_null(out);
}

Result<Stream> open_for_xinfo(Args args, Reading& reading) {
  Stream stream = TRY(Stream::open(reading, args[2]));
  if (!stream.exists()) return rejected("ERR no such key");
  return stream;
}

// The number of entries that the group has yet to deliver, or nullopt if it cannot be computed from the counters.
std::optional<uint64_t> lag_of(const Group& group, const Extent& extent, bool is_old) {
  const bool has_gap =
      is_old ? extent.has_gap_from(group.last_delivered) : extent.has_deletion_from(group.last_delivered);
  const bool is_counted = group.entries_read && extent.entries_added > 0 && !has_gap;
  const std::optional<uint64_t> read = is_counted ? group.entries_read : extent.added_through(group.last_delivered);
  if (!read) return std::nullopt;
  return extent.entries_added - *read;
}

constexpr size_t kProgressPairs = 3;
void put_progress(std::string& out, const Group& group, const Extent& extent, bool is_old) {
  put_id(under(out, "last-delivered-id"), group.last_delivered);
  put_if_known(under(out, "entries-read"), group.entries_read);
  put_if_known(under(out, "lag"), lag_of(group, extent, is_old));
}

constexpr size_t kExtentPairs = 7;
void put_extent_pairs(std::string& out, const Extent& extent) {
  put_number(under(out, "length"), extent.length);
  // There is no radix tree, but clients expect these two. Redis has a key for each 100 small entries.
  const uint64_t keys = (extent.length + 99) / 100;
  put_number(under(out, "radix-tree-keys"), keys);
  put_number(under(out, "radix-tree-nodes"), keys + 1);
  put_id(under(out, "last-generated-id"), extent.last_id);
  put_id(under(out, "max-deleted-entry-id"), extent.max_deleted_id);
  put_number(under(out, "entries-added"), extent.entries_added);
  put_id(under(out, "recorded-first-entry-id"), extent.first_id);
}

Result<void> describe_groups(Args args, Reading& reading, std::string& out) {
  const Stream stream = TRY(open_for_xinfo(args, reading));
  const Extent extent = stream.extent();
  const std::vector<Group> groups = stream.groups();
  put_array(out, groups.size());
  for (const Group& group : groups) {
    put_map(out, 3 + kProgressPairs);
    put_bulk(under(out, "name"), group.name);
    put_number(under(out, "consumers"), stream.consumers(group).size());
    put_number(under(out, "pending"), stream.pending_ranks(group).size());
    put_progress(out, group, extent, !reading.store.rules->valkey_replies);
  }
  return {};
}

Result<void> describe_consumers(Args args, Reading& reading, std::string& out) {
  const Stream stream = TRY(open_for_xinfo(args, reading));
  const std::optional<Group> group = stream.group(args[3]);
  if (!group) return no_such_group(args[2], args[3]);
  const std::vector<Consumer> consumers = stream.consumers(*group);
  const bool has_old_form = !reading.store.rules->valkey_replies;
  put_array(out, consumers.size());
  for (const Consumer& consumer : consumers) {
    put_map(out, has_old_form ? 3 : 4);
    put_bulk(under(out, "name"), consumer.name);
    put_number(under(out, "pending"), stream.pending_ranks(consumer).size());
    put_integer(under(out, "idle"), idle_ms_since(reading.store, consumer.seen_ms, reading.now_ms));
    if (!has_old_form)
      put_integer(under(out, "inactive"),
                  consumer.active_ms ? idle_ms_since(reading.store, *consumer.active_ms, reading.now_ms) : -1);
  }
  return {};
}

// The reply of XINFO STREAM FULL.
struct FullDescription {
  const Stream& stream;
  size_t count;  // The max number of entries in each list.
  int64_t wall_minus_log_ms;
  bool has_old_form;
  std::string& out;
  ReplyBound bound;

  Result<void> put_stream() const {
    const Extent extent = stream.extent();
    put_map(out, kExtentPairs + 2);
    put_extent_pairs(out, extent);
    TRY(stream.put_entries(under(out, "entries"), bound, oldest(stream.entry_ranks(), count)));
    const std::vector<Group> groups = stream.groups();
    put_array(under(out, "groups"), groups.size());
    for (const Group& group : groups) TRY(put_group(group, extent));
    return {};
  }

  Result<void> put_group(const Group& group, const Extent& extent) const {
    put_map(out, 2 + kProgressPairs + kPendingPairs);
    put_bulk(under(out, "name"), group.name);
    put_progress(out, group, extent, has_old_form);
    TRY(put_pending(group, stream.pending_ranks(group), true));
    const std::vector<Consumer> consumers = stream.consumers(group);
    put_array(under(out, "consumers"), consumers.size());
    for (const Consumer& consumer : consumers) {
      put_map(out, (has_old_form ? 2 : 3) + kPendingPairs);
      put_bulk(under(out, "name"), consumer.name);
      put_integer(under(out, "seen-time"), consumer.seen_ms + wall_minus_log_ms);
      if (!has_old_form)
        put_integer(under(out, "active-time"), consumer.active_ms ? *consumer.active_ms + wall_minus_log_ms : -1);
      TRY(put_pending(group, stream.pending_ranks(consumer), false));
    }
    return {};
  }

  static constexpr size_t kPendingPairs = 2;
  Result<void> put_pending(const Group& group, Ranks all, bool with_owners) const {
    const Ranks ranks = oldest(all, count);
    put_number(under(out, "pel-count"), all.size());
    put_array(under(out, "pending"), ranks.size());
    for (size_t rank = ranks.begin; rank < ranks.end; ++rank) {
      const Pending pending = stream.pending_at(group, rank);
      put_array(out, with_owners ? 4 : 3);
      put_id(out, pending.id);
      if (with_owners) put_bulk(out, stream.owner_of(pending));
      put_integer(out, pending.delivered_ms + wall_minus_log_ms);
      put_number(out, pending.deliveries);
      TRY(check_reply_size(out, bound));
    }
    return {};
  }
};

// Parses FULL [COUNT count].
Result<size_t> parse_full_count(Args args) {
  constexpr size_t kDefaultCount = 10;
  const bool has_count = args.size() == 6 && has_option(args, 4, "count");
  if (!has_option(args, 3, "full") || (args.size() > 4 && !has_count)) return rejected_subcommand("XINFO", args);
  const int64_t count = has_count ? TRY(checked_integer(args[5])) : -1;
  if (count < 0) return kDefaultCount;
  return count == 0 ? SIZE_MAX : count;
}

Result<void> describe_stream(Args args, Reading& reading, std::string& out) {
  const Stream stream = TRY(open_for_xinfo(args, reading));
  if (args.size() > 3) {
    const size_t count = TRY(parse_full_count(args));
    return FullDescription{stream,
                           count,
                           reading.store.wall_minus_log_ms(),
                           !reading.store.rules->valkey_replies,
                           out,
                           ReplyBound(reading, out)}
        .put_stream();
  }
  put_map(out, kExtentPairs + 3);
  put_extent_pairs(out, stream.extent());
  put_number(under(out, "groups"), stream.groups().size());
  const Ranks ranks = stream.entry_ranks();
  put_bulk(out, "first-entry");
  if (ranks.size() > 0)
    put_entry(out, stream.entry_at(ranks.begin));
  else
    put_null(out);
  put_bulk(out, "last-entry");
  if (ranks.size() > 0)
    put_entry(out, stream.entry_at(ranks.end - 1));
  else
    put_null(out);
  return {};
}

// clang-format off
constexpr CommandSpec kInfoRows[] = {
  {"xinfo", -2, kLocal | kContainer, 0, 0, 0, "stream", "5.0.0", "Commands that describe a stream"},
  {"xinfo|consumers", 4, kRead | kLongReply, 2, 2, 1, "stream", "5.0.0", "Describes the consumers of a group", replying<describe_consumers>},
  {"xinfo|groups", 3, kRead | kLongReply, 2, 2, 1, "stream", "5.0.0", "Describes the groups of a stream", replying<describe_groups>},
  {"xinfo|help", 2, kAnywhere, 0, 0, 0, "stream", "5.0.0", "Lists the sub-commands", list_subcommands},
  {"xinfo|stream", -3, kRead | kLongReply, 2, 2, 1, "stream", "5.0.0", "Describes a stream", replying<describe_stream>},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::streams

std::span<const mneme::kv::CommandSpec> mneme::kv::stream_info_commands() { return streams::kInfoRows; }
