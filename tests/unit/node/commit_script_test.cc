// Plays the scripts of tests/golden/commits on the pure parts of two-phase commit, and compares the output with the one
// in the file. MNEME_REWRITE_GOLDEN=1 writes the output instead; review the diff.
//
// Shard 1 has the key b, and shard 2 has c, d and a, in the order of their slots. Nothing happens by itself.
//
//   begin LOAN COMMAND; ...   a coordinator begins a transaction; LOAN is a letter, and A is the oldest
//   deliver [N...]            executes these messages, also again; without numbers, all whose senders wait
//   time-out N                the sender stops waiting for the message, which can still be delivered
//   give-up LOAN              the coordinator ends the transaction
//   crash LOAN                the coordinator forgets the transaction
//   resolve SHARD LOAN        a participant asks the primary
//   pay SHARD LOAN            a primary sends the changes of its commit record
//   client COMMAND            a plain command at the shard of its first key
//   split SHARD KEY           a new shard gets the slots from that of KEY on; senders know that after `learn`
//   barrier SHARD MS          raises a barrier that stops writes
//   advance MS | restart SHARD | state | bytes SHARD
#include <fmt/ranges.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "core/base/text.h"
#include "core/service/transactions/commit_attempt.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;

namespace {

using kv::testing::Driver;
using kv::testing::Words;
using node::CommitAttempt;
using node::ShardBatches;
using node::Unlocking;
using replica::Outcome;
using replica::Request;

Words words_in(const std::string& text) {
  std::istringstream in(text);
  return {std::istream_iterator<std::string>(in), {}};
}

std::string in_line(const std::string& reply) { return fmt::to_string(fmt::join(words_in(reply), " ")); }

std::string describe(const kv::KeyReleases& releases) {
  std::string text;
  for (const auto& [key, lock_id, changes] : releases)
    text += fmt::format(" {}@{}{}", key, lock_id, changes.empty() ? "" : "(changed)");
  return text;
}

std::string describe(const Request& request) {
  const kv::Args args = request.args();
  const std::string name(args[0].substr(std::size("mneme")));
  if (name == "lend") return fmt::format("lend {}", fmt::join(args.subspan(2), " "));
  if (name == "return") return name + describe(kv::decode_word<kv::Unlock>(args[1])->releases);
  const auto commit = name == "run" ? kv::decode_word<kv::Commit>(args[1]) : std::nullopt;
  return commit ? fmt::format("run in round {}:{}", commit->transaction.round, describe(commit->releases)) : name;
}

std::string describe_reply(const Request& request) {
  constexpr std::array kVerdicts{"take", "wait", "give way"};
  if (!request.text.starts_with('$')) return in_line(request.text);
  if (const auto lent = node::reply_of<kv::PrepareReply>(request))
    return kVerdicts.at(std::to_underlying(lent->verdict));
  if (const auto run = node::reply_of<kv::CommitReply>(request)) return fmt::format("round {}", run->round);
  return "values";
}

class LoanScript : Probes {
 public:
  LoanScript() {
    for (const shard::SlotRange slots : {shard::SlotRange{0, 4096}, {4096, kSlots}})
      add_shard(std::make_unique<kv::StateMachine>(kv::testing::new_resources(),
                                                   kv::ShardState{Epoch(1), Epoch(1), shard::SlotSet(slots)}));
    known_ = owners_;
  }

  std::string run(const std::string& line) {
    const Words words = words_in(line);
    const auto group = [&] { return GroupId(std::stoull(words.at(1))); };
    const auto shard = [&]() -> Driver& { return shards_.at(group()); };
    const std::map<std::string, std::function<void()>> verbs{
        {"begin", [&] { begin(words.at(1), line.substr(std::size("begin A"))); }},
        {"deliver", [&] { deliver(std::span(words).subspan(1)); }},
        {"time-out", [&] { time_out(messages_.at(std::stoull(words.at(1)) - 1)); }},
        {"give-up", [&] { end_loan(words.at(1)); }},
        {"crash", [&] { forget_messages_of(words.at(1)); }},
        {"resolve", [&] { resolve(group(), units_.at(words.at(2)).transaction.id()); }},
        {"pay", [&] { pay(group(), units_.at(words.at(2)).transaction.id()); }},
        {"client", [&] { as_client({words.begin() + 1, words.end()}); }},
        {"split", [&] { split(shard(), slot_of(words.at(2))); }},
        {"learn", [&] { known_ = owners_; }},
        {"barrier",
         [&] {
           shard().run({"mneme.barrier", kv::encode_word(kv::BarrierChange{1, std::stoull(words.at(2)), true})});
         }},
        {"advance",
         [&] {
           for (auto& [id, one] : shards_) one.now += std::stoll(words.at(1));
         }},
        {"restart", [&] { shard().replace(kv::testing::load(kv::testing::checkpoint_of(shard().machine())).value()); }},
        {"state", [&] { print_state(); }},
        {"bytes", [&] { print_bytes(state_of(group()).encoded()); }},
    };
    verbs.at(words.at(0))();
    return std::exchange(output_, {});
  }

