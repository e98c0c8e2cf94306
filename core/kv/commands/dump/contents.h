// The value of one key, independent of how Redis encodes it and of how Mneme stores it.
#pragma once

#include <forward_list>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/commands/streams/stream.h"
#include "core/kv/state/value.h"

namespace mneme::kv::dump {

// All times are Unix times.
struct StreamContents {
  struct Entry {
    streams::EntryId id;
    size_t first_word = 0;  // An index into Contents::words.
    size_t words = 0;
  };
  struct Consumer {
    std::string_view name;
    int64_t seen_ms = 0;
    std::optional<int64_t> active_ms = seen_ms;  // Empty if the consumer has never received an entry.
  };
  struct Pending {
    streams::EntryId id;  // The entry with this id may have been deleted.
    int64_t delivered_ms = 0;
    uint64_t deliveries = 0;
    size_t consumer = 0;  // An index into Group::consumers.
  };
  struct Group {
    std::string_view name;
    streams::EntryId last_delivered;
    std::optional<uint64_t> entries_read;
    std::vector<Consumer> consumers;
    std::vector<Pending> pending;  // ascending
  };

  streams::Extent extent;
  std::vector<Entry> entries;  // ascending
  std::vector<Group> groups;
};

// The views point to text stored with keep(), or into the payload or store from which the contents were read.
class Contents {
 public:
  explicit Contents(Type of_type = Type::kString) : type(of_type) {}
  Contents(Contents&&) = default;  // no copies: their views would refer to the original

  Type type;
  // The text of a string or document; the elements of a list; the members of a set or sorted set; or the alternating
  // fields and values of a hash or stream.
  std::vector<std::string_view> words;
  std::vector<double> scores;      // For a sorted set: one score for each word.
  std::vector<int64_t> deadlines;  // For a hash: empty, or one Unix time for each field. 0 means never.
  StreamContents stream;

  Args words_of(const StreamContents::Entry& entry) const { return Args(words).subspan(entry.first_word, entry.words); }
  std::string_view keep(std::string text) { return kept_.emplace_front(std::move(text)); }

  void forget_words() {
    words.clear();
    scores.clear();
    deadlines.clear();
    stream.entries.clear();
    kept_.clear();
  }

 private:
  std::forward_list<std::string> kept_;
};

}  // namespace mneme::kv::dump
