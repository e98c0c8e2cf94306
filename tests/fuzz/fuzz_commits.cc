// Fuzz target for the words of transactions (core/kv/transactions): whatever decodes is encoded as the same bytes, and
// a shard answers any command of a transaction with one well-formed reply.
//
// The first byte of an input chooses a command, or the shard's state as checkpoints have it. The rest is the word.
#include <array>

#include "core/kv/locks/commit_state.h"
#include "core/kv/transactions/changes.h"
#include "core/kv/transactions/messages.h"
#include "core/protocol/reply_reader.h"
#include "tests/fuzz/target.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;
using fuzz::require;

namespace {

enum Choice : uint8_t { kLend, kAwait, kFetch, kRun, kReturn, kResolve, kForget, kBarrier, kState };
constexpr std::array kCommands{"mneme.lend",   "mneme.await",   "mneme.fetch", "mneme.run",
                               "mneme.return", "mneme.resolve", "mneme.paid",  "mneme.barrier"};
constexpr TransactionId kTransaction{GroupId(2), 0, NodeId(1), 1};

template <class... Message>
void check_words(std::string_view bytes) {
  const auto check = [&](const auto& decoded) {
    require(!decoded || encode_word(*decoded) == bytes, "a word has one encoding");
  };
  (check(decode_word<Message>(bytes)), ...);
}

void check_state(std::string_view bytes) {
  CommitState state;
  if (!state.decode(bytes)) return;
  CommitState again;
  require(again.decode(state.encoded()) && again.digest() == state.digest(), "a state survives a checkpoint");
}

void check_reply(const std::string& reply) {
  const auto length = protocol::reply_length(reply);
  require(length && *length == reply.size(), "one well-formed reply is made");
}

// Runs the command on a shard that has locked a short hash and a long list.
void check_command(Choice choice, std::string_view word) {
  Driver shard;
  shard.cluster_version = first_version_with(&Rules::cross_shard_transactions);
  shard.run({"HSET", "hash", "f", "v"});
  Words push{"RPUSH", "list"};
  push.resize(200, std::string(80, 'x'));
  shard.run(push);
  const Words prepare{"mneme.lend", encode_word(Claim{kTransaction, 1}), "hash", "list"};
  require(shard.run(prepare).starts_with('$'), "the keys are lent");
  Words words{kCommands[choice], std::string(word)};
  if (choice == kLend || choice == kAwait || choice == kRun || choice == kReturn) words.emplace_back("hash");
  check_reply(choice == kFetch ? shard.read(words, shard.now, Sender::kNode) : shard.run(words));
  for (const std::string key : {"hash", "list"}) check_reply(shard.run({"DUMP", key}));
  shard.flush();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const std::string_view word = as_text({data + 1, size - 1});
  check_words<TransactionId, Claim, PrepareReply, Await, Fetch, FetchReply, ShardClaim, ShardLockReply, CommitRecord,
              Commit, CommitReply, Unlock, BarrierChange, BarrierReply>(word);
  if (data[0] < kState)
    check_command(static_cast<Choice>(data[0]), word);
  else
    check_state(word);
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  const auto input = [](Choice choice, const std::string& word) { return static_cast<char>(choice) + word; };
  KnownValue hash{true, Kind::kLargeHash, 2'000'000'000'000};
  hash.elements = {{"f", "w", 0}, {"g", "v", 1'500'000'000'000}};
  KnownValue string{true, Kind::kString};
  string.string = "value";
  std::string changes;
  append_change(0, {}, hash, 0, changes);
  append_change(1, {}, string, 0, changes);
  append_change(2, {}, {}, 0, changes);
  const KeyReleases releases{{"hash", 1, changes}, {"list", 1, changes}};
  const WantedPart window{.key = "list", .extent = WantedPart::Extent::kWindow, .offset = 50, .count = 10};
  CommitState state;
  (void)state.locks.prepare(kTransaction, 5, std::array<std::string_view, 1>{"key"}, 1);
  state.locks.reserve("key", 3, 1);
  state.locks.raise_barrier(1, {100, true});
  const ShardReleases shards{{{shard::SlotSet::all(), 1}}, {}, {{0, {"flushdb"}}}};
  state.add_record(kTransaction, encode_word(CommitRecord{releases, shards}));
  return {input(kLend, encode_word(Claim{kTransaction, 2})),
          input(kAwait, encode_word(Await{{kTransaction, 2}, 1})),
          input(kFetch,
                encode_word(Fetch{kTransaction, 100, 100'000, {{.key = "hash"}, {.key = "list"}, window}, {{"name"}}})),
          input(kRun,
                encode_word(Commit{kTransaction, releases, {kTransaction}, {{std::string(40, 'a'), "return 1"}}, ""})),
          input(kReturn, encode_word(Unlock{kTransaction, 1, releases})),
          input(kReturn, encode_word(Unlock{kTransaction, 0, releases, shards})),
          input(kResolve, encode_word(kTransaction)),
          input(kForget, encode_word(kTransaction)),
          input(kBarrier, encode_word(BarrierChange{1, 100, true})),
          input(kState, state.encoded())};
}
