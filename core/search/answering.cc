#include "core/search/answering.h"

#include <fmt/format.h>

#include "core/kv/acl/permissions.h"
#include "core/kv/commands/replying.h"
#include "core/search/query/matching.h"
#include "core/search/query/shard_search.h"
#include "core/search/query/time_limit.h"

namespace mneme::search {

namespace {

Result<Ids> permitted(Ids ids, std::string_view rules, const Index& index, storage::Pace& pace) {
  if (rules.empty()) return ids;
  const acl::Permissions permissions = TRY(acl::Permissions::parse(rules));
  for (const Id id : ids.list()) {
    if (!permissions.allows_reading(index.key_of(id), 0)) ids.remove(id);
    pace.spend(rules.size());
  }
  return ids;
}

Ids named_in(kv::Args keys, const Index& index, storage::Pace& pace) {
  Ids ids;
  for (const std::string_view key : keys) {
    for (auto [next, end] = index.keys().equal_range(key); next != end; ++next) ids.add(next->second);
    pace.spend(Footprint::kEffortOfEntry);
  }
  return ids;
}

Result<std::string> search(kv::Args args, FedIndex& fed, const IndexAt& at) {
  storage::Pace& pace = at.snapshot.pace;
  const Query query = TRY(parse_search(args.subspan(3), at.index.schema, at.index.language));
  Ids matches = matches_of(query.condition, at.index, *at.view.ids, pace);
  if (query.keys) matches = matches & named_in(*query.keys, at.index, pace);
  matches = TRY(permitted(std::move(matches), args[2], at.index, pace));
  if (const std::optional<Nearest>& nearest = query.nearest)
    matches = fed.candidates(nearest->attribute, nearest->vector, nearest->count, nearest->breadth, matches);
  return TRY(rank_and_read(query, at, matches)).encoded();
}

Result<std::string> search_in_time(kv::Args args, FedIndex& fed, const IndexAt& at) {
  const IndexHost& host = fed.host();
  const TimeLimit limit(at.snapshot.pace, host.env.clock, host.longest_search);
  try {
    return search(args, fed, at);
  } catch (const TimeLimit::Stop&) {
    return kv::rejected(
        fmt::format("ERR the search exceeded the limit of {} ms; ask for less, or raise --request-timeout",
                    host.longest_search / 1ms));
  }
}

Result<std::string> describe(kv::Args args, FedIndex& fed, const IndexAt& at) {
  return Statistics{.definition = *fed.definition,
                    .keys = TRY(permitted(at.view.ids->copy(), args[2], at.index, at.snapshot.pace)).size(),
                    .flawed_keys = at.view.flawed_keys,
                    .words = at.view.words,
                    .bytes = fed.bytes(),
                    .unlinked_vectors = fed.unlinked_vectors()}
      .encoded();
}

}  // namespace

std::string lack_of_room(size_t limit) {
  return fmt::format(
      "OOM the index does not fit into the {} MiB that a node has for all indexes; raise --max-memory, or drop an "
      "index",
      limit / limits::kMiB);
}

void answer(kv::Args args, FedIndex& index, const FedIndex::Step& step, kv::Listing& listing, std::string& out) {
  index.run_until(step, listing.pace);
  if (!step.view) {
    listing.error = index.error();  // so the search is repeated, with a new index
    return protocol::put_error(out, fmt::format("{}; one shard has read {} of its {} keys so far", kStillBuilding,
                                                index.built_keys(), listing.keys));
  }
  // The reader repeats the search when log time has passed that.
  listing.expiry_due = step.view->first_due_ms != 0 && step.view->first_due_ms <= listing.now_ms;
  if (listing.expiry_due) return;
  const IndexAt at{index.index, *step.view, listing};
  const Result<std::string> part = args.size() > 3 ? search_in_time(args, index, at) : describe(args, index, at);
  if (!part) return protocol::put_error(out, part.error().message);
  protocol::put_array(out, 1);
  protocol::put_bulk(out, *part);
}

}  // namespace mneme::search
