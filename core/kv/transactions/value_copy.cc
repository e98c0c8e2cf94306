#include "core/kv/transactions/value_copy.h"

#include <forward_list>

#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/table/deadlines.h"
#include "core/kv/table/residency.h"
#include "core/kv/table/table.h"

namespace mneme::kv {

namespace {

bool is_valid_head(const Excerpt& excerpt) {
  const Value value{excerpt.kind, excerpt.bytes, excerpt.expire_at_ms};
  if (value.expire_at_ms < 0) return false;
  if (!is_large(value.kind)) return !is_timed(value.kind) || PackedHash::is_valid(value);
  const size_t size = is_timed(value.kind)    ? sizeof(CollectionHead)
                      : is_string(value.kind) ? CollectionHead::kStringBytes
                                              : CollectionHead::kBytes;
  return value.bytes.size() == size && CollectionHead::decode(value.bytes).sums.count > 0;
}

// The value of an item of Deadlines ends with its time.
std::string shifted_deadline(FieldView item, int64_t by_ms) {
  const DeadlineItems shifted(item.name, shifted_expiry(DeadlineItems::time_of(item.value), by_ms));
  return std::string((item.value.size() > sizeof(int64_t) ? shifted.by_name() : shifted.by_time()).value);
}

// Builds a tree from its leaves and gaps, which are added from left to right.
class SparseTreeBuilder {
 public:
  explicit SparseTreeBuilder(Heap& heap) : heap_(heap) {}

  void add_gap(uint64_t count) {
    add_page({.state = TreePage::State::kGap, .link = {.sums = {.count = count}}}, above_last().view());
    is_known_above_last_ = false;
  }
  // A gap for exactly this key. Leaves on both sides, which may be empty, show that no other names lie there.
  void add_withheld(FieldKey key) {
    const OwnedFieldKey above = above_last();
    if (lacks_leaf() && (above.number != key.number || above.name != key.name)) add_page({}, above.view());
    add_page({.state = TreePage::State::kGap, .link = {.sums = {.count = 1}}}, key);
    last_key_ = key;
    is_known_above_last_ = true;
  }
  void add_field(FieldKey key, FieldView field) {
    if (lacks_leaf())
      add_page({}, above_last().view());
    else if (pages_.back().is_gap() || pages_.back().items.size() >= heap_.tree_node_items)
      add_page({}, key);
    Field* const made = Field::make(heap_, field.name, field.value);
    pages_.back().items.push_back({key.number, made});
    pages_.back().link.sums += made->sums();
    heap_.resized(0, TreePage::kItemBytes);
    last_key_ = key;
  }
  TreePage finish(ElementSums sums) && {
    if (lacks_leaf()) add_page({}, above_last().view());
    ElementSums unknown = sums;
    for (const TreePage& page : pages_) unknown -= page.link.sums;
    if (const auto gap = std::ranges::find_if(pages_, &TreePage::is_gap); gap != pages_.end())
      gap->link.sums += unknown;
    if (pages_.size() == 1) return std::move(pages_.front());
    TreePage root{.items = std::move(bounds_), .inner = std::make_unique<TreePage::Inner>(), .link = {.height = 1}};
    root.link.sums = sums;
    root.count_bounds();
    for (const TreePage& page : pages_) root.inner->counts.push_back(page.count());
    heap_.resized(0, pages_.size() * TreePage::kChildBytes);
    root.inner->children = std::move(pages_);
    return root;
  }

 private:
  bool lacks_leaf() const { return pages_.empty() || (pages_.back().is_gap() && is_known_above_last_); }
  OwnedFieldKey above_last() const {
    OwnedFieldKey bound = OwnedFieldKey::of(last_key_);
    if (!pages_.empty()) bound.name += '\0';  // The least key above the last one.
    return bound;
  }
  void add_page(TreePage page, FieldKey bound) {
    bounds_.push_back(pages_.empty() ? TreePage::Item() : TreePage::make_bound(heap_, bound));
    pages_.push_back(std::move(page));
  }

  Heap& heap_;
  std::vector<TreePage> pages_;
  std::vector<TreePage::Item> bounds_;
  FieldKey last_key_;
  bool is_known_above_last_ = false;  // the last gap is a withheld field
};

struct FetchedField {
  FieldView view;
  bool is_withheld = false;

