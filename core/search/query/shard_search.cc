#include "core/search/query/shard_search.h"

#include <fmt/format.h>

#include <ranges>

#include "core/kv/commands/replying.h"
#include "core/kv/commands/score.h"
#include "core/search/query/matching.h"

namespace mneme::search {

namespace {

namespace json = kv::json;

struct Ranked {
  std::string rank;
  Id id = 0;
};

// A rank is memory that sorts. Keys that lack the attribute come last in both directions.
constexpr std::string_view kLastRank = "\x01";

std::string rank_of_number(double number, bool is_descending) {
  return std::string(1, '\0').append(kv::encode_score(is_descending ? -number : number));
}

std::string rank_of_text(std::string_view text, bool is_descending) {
  if (text.empty()) return std::string(kLastRank);
  std::string rank = std::string(1, '\0').append(text);
  if (!is_descending) return rank;
  for (char& byte : std::span(rank).subspan(1)) byte = static_cast<char>(~byte);
  return rank + "\xff\xff";  // a text comes after those that begin with it
}

class ShardSearch {
 public:
  ShardSearch(const Query& query, const IndexAt& at)
      : query_(query), index_(at.index), snapshot_(at.snapshot), scorer_(query.condition, at.index, at.view, pace_) {}

  Result<Results> run(const Ids& matches) {
    Results results{.total = matches.size(),
                    .offset = query_.offset,
                    .count = query_.count,
                    .shows_scores = query_.shows_scores,
                    .shows_content = query_.shows_content()};
    std::vector<Ranked> best;
    if (query_.nearest) {
      results.nearest = query_.nearest->count;
      best = first_by_rank(matches, results.nearest, [this](Id id) { return rank_of_number(distance_of(id), false); });
    } else if (query_.count > 0) {
      best = first_of(matches, query_.offset + query_.count);
      // Only if this is the only shard does it know which hits the offset skips.
      if (snapshot_.ownership.slots.size() == kSlots)
        best.erase(best.begin(),
                   best.begin() + static_cast<ptrdiff_t>(std::min(std::exchange(results.offset, 0), best.size())));
    }
    size_t bytes = 0;
    for (Ranked& ranked : best) {
      Hit& hit = results.hits.emplace_back(index_.key_of(ranked.id));
      hit.rank = query_.nearest ? rank_of(ranked.id) : std::move(ranked.rank);
      if (query_.nearest) hit.nearness = std::move(ranked.rank);
      if (query_.shows_scores) hit.score = scorer_.score_of(ranked.id);
      if (query_.shows_content()) TRY(read_content(ranked.id, hit));
      bytes += sizeof hit + hit.key.size() + hit.rank.size();
      for (const std::string& word : hit.fields) bytes += sizeof(std::string) + word.size();
      if (bytes > snapshot_.tuning->reply_bytes) return kv::rejected(kv::kReplyTooLong);
      pace_.spend(Footprint::kEffortOfEntry);
    }
    return results;
  }

 private:
  double distance_of(Id id) const {
    const Vectors& vectors = *index_.vectors(query_.nearest->attribute);
    pace_.spend(vectors.metric.options().dimensions / 4);
    return vectors.distance(id, query_.nearest->vector);
  }

  std::string rank_of(Id id) {
    if (query_.nearest && (query_.sorted_by.empty() || query_.sorted_by == query_.nearest->name))
      return rank_of_number(distance_of(id), query_.is_descending);
    if (!sorted_by_) return rank_of_number(scorer_.score_of(id), /*is_descending=*/true);
    if (const Numbers* numbers = index_.numbers(*sorted_by_)) {
      const std::span values = numbers->values_of(id);
      return values.empty() ? std::string(kLastRank) : rank_of_number(values[0], query_.is_descending);
    }
    const kv::indexes::Attribute& attribute = index_.schema.attributes[*sorted_by_];
    if (attribute.is_sortable) return rank_of_text(index_.sorting_text_of(id, *sorted_by_), query_.is_descending);
    StoredKey key(snapshot_, index_.key_of(id));
    const std::optional<Extraction> found = extract(key, index_.schema);
    pace_.spend(snapshot_.tuning->block_bytes);
    const bool has_it = found && !found->is_flawed && !found->values[*sorted_by_].empty();
    return rank_of_text(has_it ? sorting_text(found->values[*sorted_by_][0], attribute) : "", query_.is_descending);
  }

  std::vector<Ranked> first_of(const Ids& matches, size_t count) {
    if (sorted_by_ || !scorer_.is_constant())
      return first_by_rank(matches, count, [this](Id id) { return rank_of(id); });
    if (std::optional<std::vector<Ranked>> first = first_by_key(matches, count)) return std::move(*first);
    return first_by_rank(matches, count, [of_any_id = rank_of(0)](Id) { return of_any_id; });
  }

  // If many keys match, the first ones are soon found among all keys. Nothing: that would take too long.
  std::optional<std::vector<Ranked>> first_by_key(const Ids& matches, size_t count) {
    constexpr size_t kMostSteps = 32'768;  // without a pause
    size_t steps = std::min(matches.size(), kMostSteps);
    if (count * index_.keys().size() > steps * matches.size()) return std::nullopt;
    std::vector<Ranked> first;
    for (auto next = index_.keys().begin(); steps > 0 && first.size() < count; ++next, --steps)
      if (matches.contains(next->second)) first.push_back({rank_of(next->second), next->second});
    return first.size() == count ? std::optional(std::move(first)) : std::nullopt;
  }

