// Reads a hash or a document from a snapshot of its shard. An index never uses the cache: it must see the keys as of
// one log entry while later ones are applied.
//
// All functions suspend. After an error of a file they find nothing, and the listing has the error.
#pragma once

#include <forward_list>

#include "core/kv/json/path.h"
#include "core/kv/lane.h"
#include "core/kv/stored/listing.h"
#include "core/kv/stored/value_reader.h"

namespace mneme::search {

class StoredKey final : private kv::Lane {
 public:
  // `snapshot` outlives this object, and so does the value.
  StoredKey(kv::Listing& snapshot, std::string_view key, const kv::Value& value);
  StoredKey(kv::Listing& snapshot, std::string_view key);

  // False: it does not exist, has expired, or has another type.
  bool is(kv::Type type) const { return value_ && type_of(value_->kind) == type; }
  // The earliest log time at which the key expires, or a field that was read. 0: never.
  int64_t due_ms() const { return due_ms_; }

  std::optional<std::string_view> field(std::string_view name);  // valid as long as this object
  void visit_fields(const std::function<void(kv::FieldView)>& visitor);
  // Calls `use` with the document. False: the work or memory of its paths has exceeded their bound.
  bool read_document(const std::function<void(const kv::json::Document&)>& use);

 private:
  void open(std::string_view key, const kv::Value& value);
  std::optional<std::string_view> stored_field(std::string_view name);
  bool is_live(std::string_view name);
  template <class T>
  T noting_error(Result<T> result);

  void pause() override { snapshot_.pace.spend(snapshot_.tuning->slice_bytes); }
  void throw_if_cancelled() override {}
  void wait_for(const std::shared_ptr<kv::Demand>& /*demand*/) override {}

  kv::Listing& snapshot_;
  std::optional<kv::Value> value_;
  int64_t due_ms_ = 0;
  std::string_view packed_;  // the fields, unless there are `pages_`
  std::optional<kv::ValueReader> pages_;
  std::optional<kv::ValueReader> deadlines_;
  storage::ReadBuffers buffers_;
  std::forward_list<std::string> kept_;
};

}  // namespace mneme::search
