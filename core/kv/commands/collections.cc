#include "core/kv/commands/collections.h"

#include <algorithm>
#include <bit>
#include <map>

#include "core/base/hash.h"
#include "core/kv/costs/work.h"
#include "core/kv/rows/metered_glob.h"
#include "core/kv/rows/scan_options.h"
#include "core/kv/stored/totals.h"

namespace mneme::kv {

using namespace protocol;

namespace {
constexpr size_t kLeastFieldBytes = 6;  // The shortest field in a reply.

// Visits the fields from a rank on, and then those before it. For a hash in which some ranks have expired fields.
void visit_ring(const CollectionView& view, size_t rank, const CollectionView::Visitor& visitor) {
  bool goes_on = true;
  for (const auto& [begin, end] : {std::pair(rank, SIZE_MAX), std::pair(size_t{0}, rank)})
    if (goes_on)
      view.visit_ranks(begin, end, Direction::kForward, Viewed::kUntilWritten,
                       [&](FieldView field) { return goes_on = visitor(field); });
}
}  // namespace

bool may_grow(const Store& store, const CollectionView& view, std::string& out) {
  if (!is_full(store, view)) return true;
  put_error(out, fmt::format("OOM the {} has {} bytes; a collection must fit into {} bytes, a quarter of maxmemory",
                             type_name(packed_kind(view.type())), view.bytes, store.collection_limit));
  return false;
}

// In a flat collection, a name is part of a key of the sorted files, and such keys stand in indexes and manifests.
bool is_short_name(std::string_view name, std::string& out) {
  if (name.size() <= limits::kMaxKeyBytes) return true;
  put_error(out, "ERR field name exceeds maximum allowed size of 65535 bytes");
  return false;
}

bool exceeds_reply(const Store& store, const CollectionView& view) {
  return store.rules->unit_budgets && view.bytes > store.max_reply_bytes() && view.size() == view.ranks() &&
         view.bytes > store.max_reply_bytes() + view.size() * (bytes_of_element(0) - kLeastFieldBytes);
}

void count_fields_of(Type type, Args args, Reading& reading, std::string& out) {
  const std::optional<StringValue> value = reading.string(args[1]);
  if (!value) return put_integer(out, 0);
  if (type_of(value->kind) != type) return put_error(out, kWrongType);
  if (is_timed(value->kind) &&
      (!is_large(value->kind) || reading.store.clock.true_time(value->due_ms()) <= reading.now_ms))
    return put_integer(out, static_cast<int64_t>(reading.collection(args[1], type).value_or(CollectionView()).size()));
  const uint64_t count = is_large(value->kind) ? CollectionHead::decode(value->bytes).sums.count
                                               : CollectionView(type, value->bytes).size();
  put_integer(out, static_cast<int64_t>(count));
}

size_t values_of_count(Args args, size_t otherwise) {
  if (!equals_ignoring_case(args[args.size() - 2], "count")) return otherwise;
  return static_cast<size_t>(parse_integer(args.back()).value_or(-1));
}

// Uses Floyd's algorithm. The drawn ranks are kept in a sparse bitmap of 64-bit words.
std::vector<size_t> distinct_ranks(size_t count, size_t size, uint64_t pick, Meter& meter) {
  meter.borrow(count * kBytesOfMember);
  std::map<size_t, uint64_t> words;
  const auto add = [&](size_t rank) {
    const uint64_t bit = uint64_t{1} << rank % 64;
    uint64_t& word = words[rank / 64];
    return (std::exchange(word, word | bit) & bit) == 0;
  };
  for (size_t bound = size - count; bound < size; ++bound) {
    meter.spend_unpriced(kWorkOfDrawnRank);
    meter.check();
    if (!add(mix(pick + bound) % (bound + 1))) add(bound);
  }
  std::vector<size_t> ranks;
  ranks.reserve(count);
  for (auto [place, word] : words)
    for (; word != 0; word &= word - 1) ranks.push_back(64 * place + static_cast<size_t>(std::countr_zero(word)));
  return ranks;
}

void random_fields(Args args, Reading& reading, std::string& out, const FieldForm& form) {
  if (form.put_value == nullptr && args.size() > 3) return put_error(out, kSyntaxError);
  const bool with_values = args.size() == 4;
  const std::optional<int64_t> count = args.size() > 2 ? parse_integer(args[2]) : 1;
  if (!count) return put_error(out, kNotAnInteger);
  if (*count == INT64_MIN)
    return put_error(out, "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807");
  if (args.size() > 4 || (with_values && !equals_ignoring_case(args[3], form.option)))
    return put_error(out, kSyntaxError);
  if (with_values && std::abs(*count) > INT64_MAX / 2) return put_error(out, "ERR value is out of range");
  const auto view = collection_of(reading, args[1], form.type, out);
  if (!view) return;
  const size_t size = view->size();
  const bool has_expired = view->is_timed() && size < view->ranks();
  const auto draw = [&](uint64_t pick) {
    if (!has_expired) return view->nth(mix(pick) % size);
    FieldView drawn;
    visit_ring(*view, mix(pick) % view->ranks(), [&](FieldView field) {
      drawn = field;
      return false;
    });
    return drawn;
  };
  if (args.size() == 2) return size == 0 ? put_null(out) : put_bulk(out, draw(reading.pick).name);

  const auto wanted = static_cast<size_t>(std::abs(*count));
  const size_t returned = *count < 0 && size > 0 ? wanted : std::min(wanted, size);
  if (returned > reading.store.max_reply_bytes() / kLeastFieldBytes) return put_error(out, kReplyTooLong);
  const ReplyBound bound(reading, out);
  (with_values ? put_pairs : put_array)(out, returned);
  auto put = [&](FieldView field) {
    put_bulk(out, field.name);
    if (with_values) form.put_value(out, field.value);
    return bound.holds(out);
  };
  if (*count < 0) {
    for (size_t i = 0; i < returned && put(draw(reading.pick + i));) ++i;
  } else if (returned == size) {
    view->visit(0, put);
  } else if (has_expired) {
    size_t left = returned;
    visit_ring(*view, mix(reading.pick) % view->ranks(), [&](FieldView field) { return left-- > 0 && put(field); });
  } else {
    for (const size_t rank : distinct_ranks(returned, size, reading.pick, reading.store.meter))
      if (!put(view->nth(rank))) break;
  }
  too_long(out, bound);
}

void scan_fields(Args args, Reading& reading, std::string& out, const FieldForm& form) {
  const std::optional<uint64_t> cursor = parse_cursor(args[2]);
  if (!cursor) return put_error(out, "ERR invalid cursor");
  const auto view = collection_of(reading, args[1], form.type, out);
  if (!view) return;
  ScanOptions options;
  if (form.put_value != nullptr && reading.store.rules->unit_budgets)
    options.names_option = form.type == Type::kHash ? "novalues" : "noscores";
  if (view->ranks() > 0) {  // Redis does not look at the options for a missing key
    if (const auto wrong = parse_scan_options(args.subspan(3), options)) return put_error(out, *wrong);
    if (options.type) return put_error(out, kSyntaxError);
  }
  GlobBudget glob = glob_budget(*reading.store.tuning);
  const bool has_values = form.put_value != nullptr && !options.has_only_names;
  std::string fields;
  size_t count = 0;
  size_t left = std::min(static_cast<size_t>(options.count), reading.store.tuning->scan_items);
  const bool pays_at_once = reading.store.rules->full_charges;
  const uint64_t next = view->visit(*cursor, [&](FieldView field) {
    if (pays_at_once ? metered_glob_matches(options.pattern, field.name, glob, reading.store.meter)
                     : glob_matches(options.pattern, field.name, &glob)) {
      put_bulk(fields, field.name);
      if (has_values) form.put_value(fields, field.value);
      count += has_values ? 2 : 1;
    }
    left -= left > 0 ? 1 : 0;
    return left > 0 && fields.size() <= reading.store.tuning->scan_bytes;
  });
  if (!pays_at_once) reading.store.meter.spend(kWorkOfGlobStep * glob.steps);
  if (glob.is_spent()) return put_error(out, kPatternTooSlow);
  put_array(out, 2);
  put_bulk(out, std::to_string(next));
  put_array(out, count);
  reading.store.meter.report_reply(std::min(fields.capacity() + fields.size(), 2 * reading.store.max_reply_bytes()));
  out += fields;
}

}  // namespace mneme::kv
