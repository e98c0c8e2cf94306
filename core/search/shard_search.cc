#include "core/search/shard_search.h"

#include "core/kv/acl/permissions.h"
#include "core/kv/commands/replying.h"
#include "core/search/query/matching.h"

namespace mneme::search {

namespace {

// The ids of all versions of the keys.
Ids named_in(kv::Args keys, const Index& index, storage::Pace& pace) {
  Ids ids;
  for (const std::string_view key : keys) {
    for (auto [next, end] = index.keys().equal_range(key); next != end; ++next) ids.add(next->second);
    pace.spend(Footprint::kEffortOfEntry);
  }
  return ids;
}

// The memory that parse_search() usually takes at its peak. The parser's bound on a query's tree also bounds that
// memory.
size_t bytes_of_parsing(kv::Args words) {
  constexpr size_t kBytesOfQueryByte = 160;
  constexpr size_t kBytesOfOptionWord = 96;
  constexpr size_t kMaxBytesOfText = 40 * limits::kMiB;
  return std::min(kBytesOfQueryByte * words[0].size(), kMaxBytesOfText) + kBytesOfOptionWord * words.size();
}

}  // namespace

Result<Ids> permitted(Ids ids, std::string_view permissions, const Index& index, storage::Pace& pace) {
  if (permissions.empty()) return ids;
  const acl::Permissions rules = TRY(acl::Permissions::parse(permissions));
  for (const Id id : ids.list()) {
    if (!rules.allows_reading(index.key_of(id), 0)) ids.remove(id);
    pace.spend(permissions.size());
  }
  return ids;
}

Result<void> ShardSearch::parse(kv::Args words, std::string_view permissions) {
  permissions_ = permissions;
  const size_t expected = bytes_of_parsing(words);
  held_.grow(expected);
  query_ = TRY(parse_search(words, at_.index.schema, at_.index.language));
  const size_t bytes = query_.bytes;
  if (bytes <= expected) {
    held_.shrink(expected - bytes);
  } else if (!held_.try_grow(bytes - expected)) {
    // The tree can be larger than expected: a word may list many fields, or repeat a parameter. Many searches may be
    // waiting for memory, so this one frees its tree while it waits.
    query_ = {};
    held_.grow(bytes - expected);
    query_ = TRY(parse_search(words, at_.index.schema, at_.index.language));
  }
  pace_.spend(std::max(bytes, expected));
  writer_.results.head = {.nearest = query_.nearest ? query_.nearest->count : ResultsHead::kAll,
                          .offset = query_.offset,
                          .count = query_.count,
                          .shows_scores = query_.shows_scores,
                          .shows_content = query_.shows_content()};
  return {};
}

ScoreStatistics ShardSearch::own_statistics() {
  if (!Ranking::needs_statistics(query_, at_.index.schema)) return {};
  constexpr size_t kBytesOfStatistic = 96;
  const WorkingMemory::Block while_counting(at_.source.memory, query_.bytes);
  ScoreStatistics statistics = score_statistics(query_.condition, at_.index, at_.view, pace_);
  size_t bytes = 0;
  for (const auto& [name, number] : statistics) bytes += kBytesOfStatistic + 2 * name.size();
  held_.grow(bytes);
  return statistics;
}

// Returns the ids that match. With KNN, returns the candidates for the nearest ones.
Result<Ids> ShardSearch::matches() {
  // For one list of the ids, or for the bitmaps of a few levels of conditions.
  const WorkingMemory::Block of_ids(at_.source.memory, at_.view.ids->size() * sizeof(Id));
  Ids found = matches_of(query_.condition, at_.index, *at_.view.ids, pace_);
  if (query_.keys) found = found & named_in(*query_.keys, at_.index, pace_);
  found = TRY(permitted(std::move(found), permissions_, at_.index, pace_));
  if (!query_.nearest) return found;
  return candidates_(*query_.nearest, found);
}

Result<Ranking::Best> ShardSearch::rank(Ranking& ranking, const Round& round) {
  const Ids all = TRY(matches());
  writer_.results.head.total = all.size();
  const uint64_t end = query_.count == 0 ? 0 : query_.nearest ? query_.nearest->count : query_.offset + query_.count;
  Ranking::Wanted wanted{.order = query_.nearest ? Ranking::Order::kNearness : Ranking::Order::kRank,
                         .count = end - std::min(round.known_hits, end),
                         .max_bytes = round.max_bytes};
  if (round.known_hits > 0) wanted.after.emplace(round.last_order, round.last_key);
  return ranking.best_of(all, wanted);
}

Result<void> ShardSearch::write_hits(Ranking& ranking, std::span<const Ranking::Ranked> hits, bool with_content) {
  for (const Ranking::Ranked& hit : hits) {
    const double score = query_.shows_scores ? ranking.score_of(hit.id) : 0;
    TRY(query_.nearest ? writer_.add_hit(hit.id, hit.order, ranking.rank_of(hit.id), score)
                       : writer_.add_hit(hit.id, {}, hit.order, score));
    if (with_content && query_.shows_content()) TRY(writer_.add_content(hit.id));
  }
  return {};
}

// Only for a shard that has all slots, because no other shard knows which hits the offset skips.
Result<void> ShardSearch::write_page(Ranking& ranking, Ranking::Best best) {
  ResultsHead& head = writer_.results.head;
  const bool is_by_distance = query_.sorted_by.empty()
                                  ? !Ranking::needs_statistics(query_, at_.index.schema)
                                  : query_.nearest && query_.sorted_by == query_.nearest->name && !query_.is_descending;
  if (query_.nearest && !is_by_distance) {
    Ids nearest;
    for (const Ranking::Ranked& hit : best.hits) nearest.add(hit.id);
    best = ranking.best_of(
        nearest, {.count = query_.offset + query_.count, .max_bytes = at_.source.snapshot.tuning->reply_bytes});
    if (best.is_cut) return kv::rejected(kv::kReplyTooLong);
  }
  std::span page = std::span(best.hits).subspan(std::min(query_.offset, best.hits.size()));
  page = page.first(std::min(query_.count, page.size()));
  head.total = std::min(head.total, head.nearest);
  head.nearest = ResultsHead::kAll;
  head.offset = 0;
  for (const Ranking::Ranked& hit : page) {
    TRY(writer_.add_hit(hit.id, {}, hit.order, query_.shows_scores ? ranking.score_of(hit.id) : 0));
    if (query_.shows_content()) TRY(writer_.add_content(hit.id));
  }
  return {};
}

Result<void> ShardSearch::read(std::span<const std::string_view> keys) {
  for (const Id id : (named_in(keys, at_.index, pace_) & *at_.view.ids).list()) {
    TRY(writer_.add_hit(id, {}, {}, 0));
    TRY(writer_.add_content(id));
  }
  return {};
}

Result<Part> ShardSearch::answer(const Round& round) {
  if (round.kind == Round::Kind::kRead) {
    TRY(read(round.keys));
    return Part{Part::Kind::kAllHits};
  }
  Part part;
  const bool opens = round.kind == Round::Kind::kOpen;
  if (opens) part.statistics = own_statistics();
  if (opens && !is_only_shard() && Ranking::needs_statistics(query_, at_.index.schema)) {
    part.kind = Part::Kind::kStatistics;
    return part;
  }
  Ranking ranking(query_, at_, opens ? part.statistics : round.statistics);
  Ranking::Best best = TRY(rank(ranking, round));
  if (opens && is_only_shard() && !best.is_cut) {
    TRY(write_page(ranking, std::move(best)));
    return Part{Part::Kind::kPage};
  }
  TRY(write_hits(ranking, best.hits, /*with_content=*/false));
  part.kind = best.is_cut ? Part::Kind::kSomeHits : Part::Kind::kAllHits;
  return part;
}

Result<void> ShardSearch::answer_without_rounds() {
  Ranking ranking(query_, at_, own_statistics());
  Ranking::Best best = TRY(rank(ranking, {.max_bytes = at_.source.snapshot.tuning->reply_bytes}));
  if (best.is_cut) return kv::rejected(kv::kReplyTooLong);
  return is_only_shard() ? write_page(ranking, std::move(best)) : write_hits(ranking, best.hits, /*with_content=*/true);
}

}  // namespace mneme::search