 private:
  using Owners = std::map<uint16_t, GroupId>;  // Keyed by first slot.
  struct Unit {
    std::deque<Request> commands;
    CommitAttempt transaction;
  };
  // The messages that a sender waits for together.
  struct Exchange {
    std::string sender;
    ShardBatches batches;
    std::function<void(ShardBatches&)> then;
    size_t awaited;
  };
  struct Message {
    Exchange* exchange;
    GroupId to;
    bool is_awaited = true;
  };

  void reached(Probe /*probe*/) override {}
  void print(const std::string& line) { output_ += "  " + line + "\n"; }
  static node::OwnerOfKey by(const Owners& owners) {
    return [&owners](std::string_view key) { return std::prev(owners.upper_bound(slot_of(key)))->second; };
  }

  // --- Shards

  const kv::CommitState& state_of(GroupId group) { return shards_.at(group).machine().table().commits; }

  void add_shard(std::unique_ptr<kv::StateMachine> machine) {
    const GroupId group(shards_.size() + 1);
    owners_[machine->shard().slots.nth(0)] = group;
    shards_.emplace(group, std::move(machine)).first->second.cluster_version =
        first_version_with(&Rules::cross_shard_transactions);
  }

  void split(Driver& parent, uint16_t at) {
    const Words command = kv::split_command({parent.machine().shard().epoch, at, GroupId(shards_.size() + 1)});
    add_shard(std::move(parent.apply(parent.batch().add(command).finish()).splits.at(0).second));
  }

  void as_client(const Words& command) {
    Driver& shard = shards_.at(by(owners_)(command.at(1)));
    print(in_line(Request(command).spec->is(kv::kRead) ? shard.read(command) : shard.run(command)));
  }

  void print_state() {
    const auto name = [](const kv::TransactionId& transaction) { return static_cast<char>(transaction.number); };
    for (const auto& [group, shard] : shards_) {
      const kv::CommitState& state = state_of(group);
      std::string line = fmt::format("{}: round {}", group.value, state.round());
      for (const auto& [key, lock] : state.locks.all())
        line += fmt::format(", {}@{} lent to {}", key, lock.lock_id, name(lock.transaction));
      for (const auto& [transaction, record] : state.records())
        line += fmt::format(", debt of {}:{}", name(transaction),
                            describe(kv::decode_word<kv::CommitRecord>(*record)->releases));
      print(line);
    }
  }

  void print_bytes(std::string_view bytes) {
    for (size_t at = 0; at < bytes.size(); at += 48)
      print(fmt::format("{:02x}", fmt::join(as_bytes(bytes.substr(at, 48)), "")));
  }

  // --- The network

  void send(const std::string& sender, ShardBatches batches, std::function<void(ShardBatches&)> then) {
    const size_t count = batches.size();
    Exchange& exchange = exchanges_.emplace_back(Exchange{sender, std::move(batches), std::move(then), count});
    for (const auto& [group, requests] : exchange.batches) {
      messages_.push_back({&exchange, group});
      print(fmt::format("[{}] {}->{} {}", messages_.size(), sender, group.value, describe(requests.front())));
    }
  }

  void send(const std::string& sender, GroupId to, Request request, std::function<void(const Request&)> then) {
    ShardBatches batches;
    batches[to].push_back(std::move(request));
    send(sender, std::move(batches), [to, then = std::move(then)](ShardBatches& all) { then(all.at(to).front()); });
  }

  static void settle(Message& message) {
    message.is_awaited = false;
    if (--message.exchange->awaited == 0) message.exchange->then(message.exchange->batches);
  }

  static void time_out(Message& message) {
    REQUIRE(message.is_awaited);
    for (Request& request : message.exchange->batches.at(message.to)) request.settle(Outcome::kUnknown, {});
    settle(message);
  }

  void forget_messages_of(const std::string& sender) {
    for (Message& message : messages_) message.is_awaited &= message.exchange->sender != sender;
  }

  void deliver(std::span<const std::string> numbers) {
    for (const std::string& number : numbers) deliver(std::stoull(number) - 1);
    for (size_t at = 0, sent = numbers.empty() ? messages_.size() : 0; at < sent; ++at)
      if (messages_[at].is_awaited) deliver(at);
  }

  void deliver(size_t at) {
    Message& message = messages_.at(at);
    std::deque<Request>& requests = message.exchange->batches.at(message.to);
    Driver& shard = shards_.at(message.to);
    auto batch = shard.batch();
    for (const Request& request : requests) batch.builder.add({}, request.args());
    const Words replies = shard.apply(batch.finish()).replies;
    Request first;
    first.settle(Outcome::kDone, replies.at(0));
    print(fmt::format("> [{}] {}", at + 1, describe_reply(first)));
    if (!message.is_awaited) return;
    for (size_t next = 0; Request& request : requests) request.settle(Outcome::kDone, replies.at(next++));
    settle(message);
  }

