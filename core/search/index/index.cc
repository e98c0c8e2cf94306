#include "core/search/index/index.h"

#include "core/base/check.h"
#include "core/kv/commands/score.h"

namespace mneme::search {

namespace {

using kv::indexes::Attribute;

constexpr size_t kBytesOfDue = 48;

}  // namespace

Index::Index(kv::indexes::Schema definition, const Tuning& tuning) : schema(std::move(definition)) {
  for (const Attribute& attribute : schema.attributes) {
    if (attribute.type == Attribute::Type::kNumeric)
      parts_.emplace_back(std::in_place_type<Numbers>, tuning.bucket_numbers);
    else if (attribute.type == Attribute::Type::kVector)
      parts_.emplace_back(std::in_place_type<Vectors>, attribute.vector, tuning.linked_vectors);
    else
      parts_.emplace_back(std::in_place_type<Terms>,
                          attribute.type == Attribute::Type::kText && attribute.stems ? &language : nullptr);
  }
}

std::optional<Id> Index::current_id(std::string_view key) const {
  // Of equal keys, a multimap has the newest last.
  const auto after = keys_.upper_bound(key);
  if (after == keys_.begin()) return std::nullopt;
  const auto& [newest, id] = *std::prev(after);
  return newest == key && entries_[id].is_current ? std::optional(id) : std::nullopt;
}

Ids& Index::own_ids() {
  if (ids_.use_count() > 1) {
    frozen_.push_back({ids_});
    ids_ = std::make_shared<Ids>(ids_->copy());
  }
  return *ids_;
}

void Index::put(std::string_view key, std::optional<Extraction> extraction, int64_t due_ms, Footprint& footprint) {
  const std::optional<Id> old = current_id(key);
  if (old && extraction && entries_[*old].hash == extraction->hash()) return set_due(*old, due_ms, footprint);
  if (old) retire(*old, footprint);
  if (extraction) add(key, *extraction, due_ms, footprint);
}

void Index::set_due(Id id, int64_t due_ms, Footprint& footprint) {
  const int64_t old = std::exchange(entries_[id].due_ms, due_ms);
  if (old != 0) by_due_.erase({old, id});
  if (due_ms != 0) by_due_.emplace(due_ms, id);
  if (old != 0) footprint.shrink(kBytesOfDue);
  if (due_ms != 0) footprint.grow(kBytesOfDue);
}

std::optional<std::string> Index::key_due_by(int64_t log_time_ms) const {
  if (by_due_.empty() || by_due_.begin()->first > log_time_ms) return std::nullopt;
  return key_of(by_due_.begin()->second);
}

size_t Index::bytes_of_entry(std::string_view key) const {
  constexpr size_t kBytesOfNode = 80;
  size_t bytes = kBytesOfNode + sizeof(Entry) + heap_bytes_of(key.size());
  for (const Attribute& attribute : schema.attributes)
    bytes += sizeof(Vector) + (attribute.is_sortable ? sizeof(std::string) : 0);
  return bytes;
}

void Index::add(std::string_view key, const Extraction& extraction, int64_t due_ms, Footprint& footprint) {
  if (free_ids_.empty()) {
    free_ids_.push_back(static_cast<Id>(entries_.size()));
    entries_.emplace_back();
  }
  const Id id = free_ids_.back();
  free_ids_.pop_back();
  entries_[id] = {.place = keys_.emplace(key, id), .hash = extraction.hash(), .is_current = true};
  footprint.grow(bytes_of_entry(key));
  set_due(id, due_ms, footprint);
  bool is_flawed = extraction.is_flawed;
  for (size_t attribute = 0; attribute < parts_.size() && !is_flawed; ++attribute) {
    const std::vector<std::string>& values = extraction.values[attribute];
    for (const std::string& value : values) is_flawed = is_flawed || !add_value(id, attribute, value, footprint);
    if (values.empty() || terms(attribute) == nullptr || !schema.attributes[attribute].is_sortable) continue;
    std::deque<std::string>& texts = parts_[attribute].sorting_texts;
    if (id >= texts.size()) texts.resize(id + 1);
    texts[id] = sorting_text(values[0], schema.attributes[attribute]);
    footprint.grow(heap_bytes_of(texts[id].size()));
  }
  if (is_flawed) {
    ++flawed_keys_;
    return;
  }
  own_ids().add(id);
  words_ += entries_[id].words;
}

// False: the value is flawed, or there is no room.
bool Index::add_value(Id id, size_t attribute, std::string_view value, Footprint& footprint) {
  auto& content = parts_[attribute].content;
  if (auto* numbers = std::get_if<Numbers>(&content)) {
    const std::optional<double> number = kv::parse_score(value);
    if (!number) return false;
    numbers->append(id, *number, footprint);
  } else if (auto* vectors = std::get_if<Vectors>(&content)) {
    Vector vector = vectors->metric.vector_of(value);
    if (vector.empty()) return false;
    vectors->put(id, std::move(vector), footprint);
  } else if (!schema.attributes[attribute].is_searchable) {
    return true;
  } else if (schema.attributes[attribute].type == Attribute::Type::kTag) {
    add_tags(id, attribute, value, footprint);
  } else {
    std::get<Terms>(content).append_gap(id, footprint);
    for_each_word(value, [&](std::string word) {
      if (language.is_stop_word(word)) return true;
      ++entries_[id].words;
      std::get<Terms>(content).append(id, std::move(word), footprint);
      return !footprint.is_exceeded();
    });
  }
  return !footprint.is_exceeded();
}

void Index::add_tags(Id id, size_t attribute, std::string_view value, Footprint& footprint) {
  const Attribute& options = schema.attributes[attribute];
  while (!value.empty() && !footprint.is_exceeded()) {
    const std::string_view part = value.substr(0, options.separator ? value.find(*options.separator) : value.size());
    value.remove_prefix(std::min(part.size() + 1, value.size()));
    if (const std::string_view tag = without_blanks(part); !tag.empty())
      std::get<Terms>(parts_[attribute].content)
          .append(id, options.is_case_sensitive ? std::string(tag) : in_lower_case(tag), footprint);
  }
}

void Index::retire(Id id, Footprint& footprint) {
  CHECK(entries_[id].is_current);
  entries_[id].is_current = false;
  set_due(id, 0, footprint);
  if (ids_->contains(id)) {
    own_ids().remove(id);
    words_ -= entries_[id].words;
  } else {
    --flawed_keys_;
  }
  frozen_.empty() ? purge(id, footprint) : frozen_.back().retired.push_back(id);
}

void Index::purge(Id id, Footprint& footprint) {
  for (Part& part : parts_) {
    std::visit([&](auto& content) { content.remove(id, footprint); }, part.content);
    if (id < part.sorting_texts.size())
      footprint.shrink(heap_bytes_of(std::exchange(part.sorting_texts[id], {}).size()));
  }
  const size_t bytes = bytes_of_entry(key_of(id));
  keys_.erase(entries_[id].place);
  free_ids_.push_back(id);
  footprint.shrink(bytes);
}

void Index::purge_unseen(Footprint& footprint) {
  for (; has_unseen(); frozen_.pop_front())
    for (std::vector<Id>& retired = frozen_.front().retired; !retired.empty(); retired.pop_back())
      purge(retired.back(), footprint);
}

void Index::purge_all(Footprint& footprint) {
  while (!keys_.empty()) {
    set_due(keys_.begin()->second, 0, footprint);
    purge(keys_.begin()->second, footprint);
  }
}

Index::View Index::view() const { return {ids_, words_, flawed_keys_, by_due_.empty() ? 0 : by_due_.begin()->first}; }

std::string_view Index::sorting_text_of(Id id, size_t attribute) const {
  const std::deque<std::string>& texts = parts_[attribute].sorting_texts;
  return id < texts.size() ? std::string_view(texts[id]) : std::string_view();
}

}  // namespace mneme::search