  static FetchedField take(Reader& in) {
    const std::string_view name = in.blob();
    const uint32_t length = in.u32();
    if (length == Window::kWithheld) return {{name}, true};
    return {{name, as_text(in.raw(length))}};
  }
};

// Where a field lies in its window. Of two fields with the same rank, the one that has its value sorts first.
struct FieldPlace {
  uint64_t order;  // twice the rank, plus 1 if it is withheld
  std::string_view rest;
};

std::vector<FieldPlace> places_in(std::span<const Window> windows, Order order, size_t max_places) {
  std::vector<FieldPlace> places;
  places.reserve(max_places);
  for (const Window& window : windows) {
    Reader in(window.fields);
    for (uint64_t rank = window.first_rank; window.order == order && !in.at_end(); ++rank) {
      const std::string_view rest = std::string_view(window.fields).substr(window.fields.size() - in.remaining());
      places.push_back({2 * rank + (FetchedField::take(in).is_withheld ? 1 : 0), rest});
    }
  }
  if (!std::ranges::is_sorted(places, {}, &FieldPlace::order)) std::ranges::stable_sort(places, {}, &FieldPlace::order);
  return places;
}

}  // namespace

std::string ValueCopy::shifted_field(Order order, FieldView field) const {
  const Type type = type_of(head_.kind);
  if (type == Type::kHash && order == Order::kByValue) return shifted_deadline(field, shift_ms_);
  std::string buffer;
  return std::string(type == Type::kStream ? shifted_value(head_.kind, field, shift_ms_, buffer) : field.value);
}

void ValueCopy::shift_head() {
  head_.expire_at_ms = shifted_expiry(head_.expire_at_ms, shift_ms_);
  const auto shifted = [this](Order order, std::string_view packed) {
    std::string bytes;
    for (storage::Entry entry; take_entry(packed, entry);)
      storage::append_entry(bytes, {entry.key, shifted_field(order, {entry.key, entry.value})});
    return bytes;
  };
  if (head_.kind == Kind::kPackedStream) {
    head_.bytes = shifted(Order::kByName, head_.bytes);
  } else if (head_.kind == Kind::kPackedTimedHash) {
    const PackedHash parts = PackedHash::of({head_.kind, head_.bytes});
    const size_t fields = CollectionView(Type::kHash, parts.fields).size();
    head_.bytes = PackedHash{parts.fields, shifted(Order::kByValue, parts.deadlines)}.joined(fields);
  } else if (head_.kind == Kind::kLargeTimedHash) {
    CollectionHead head = CollectionHead::decode(head_.bytes);
    head.times = {shifted_expiry(head.times.first_ms, shift_ms_), shifted_expiry(head.times.last_ms, shift_ms_)};
    head_.bytes = head.encoded();
  }
}

bool ValueCopy::add(Excerpt excerpt) {
  if ((lock_id() != 0 && excerpt.lock_id != lock_id()) || (excerpt.exists && !is_valid_head(excerpt))) return false;
  std::vector<Window> windows = std::move(excerpt.windows);
  has_changed_ |= excerpt.has_changed;
  if (lock_id() == 0 || head_.withheld_size != 0) {
    head_ = std::move(excerpt);
    shift_head();
  }
  for (Window& window : windows) {
    for (Reader in(window.fields); !in.at_end(); ++fields_) {
      const bool may_be_withheld = type_of(head_.kind) == Type::kHash && window.order == Order::kByName;
      if ((FetchedField::take(in).is_withheld && !may_be_withheld) || !in.ok()) return false;
    }
    windows_.push_back(std::move(window));
  }
  return true;
}

void ValueCopy::build(FieldTree& tree, Order order, ElementSums sums, Heap& heap) const {
  if (sums.count == 0) return;
  SparseTreeBuilder builder(heap);
  uint64_t next = 0;
  const Type type = type_of(head_.kind);
  const bool has_times = shift_ms_ != 0 && (type == Type::kStream || (type == Type::kHash && order == Order::kByValue));
  std::forward_list<std::string> shifted;
  for (const FieldPlace& place : places_in(windows_, order, fields_)) {
    const uint64_t rank = place.order / 2;
    if (rank < next || rank >= sums.count) continue;
    if (rank > next) builder.add_gap(rank - next);
    Reader in(place.rest);
    auto [view, is_withheld] = FetchedField::take(in);
    if (has_times) view.value = shifted.emplace_front(shifted_field(order, view));
    if (is_withheld)
      builder.add_withheld(key_of(type, order, view));
    else
      builder.add_field(key_of(type, order, view), view);
    next = rank + 1;
  }
  if (next < sums.count) builder.add_gap(sums.count - next);
  tree.root = std::move(builder).finish(sums);
}

void ValueCopy::install(Table& table, const HashedKey& key) const {
  if (!head_.exists) return table.journal.erase(key, nullptr);
  // The unit's time can be ahead of the participant's. If the key expired here, the participant could still show it to
  // a later command.
  const int64_t expire_at_ms = head_.expire_at_ms == 0 ? 0 : std::max(head_.expire_at_ms, table.log_time_ms() + 1);
  const uint64_t withheld = head_.withheld_size;
  if (!is_large(head_.kind) && withheld == 0)
    return table.journal.write(key, nullptr, {head_.kind, head_.bytes, expire_at_ms});
  // A withheld string appears as a large one that is a single gap.
  const Kind kind = withheld != 0 ? Kind::kLargeString : head_.kind;
  CollectionHead head =
      withheld != 0 ? CollectionHead{.sums = {1, withheld}, .length = withheld} : CollectionHead::decode(head_.bytes);
  Heap& heap = table.cache()->heap();
  auto fields = std::make_unique<Fields>(heap, type_of(kind));
  head.generation = fields->generation = Generation::paged(++table.journal.generations.last, key.slot);
  fields->space = key.space;
  fields->may_have_gaps = true;
  build(fields->tree(Order::kByName), Order::kByName, head.sums, heap);
  build(fields->tree(Order::kByValue), Order::kByValue, kind == Kind::kLargeSortedSet ? head.sums : head.deadlines,
        heap);
  table.journal.write(key, nullptr, {kind, head.encoded(), expire_at_ms}, fields.release());
}

ElementSums ValueCopy::sums_of(Order order) const {
  const CollectionHead head = CollectionHead::decode(head_.bytes);
  return order == Order::kByName || head_.kind == Kind::kLargeSortedSet ? head.sums : head.deadlines;
}

void ValueCopy::divide(WantedPart window, uint64_t max_bytes, std::vector<WantedPart>& segments) const {
  const ElementSums sums = sums_of(window.order);
  const uint64_t bytes_of_field = sums.bytes / std::max<uint64_t>(sums.count, 1) + 1;
  const uint64_t fields_per_segment = std::max<uint64_t>(max_bytes / bytes_of_field, 1);
  for (window.count = std::min(window.count, sums.count); window.count > fields_per_segment;
       window.count -= fields_per_segment) {
    segments.emplace_back(window).count = fields_per_segment;
    window.offset += static_cast<int64_t>(fields_per_segment);
  }
  segments.push_back(std::move(window));
}

bool ValueCopy::is_covered_by(Order order, uint64_t windows, uint64_t window_bytes) const {
  constexpr uint64_t kLeastFields = 2;  // A window has at least the two neighbours.
  const ElementSums sums = sums_of(order);
  return windows > 1 &&
         windows * std::max(window_bytes, kLeastFields * sums.bytes / std::max<uint64_t>(sums.count, 1)) >= sums.bytes;
}

WantedPart ValueCopy::wanted_for(const Miss& miss, uint8_t database) const {
  if (head_.withheld_size != 0 || !miss.pages) return {database, miss.key, WantedPart::Extent::kString};
  const WantedPages& pages = *miss.pages;
  uint64_t number = pages.key.number;
  const bool is_time = type_of(head_.kind) == Type::kHash && pages.order == Order::kByValue && number >> 63 == 0;
  if (is_time) number = static_cast<uint64_t>(shifted_expiry(static_cast<int64_t>(number), -shift_ms_));
  return {.database = database,
          .key = miss.key,
          .extent = WantedPart::Extent::kWindow,
          .order = pages.order,
          .number = number,
          .name = pages.key.name,
          .offset = static_cast<int64_t>(pages.ranks.begin) - static_cast<int64_t>(pages.rank_of_key),
          .count = pages.ranks.end - pages.ranks.begin};
}

}  // namespace mneme::kv
