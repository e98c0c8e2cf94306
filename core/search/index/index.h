// The content of one search index on one replica. It is derived from the keys, and only in memory.
//
// Each version of a key gets an Id. A change *retires* the old id and adds a new one. A search takes a View, which has
// the ids of that moment, and may then pause as often as it likes: a retired id keeps its terms, numbers and vector
// until no view has it any more. Only then is it purged and used again.
//
//   index.put(key, extraction, due_ms, footprint);   // one fiber at a time; may suspend
//   const Index::View view = index.view();           // between two changes
#pragma once

#include <variant>

#include "core/search/index/extraction.h"
#include "core/search/index/numbers.h"
#include "core/search/index/terms.h"
#include "core/search/index/vectors.h"

namespace mneme::search {

class Index {
 public:
  Index(kv::indexes::Schema schema, const Tuning& tuning);

  const kv::indexes::Schema schema;
  const Language language{schema};

  // Nothing: the key is gone. `due_ms`: when it must be read again; 0: only after a write.
  void put(std::string_view key, std::optional<Extraction> extraction, int64_t due_ms, Footprint& footprint);
  std::optional<std::string> key_due_by(int64_t log_time_ms) const;
  void purge_unseen(Footprint& footprint);
  bool has_unseen() const { return !frozen_.empty() && frozen_.front().ids.expired(); }
  void purge_all(Footprint& footprint);  // so that the destructor is short. No view is left

  struct View {
    std::shared_ptr<const Ids> ids;
    uint64_t words = 0;        // in the TEXT attributes of these
    uint64_t flawed_keys = 0;  // that are left out
    int64_t first_due_ms = 0;  // 0: none
  };
  View view() const;

  // The parts for each attribute; null if it has another type.
  const Terms* terms(size_t attribute) const { return std::get_if<Terms>(&parts_[attribute].content); }
  const Numbers* numbers(size_t attribute) const { return std::get_if<Numbers>(&parts_[attribute].content); }
  Vectors* vectors(size_t attribute) { return std::get_if<Vectors>(&parts_[attribute].content); }

  // The rest is for ids of a view.
  const std::string& key_of(Id id) const { return entries_[id].place->first; }
  uint32_t words_of(Id id) const { return entries_[id].words; }
  // For a TAG or TEXT that is SORTABLE. Empty: the key lacks it.
  std::string_view sorting_text_of(Id id, size_t attribute) const;
  using Keys = std::multimap<std::string, Id, std::less<>>;
  const Keys& keys() const { return keys_; }  // with other ids than those of the view

 private:
  struct Entry {
    Keys::iterator place;
    uint64_t hash = 0;  // of its Extraction
    int64_t due_ms = 0;
    uint32_t words = 0;
    bool is_current = false;
  };
  struct Part {
    template <class Content>
    explicit Part(std::in_place_type_t<Content> type, const auto&... arguments) : content(type, arguments...) {}

    std::variant<Terms, Numbers, Vectors> content;
    std::deque<std::string> sorting_texts;  // by id
  };
  // Ids that views had when the index changed, and those that were retired afterwards.
  struct Frozen {
    std::weak_ptr<const Ids> ids;
    std::vector<Id> retired;
  };

  std::optional<Id> current_id(std::string_view key) const;
  Ids& own_ids();
  void set_due(Id id, int64_t due_ms, Footprint& footprint);
  void add(std::string_view key, const Extraction& extraction, int64_t due_ms, Footprint& footprint);
  bool add_value(Id id, size_t attribute, std::string_view value, Footprint& footprint);
  void add_tags(Id id, size_t attribute, std::string_view value, Footprint& footprint);
  void retire(Id id, Footprint& footprint);
  void purge(Id id, Footprint& footprint);
  size_t bytes_of_entry(std::string_view key) const;

  std::deque<Part> parts_;
  Keys keys_;
  std::deque<Entry> entries_;  // by id
  std::vector<Id> free_ids_;
  std::shared_ptr<Ids> ids_ = std::make_shared<Ids>();  // the current ones, without the flawed
  std::deque<Frozen> frozen_;                           // the oldest first
  std::set<std::pair<int64_t, Id>> by_due_;
  uint64_t words_ = 0;
  uint64_t flawed_keys_ = 0;
};

}  // namespace mneme::search
