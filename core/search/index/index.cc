#include "core/search/index/index.h"

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/commands/score.h"

namespace mneme::search {

namespace {

using kv::indexes::Attribute;

constexpr size_t kBytesOfDue = 48;
constexpr size_t kBytesOfLength = 224;  // an element of `by_length_`, with a small bitmap
constexpr size_t kBytesOfDeque = 608;   // its first block, and its list of blocks

size_t bytes_of_key(std::string_view key) {
  constexpr size_t kBytesOfNode = 80;
  return kBytesOfNode + heap_bytes_of(key.size());
}

uint64_t with_value(uint64_t hash, size_t attribute, std::string_view value) {
  return xxh3(value, fold(hash, attribute));
}

}  // namespace

size_t Blueprint::bytes() const {
  constexpr size_t kBytesOfLanguage = 4 * limits::kKiB;  // the stemmer, and the default stop words
  constexpr size_t kBytesOfStopWord = 144;               // in the schema and in the language
  size_t bytes =
      sizeof(Blueprint) + kBytesOfLanguage + 2 * kBytesOfDeque + schema.attributes.capacity() * sizeof(Attribute);
  for (const Attribute& attribute : schema.attributes)
    bytes += heap_bytes_of(attribute.source.size()) + heap_bytes_of(attribute.name.size()) + attribute.path.bytes();
  for (const std::string& prefix : schema.prefixes) bytes += 2 * sizeof(std::string) + heap_bytes_of(prefix.size());
  if (!schema.stop_words) return bytes;
  for (const std::string& word : *schema.stop_words) bytes += kBytesOfStopWord + 2 * heap_bytes_of(word.size());
  return bytes;
}

Index::Index(const Blueprint& blueprint)
    : schema(blueprint.schema), language(blueprint.language), blueprint_(blueprint), parts_(schema.attributes.size()) {}

size_t Index::empty_bytes(const kv::indexes::Schema& schema) {
  return 2 * kBytesOfDeque + schema.attributes.size() * sizeof(std::unique_ptr<Part>);
}

const Terms* Index::terms(size_t attribute) const {
  if (parts_[attribute]) return std::get_if<Terms>(&parts_[attribute]->content);
  const Attribute::Type type = schema.attributes[attribute].type;
  return type == Attribute::Type::kTag || type == Attribute::Type::kText ? &blueprint_.no_terms : nullptr;
}

const Numbers* Index::numbers(size_t attribute) const {
  if (parts_[attribute]) return std::get_if<Numbers>(&parts_[attribute]->content);
  return schema.attributes[attribute].type == Attribute::Type::kNumeric ? &blueprint_.no_numbers : nullptr;
}

Vectors* Index::vectors(size_t attribute) {
  return parts_[attribute] ? std::get_if<Vectors>(&parts_[attribute]->content) : nullptr;
}

Index::Part& Index::own_part(size_t attribute, Footprint& footprint) {
  std::unique_ptr<Part>& part = parts_[attribute];
  if (part) return *part;
  const Attribute& options = schema.attributes[attribute];
  if (options.type == Attribute::Type::kNumeric)
    part = std::make_unique<Part>(std::in_place_type<Numbers>, blueprint_.tuning.bucket_numbers);
  else if (options.type == Attribute::Type::kVector)
    part = std::make_unique<Part>(std::in_place_type<Vectors>, options.vector, blueprint_.tuning.linked_vectors);
  else
    part = std::make_unique<Part>(std::in_place_type<Terms>,
                                  options.type == Attribute::Type::kText && options.stems ? &language : nullptr);
  footprint.grow(sizeof(Part) + 3 * kBytesOfDeque);
  return *part;
}

size_t Index::bytes_of_dividing(size_t indexes, storage::Pace& pace) const {
  CHECK(indexes > 0);
  size_t bytes = (indexes - 1) * by_length_.size() * kBytesOfLength;
  for (const std::unique_ptr<Part>& part : parts_) {
    if (!part) continue;
    bytes += (indexes - 1) * (sizeof(Part) + 3 * kBytesOfDeque);
    if (const auto* terms = std::get_if<Terms>(&part->content)) bytes += terms->bytes_of_dividing(indexes, pace);
    if (const auto* vectors = std::get_if<Vectors>(&part->content)) bytes += vectors->bytes_of_dividing(indexes);
  }
  return bytes;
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

bool Index::has_same_values(Id id, const Values& values) const {
  uint64_t hash = 0;
  for (size_t attribute = 0; attribute < parts_.size(); ++attribute) {
    const auto add_to_hash = [&hash, attribute](std::string_view value) {
      hash = with_value(hash, attribute, value);
      return true;
    };
    if (!values(attribute, add_to_hash)) return false;
  }
  return hash == entries_[id].hash && ids_->contains(id);
}

Id Index::put(std::string_view key, const Values& values, Footprint& footprint) {
  const std::optional<Id> old = current_id(key);
  if (old && has_same_values(*old, values)) return *old;
  if (old) retire(*old, footprint);
  return add(key, values, footprint);
}

void Index::erase(std::string_view key, Footprint& footprint) {
  if (const std::optional<Id> old = current_id(key)) retire(*old, footprint);
}

void Index::set_due(Id id, int64_t due_ms, Footprint& footprint) {
  CHECK(due_ms == 0 || entries_[id].is_current);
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

// The memory that one id takes in the lists that are indexed by id, which never shrink.
size_t Index::bytes_of_id() const {
  size_t bytes = sizeof(Entry) + 3 * sizeof(Id);
  for (const Attribute& attribute : schema.attributes)
    bytes += sizeof(Vector) + (attribute.is_sortable ? sizeof(std::string) : 0);
  return bytes;
}

void Index::add_sorting_text(Id id, size_t attribute, std::string_view value, Footprint& footprint) {
  if (!schema.attributes[attribute].is_sortable || terms(attribute) == nullptr) return;
  std::deque<std::string>& texts = parts_[attribute]->sorting_texts;
  if (id >= texts.size()) texts.resize(id + 1);
  texts[id] = sorting_text(value, schema.attributes[attribute]);
  footprint.grow(heap_bytes_of(texts[id].size()));
}

Id Index::add(std::string_view key, const Values& values, Footprint& footprint) {
  const bool needs_new_id = free_ids_.empty();
  if (needs_new_id) {
    free_ids_.push_back(static_cast<Id>(entries_.size()));
    entries_.emplace_back();
  }
  const Id id = free_ids_.back();
  free_ids_.pop_back();
  entries_[id] = {.place = keys_.emplace(key, id), .is_current = true};
  footprint.grow(bytes_of_key(key) + (needs_new_id ? bytes_of_id() : 0));

  size_t attribute = 0;
  bool is_first_value = true;
  const ValueVisitor add_one = [&](std::string_view value) {
    entries_[id].hash = with_value(entries_[id].hash, attribute, value);
    footprint.pace.spend(value.size());
    if (!add_value(id, attribute, value, footprint)) return false;
    if (is_first_value) add_sorting_text(id, attribute, value, footprint);
    is_first_value = false;
    return true;
  };
  for (; attribute < parts_.size(); ++attribute) {
    is_first_value = true;
    if (values(attribute, add_one)) continue;
    ++invalid_keys_;
    return id;
  }
  own_ids().add(id);
  words_ += entries_[id].words;
  length_ += entries_[id].length;
  const auto [alike, is_new] = by_length_.try_emplace(entries_[id].length);
  alike->second.add(id);
  if (is_new) footprint.grow(kBytesOfLength);
  return id;
}

// Returns false if the value is invalid, or if there is no room.
bool Index::add_value(Id id, size_t attribute, std::string_view value, Footprint& footprint) {
  auto& content = own_part(attribute, footprint).content;
  if (auto* numbers = std::get_if<Numbers>(&content)) {
    const std::optional<double> number = kv::parse_score(value);
    if (!number) return false;
    numbers->append(id, *number, footprint);
  } else if (auto* vectors = std::get_if<Vectors>(&content)) {
    Vector vector = vectors->metric.vector_of(value);
    if (vector.empty()) return false;
    vectors->append(id, std::move(vector), footprint);
  } else if (!schema.attributes[attribute].is_searchable) {
    return true;
  } else if (schema.attributes[attribute].type == Attribute::Type::kTag) {
    add_tags(id, attribute, value, footprint);
  } else {
    if (value.empty() || !terms(attribute)->terms_of(id).empty()) std::get<Terms>(content).append_gap(id, footprint);
    for_each_word(value, [&](std::string word) {
      if (language.is_stop_word(word)) return true;
      ++entries_[id].words;
      entries_[id].length += frequency_of(schema.attributes[attribute].weight);
      std::get<Terms>(content).append(id, std::move(word), footprint);
      return !footprint.is_exceeded();
    });
  }
  return !footprint.is_exceeded();
}

void Index::add_tags(Id id, size_t attribute, std::string_view value, Footprint& footprint) {
  const Attribute& options = schema.attributes[attribute];
  value = before_null(value);
  while (!value.empty() && !footprint.is_exceeded()) {
    const std::string_view part = value.substr(0, options.separator ? value.find(*options.separator) : value.size());
    value.remove_prefix(std::min(part.size() + 1, value.size()));
    if (const std::string_view tag = options.separator ? without_spaces(part) : part; !tag.empty())
      std::get<Terms>(parts_[attribute]->content)
          .append(id, options.is_case_sensitive ? std::string(tag) : in_lower_case(tag), footprint);
  }
}

void Index::retire(Id id, Footprint& footprint) {
  CHECK(entries_[id].is_current);
  entries_[id].is_current = false;
  set_due(id, 0, footprint);
  if (ids_->contains(id)) {
    own_ids().remove(id);
    CHECK(entries_[id].words <= words_);
    CHECK(entries_[id].length <= length_);
    words_ -= entries_[id].words;
    length_ -= entries_[id].length;
  } else {
    --invalid_keys_;
  }
  if (frozen_.empty())
    purge(id, footprint);
  else
    frozen_.back().retired.push_back(id);
}

void Index::purge(Id id, Footprint& footprint) {
  for (const std::unique_ptr<Part>& part : parts_) {
    if (!part) continue;
    std::visit([&](auto& content) { content.remove(id, footprint); }, part->content);
    if (id >= part->sorting_texts.size()) continue;
    const std::string text = std::move(part->sorting_texts[id]);
    part->sorting_texts[id].clear();
    footprint.shrink(heap_bytes_of(text.size()));
  }
  size_t bytes = bytes_of_key(key_of(id));
  if (const auto alike = by_length_.find(entries_[id].length); alike != by_length_.end()) {
    alike->second.remove(id);
    if (alike->second.is_empty()) {
      by_length_.erase(alike);
      bytes += kBytesOfLength;
    }
  }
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

Index::View Index::view() const {
  return {ids_, words_, length_, invalid_keys_, by_due_.empty() ? 0 : by_due_.begin()->first};
}

std::string_view Index::sorting_text_of(Id id, size_t attribute) const {
  if (!parts_[attribute]) return {};
  const std::deque<std::string>& texts = parts_[attribute]->sorting_texts;
  return id < texts.size() ? std::string_view(texts[id]) : std::string_view();
}

}  // namespace mneme::search
