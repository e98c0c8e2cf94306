#include "core/search/query/whole_search.h"

#include <algorithm>
#include <ranges>

#include "core/base/check.h"

namespace mneme::search {

namespace {

// The first attempt fails at any late transaction, because the included ones are not known yet.
constexpr size_t kAttemptsWithoutLocks = 4;

// The next hit of one shard.
struct NextHit {
  HitView hit;
  std::string_view order;
  size_t shard;

  bool operator>(const NextHit& other) const { return std::tie(order, hit.key) > std::tie(other.order, other.hit.key); }
};

}  // namespace

Result<WholeSearch::Parts> WholeSearch::ask(const Round& round, bool locks) {
  Parts parts;
  for (const std::string_view bytes : TRY(shards_.ask(options_.has_rounds ? &round : nullptr, locks)))
    parts.push_back(options_.has_rounds ? TRY(Part::decode(bytes))
                                        : Part{.kind = Part::Kind::kAllHits, .results = bytes});
  if (parts.empty()) return malformed_part();
  return parts;
}

Result<WholeSearch::Parts> WholeSearch::open() {
  // After an error, a delayed request of that round could still open a snapshot.
  std::vector<Snapshot> first = std::exchange(first_snapshots_, {});
  if (first.empty()) id_ = shards_.new_search_id();
  const bool locks = torn_attempts_ >= kAttemptsWithoutLocks;
  Parts parts = TRY(ask({.search = id_, .max_bytes = options_.bytes_of_part}, locks));
  snapshots_ = parts | std::views::transform(&Part::snapshot) | std::ranges::to<std::vector>();
  needs_check_ = !locks && parts.size() > 1;
  included_.reset();
  // What a shard had applied at its first snapshot was committed before this round, so all snapshots have it.
  const auto has_watched = [](const Part& part, const Snapshot& then) {
    return part.snapshot.layout == then.layout && part.watched_from <= then.entry;
  };
  if (std::ranges::equal(parts, first, has_watched)) {
    included_.emplace();
    for (const Part& part : parts) included_->insert_range(part.transactions);
    first_snapshots_ = std::move(first);
  } else {
    first_snapshots_ = snapshots_;
  }
  return parts;
}

bool WholeSearch::is_torn(const Parts& parts) const {
  const auto may_be_included = [this](uint64_t late) { return !included_ || included_->contains(late); };
  return std::ranges::any_of(parts,
                             [&](const Part& part) { return std::ranges::any_of(part.transactions, may_be_included); });
}

// Sends a later round. Returns nullopt if the attempt has failed.
Result<std::optional<WholeSearch::Parts>> WholeSearch::follow(const Round& round) {
  Parts parts = TRY(ask(round, /*locks=*/false));
  if (std::ranges::contains(parts, Part::Kind::kLost, &Part::kind) ||
      !std::ranges::equal(parts, snapshots_, {}, &Part::snapshot)) {
    first_snapshots_.clear();
    return std::nullopt;
  }
  was_torn_ = needs_check_ && is_torn(parts);
  needs_check_ = false;
  if (!was_torn_) return parts;
  ++torn_attempts_;
  return std::nullopt;
}

Result<void> WholeSearch::add_to_page(const HitView& hit) {
  page_bytes_ += sizeof(Hit) + hit.key.size() + hit.rank.size() + hit.fields.size();
  TRY(shards_.hold(page_bytes_));
  page.hits.push_back(
      {std::string(hit.key), {}, std::string(hit.rank), hit.score, hit.field_count, std::string(hit.fields)});
  return {};
}

// Takes hits in their order, as long as no shard can have a better one that it has not sent. Returns false if the page
// needs further hits.
Result<bool> WholeSearch::merge(const Parts& parts) {
  std::vector<ResultsReader> readers;
  readers.reserve(parts.size());
  uint64_t total = 0;
  for (const Part& part : parts) total += readers.emplace_back(part.results).head.total;
  ResultsHead& head = page.head = readers.front().head;
  head.total = std::min(total, head.nearest);
  // KNN needs all its nearest hits, because the reply may have them in another order.
  const uint64_t skipped = head.is_knn() ? 0 : head.offset;
  const uint64_t end = head.count == 0 ? 0 : head.is_knn() ? head.nearest : head.offset + head.count;

  std::vector<NextHit> heap;
  bool lacks_hits = false;
  const auto advance = [&](size_t shard) {
    const std::optional<HitView> hit = readers[shard].next();
    lacks_hits |= !hit && parts[shard].kind == Part::Kind::kSomeHits;
    if (!hit) return;
    heap.push_back({*hit, head.is_knn() ? hit->nearness : hit->rank, shard});
    std::ranges::push_heap(heap, std::greater());
  };
  for (size_t shard = 0; shard < parts.size(); ++shard) advance(shard);
  if (lacks_hits) return malformed_part();
  std::optional<NextHit> last;
  for (; !heap.empty() && !lacks_hits && ranking_.known_hits < end; ++ranking_.known_hits) {
    std::ranges::pop_heap(heap, std::greater());
    last = heap.back();
    heap.pop_back();
    if (ranking_.known_hits >= skipped) TRY(add_to_page(last->hit));
    advance(last->shard);
    pace_.spend(last->order.size() + last->hit.fields.size());
  }
  for (const ResultsReader& reader : readers) TRY(reader.check());
  if (!lacks_hits || ranking_.known_hits >= end) return true;
  CHECK(last.has_value());  // Only taking a hit can have set `lacks_hits`.
  ranking_.last_order = last->order;
  ranking_.last_key = last->hit.key;
  return false;
}

void WholeSearch::cut_nearest() {
  std::vector<Hit>& hits = page.hits;
  const auto is_before = [this](const Hit& a, const Hit& b) {
    pace_.spend(0);
    return std::tie(a.rank, a.key) < std::tie(b.rank, b.key);
  };
  if (!std::ranges::is_sorted(hits, is_before)) std::ranges::sort(hits, is_before);
  hits.erase(hits.begin(), hits.begin() + static_cast<ptrdiff_t>(std::min<uint64_t>(page.head.offset, hits.size())));
  hits.resize(std::min<uint64_t>(page.head.count, hits.size()));
}

// There is at least one kRead round even if the reply has no content, because it checks the snapshots and frees them.
Result<bool> WholeSearch::read_content() {
  std::span<Hit> rest = page.head.shows_content ? std::span(page.hits) : std::span<Hit>();
  do {
    Round round{.kind = Round::Kind::kRead, .search = id_};
    std::map<std::string_view, Hit*> unread;
    for (size_t bytes = 0; !rest.empty() && bytes < options_.bytes_of_keys; rest = rest.subspan(1)) {
      round.keys.emplace_back(rest.front().key);
      unread.emplace(rest.front().key, &rest.front());
      bytes += sizeof(std::string_view) + rest.front().key.size();
    }
    round.closes = rest.empty();
    round.is_checked = needs_check_;
    const std::optional<Parts> parts = TRY(follow(round));
    if (!parts) return false;
    for (const Part& part : *parts) {
      ResultsReader reader(part.results);
      while (const std::optional<HitView> content = reader.next()) {
        const auto wanted = unread.extract(content->key);
        if (!wanted) return malformed_part();
        page_bytes_ += content->fields.size();
        TRY(shards_.hold(page_bytes_));
        wanted.mapped()->field_count = content->field_count;
        wanted.mapped()->fields = content->fields;
        pace_.spend(content->fields.size());
      }
      TRY(reader.check());
    }
    if (!unread.empty()) return malformed_part();
  } while (!rest.empty());
  return true;
}

Result<bool> WholeSearch::attempt() {
  page = {};
  page_bytes_ = 0;
  was_torn_ = false;
  std::optional<Parts> parts = TRY(open());
  const auto has = [&](Part::Kind kind) { return std::ranges::contains(*parts, kind, &Part::kind); };
  if (has(Part::Kind::kLost) || (has(Part::Kind::kPage) && parts->size() > 1)) return false;
  const bool has_content = !options_.has_rounds || has(Part::Kind::kPage);

  ranking_ = {.kind = Round::Kind::kRank, .search = id_, .max_bytes = options_.bytes_of_part};
  for (const Part& part : *parts)
    for (const auto& [name, number] : part.statistics) {
      ranking_.statistics[name] += number;
      pace_.spend(name.size());
    }
  if (has(Part::Kind::kStatistics)) parts = TRY(follow(ranking_));
  while (parts && !TRY(merge(*parts))) parts = TRY(follow(ranking_));
  if (!parts) return false;
  if (page.head.is_knn()) cut_nearest();
  return has_content ? true : read_content();
}

Result<bool> WholeSearch::run() {
  // An attempt with locks is never torn.
  for (;;)
    if (const bool is_done = TRY(attempt()); !was_torn_) return is_done;
}

}  // namespace mneme::search
