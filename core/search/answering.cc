#include "core/search/answering.h"

#include <fmt/format.h>

#include "core/kv/commands/replying.h"
#include "core/search/query/description.h"
#include "core/search/shard_search.h"

namespace mneme::search {

namespace {

// The positions of a request's arguments.
constexpr size_t kIndexAt = 1;
constexpr size_t kPermissionsAt = 2;
constexpr size_t kRestAt = 3;

kv::Cache::Search replying(std::string reply) {
  return [reply = std::move(reply)](kv::Args, kv::Listing&, std::string& out) { out += reply; };
}

kv::Cache::Search refusing(std::string_view error) {
  std::string reply;
  protocol::put_error(reply, error);
  return replying(std::move(reply));
}

void put_part(std::string& out, std::string_view head, const ResultsWriter* results = nullptr) {
  constexpr size_t kFraming = 32;
  const size_t bytes = head.size() + (results != nullptr ? results->size() : 0);
  out.reserve(out.size() + kFraming + bytes);
  protocol::put_array(out, 1);
  protocol::put_header(out, '$', static_cast<int64_t>(bytes));
  out += head;
  if (results != nullptr) results->append_to(out);
  out += "\r\n";
}

void put_lost(std::string& out) { put_part(out, Part().encoded_head()); }

// The error message of an index that is not ready. `read_keys` is how many keys its build has read.
std::string absence_of(const IndexRoom::Claim& claim, const IndexHost& host, uint64_t read_keys, uint64_t keys) {
  if (claim.lacks_room())
    return fmt::format(
        "OOM the index does not fit into the {} MiB that a node has for all indexes; raise --max-memory, or drop an "
        "index",
        host.room->limit / limits::kMiB);
  if (const std::optional<BuildGuard::Pause> pause = host.guard.pause_of(claim.name))
    return fmt::format("{} again in {} s, because the node has died {} times while it built it", kStillBuilding,
                       std::max<int64_t>((pause->until - host.env.clock.now()) / 1s, 0), pause->deaths);
  return fmt::format("{}; one shard has read {} of its {} keys so far", kStillBuilding, read_keys, keys);
}

// Answers one request on one shard, once the request's read index is applied.
struct Answer {
  void operator()(kv::Args args, kv::Listing& listing, std::string& out) const;
  Result<void> answer_in_time(kv::Args args, kv::Listing& snapshot, std::string& out) const;
  Result<void> answer(kv::Args args, const IndexAt& at, std::string& out) const;
  std::unexpected<Error> absence() const {
    if (index->share.is_ready() && !index->share.is_discarded())
      return kv::rejected(fmt::format("{}; it must first take in the latest writes, which are large", kStillBuilding));
    return kv::rejected(absence_of(*index->share.claim, host, index->built_keys(), keys));
  }

