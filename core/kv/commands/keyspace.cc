// The commands on all keys of a shard or of a slot: counting, listing, scanning and deleting them.
#include "core/base/hash.h"
#include "core/kv/commands/indexes/schema.h"
#include "core/kv/commands/rows.h"
#include "core/kv/executor/running_unit.h"
#include "core/kv/replies/errors.h"
#include "core/kv/rows/scan_options.h"
#include "core/kv/stored/listing.h"
#include "core/kv/stored/scan_cursor.h"
#include "core/kv/table/reading.h"
#include "core/kv/table/table.h"

namespace mneme::kv {

using namespace protocol;

namespace {

// Builds an array reply of bulk strings whose number is known only at the end.
class ArrayReply {
 public:
  explicit ArrayReply(const Listing& listing) : max_bytes_(listing.tuning->reply_bytes) {}

  void add(std::string_view bytes) {
    // One string that grows by doubling would take up to three times its size.
    constexpr size_t kBlockBytes = 64 * limits::kKiB;
    constexpr size_t kFramingBytes = 32;
    if (bytes.size() >= kBlockBytes) items_.reserve(items_.size() + bytes.size() + kFramingBytes);
    put_bulk(items_, bytes);
    ++count_;
    if (items_.size() < kBlockBytes) return;
    if (bytes.size() < kBlockBytes) items_.shrink_to_fit();
    earlier_bytes_ += items_.size();
    earlier_.push_back(std::exchange(items_, {}));
  }
  void add_string(Listing& listing, const KeyEntry& entry) {
    if (is_whole_string(entry.value.kind)) return add(entry.value.bytes);
    if (bytes() + CollectionHead::decode(entry.value.bytes).length <= max_bytes_)
      return add(listing.large_string(entry));
    max_bytes_ = 0;
  }
  size_t bytes() const { return earlier_bytes_ + items_.size(); }
  bool too_long() const { return bytes() > max_bytes_; }
  void write(std::string& out) const {
    if (too_long()) return put_error(out, kReplyTooLong);
    put_array(out, count_);
    if (!earlier_.empty()) out.reserve(out.size() + bytes());
    for (const std::string& block : earlier_) out += block;
    out += items_;
  }

 private:
  size_t count_ = 0;
  size_t max_bytes_;
  std::vector<std::string> earlier_;  // full blocks of items
  size_t earlier_bytes_ = 0;
  std::string items_;
};

void list_keys(Args args, Listing& listing, std::string& out) {
  ArrayReply reply(listing);
  GlobBudget glob = glob_budget(*listing.tuning);
  // Only the keys that begin as the pattern does can match.
  const std::string_view prefix = args[1].substr(0, args[1].find_first_of("*?[\\"));
  listing.visit(prefix, [&](const KeyEntry& entry) {
    if (!entry.key.starts_with(prefix)) return false;
    if (listing.matches(args[1], entry.key, glob)) {
      listing.note(entry);
      reply.add(entry.key);
    }
    return !reply.too_long() && !glob.is_spent();
  });
  glob.is_spent() ? put_error(out, kPatternTooSlow) : reply.write(out);
}

// Collects the keys of one page of a scan. `args`: name, start, begin end [COUNT n] [MATCH pattern] [TYPE type].
class ScanPage {
 public:
  explicit ScanPage(Listing& listing) : listing_(listing) {}

  // Returns an error text if the arguments after the start are wrong.
  std::optional<std::string_view> parse(Args args) {
    const auto begin = parse_integer(args[2]);
    const auto end = parse_integer(args[3]);
    if (!begin || !end || *begin < 0 || *end > kSlots) return "ERR Invalid slot";
    begin_ = *begin;
    end_ = *end;
    return parse_scan_options(args.subspan(4), options_);
  }

  // Looks at the keys from a scan position on. Returns the position of the next page, if there is one.
  std::optional<uint32_t> fill(uint32_t from) {
    std::optional<uint32_t> next;
    uint32_t last = 0;
    listing_.visit_positions(from, [&](const KeyEntry& entry) {
      if (full() && entry.position != last) {  // a page has all keys of a position
        next = entry.position;
        return false;
      }
      last = entry.position;
      look_at(entry);
      return true;
    });
    return next;
  }

  // Counts the key if its slot is in [begin, end), and adds it to the page if it also matches the options.
  void look_at(const KeyEntry& entry) {
    ++seen_;
    if (end_ - begin_ < kSlots) {
      const uint16_t slot = listing_.ownership.rules.slot_of(entry.key);
      if (slot < begin_ || slot >= end_) return;
    }
    --options_.count;
    listing_.note(entry);
    if (options_.type && !equals_ignoring_case(*options_.type, type_name(entry.value.kind))) return;
    if (options_.type && type_of(entry.value.kind) == Type::kDocument && !listing_.rules->scans_for_documents) return;
    if (options_.pattern == "*" || listing_.matches(options_.pattern, entry.key, glob_)) keys_.add(entry.key);
  }

  bool full() const {
    return options_.count <= 0 || seen_ >= listing_.tuning->scan_items || keys_.bytes() > listing_.tuning->scan_bytes;
  }

