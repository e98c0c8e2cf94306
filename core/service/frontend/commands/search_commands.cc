// FT.SEARCH, FT.INFO and FT.DROPINDEX. The client's node asks all shards, and merges their answers
// (core/search/query/results.h).
#include "core/kv/commands/indexes/schema.h"
#include "core/kv/commands/replying.h"
#include "core/protocol/reply_reader.h"
#include "core/search/query/results.h"
#include "core/service/admin/access/logins.h"
#include "core/service/admin/commands.h"
#include "core/service/clients/open_import.h"

namespace mneme::node {

namespace {

Result<protocol::Reply> reply_of_shards(Server& server, std::span<const std::string_view> words, Router::Reads reads) {
  replica::Request request(*kv::store_commands().find(words[0]), words);
  server.router.execute(std::array{&request}, {.reads = reads});
  if (request.outcome == replica::Outcome::kNotDone) return kv::rejected("CLUSTERDOWN Hash slot not served");
  if (request.outcome == replica::Outcome::kUnknown)
    return kv::rejected(fmt::format("UNCERTAIN {}; it may or may not have been executed", request.text));
  if (request.text.starts_with('-')) return kv::rejected_as(request.text);
  return protocol::parse_reply(request.text);
}

// The parts of all shards. Waits for an index that is being built, as long as for any other request.
Result<protocol::Reply> ask_indexes(Server& server, const Client& client, std::string_view index, kv::Args query) {
  constexpr Duration kLongestPause = 100ms;
  const LocalNode& local = server.local;
  if (!local.ready) return kv::rejected(kStarting);
  if (client.database != 0) return kv::rejected("ERR indexes exist only in database 0");
  if (open_import(local.map.map()) != 0)
    return kv::rejected("LOADING an import is not finished, so there is no search");
  const std::string permissions = client.login.user->restrictions;
  std::vector<std::string_view> words{"mneme.search", index, permissions};
  words.append_range(query);
  const Instant deadline = local.env.clock.now() + local.config.request_timeout;
  bool reads_here = client.readonly;
  for (Duration pause = 1ms;; pause = std::min(2 * pause, kLongestPause)) {
    Result<protocol::Reply> parts =
        reply_of_shards(server, words, reads_here ? Router::Reads::kHere : Router::Reads::kLeader);
    if (parts || !parts.error().message.starts_with(search::kStillBuilding) || local.env.clock.now() >= deadline)
      return parts;
    reads_here = !reads_here;  // the other replica may be ready
    local.env.clock.sleep_for(local.env.scheduler, pause);
  }
}

std::vector<std::string_view> texts_in(const protocol::Reply& array) {
  std::vector<std::string_view> texts;
  texts.reserve(array.elements.size());
  for (const protocol::Reply& element : array.elements) texts.emplace_back(element.text);
  return texts;
}

Result<search::Results> results_of(Server& server, const Client& client, std::string_view index, kv::Args query) {
  const protocol::Reply parts = TRY(ask_indexes(server, client, index, query));
  return search::Results::merged(texts_in(parts));
}

Result<void> search_index(Server& server, Client& client, kv::Args args, std::string& out) {
  TRY(results_of(server, client, args[1], args.subspan(2))).put_reply(out, client.protocol == 3);
  return {};
}

Result<void> describe_index(Server& server, Client& client, kv::Args args, std::string& out) {
  const protocol::Reply parts = TRY(ask_indexes(server, client, args[1], {}));
  return TRY(search::Statistics::merged(texts_in(parts))).put_reply(out, args[1], client.protocol == 3);
}

// Deletes about as many keys as the index has now, so it ends although other clients add more.
Result<void> erase_indexed_keys(Server& server, Client& client, std::string_view index) {
  constexpr std::string_view kSomeKeys[] = {"*", "NOCONTENT", "LIMIT", "0", "1000"};
  for (uint64_t left = UINT64_MAX; left > 0;) {
    const search::Results found = TRY(results_of(server, client, index, kSomeKeys));
    if (found.hits.empty()) break;
    left = std::min(left, found.total);
    left -= std::min<uint64_t>(left, found.hits.size());
    std::vector<std::string_view> words{"del"};
    for (const search::Hit& hit : found.hits) words.emplace_back(hit.key);
    if (const auto refusal = refusal_for_user(server.clients, client, *kv::store_commands().find(words[0]), words))
      return kv::rejected(*refusal);
    TRY(reply_of_shards(server, words, Router::Reads::kLeader));
  }
  return {};
}

// FT.DROPINDEX index [DD]
Result<void> drop_index(Server& server, Client& client, kv::Args args, std::string& out) {
  if (!server.local.ready) return kv::rejected(kStarting);
  const std::array<std::string_view, 2> words{"mneme.dropindex", args[1]};
  if (const auto refusal =
          refusal_for_import(server.local.map.map(), client, *kv::store_commands().find(words[0]), words))
    return kv::rejected(*refusal);
  // redis-py sends an empty word in place of DD.
  for (const std::string_view option : args.subspan(2))
    if (!option.empty() && !equals_ignoring_case(option, "dd")) return kv::indexes::unsupported_option(option);
  if (kv::has_word(args.subspan(2), "dd")) TRY(erase_indexed_keys(server, client, args[1]));
  TRY(reply_of_shards(server, words, Router::Reads::kLeader));
  protocol::put_ok(out);
  return {};
}

template <Result<void> (*function)(Server&, Client&, kv::Args, std::string&)>
void replying_locally(Server& server, Client& client, kv::Args args, std::string& out) {
  if (const Result<void> done = function(server, client, args, out); !done)
    protocol::put_error(out, done.error().message);
}

}  // namespace

std::span<const kv::CommandSpec> search_commands() {
  using namespace kv;  // the flags
  constexpr uint64_t kAsksShards = kLocal | kNoScript | kNoMulti | kAfterEarlier | kUsesShards | kVersion6;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"ft.dropindex", -2, kAsksShards | kWrite | kDangerous, 0, 0, 0, "search", "2.0.0", "Removes an index, and with DD its keys", replying_locally<drop_index>},
    {"ft.info", 2, kAsksShards | kRead, 0, 0, 0, "search", "1.0.0", "Describes an index", replying_locally<describe_index>},
    {"ft.search", -3, kAsksShards | kRead | kLongReply | kLongArgument, 0, 0, 0, "search", "1.0.0", "Finds the keys of an index that match a query", replying_locally<search_index>},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
