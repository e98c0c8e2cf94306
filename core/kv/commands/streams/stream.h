// A stream as commands see it: entries, groups, consumers and pending entries. layout.h says how they are stored.
//
//   WritableStream stream = TRY(WritableStream::open(store, key));
//   const Group group = *stream.group(name);
//   const Ranks ranks = stream.pending_ranks(group);
//   if (ranks.size() > 0) stream.erase_pending(group, stream.pending_at(group, ranks.begin));
//
// Groups, consumers and pending entries are copies, which put_*() writes back. A write invalidates Ranks and the
// content of entries. Errors are replies (core/kv/commands/replying.h).
#pragma once

#include <algorithm>
#include <vector>

#include "core/kv/commands/ranks.h"
#include "core/kv/commands/replying.h"
#include "core/kv/commands/streams/id.h"
#include "core/kv/table/reading.h"

namespace mneme::kv::streams {

struct StreamEntry {
  EntryId id;
  std::string_view content;  // the fields and values, encoded
};

// The counters and ids that describe a stream as a whole.
struct Extent {
  uint64_t length = 0;
  uint64_t entries_added = 0;  // Includes the entries that have since been removed.
  EntryId first_id;            // kMinId without entries
  EntryId last_id;             // new entries must have greater ids
  EntryId max_deleted_id;      // The greatest id that XDEL has deleted; trimming does not count.

  // Whether XDEL may have left a gap between the entries, at or after `id`.
  bool has_gap_from(EntryId id) const { return length > 0 && max_deleted_id >= std::max(first_id, id); }
  // Like has_gap_from(), but also true if the gap has since been trimmed. Entries cannot be counted across a gap.
  bool has_deletion_from(EntryId id) const { return length > 0 && max_deleted_id != kMinId && max_deleted_id >= id; }
  // The number of entries that were ever added up to `id`. Known only at the two ends of the stream.
  std::optional<uint64_t> added_through(EntryId id) const;
};

struct Group {
  std::string name;
  uint64_t serial = 0;
  EntryId last_delivered;
  std::optional<uint64_t> entries_read;  // entries that were ever added up to last_delivered, if that is known
};

struct Consumer {
  std::string name;
  uint64_t serial = 0;
  int64_t seen_ms = 0;               // log time
  std::optional<int64_t> active_ms;  // The time of its last delivery or claim, if it has had one.
};

// An entry that was delivered and is not acknowledged.
struct Pending {
  EntryId id;
  uint64_t owner = 0;        // serial of the consumer; 0: none yet
  int64_t delivered_ms = 0;  // log time
  uint64_t deliveries = 0;
};

inline Ranks oldest(Ranks ranks, size_t max_count) { return ranks.part(Direction::kForward, 0, max_count); }

// Appends the id, and the fields with their values.
void put_entry(std::string& out, const StreamEntry& entry);

class Stream {
 public:
  // A key that does not exist is an empty stream.
  static Result<Stream> open(Reading& reading, std::string_view key);

  bool exists() const { return fields_.size() > 0; }
  EntryId last_id() const;
  uint64_t removed_entries() const { return header().removed_entries; }
  Extent extent() const;

  Ranks entry_ranks(const Interval& ids = {}) const;
  StreamEntry entry_at(size_t rank) const;
  std::optional<StreamEntry> entry(EntryId id) const;
  // Appends an array of entries. Fails as soon as the reply is too long.
  Result<void> put_entries(std::string& out, ReplyBound bound, Ranks ranks,
                           Direction direction = Direction::kForward) const;

  std::optional<Group> group(std::string_view name) const;
  std::vector<Group> groups() const;  // sorted by name
  std::optional<Consumer> consumer(const Group& group, std::string_view name) const;
  std::vector<Consumer> consumers(const Group& group) const;  // sorted by name
  std::string_view owner_of(const Pending& pending) const;    // Returns the consumer's name.

  Ranks pending_ranks(const Group& group, const Interval& ids = {}) const;
  Ranks pending_ranks(const Consumer& consumer, const Interval& ids = {}) const;
  // `rank` is from pending_ranks(), of the group or of one of its consumers.
  Pending pending_at(const Group& group, size_t rank) const;
  std::optional<Pending> pending(const Group& group, EntryId id) const;

 protected:
  struct Header {
    EntryId last_id;  // counts only if no entry has a greater id
    EntryId max_deleted_id;
    uint64_t removed_entries = 0;  // entries ever added, minus the length
    uint64_t last_serial = 0;
  };

  explicit Stream(const CollectionView& fields) : fields_(fields) {}
  Header header() const;
  size_t rank_of(std::string_view name) const { return fields_.lower_bound({name, {}}); }
  Ranks ranks_of(std::string_view prefix, const Interval& ids) const;

  CollectionView fields_;
};

class WritableStream : public Stream {
 public:
  static Result<WritableStream> open(Store& store, std::string_view key);
  // For a caller that has checked the size of all its writes, and must not fail between them.
  void ignore_collection_limit() { is_limited_ = false; }

  // `id` must be greater than last_id(). `words` has fields and values in turn.
  Result<void> append(EntryId id, Args words);
  bool erase_entry(EntryId id);  // Returns false if there is no such entry.
  void erase_oldest(size_t count);
  // Sets last_id, entries_added and max_deleted_id.
  void put_extent(const Extent& extent);

  // Gives the group its serial. Creates the stream if necessary.
  Result<Group> add_group(Group group);
  void put_group(const Group& group);
  void erase_group(const Group& group);

  // The group must not yet have a consumer of this name.
  Result<Consumer> add_consumer(const Group& group, std::string_view name, int64_t seen_ms,
                                std::optional<int64_t> active_ms);
  // Finds or creates the consumer, and records that it was seen now. `is_active` says that it receives an entry.
  Result<Consumer> meet_consumer(const Group& group, std::string_view name, bool is_active = false);
  // Returns the number of pending entries that are erased with the consumer.
  size_t erase_consumer(const Group& group, const Consumer& consumer);

  // `pending.owner` must be the previous owner, or 0.
  void put_pending(const Group& group, const Pending& pending, const Consumer& new_owner);
  void erase_pending(const Group& group, const Pending& pending);

 private:
  WritableStream(const CollectionView& fields, Store& store, std::string_view key)
      : Stream(fields), store_(store), key_(key) {}
  Result<void> check_growth() const;
  Result<uint64_t> serial_for(std::string_view name);
  void put_consumer(const Group& group, const Consumer& consumer);
  void put_header(const Header& header);
  void count_removed(size_t entries, EntryId deleted_id);
  void set(std::string_view name, std::string_view value);
  void erase(std::string_view name);
  void renew_view();

  Store& store_;
  std::string_view key_;
  bool is_limited_ = true;
};

// The errors for a missing group. The first is for XGROUP and XINFO, which know that the key exists.
[[nodiscard]] std::unexpected<Error> no_such_group(std::string_view key, std::string_view group);
[[nodiscard]] std::unexpected<Error> no_such_key_or_group(std::string_view key, std::string_view group,
                                                          std::string_view suffix = {});

}  // namespace mneme::kv::streams