  IndexHost& host;
  std::shared_ptr<TableIndexes> indexes;
  std::shared_ptr<FedIndex> index;
  std::shared_ptr<const FedIndex::Step> step;
  std::shared_ptr<SearchQueue::Standing> standing;
  std::optional<uint64_t> search;      // The id of the search, if it has rounds.
  std::optional<kv::Listing> earlier;  // The snapshot of the first round; empty in that round itself.
  uint64_t keys = 0;                   // The number of keys in the shard.
  Instant arrived = host.env.clock.now();
};

Result<void> Answer::answer(kv::Args args, const IndexAt& at, std::string& out) const {
  if (args.size() == kRestAt) {
    const WorkingMemory::Block of_ids(at.source.memory, at.view.ids->size() * sizeof(Id));
    const Ids readable = TRY(permitted(at.view.ids->copy(), args[kPermissionsAt], at.index, at.source.snapshot.pace));
    put_part(out, Description{.definition = *index->share.claim->definition,
                              .keys = readable.size(),
                              .invalid_keys = at.view.invalid_keys,
                              .words = at.view.words,
                              .bytes = index->share.bytes(),
                              .unlinked_vectors = index->unlinked_vectors()}
                      .encoded());
    return {};
  }
  ShardSearch own(at, [this](const Nearest& nearest, const Ids& within) {
    return index->candidates(nearest.attribute, nearest.vector, nearest.count, nearest.breadth, within);
  });
  TRY(own.parse(args.subspan(search ? kRestAt + 1 : kRestAt), args[kPermissionsAt]));
  if (!search) {
    TRY(own.answer_without_rounds());
    put_part(out, {}, &own.results());
    return {};
  }
  constexpr size_t kMemoryOfRoundByte = 5;  // The memory that each byte of a round takes once it is decoded.
  const WorkingMemory::Block of_round(at.source.memory, kMemoryOfRoundByte * args[kRestAt].size());
  const Round round = Round::decode(args[kRestAt]).value();
  Part part = TRY(own.answer(round));
  OpenSearches& open = indexes->open_searches;
  const OpenSearch* kept = open.use(*search, host.env.clock.now());
  if (part.kind != Part::Kind::kPage && (kept == nullptr || kept->step != step)) {
    put_lost(out);
    return {};
  }
  if (part.kind != Part::Kind::kPage) {
    OpenSearches::Transactions transactions = open.transactions_of(*search);
    part.snapshot = {at.source.snapshot.layout, at.source.snapshot.index};
    part.watched_from = transactions.watched_from;
    part.transactions = std::move(earlier ? transactions.late : transactions.included);
  }
  // If the page turns out to be torn, the next attempt needs the transactions since the first snapshot.
  if (part.kind == Part::Kind::kPage || round.closes) open.close(*search, /*may_open_again=*/round.is_checked);
  put_part(out, part.encoded_head(), &own.results());
  return {};
}

Result<void> Answer::answer_in_time(kv::Args args, kv::Listing& snapshot, std::string& out) const {
  constexpr size_t kBytesOfRun = 32 * limits::kKiB;  // the used part of its stack, and small objects
  SearchQueue::Run run(host.searches, *standing, arrived, snapshot.pace,
                       [this] { return !index->share.is_discarded(); });
  SearchQueue::Stop stop = SearchQueue::Stop::kLate;
  try {
    size_t bytes = kBytesOfRun;
    for (const std::string_view word : args) bytes += sizeof(std::string) + sizeof(std::string_view) + word.size();
    const WorkingMemory::Block of_request(run.memory, bytes);
    return answer(args, {index->index, *step->view, {snapshot, run.memory, host.longest.entry}}, out);
  } catch (const SearchQueue::Stop& reason) {
    stop = reason;
  } catch (const WorkingMemory::Lack& lack) {
    if (lack.is_final)
      return kv::rejected(
          fmt::format("ERR the search exceeded the limit of {} MiB of memory; ask for less, or raise --max-memory",
                      host.searches.memory.large_bytes / limits::kMiB));
  }
  if (stop == SearchQueue::Stop::kUnwanted) return absence();
  if (stop == SearchQueue::Stop::kCrowded)
    return kv::rejected("TRYAGAIN the node has reached its limit of long searches at once");
  return kv::rejected(
      fmt::format("ERR the search exceeded the limit of {} ms; ask for less, or raise --request-timeout",
                  host.searches.longest_search / 1ms));
}

void Answer::operator()(kv::Args args, kv::Listing& listing, std::string& out) const {
  if (search && !earlier) indexes->open_searches.keep_snapshot(*search, *step, listing);
  index->run_until(*step, listing.pace, arrived + host.searches.longest_search);
  std::optional<kv::Listing> again = earlier;
  if (again) again->pace = listing.pace;
  kv::Listing& snapshot = again ? *again : listing;
  // If an indexed key has expired by now, the reader repeats the request when log time has passed that expiry.
  snapshot.expiry_due = step->view && step->view->first_due_ms != 0 && step->view->first_due_ms <= snapshot.now_ms;
  Result<void> answered;
  if (!step->view) {
    snapshot.error = index->error();  // An error makes the request repeat, with a new index.
    answered = absence();
  } else if (!snapshot.expiry_due) {
    answered = answer_in_time(args, snapshot, out);
  }
  if (!answered) protocol::put_error(out, answered.error().message);
  listing.error = snapshot.error;
  listing.expiry_due = snapshot.expiry_due;
  // The repetition of a later round finds no snapshot, so the search begins again.
  if (search && (!answered || listing.error || (earlier && listing.expiry_due)))
    indexes->open_searches.close(*search, /*may_open_again=*/false);
}

kv::Cache::Search begin_later_round(const Round& round, const std::shared_ptr<TableIndexes>& indexes, IndexHost& host) {
  const OpenSearch* open = indexes ? indexes->open_searches.use(round.search, host.env.clock.now()) : nullptr;
  const std::shared_ptr<FedIndex> index = open != nullptr && open->snapshot ? open->index.lock() : nullptr;
  if (index && !index->share.is_discarded())
    return Answer{host, indexes, index, open->step, open->standing, round.search, open->snapshot};
  std::string reply;
  put_lost(reply);
  return replying(std::move(reply));
}

}  // namespace

kv::Cache::Search begin_answer(kv::Table& table, kv::Args args, IndexHost& host) {
  const std::shared_ptr<TableIndexes> indexes = TableIndexes::update(table, host);
  std::optional<Round> round;
  if (args[0] == kRoundCommand) {
    round = Round::decode(args[kRestAt]);
    if (!round) return refusing("ERR the round of a search is malformed");
    if (round->kind != Round::Kind::kOpen) return begin_later_round(*round, indexes, host);
  }
  const std::string_view name = args[kIndexAt];
  if (!indexes || !indexes->slots().contains(name)) return refusing(kv::indexes::no_such_index(name).error().message);
  const IndexRoom::Claim& claim = *indexes->slots().at(name).claim;
  const std::shared_ptr<FedIndex> index = indexes->provide(name, table);
  if (!index || (claim.lacks_room() && !index->share.is_ready())) {
    host.is_awaited = true;
    host.wake();
    return refusing(absence_of(claim, host, 0, table.totals().keys));
  }
  const std::optional<uint64_t> search = round.transform([](const Round& first) { return first.search; });
  Answer answer{host,
                indexes,
                index,
                indexes->add_step(*index, table),
                host.searches.standing_of(search),
                search,
                {},
                table.totals().keys};
  if (search)
    indexes->open_searches.open(*search, {index, answer.step, answer.standing}, table.last_index(), answer.arrived);
  return answer;
}

}  // namespace mneme::search