  // Appends an array of two: the start of the next page (null: there is none), and the array of matching keys.
  void write(const std::optional<std::string>& next, std::string& out) const {
    if (glob_.is_spent()) return put_error(out, kPatternTooSlow);
    if (keys_.too_long()) return put_error(out, kReplyTooLong);
    put_array(out, 2);
    next ? put_bulk(out, *next) : put_null(out);
    keys_.write(out);
  }

 private:
  Listing& listing_;
  int64_t begin_ = 0;
  int64_t end_ = 0;
  ScanOptions options_;  // `count`: keys that the page may still count
  size_t seen_ = 0;      // keys of all slots
  ArrayReply keys_{listing_};
  GlobBudget glob_ = glob_budget(*listing_.tuning);
};

// mneme.page position begin end [COUNT n] [MATCH pattern] [TYPE type]
//
// One page of a scan of the slots [begin, end), from a scan position (stored/layout.h) on. The shard keeps no cursor,
// so any replica can serve the next page (core/service/routing/scan.h).
void page_by_position(Args args, Listing& listing, std::string& out) {
  const auto from = parse_integer(args[1]);
  if (!from || *from < 0 || *from >= kScanPositions) return put_error(out, kNotAnInteger);
  ScanPage page(listing);
  if (auto wrong = page.parse(args)) return put_error(out, *wrong);
  page.write(page.fill(static_cast<uint32_t>(*from)).transform([](uint32_t at) { return std::to_string(at); }), out);
}

// mneme.scan key begin end [COUNT n] [MATCH pattern] [TYPE type]
//
// The same in byte order, from a key on. Only logs of earlier releases have it.
void page_by_key(Args args, Listing& listing, std::string& out) {
  ScanPage page(listing);
  if (auto wrong = page.parse(args)) return put_error(out, *wrong);
  std::optional<std::string> next;
  listing.visit(args[1], [&](const KeyEntry& entry) {
    if (page.full()) {
      next = entry.key;
      return false;
    }
    page.look_at(entry);
    return true;
  });
  page.write(next, out);
}

// Nodes translate SCAN to mneme.page, so it arrives here only in a transaction or script, whose shard has all slots.
void scan_whole_shard(Args args, Listing& listing, std::string& out) {
  const Result<ScanCursor> cursor = parse_scan_cursor(args[1], listing.layout);
  if (!cursor) return put_error(out, cursor.error().message);
  const std::string end = std::to_string(kSlots);
  std::vector<std::string_view> words{args[0], args[1], "0", end};
  words.insert(words.end(), args.begin() + 2, args.end());
  ScanPage page(listing);
  if (const auto wrong = page.parse(words)) return put_error(out, *wrong);
  const std::optional<uint32_t> next = page.fill(cursor->position);
  page.write(std::to_string(next ? number_of({0, *next}, listing.layout) : 0), out);
}

// The reply lists the strings in the range, each key followed by its value.
void range(Args args, Listing& listing, std::string& out) {
  RangeOptions options;
  if (const auto wrong = options.parse(args)) return put_error(out, *wrong);
  int64_t limit = options.limit;
  ArrayReply reply(listing);
  listing.visit(args[1], [&](const KeyEntry& entry) {
    if (limit == 0 || options.ends_before(entry.key)) return false;
    if (!is_string(entry.value.kind)) return true;
    listing.note(entry);
    reply.add(entry.key);
    reply.add_string(listing, entry);
    return --limit > 0 && !reply.too_long();
  });
  reply.write(out);
}

// Chooses among the keys that follow a random position. The first of them alone would favour keys behind large gaps.
void random_key(Args /*args*/, Listing& listing, std::string& out) {
  constexpr uint64_t kCandidates = 16;
  const auto start = static_cast<uint32_t>(listing.pick % kScanPositions);
  std::optional<std::string> chosen;
  uint64_t seen = 0;
  auto look_at = [&](const KeyEntry& entry) {
    listing.note(entry);
    ++seen;
    if (mix(listing.pick + seen) % seen == 0) chosen = entry.key;
    return seen < kCandidates;
  };
  listing.visit_positions(start, look_at);
  if (seen < kCandidates)
    listing.visit_positions(0, [&](const KeyEntry& entry) { return entry.position < start && look_at(entry); });
  chosen ? put_bulk(out, *chosen) : put_null(out);
}

void count_keys(Args /*args*/, Listing& listing, std::string& out) {
  put_integer(out, static_cast<int64_t>(listing.count(std::nullopt)));
}

// For INFO keyspace. Nodes send it alone, so it is never part of a log entry.
void count_databases(Args /*args*/, Reading& reading, std::string& out) {
  std::vector<DatabaseCounts> used;
  for (size_t database = 0; database < limits::kMaxDatabases; ++database)
    if (const auto counts = reading.store.counts(static_cast<uint8_t>(database), reading.now_ms); counts.keys > 0)
      used.push_back(counts);
  put_array(out, used.size());
  for (const DatabaseCounts& counts : used) put_bulk(out, counts.encode());
}

// mneme.unaltered [values]
//
// The reply stays the same only while no key is created or removed; with the option, only while none changes.
void show_last_change(Args args, Reading& reading, std::string& out) {
  std::string mark;
  Writer(mark).id(reading.store.shard->slots_epoch);
  Writer(mark).id(reading.store.last_change(/*counts_values=*/args.size() > 1));
  put_array(out, 1);
  put_bulk(out, mark);
}

std::optional<uint16_t> parse_slot(std::string_view text) {
  auto number = parse_integer(text);
  if (!number || *number < 0 || *number >= kSlots) return std::nullopt;
  return static_cast<uint16_t>(*number);
}

void count_keys_in_slot(Args args, Listing& listing, std::string& out) {
  if (!parse_integer(args[2])) return put_error(out, kNotAnInteger);
  auto slot = parse_slot(args[2]);
  if (!slot) return put_error(out, "ERR Invalid slot");
  put_integer(out, static_cast<int64_t>(listing.count(slot)));
}

// Reads all keys up to the slot's last one. There is no index by slot, because only operators and tools send this.
void list_keys_in_slot(Args args, Listing& listing, std::string& out) {
  auto count = parse_integer(args[3]);
  if (!parse_integer(args[2]) || !count) return put_error(out, kNotAnInteger);
  auto slot = parse_slot(args[2]);
  if (!slot || *count < 0) return put_error(out, "ERR Invalid slot or number of keys");
  ArrayReply reply(listing);
  if (uint64_t left = std::min(static_cast<uint64_t>(*count), listing.keys); left > 0) {
    listing.visit({}, [&](const KeyEntry& entry) {
      if (listing.ownership.rules.slot_of(entry.key) != *slot) return true;
      listing.note(entry);
      reply.add(entry.key);
      return --left > 0 && !reply.too_long();
    });
  }
  reply.write(out);
}

template <bool kOfAll>
void flush(Args args, RunningUnit& unit, std::string& out) {
  bool right = args.size() == 1 ||
               (args.size() == 2 && (equals_ignoring_case(args[1], "async") || equals_ignoring_case(args[1], "sync")));
  if (!right) return put_error(out, kSyntaxError);
  kOfAll ? unit.table.clear() : unit.table.clear_database();
  if (kOfAll || unit.table.database == 0) indexes::erase_definitions(unit.scripts);
  put_ok(out);
}

}  // namespace

std::span<const CommandSpec> keyspace_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"cluster|countkeysinslot", 3, kRead | kStale | kNamesSlot, 0, 0, 0, "cluster", "3.0.0", "Counts the keys in a slot", count_keys_in_slot},
    {"cluster|getkeysinslot", 4, kRead | kStale | kNamesSlot, 0, 0, 0, "cluster", "3.0.0", "Lists keys in a slot", list_keys_in_slot},
    {"dbsize", 1, kReadFast | kAllKeys | kPerMaster | kDuringRestore, 0, 0, 0, "server", "1.0.0", "Counts the keys", count_keys, {.gather = Gather::kSum}},
    {"flushall", -1, kWrite | kDangerous | kAllKeys | kOrdered | kDuringRestore, 0, 0, 0, "server", "1.0.0", "Deletes all keys", flush<true>, {.gather = Gather::kAllOk, .find_databases = acl::all_databases}},
    {"flushdb", -1, kWrite | kDangerous | kAllKeys | kOrdered, 0, 0, 0, "server", "1.0.0", "Deletes all keys of the database", flush<false>, {.gather = Gather::kAllOk}},
    {"keys", 2, kRead | kDangerous | kLongReply | kAllKeys | kPerMaster, 0, 0, 0, "generic", "1.0.0", "Lists all keys that match a pattern", list_keys, {.gather = Gather::kConcatenated}},
    {"mneme.databases", 1, kRead | kInternal | kNoMulti | kAllKeys | kPerMaster | kVersion4, 0, 0, 0, "mneme", "0.3.0", "Counts the keys of each database", count_databases, {.gather = Gather::kConcatenated}},
    {"mneme.page", -4, kRead | kInternal | kNoMulti, 0, 0, 0, "mneme", "0.2.0", "Iterates over the keys of some slots by scan position", page_by_position},
    {"mneme.scan", -4, kRead | kInternal | kNoMulti, 0, 0, 0, "mneme", "0.1.0", "Iterates over the keys of some slots in byte order", page_by_key},
    {"mneme.unaltered", -1, kRead | kInternal | kNoMulti | kAllKeys | kVersion6, 0, 0, 0, "mneme", "0.4.0", "Tells when the keys have last changed", show_last_change, {.gather = Gather::kConcatenated}},
    {"randomkey", 1, kRead | kAllKeys, 0, 0, 0, "generic", "1.0.0", "Returns some key", random_key, {.gather = Gather::kAny}},
    {"range", -3, kRead | kLongReply | kAllKeys | kReturnsAnyValue, 0, 0, 0, "mneme", "0.1.0", "Lists keys and values in byte order", range, {.gather = Gather::kByKey}},
    {"scan", -2, kRead | kLongReply | kPerMaster, 0, 0, 0, "generic", "2.8.0", "Iterates over the keys", scan_whole_shard, {.gather = Gather::kCursor}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
