// The commands that add, remove and list the entries of a stream.
#include "core/kv/commands/rows.h"
#include "core/kv/commands/streams/stream.h"

namespace mneme::kv::streams {

using namespace protocol;

namespace {

// With the option ~, entries are removed in batches, so most calls of XADD write nothing but their entry. A batch is
// about as large as the nodes that Redis removes, and like them counts from the first entry that was ever added.
constexpr size_t kTrimBatchEntries = 100;
constexpr size_t kTrimBatchBytes = 4096;
constexpr size_t kDefaultTrimLimit = 100 * kTrimBatchEntries;

// The options MAXLEN, MINID and LIMIT of XADD and XTRIM.
class Trimming {
 public:
  // Consumes an option at the front of `words`. Returns false if there is none.
  Result<bool> take_option(Args& words) {
    if (words.size() < 2) return false;
    const bool by_length = equals_ignoring_case(words[0], "maxlen");
    if (by_length || equals_ignoring_case(words[0], "minid")) {
      if (is_wanted())
        return rejected("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
      if (words.size() > 2 && (words[1] == "~" || words[1] == "=")) {
        approximate_ = words[1] == "~";
        words = words.subspan(1);
      }
      if (by_length) {
        max_length_ = TRY(parse_size(words[1], "MAXLEN"));
      } else {
        min_id_ = TRY(parse_id(words[1]));
      }
    } else if (equals_ignoring_case(words[0], "limit")) {
      limit_ = TRY(parse_size(words[1], "LIMIT"));
    } else {
      return false;
    }
    words = words.subspan(2);
    return true;
  }

  // Checks the options together.
  Result<void> check(bool is_required) const {
    if (!is_wanted() && limit_.value_or(0) != 0)
      return rejected("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
    if (!is_wanted() && is_required) return rejected("ERR syntax error, XTRIM must be called with a trimming strategy");
    if (limit_ && !approximate_) return rejected("ERR syntax error, LIMIT cannot be used without the special ~ option");
    return {};
  }

  // Returns the number of removed entries.
  size_t apply(WritableStream& stream) const {
    if (!is_wanted()) return 0;
    const Ranks all = stream.entry_ranks();
    const Ranks kept =
        max_length_ ? all.part(Direction::kBackward, 0, *max_length_) : stream.entry_ranks({.first = *min_id_});
    size_t count = all.size() - kept.size();
    if (approximate_ && count > 0) {
      if (const size_t limit = limit_.value_or(kDefaultTrimLimit); limit != 0) count = std::min(count, limit);
      const size_t entry_bytes = stream.entry_at(all.begin).content.size();
      const size_t batch = std::clamp<size_t>(kTrimBatchBytes / entry_bytes, 1, kTrimBatchEntries);
      if (count < all.size()) count -= std::min<size_t>(count, (stream.removed_entries() + count) % batch);
    }
    stream.erase_oldest(count);
    return count;
  }

 private:
  static Result<size_t> parse_size(std::string_view text, std::string_view option) {
    const int64_t size = TRY(checked_integer(text));
    if (size < 0) return rejected(fmt::format("ERR The {} argument must be >= 0.", option));
    return size;
  }
  bool is_wanted() const { return max_length_ || min_id_; }

  std::optional<size_t> max_length_;
  std::optional<EntryId> min_id_;
  bool approximate_ = false;
  std::optional<size_t> limit_;  // The max number of entries that one command removes. 0 means no limit.
};

// The ids that XADD may give to the entry, of which it takes the least that is still free.
Result<Interval> parse_new_id(std::string_view text, const Store& store) {
  if (text == "*") {
    const int64_t wall_ms = std::max<int64_t>(store.log_time_ms() + store.wall_minus_log_ms(), 0);
    return Interval{.first = {static_cast<uint64_t>(wall_ms), 0}};
  }
  const bool any_sequence = text.ends_with("-*") && text.find('-') == text.size() - 2;
  const EntryId id = TRY(parse_id(any_sequence ? text.substr(0, text.size() - 2) : text));
  return Interval{id, any_sequence ? EntryId{id.ms, UINT64_MAX} : id};
}

Result<void> add_entry(Args args, Store& store, std::string& out) {
  Trimming trimming;
  bool may_create = true;
  std::optional<Interval> allowed;
  Args words = args.subspan(2);
  while (!words.empty() && !allowed) {
    if (TRY(trimming.take_option(words))) continue;
    if (equals_ignoring_case(words[0], "nomkstream")) {
      may_create = false;
    } else {
      allowed = TRY(parse_new_id(words[0], store));
    }
    words = words.subspan(1);
  }
  TRY(trimming.check(false));
  if (words.empty() || words.size() % 2 != 0) return rejected("ERR wrong number of arguments for 'xadd' command");
  if (allowed->last == kMinId) return rejected("ERR The ID specified in XADD must be greater than 0-0");

  WritableStream stream = TRY(WritableStream::open(store, args[1]));
  if (!stream.exists() && !may_create) {
    put_null(out);
    return {};
  }
  const std::optional<EntryId> first_free = stream.last_id().next();
  if (!first_free) return rejected("ERR The stream has exhausted the last possible ID, unable to add more items");
  const EntryId id = std::max(*first_free, allowed->first);
  if (id > allowed->last)
    return rejected("ERR The ID specified in XADD is equal or smaller than the target stream top item");
  TRY(stream.append(id, words));
  store.notify(EventClass::kStream, "xadd", args[1]);
  if (trimming.apply(stream) > 0) store.notify(EventClass::kStream, "xtrim", args[1]);
  put_id(out, id);
  return {};
}

Result<void> trim_entries(Args args, Store& store, std::string& out) {
  Trimming trimming;
  for (Args words = args.subspan(2); !words.empty();)
    if (!TRY(trimming.take_option(words))) return rejected(kSyntaxError);
  TRY(trimming.check(true));
  WritableStream stream = TRY(WritableStream::open(store, args[1]));
  const size_t trimmed = trimming.apply(stream);
  if (trimmed > 0) store.notify(EventClass::kStream, "xtrim", args[1]);
  put_number(out, trimmed);
  return {};
}

Result<void> delete_entries(Args args, Store& store, std::string& out) {
  WritableStream stream = TRY(WritableStream::open(store, args[1]));
  int64_t deleted = 0;
  if (stream.exists()) {
    const std::vector<EntryId> ids = TRY(parse_ids(args.subspan(2)));
    for (const EntryId id : ids) deleted += stream.erase_entry(id) ? 1 : 0;
  }
  if (deleted > 0) store.notify(EventClass::kStream, "xdel", args[1]);
  put_integer(out, deleted);
  return {};
}

Result<void> set_last_id(Args args, Store& store, std::string& out) {
  const EntryId id = TRY(parse_id(args[2]));
  std::optional<int64_t> entries_added;
  EntryId max_deleted_id;
  for (size_t at = 3; at < args.size(); at += 2) {
    if (has_option(args, at, "entriesadded", 1)) {
      entries_added = TRY(checked_integer(args[at + 1]));
      if (*entries_added < 0) return rejected("ERR entries_added must be positive");
    } else if (has_option(args, at, "maxdeletedid", 1)) {
      max_deleted_id = TRY(parse_id(args[at + 1]));
      if (id < max_deleted_id)
        return rejected("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
    } else {
      return rejected(kSyntaxError);
    }
  }
  WritableStream stream = TRY(WritableStream::open(store, args[1]));
  if (!stream.exists()) return rejected("ERR no such key");
  if (store.rules->valkey_replies && id < stream.extent().max_deleted_id)
    return rejected("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
  if (stream.entry_ranks(ids_after(id)).size() > 0)
    return rejected("ERR The ID specified in XSETID is smaller than the target stream top item");
  Extent extent = stream.extent();
  extent.last_id = id;
  if (entries_added) extent.entries_added = *entries_added;
  if (max_deleted_id != kMinId) extent.max_deleted_id = max_deleted_id;
  if (extent.entries_added < extent.length)
    return rejected("ERR The entries_added specified in XSETID is smaller than the target stream length");
  stream.put_extent(extent);
  store.notify(EventClass::kStream, "xsetid", args[1]);
  put_ok(out);
  return {};
}

Result<void> get_last_id(Args args, Reading& reading, std::string& out) {
  put_id(out, TRY(Stream::open(reading, args[1])).last_id());
  return {};
}

Result<void> count_entries(Args args, Reading& reading, std::string& out) {
  put_number(out, TRY(Stream::open(reading, args[1])).entry_ranks().size());
  return {};
}

template <Direction direction>
Result<void> list_entries(Args args, Reading& reading, std::string& out) {
  constexpr bool kAscends = direction == Direction::kForward;
  const Interval ids = TRY(parse_interval(args[kAscends ? 2 : 3], args[kAscends ? 3 : 2]));
  size_t count = SIZE_MAX;
  for (size_t at = 4; at < args.size(); at += 2) {
    if (!has_option(args, at, "count", 1)) return rejected(kSyntaxError);
    count = std::max<int64_t>(TRY(checked_integer(args[at + 1])), 0);
  }
  const Stream stream = TRY(Stream::open(reading, args[1]));
  if (count == 0 && stream.exists()) {
    put_null_array(out);
    return {};
  }
  const Ranks ranks = stream.entry_ranks(ids);
  return stream.put_entries(out, ReplyBound(reading, out), ranks.part(direction, 0, count), direction);
}

// clang-format off
constexpr CommandSpec kEntryRows[] = {
  {"mneme.lastid", 2, kReadFast | kInternal, 1, 1, 1, "mneme", "0.1.0", "Returns the id for which $ stands", replying<get_last_id>},
  {"xadd", -5, kGrowFast, 1, 1, 1, "stream", "5.0.0", "Appends an entry to a stream", replying<add_entry>, {.needs = acl::kOnlyWrites}},
  {"xdel", -3, kWriteFast, 1, 1, 1, "stream", "5.0.0", "Deletes entries of a stream", replying<delete_entries>, {.needs = acl::kOnlyWrites}},
  {"xlen", 2, kReadFast, 1, 1, 1, "stream", "5.0.0", "Counts the entries of a stream", replying<count_entries>, {.needs = acl::kShowsNoValue}},
  {"xrange", -4, kRead | kLongReply, 1, 1, 1, "stream", "5.0.0", "Returns the entries between two ids", replying<list_entries<Direction::kForward>>, {.max_values = counted_values<SIZE_MAX>}},
  {"xrevrange", -4, kRead | kLongReply, 1, 1, 1, "stream", "5.0.0", "Returns the entries between two ids, the newest first", replying<list_entries<Direction::kBackward>>, {.max_values = counted_values<SIZE_MAX>}},
  {"xsetid", -3, kGrowFast, 1, 1, 1, "stream", "5.0.0", "Sets the last id of a stream", replying<set_last_id>, {.needs = acl::kOnlyWrites}},
  {"xtrim", -4, kWrite, 1, 1, 1, "stream", "5.0.0", "Deletes the oldest entries of a stream", replying<trim_entries>, {.needs = acl::kOnlyWrites}},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::streams

std::span<const mneme::kv::CommandSpec> mneme::kv::stream_entry_commands() { return streams::kEntryRows; }