  // --- Coordinators and leaders

  void begin(const std::string& name, const std::string& text) {
    std::deque<Request> commands;
    std::vector<kv::WantedPart> parts;
    std::istringstream rest(text);
    for (std::string command; std::getline(rest, command, ';');) {
      const Request& request = commands.emplace_back(words_in(command));
      kv::for_each_key(*request.spec, request.args(),
                       [&](std::string_view key) { parts.push_back({0, std::string(key)}); });
    }
    const GroupId primary = by(known_)(parts.at(0).key);
    const uint64_t number = static_cast<uint8_t>(name[0]);
    CommitAttempt transaction({kRealTuning, *this, participant_info_, limits::kMiB},
                              {primary, participant_info_.rounds[primary], NodeId(1), number}, number);
    transaction.want(std::move(parts));
    REQUIRE(!units_.contains(name));
    units_.emplace(name, Unit{std::move(commands), std::move(transaction)});
    gather(name);
  }

  void gather(const std::string& name) {
    CommitAttempt& transaction = units_.at(name).transaction;
    send(name, transaction.ask(by(known_)).value(), [this, name, &transaction](ShardBatches& answered) {
      const CommitAttempt::Answer answer = transaction.take(answered);
      if (answer == CommitAttempt::Answer::kTaken) return run_unit(name);
      if (answer <= CommitAttempt::Answer::kAskAgain)
        gather(name);
      else
        end_loan(name);
    });
  }

  void run_unit(const std::string& name) {
    CommitAttempt& transaction = units_.at(name).transaction;
    kv::PrivateUnit unit{.cluster_version = first_version_with(&Rules::cross_shard_transactions)};
    for (const Request& request : units_.at(name).commands) unit.commands.push_back({request.args()});
    kv::PrivateResult result = kv::run_privately(kv::testing::new_resources(), unit, transaction.fetched());
    if (!result.wanted.empty()) {
      transaction.want(std::move(result.wanted));
      return gather(name);
    }
    const std::string replies = in_line(result.members.front().replies.buffer());
    send(name, transaction.id().primary, transaction.commit(std::move(result.changes), {}, {}, {}),
         [this, name, replies, &transaction](const Request& run) {
           const CommitAttempt::State state = transaction.take_commit(run);
           print(name + (state == CommitAttempt::State::kCommitted ? " replies " + replies
                         : state == CommitAttempt::State::kInDoubt ? " is in doubt"
                                                                   : " has no effect"));
           end_loan(name);
         });
  }

  void end_loan(const std::string& name) {
    forget_messages_of(name);
    const CommitAttempt& transaction = units_.at(name).transaction;
    unlock(name, transaction.id(), transaction.unlock(0));
  }

  void unlock(const std::string& sender, const kv::TransactionId& transaction, Unlocking unlocking) {
    if (unlocking.is_done()) {
      if (unlocking.has_changes())
        send(sender, transaction.primary, node::forget_request({transaction}), [](const Request&) {});
      return;
    }
    ShardBatches batches = unlocking.ask(by(known_));
    send(sender, std::move(batches), [this, sender, transaction, unlocking](ShardBatches& answered) mutable {
      unlocking.take(answered);
      unlock(sender, transaction, unlocking);
    });
  }

  void resolve(GroupId participant, const kv::TransactionId& transaction) {
    send(std::to_string(participant.value), transaction.primary, node::resolve_request(transaction),
         [this, participant, transaction](const Request& resolved) {
           unlock(std::to_string(participant.value), transaction,
                  Unlocking::of_locks(state_of(participant).locks, transaction, resolved));
         });
  }

  void pay(GroupId primary, const kv::TransactionId& transaction) {
    unlock(std::to_string(primary.value), transaction, Unlocking::of_record(state_of(primary), transaction));
  }

  std::map<GroupId, Driver> shards_;
  Owners owners_;
  Owners known_;
  node::ParticipantInfo participant_info_;
  std::map<std::string, Unit> units_;
  std::deque<Exchange> exchanges_;
  std::deque<Message> messages_;
  std::string output_;
};

}  // namespace

TEST_CASE("every golden script of loans produces the output in its file", "[loans]") {
  size_t scripts = 0;
  for (const auto& entry : std::filesystem::directory_iterator(MNEME_SOURCE_DIR "/tests/golden/commits")) {
    INFO(entry.path().filename().string());
    ++scripts;
    LoanScript script;
    std::string expected;
    std::string actual;
    std::ifstream file(entry.path());
    for (std::string line; std::getline(file, line); expected += line + "\n") {
      if (!line.starts_with(' ')) actual += line + "\n";
      if (line.starts_with("> ")) actual += script.run(line.substr(2));
    }
    if (std::getenv("MNEME_REWRITE_GOLDEN") != nullptr)
      std::ofstream(entry.path()) << actual;
    else
      CHECK(actual == expected);
  }
  CHECK(scripts > 0);
}
