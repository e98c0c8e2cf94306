// FT.SEARCH, FT.INFO and FT.DROPINDEX. The client's node asks all shards, and merges their answers
// (core/search/query/rounds.h).
#include "core/base/hash.h"
#include "core/kv/commands/indexes/schema.h"
#include "core/kv/commands/indexes/versions.h"
#include "core/kv/commands/replying.h"
#include "core/protocol/bulk_strings.h"
#include "core/search/query/description.h"
#include "core/search/query/whole_search.h"
#include "core/service/admin/access/logins.h"
#include "core/service/admin/commands.h"
#include "core/service/clients/open_import.h"

namespace mneme::node {

namespace {

// The message of an error is the reply for the client.
Result<void> check_outcome(const replica::Request& request) {
  if (request.outcome == replica::Outcome::kNotDone) return kv::rejected("CLUSTERDOWN Hash slot not served");
  if (request.outcome == replica::Outcome::kUnknown)
    return kv::rejected(fmt::format("UNCERTAIN {}; it may or may not have been executed", request.text));
  if (request.text.starts_with('-')) return kv::rejected_as(request.text);
  return {};
}

Result<void> write_to_shards(Server& server, kv::Args words) {
  replica::Request request(*kv::store_commands().find(words[0]), words);
  server.router.execute(std::array{&request}, {});
  return check_outcome(request);
}

// The indexes with one name on all shards, as one client sees them.
class ClientsIndex final : public search::SearchedShards {
 public:
  // All arguments outlive this object. `query` is empty for FT.INFO.
  ClientsIndex(Server& server, const Client& client, std::string_view name, kv::Args query)
      : server_(server), client_(client), name_(name), query_(query), reads_here_(client.readonly) {}

  Result<std::vector<std::string_view>> ask(const search::Round* round, bool locks) override {
    const std::string encoded = round != nullptr ? round->encoded() : std::string();
    std::vector<std::string_view> words{round != nullptr ? search::kRoundCommand : "mneme.search", name_, permissions_};
    if (round != nullptr) words.emplace_back(encoded);
    words.append_range(query_);
    replica::Request& request = request_.emplace(*kv::store_commands().find(words[0]), words);
    // Each shard gets a copy of the words.
    size_t bytes = 0;
    for (const std::string_view word : words) bytes += sizeof(std::string) + 2 * sizeof(std::string_view) + word.size();
    const replica::ReplyMemory::Share copies = TRY(reserve(bytes * local_.data_shards(), 0));
    if (locks) {
      reads_here_ = false;  // the leaders have the snapshots
      RequestBudget budget(local_.env, local_.config.request_timeout, 2 * local_.config.request_timeout);
      server_.router.coordinator().execute(std::array{&request}, budget, Coordinator::Need::kLocks, {});
    } else {
      server_.router.execute(std::array{&request},
                             {.reads = reads_here_ ? Router::Reads::kHere : Router::Reads::kLeader});
    }
    TRY(check_outcome(request));
    return protocol::bulk_strings_in(request.text);
  }

  Result<void> hold(size_t bytes) override {
    if (bytes > local_.env.tuning.reply_bytes) return kv::rejected(kv::kReplyTooLong);
    // ReplyMemory does not count amounts up to kShortBytes.
    if (bytes <= held_bytes_ + replica::ReplyMemory::kShortBytes) return {};
    held_.add(TRY(reserve(bytes - held_bytes_, held_bytes_)));
    held_bytes_ = bytes;
    return {};
  }

  uint64_t new_search_id() override { return fold(local_.identity.node.value, server_.router.calls().new_id()); }

  void forget_parts() { request_.reset(); }

  // Calls `attempt` until it returns true. Waits for an index that is being built as long as for any other request.
  Result<void> keep_trying(const std::function<Result<bool>()>& attempt) {
    constexpr Duration kLongestPause = 100ms;
    if (!local_.ready) return kv::rejected(kStarting);
    if (client_.database != 0) return kv::rejected("ERR indexes exist only in database 0");
    if (open_import(local_.map.map()) != 0)
      return kv::rejected("LOADING an import is not finished, so there is no search");
    const Instant deadline = local_.env.clock.now() + local_.config.request_timeout;
    for (Duration pause = 1ms;; pause = std::min(2 * pause, kLongestPause)) {
      const Result<bool> done = attempt();
      if (done.value_or(false)) return {};
      if (!done && !done.error().message.starts_with(search::kStillBuilding)) return std::unexpected(done.error());
      if (local_.env.clock.now() >= deadline)
        return done ? kv::rejected("TRYAGAIN the shards have changed during the search")
                    : std::unexpected(done.error());
      // Alternate between this node's replica and the leader while the index is being built, because the other may be
      // ready. Otherwise use the leader: a follower cannot answer every round, for example if a key must expire first.
      reads_here_ = !done && !reads_here_;
      local_.env.clock.sleep_for(local_.env.scheduler, pause);
    }
  }

