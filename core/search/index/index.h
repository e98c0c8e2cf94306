// The content of one search index on one replica. It is derived from the keys, and only in memory.
//
// Each version of a key gets an Id. A change *retires* the old id and adds a new one. A search takes a View, which has
// the ids of that moment, and may then pause as often as it likes: a retired id keeps its terms, numbers and vector
// until no view has it any more. Only then is it purged and used again.
//
//   index.put(key, values, footprint);       // one fiber at a time; may suspend
//   const Index::View view = index.view();   // between two changes
#pragma once

#include <variant>

#include "core/search/index/extraction.h"
#include "core/search/index/numbers.h"
#include "core/search/index/terms.h"
#include "core/search/index/vectors.h"

namespace mneme::search {

// What the indexes of all shards with one definition share.
struct Blueprint {
  Blueprint(kv::indexes::Schema definition, const Tuning& tuning) : schema(std::move(definition)), tuning(tuning) {}
  size_t bytes() const;

  const kv::indexes::Schema schema;
  const Tuning& tuning;
  const Language language{schema};
  // Empty stand-ins for the attributes for which an index has no value yet.
  const Terms no_terms{nullptr};
  const Numbers no_numbers{tuning.bucket_numbers};
};

class Index {
 public:
  explicit Index(const Blueprint& blueprint);  // `blueprint` must outlive this object.
  // The memory of an index without keys. No Footprint counts these bytes.
  static size_t empty_bytes(const kv::indexes::Schema& schema);

  const kv::indexes::Schema& schema;
  const Language& language;

  // Like visit_values(). May be called twice for an attribute. After an exception, only purge_all() may follow.
  using Values = std::function<bool(size_t attribute, const ValueVisitor& visitor)>;
  // As in RediSearch, a key with a value that does not fit its attribute is *invalid*, and is in no view.
  Id put(std::string_view key, const Values& values, Footprint& footprint);
  void erase(std::string_view key, Footprint& footprint);
  // Sets the log time at which the key must be read again, because it or a field expires. 0 means only after a write.
  void set_due(Id id, int64_t due_ms, Footprint& footprint);
  std::optional<std::string> key_due_by(int64_t log_time_ms) const;
  void purge_unseen(Footprint& footprint);
  bool has_unseen() const { return !frozen_.empty() && frozen_.front().ids.expired(); }
  void purge_all(Footprint& footprint);  // Empties the index, so that the destructor is quick. No view may be left.

  struct View {
    std::shared_ptr<const Ids> ids;
    uint64_t words = 0;         // The number of words in the TEXT attributes of these keys.
    uint64_t length = 0;        // The sum of their length_of().
    uint64_t invalid_keys = 0;  // The number of invalid keys, which are not in `ids`.
    int64_t first_due_ms = 0;   // The earliest time of set_due(), or 0.
  };
  View view() const;

  // The parts for each attribute; null if it has another type.
  const Terms* terms(size_t attribute) const;
  const Numbers* numbers(size_t attribute) const;
  Vectors* vectors(size_t attribute);  // also null until a key has had a vector

  // Memory that stays reserved for the ids of keys that are gone. A new index with the same keys would not need it.
  size_t unused_bytes() const { return free_ids_.size() * bytes_of_id(); }
  // About how many bytes more the content would take if its keys were divided among so many indexes. Suspends.
  size_t bytes_of_dividing(size_t indexes, storage::Pace& pace) const;

  // The rest is for ids of a view.
  const std::string& key_of(Id id) const { return entries_[id].place->first; }
  uint64_t length_of(Id id) const { return entries_[id].length; }  // the sum of frequency_of() over its words
  // Groups ids by length_of(). Also has ids that are not in the view. An element may be erased during the next pause.
  const std::map<uint64_t, Ids>& ids_by_length() const { return by_length_; }
  // For a TAG or TEXT that is SORTABLE. Returns "" if the key lacks the attribute.
  std::string_view sorting_text_of(Id id, size_t attribute) const;
  using Keys = std::multimap<std::string, Id, std::less<>>;
  const Keys& keys() const { return keys_; }  // Also has ids that are not in the view.

 private:
  struct Entry {
    Keys::iterator place;
    uint64_t hash = 0;  // A hash of the key's indexed values.
    int64_t due_ms = 0;
    uint64_t length = 0;
    uint32_t words = 0;
    bool is_current = false;
  };
  struct Part {
    template <class Content>
    explicit Part(std::in_place_type_t<Content> type, const auto&... arguments) : content(type, arguments...) {}

    std::variant<Terms, Numbers, Vectors> content;
    std::deque<std::string> sorting_texts;  // Indexed by id.
  };
  // Ids that views had when the index changed, and those that were retired afterwards.
  struct Frozen {
    std::weak_ptr<const Ids> ids;
    std::vector<Id> retired;
  };

  std::optional<Id> current_id(std::string_view key) const;
  Ids& own_ids();
  Part& own_part(size_t attribute, Footprint& footprint);
  bool has_same_values(Id id, const Values& values) const;
  Id add(std::string_view key, const Values& values, Footprint& footprint);
  void add_sorting_text(Id id, size_t attribute, std::string_view value, Footprint& footprint);
  bool add_value(Id id, size_t attribute, std::string_view value, Footprint& footprint);
  void add_tags(Id id, size_t attribute, std::string_view value, Footprint& footprint);
  void retire(Id id, Footprint& footprint);
  void purge(Id id, Footprint& footprint);
  size_t bytes_of_id() const;

  const Blueprint& blueprint_;
  std::vector<std::unique_ptr<Part>> parts_;  // Indexed by attribute; null until a key has a value for it.
  Keys keys_;
  std::deque<Entry> entries_;  // Indexed by id.
  std::vector<Id> free_ids_;
  std::shared_ptr<Ids> ids_ = std::make_shared<Ids>();  // The current ids, without those of invalid keys.
  std::deque<Frozen> frozen_;                           // the oldest first
  std::set<std::pair<int64_t, Id>> by_due_;
  std::map<uint64_t, Ids> by_length_;
  uint64_t words_ = 0;
  uint64_t length_ = 0;
  uint64_t invalid_keys_ = 0;
};

}  // namespace mneme::search
