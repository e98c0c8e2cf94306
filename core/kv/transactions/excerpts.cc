#include "core/kv/transactions/excerpts.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/kv/commands/transactions.h"
#include "core/kv/costs/work.h"
#include "core/kv/table/pager.h"

namespace mneme::kv {

namespace {

constexpr uint64_t kMarginsOfLongValue = 8;

class WindowReader {
 public:
  WindowReader(Store& store, const LargeValue& value, ExcerptForm form, int64_t& bytes_left, Excerpt& excerpt)
      : store_(store),
        value_(value),
        margin_bytes_(form.margin_bytes),
        is_brief_(form.is_brief && value.fields->type() == Type::kHash),
        is_narrow_(form.is_narrow),
        bytes_left_(bytes_left),
        excerpt_(excerpt) {}

  // Queues and ranges are mostly used at their ends. A hash of a few fields is an object, such as a job with its
  // payload. Long elements are withheld, as long strings are.
  void read_first() {
    constexpr int64_t kFieldsOfObject = 32;
    const Type type = value_.fields->type();
    const auto size = static_cast<int64_t>(value_.fields->size());
    if (value_.fields->sums().bytes <= 4 * margin_bytes_) {
      for (const Order order : {Order::kByName, Order::kByValue}) read(order, 0, 2 * size);
    } else if (is_brief_ && size <= kFieldsOfObject &&
               value_.fields->sums().bytes <= store_.tuning->whole_string_bytes) {
      send(Order::kByName, {0, value_.fields->size()}, [](int64_t, std::string_view) { return false; });
    } else if (type != Type::kHash && type != Type::kSet &&
               value_.fields->sums().bytes <= kMarginsOfLongValue * margin_bytes_ * value_.fields->size()) {
      for (const int64_t end : {int64_t{0}, size}) read(order_of_ranks(type), end, end);
    }
  }

  void read_wanted(const WantedPart& wanted) {
    constexpr int64_t kFar = int64_t{1} << 48;  // Beyond all ranks, yet sums of a few do not overflow.
    if (value_.fields->tree(wanted.order).size() == 0) return;
    const auto place = value_.pager->lower_bound(value_, wanted.order, {wanted.number, wanted.name});
    const int64_t begin = static_cast<int64_t>(place) + std::clamp(wanted.offset, -kFar, kFar);
    read(wanted.order, begin, begin + static_cast<int64_t>(std::min<uint64_t>(wanted.count, kFar)), wanted.name);
  }

 private:
  // Sends the ranks [begin, end) with at least one more field on each side, which proves that nothing lies between.
  void read(Order order, int64_t begin, int64_t end, std::string_view wanted_name = {}) {
    const ElementSums& sums = value_.fields->tree(order).root.link.sums;
    if (sums.count == 0) return;
    const auto margin = static_cast<int64_t>(
        std::clamp<uint64_t>(margin_bytes_ / (sums.bytes / sums.count), 1, is_narrow_ ? 1 : sums.count));
    const auto rank = [&](int64_t any) {
      return static_cast<size_t>(std::clamp<int64_t>(any, 0, static_cast<int64_t>(sums.count)));
    };
    send(order, {rank(begin - margin), rank(end + margin)},
         [&](int64_t at, std::string_view name) { return (at >= begin && at < end) || name == wanted_name; });
  }

  void send(Order order, RankSpan ranks, const auto& is_wanted) {
    Writer fields(excerpt_.windows.emplace_back(Window{order, ranks.begin}).fields);
    auto next = static_cast<int64_t>(ranks.begin);
    value_.pager->visit(value_, order, ranks, Viewed::kInPassing, [&](FieldTree::Item item) {
      const auto [name, value] = item.field->view();
      const bool withholds =
          !is_wanted(next++, name) && is_brief_ && order == Order::kByName && value.size() > margin_bytes_;
      fields.blob(name);
      if (withholds)
        fields.u32(Window::kWithheld);
      else
        fields.blob(value);
      const uint64_t bytes = item.field->bytes() - (withholds ? value.size() : 0);
      bytes_left_ -= static_cast<int64_t>(bytes);
      store_.meter.spend(kWorkOfVisit + work_of_reading(bytes));
      store_.meter.check();
      return bytes_left_ >= 0;
    });
  }

  Store& store_;
  const LargeValue value_;
  const uint64_t margin_bytes_;
  const bool is_brief_;
  const bool is_narrow_;
  int64_t& bytes_left_;
  Excerpt& excerpt_;
};

}  // namespace

Excerpt read_excerpt(Store& store, const WantedPart& wanted, ExcerptForm form, int64_t& bytes_left) {
  using Extent = WantedPart::Extent;
  const std::string& key = wanted.key;
  store.database = wanted.database;
  // Margins grow for a unit that walks through a value, which says nothing about its further keys.
  if (wanted.extent == Extent::kFirst)
    form.margin_bytes = std::min<uint64_t>(form.margin_bytes, store.tuning->page_bytes / 4);
  const Lock* lock = store.commits.locks.find(key);
  CHECK(lock != nullptr);
  Excerpt excerpt{.lock_id = lock->lock_id,
                  .has_changed = !wanted.token.empty() && has_changed_since(store, key, wanted.token)};
  const std::optional<Head> head = store.head(key);
  if (!head) return excerpt;
  excerpt.exists = true;
  excerpt.kind = head->kind;
  excerpt.expire_at_ms = head->expire_at_ms;
  // Many commands replace or delete a string without reading it.
  if (is_whole_string(head->kind) && head->size > kMarginsOfLongValue * form.margin_bytes &&
      wanted.extent != Extent::kString) {
    excerpt.withheld_size = head->size;
    return excerpt;
  }
  const std::optional<StringValue> value = store.string(key);
  if (!value) return excerpt;  // after a miss
  excerpt.bytes = value->bytes;
  bytes_left -= std::ssize(excerpt.bytes);
  if (!is_large(head->kind)) return excerpt;
  const LargeValue large = store.collection(key, type_of(head->kind)).value_or(CollectionView()).large();
  if (large.fields == nullptr) return excerpt;  // after a miss
  // The neighbours of a member are of no use, because its hash gives it its place. Only a unit that keeps missing gets
  // them.
  form.is_narrow = wanted.extent == Extent::kWindow && wanted.count == 0 && wanted.order == Order::kByName &&
                   !wanted.name.empty() && !is_sorted_by_name(type_of(head->kind)) &&
                   form.margin_bytes <= 2 * store.tuning->page_bytes;
  WindowReader windows(store, large, form, bytes_left, excerpt);
  if (wanted.extent == Extent::kWindow)
    windows.read_wanted(wanted);
  else
    windows.read_first();
  return excerpt;
}

}  // namespace mneme::kv