 private:
  Result<replica::ReplyMemory::Share> reserve(size_t bytes, size_t earlier) const {
    replica::ReplyMemory& memory = server_.clients.memory.replies;
    if (memory.has_room(*request_->spec, bytes, earlier)) return memory.hold(bytes);
    std::string error;
    memory.refuse(*request_->spec, error);
    return kv::rejected_as(error);
  }

  Server& server_;
  const LocalNode& local_ = server_.local;
  const Client& client_;
  const std::string permissions_ = client_.login.user->restrictions;
  const std::string_view name_;
  const kv::Args query_;
  bool reads_here_;
  std::optional<replica::Request> request_;  // The last request. Its reply holds the shards' answers.
  replica::ReplyMemory::Share held_;
  size_t held_bytes_ = 0;
};

// Calls `use` while the memory of the page is counted.
Result<void> with_page(Server& server, const Client& client, std::string_view name, kv::Args query,
                       const std::function<Result<void>(const search::Page&)>& use) {
  constexpr size_t kBatchesInRound = 16;
  const Tuning& tuning = server.local.env.tuning;
  const size_t round_bytes = std::min(kBatchesInRound * tuning.batch_reply_bytes, tuning.reply_bytes / 4);
  ClientsIndex index(server, client, name, query);
  storage::Pace pace(server.local.env);
  search::WholeSearch whole(index,
                            {.has_rounds = server.local.map.map().rules().search_rounds,
                             .bytes_of_part = round_bytes / std::max<size_t>(server.local.data_shards(), 1),
                             .bytes_of_keys = tuning.batch_bytes},
                            pace);
  TRY(index.keep_trying([&] { return whole.run(); }));
  index.forget_parts();
  return use(whole.page);
}

Result<void> search_index(Server& server, Client& client, kv::Args args, std::string& out) {
  return with_page(server, client, args[1], args.subspan(2), [&](const search::Page& page) -> Result<void> {
    page.put_reply(out, client.protocol == 3);
    return {};
  });
}

Result<void> describe_index(Server& server, Client& client, kv::Args args, std::string& out) {
  ClientsIndex index(server, client, args[1], {});
  search::Description description;
  TRY(index.keep_trying([&]() -> Result<bool> {
    description = TRY(search::Description::merged(TRY(index.ask(nullptr, /*locks=*/false))));
    return true;
  }));
  return description.put_reply(out, args[1], client.protocol == 3);
}

// Deletes about as many keys as the index has now, so it ends although other clients add more.
Result<void> erase_indexed_keys(Server& server, Client& client, std::string_view index) {
  // Finds all keys. Unlike `*`, a negation has no score, so a page does not rank them all.
  constexpr std::string_view kSomeKeys[] = {"-((*)(-(*)))", "NOCONTENT", "LIMIT", "0", "1000", "DIALECT", "2"};
  uint64_t left = UINT64_MAX;
  const auto erase_page = [&](const search::Page& found) -> Result<void> {
    left = found.hits.empty() ? 0 : std::min(left, found.head.total);
    if (left == 0) return {};
    left -= std::min<uint64_t>(left, found.hits.size());
    std::vector<std::string_view> words{"del"};
    for (const search::Hit& hit : found.hits) words.emplace_back(hit.key);
    if (const auto refusal = refusal_for_user(server.clients, client, *kv::store_commands().find(words[0]), words))
      return kv::rejected(*refusal);
    return write_to_shards(server, words);
  };
  while (left > 0) TRY(with_page(server, client, index, kSomeKeys, erase_page));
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
  TRY(write_to_shards(server, words));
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
  constexpr CommandFlags kAsksShards = kLocal | kNoScript | kNoMulti | kAfterEarlier | kUsesShards;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"ft.dropindex", -2, kAsksShards | kWrite | kDangerous, 0, 0, 0, "search", "2.0.0", "Removes an index, and with DD its keys", replying_locally<drop_index>},
    {"ft.info", 2, kAsksShards | kRead, 0, 0, 0, "search", "1.0.0", "Describes an index", replying_locally<describe_index>},
    {"ft.search", -3, kAsksShards | kRead | kLongReply | kLongArgument, 0, 0, 0, "search", "1.0.0", "Finds the keys of an index that match a query", replying_locally<search_index>, {.find_version = indexes::version_of_search}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