  std::vector<Ranked> first_by_rank(const Ids& matches, size_t count, const auto& rank_of) {
    const auto is_before = [this](const Ranked& a, const Ranked& b) {
      const int order = a.rank.compare(b.rank);
      return order != 0 ? order < 0 : index_.key_of(a.id) < index_.key_of(b.id);
    };
    std::vector<Ranked> heap;  // the last one is on top
    const std::vector<Id> ids = count > 0 ? matches.list() : std::vector<Id>();
    for (size_t at = 0; at < ids.size(); ++at) {
      // Keys lie all over the memory, and decide between equal ranks.
      constexpr size_t kFetched = 32;
      if (at % kFetched == 0)
        for (const Id id : std::span(ids).subspan(at) | std::views::take(kFetched))
          __builtin_prefetch(&index_.key_of(id));
      Ranked next{rank_of(ids[at]), ids[at]};
      pace_.spend(0);
      if (heap.size() == count && !is_before(next, heap.front())) continue;
      if (heap.size() == count) {
        std::ranges::pop_heap(heap, is_before);
        heap.pop_back();
      }
      heap.push_back(std::move(next));
      std::ranges::push_heap(heap, is_before);
    }
    for (auto end = heap.end(); end != heap.begin(); pace_.spend(Footprint::kEffortOfEntry))
      std::pop_heap(heap.begin(), end--, is_before);
    return heap;
  }

  static void add_field(Hit& hit, std::string_view name, std::string_view value) {
    hit.fields.emplace_back(name);
    hit.fields.emplace_back(value);
  }

  Result<void> read_content(Id id, Hit& hit) {
    std::optional<StoredKey> key;
    const auto stored = [&]() -> StoredKey& { return key ? *key : key.emplace(snapshot_, hit.key); };
    const auto add_distance = [&](std::string_view name) {
      add_field(hit, name, fmt::format("{:.12g}", distance_of(id)));
    };
    for (const Returned& wanted : query_.returned ? std::span(*query_.returned) : std::span<const Returned>()) {
      if (query_.nearest && wanted.source == query_.nearest->name)
        add_distance(wanted.name);
      else
        TRY(add_value(stored(), wanted, hit));
    }
    if (!query_.returned && query_.nearest) add_distance(query_.nearest->name);
    if (!query_.returned && index_.schema.is_on_documents) {
      if (sorted_by_) TRY(add_value(stored(), {query_.sorted_by, query_.sorted_by}, hit));
      TRY(add_value(stored(), {"$", "$"}, hit));
    } else if (!query_.returned && stored().is(kv::Type::kHash)) {
      size_t bytes = 0;
      stored().visit_fields([&](kv::FieldView field) {
        if (bytes <= snapshot_.tuning->reply_bytes) add_field(hit, field.name, field.value);
        bytes += field.name.size() + field.value.size();
      });
    }
    if (key && key->due_ms() != 0 && key->due_ms() <= snapshot_.now_ms) snapshot_.expiry_due = true;
    return {};
  }

  Result<void> add_value(StoredKey& key, const Returned& wanted, Hit& hit) const {
    const kv::indexes::Schema& schema = index_.schema;
    const std::optional<size_t> attribute = schema.find(wanted.source);
    if (key.is(kv::Type::kHash))
      if (const auto value = key.field(attribute ? schema.attributes[*attribute].source : wanted.source))
        add_field(hit, wanted.name, *value);
    if (!key.is(kv::Type::kDocument) || (!attribute && !wanted.source.starts_with('$'))) return {};
    const json::Path own = attribute ? json::Path() : TRY(json::parse_path(wanted.source));
    const bool is_read = key.read_document([&](const json::Document& document) {
      const json::Matches matches = json::select(attribute ? schema.attributes[*attribute].path : own, document);
      const json::Text value = matches.empty() ? "null" : matches[0].value;
      const json::Form form = wanted.source == "$" ? json::Form::kObject : json::form_of(value);
      if (form == json::Form::kNull) return;
      add_field(hit, wanted.name,
                form == json::Form::kString    ? json::unquoted(value)
                : form == json::Form::kBoolean ? (value == "true" ? "1" : "0")
                                               : document.printed(value));
    });
    if (is_read) return {};
    return kv::rejected(fmt::format("ERR the path {} takes too much work", kv::quoted_word(wanted.source)));
  }

  const Query& query_;
  Index& index_;
  kv::Listing& snapshot_;
  storage::Pace& pace_ = snapshot_.pace;
  const Scorer scorer_;
  const std::optional<size_t> sorted_by_ =
      query_.sorted_by.empty() ? std::nullopt : index_.schema.find(query_.sorted_by);
};

}  // namespace

Result<Results> rank_and_read(const Query& query, const IndexAt& at, const Ids& matches) {
  return ShardSearch(query, at).run(matches);
}

}  // namespace mneme::search
