#include "core/search/query/ranking.h"

#include <ranges>

#include "core/kv/commands/score.h"
#include "core/search/query/results.h"

namespace mneme::search {

namespace {

// Keys that lack the attribute come last in both directions.
constexpr std::string_view kLastRank = "\x01";

std::string rank_of_number(double number, bool is_descending) {
  return std::string(1, '\0').append(kv::encode_score(is_descending ? -number : number));
}

std::string rank_of_text(std::string_view text, bool is_descending) {
  if (text.empty()) return std::string(kLastRank);
  std::string rank;
  rank.reserve(text.size() + 3);
  rank.append(1, '\0').append(text);
  if (!is_descending) return rank;
  for (char& byte : std::span(rank).subspan(1)) byte = static_cast<char>(~byte);
  rank += "\xff\xff";  // In descending order, a text comes after the longer ones that begin with it.
  return rank;
}

// A list that grows by doubling has room for up to twice its elements.
size_t memory_of(const Ranking::Ranked& hit) { return 2 * sizeof hit + heap_bytes_of(hit.order.size()); }

}  // namespace

double distance_of(Id id, const Query& query, const IndexAt& at) {
  return at.index.vectors(query.nearest->attribute)->distance(id, query.nearest->vector, at.source.snapshot.pace);
}

bool Ranking::needs_statistics(const Query& query, const kv::indexes::Schema& schema) {
  return query.count > 0 && (query.shows_scores || query.sorted_by.empty()) &&
         search::needs_statistics(query.condition, schema);
}

Ranking::Ranking(const Query& query, const IndexAt& at, const ScoreStatistics& statistics)
    : query_(query),
      at_(at),
      held_(at.source.memory, statistics.empty() ? 0 : query.bytes),  // for the scorer
      scorer_(query.condition, at.index, statistics, pace_, [this](size_t bytes) { held_.grow(bytes); }) {}

std::string Ranking::rank_of(Id id) {
  // As in Redis, the score of their condition orders the nearest keys.
  if (query_.nearest && query_.sorted_by.empty() && !scorer_.is_constant())
    return rank_of_number(scorer_.score_of(id), /*is_descending=*/true) +
           rank_of_number(distance_of(id, query_, at_), false);
  if (query_.nearest && (query_.sorted_by.empty() || query_.sorted_by == query_.nearest->name))
    return rank_of_number(distance_of(id, query_, at_), query_.is_descending);
  if (!sorted_by_) return rank_of_number(scorer_.score_of(id), /*is_descending=*/true);
  if (const Numbers* numbers = index_.numbers(*sorted_by_)) {
    const std::span values = numbers->values_of(id);
    return values.empty() ? std::string(kLastRank) : rank_of_number(values[0], query_.is_descending);
  }
  const kv::indexes::Attribute& attribute = index_.schema.attributes[*sorted_by_];
  if (attribute.is_sortable) return rank_of_text(index_.sorting_text_of(id, *sorted_by_), query_.is_descending);
  pace_.spend(at_.source.snapshot.tuning->block_bytes);
  std::string rank(kLastRank);
  StoredKey key(at_.source, index_.key_of(id));
  if (!key.is(kv::Type::kHash) && !key.is(kv::Type::kDocument)) return rank;  // a file could not be read
  visit_values(key, attribute, [&](std::string_view first) {
    rank = rank_of_text(sorting_text(first, attribute), query_.is_descending);
    return false;
  });
  return rank;
}

size_t Ranking::bytes_of(const Ranked& hit) const {
  return ResultsWriter::kBytesOfHit + hit.order.size() + index_.key_of(hit.id).size();
}

// Returns the `count` matches with the lowest keys by walking all keys in order, which is fast if many keys match.
// Returns nullopt if that would take too long.
std::optional<Ids> Ranking::first_by_key(const Ids& matches, size_t count) {
  constexpr size_t kMaxSteps = 32'768;  // without a pause
  size_t steps = std::min(matches.size(), kMaxSteps);
  if (count >= matches.size() || count * index_.keys().size() > steps * matches.size()) return std::nullopt;
  Ids first;
  for (auto next = index_.keys().begin(); steps > 0 && count > 0; ++next, --steps) {
    if (!matches.contains(next->second)) continue;
    first.add(next->second);
    --count;
  }
  return count == 0 ? std::optional(std::move(first)) : std::nullopt;
}

// For queries whose shortest matches score best: returns a subset of the matches that includes the wanted ones. Returns
// nullopt if ranking all matches is faster.
std::optional<Ids> Ranking::first_by_length(const Ids& matches, const Wanted& wanted) {
  constexpr size_t kMatchesForStep = 16;
  constexpr size_t kIdsForByte = 4;
  const std::map<uint64_t, Ids>& by_length = index_.ids_by_length();
  size_t steps = matches.size() / kMatchesForStep;
  Ids first;
  auto next = by_length.begin();
  for (size_t missing = wanted.count; missing > 0 && next != by_length.end();) {
    const double score = scorer_.score_of_length(next->first);
    Ids tied;
    while (next != by_length.end() && scorer_.score_of_length(next->first) == score) {
      if (steps-- == 0) return std::nullopt;
      const uint64_t length = next->first;
      tied |= next->second & matches;
      pace_.spend(Footprint::kEffortOfEntry + next->second.size() / kIdsForByte);
      next = by_length.upper_bound(length);
    }
    if (const std::string rank = rank_of_number(score, true); wanted.after && rank <= wanted.after->first) {
      if (rank == wanted.after->first) first |= tied;
      continue;
    }
    const std::optional<Ids> by_key = first_by_key(tied, missing);
    first |= by_key ? *by_key : tied;
    missing -= std::min(missing, tied.size());
  }
  return first;
}

Ranking::Best Ranking::first_by(const auto& order_of, const Ids& matches, const Wanted& wanted) {
  const auto place_of = [this](const Ranked& hit) {
    return std::pair<std::string_view, std::string_view>(hit.order, index_.key_of(hit.id));
  };
  const auto is_before = [this](const Ranked& a, const Ranked& b) {
    const int order = a.order.compare(b.order);
    return order != 0 ? order < 0 : index_.key_of(a.id) < index_.key_of(b.id);
  };
  Best best;
  std::vector<Ranked>& heap = best.hits;  // The worst hit is on top.
  size_t bytes = 0;
  std::optional<Ranked> first_dropped;  // a later hit must not take its place, even if it is shorter
  const WorkingMemory::Block of_ids(at_.source.memory, matches.size() * sizeof(Id));
  const std::vector<Id> ids = matches.list();
  for (size_t at = 0; at < ids.size(); ++at) {
    // Keys break ties between equal ranks and are scattered in memory, so they are prefetched.
    constexpr size_t kFetched = 32;
    if (at % kFetched == 0)
      for (const Id id : std::span(ids).subspan(at) | std::views::take(kFetched))
        __builtin_prefetch(&index_.key_of(id));
    Ranked next{order_of(ids[at]), ids[at]};
    pace_.spend(heap_bytes_of(next.order.size()));
    if (heap.size() == wanted.count && !is_before(next, heap.front())) continue;
    if (first_dropped && !is_before(next, *first_dropped)) continue;
    if (wanted.after && place_of(next) <= *wanted.after) continue;
    held_.grow(memory_of(next));
    bytes += bytes_of(next);
    heap.push_back(std::move(next));
    std::ranges::push_heap(heap, is_before);
    while (heap.size() > wanted.count || (bytes > wanted.max_bytes && heap.size() > 1)) {
      std::ranges::pop_heap(heap, is_before);
      bytes -= bytes_of(heap.back());
      if (first_dropped) held_.shrink(memory_of(*first_dropped));
      first_dropped = std::move(heap.back());
      heap.pop_back();
    }
  }
  best.is_cut = first_dropped && heap.size() < wanted.count;
  for (auto end = heap.end(); end != heap.begin(); pace_.spend(Footprint::kEffortOfEntry))
    std::pop_heap(heap.begin(), end--, is_before);
  return best;
}

Ranking::Best Ranking::best_of(const Ids& matches, const Wanted& wanted) {
  if (wanted.count == 0 || matches.is_empty()) return {};
  if (wanted.order == Order::kNearness)
    return first_by([this](Id id) { return rank_of_number(distance_of(id, query_, at_), false); }, matches, wanted);
  std::optional<Ids> first;
  if (!query_.nearest && !sorted_by_ && scorer_.needs_only_length()) {
    if (!scorer_.is_constant())
      first = first_by_length(matches, wanted);
    else if (!wanted.after)
      first = first_by_key(matches, wanted.count);
  }
  return first_by([this](Id id) { return rank_of(id); }, first ? *first : matches, wanted);
}

}  // namespace mneme::search
