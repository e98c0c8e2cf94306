// The drill of two-phase commit (core/kv/locks/two_phase_commit.h), without Raft, disks or nodes. A few coordinators
// run generated transactions on the same few keys, beside plain commands. Messages are late or lost, coordinators die
// at any step, participants suspect them without a reason, and shards split, restart and raise barriers.
//
//   - Each entry follows the specification (commit_shards.h).
//   - Each reply is the model's, with each transaction at the moment of its commit record.
//   - Without further faults, all locks and commit records end.
#include "core/script/interpreter.h"
#include "core/service/transactions/commit_attempt.h"
#include "sim/store/clients/mixer/reply_judge.h"
#include "sim/store/drills/commit_shards.h"
#include "sim/store/drills/drills.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

class CommitDrill {
 public:
  CommitDrill(ToolMachine& machine, Env& env) : machine_(machine), env_(env) {}

  Result<void> run() {
    TRY(with_network([&](fiber::Scope& scope) -> Result<void> {
      scope.spawn_daemon("faults", [this] { return disturb(); });
      return fiber::with_scope(env_.scheduler, [&](fiber::Scope& clients) {
        for (uint64_t left = draw(2, 4); left > 0; --left) clients.spawn("coordinator", [this] { return work(); });
      });
    }));
    has_faults_ = false;
    known_ = shards_.owners();
    for (int rounds = 0; rounds < 2; ++rounds)
      for (const auto& [slot, group] : shards_.owners().by_first_slot)
        TRY(with_network([&](fiber::Scope&) { return settle(group); }));
    for (const auto& [slot, group] : shards_.owners().by_first_slot)
      TRY(demand(shards_.commits_of(group).locks.all().empty() && shards_.commits_of(group).records().empty(),
                 "group {} keeps locks or commit records for good", group));
    return send_plainly(judge_.model.reads_of_all(generator_));
  }

 private:
  using Request = replica::Request;
  using Requests = std::deque<Request>;
  // Called when a shard has applied a message, also if its sender no longer waits.
  using Applied = std::function<Result<void>(const Request& first, bool is_late)>;
  static constexpr Duration kTimeout = 40ms;

  uint64_t draw(uint64_t lowest, uint64_t highest) { return machine_.draw(lowest, highest); }
  bool strikes() { return has_faults_ && draw(1, one_fault_in_) == 1; }

  // --- The network

  // Returns when all messages have arrived.
  Result<void> with_network(const std::function<Result<void>(fiber::Scope&)>& body) {
    return fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) { return body(*(scope_ = &scope)); });
  }

  // Suspends. Requests without a reply get kUnknown.
  void exchange(node::ShardBatches& batches, const Applied& applied = {}) {
    struct UnderWay {
      node::ShardBatches copies;
      size_t arrived = 0;
      bool is_late = false;
    };
    const auto sent = std::make_shared<UnderWay>();
    for (const auto& [group, requests] : batches) {
      for (const Request& request : requests)
        sent->copies[group].emplace_back(*request.spec, request.args()).keep_args();
      const Duration delay = strikes() ? kTimeout * (2 << draw(0, 4)) : 1us * static_cast<int64_t>(draw(1, 10'000));
      scope_->spawn("message", [this, to = group, sent, delay, applied]() -> Result<void> {
        sleep_for(env_, delay);
        TRY(shards_.apply(to, sent->copies[to]));
        ++sent->arrived;
        arrived_.notify_all();
        return applied ? applied(sent->copies[to].front(), sent->is_late) : Result<void>();
      });
    }
    arrived_.wait_until(env_.clock.timers(), env_.clock.now() + (has_faults_ ? kTimeout : 1h),
                        [&] { return sent->arrived == batches.size(); });
    sent->is_late = true;
    for (auto& [group, requests] : batches) {
      const Requests& answered = sent->copies[group];
      const bool is_lost = strikes() || answered.front().outcome == replica::Outcome::kPending;
      for (size_t at = 0; at < requests.size(); ++at)
        requests[at].settle(is_lost ? replica::Outcome::kUnknown : replica::Outcome::kDone,
                            is_lost ? "" : answered[at].text);
    }
  }

  Request call(GroupId group, Request request, const Applied& applied = {}) {
    node::ShardBatches batches;
    batches[group].push_back(std::move(request));
    exchange(batches, applied);
    return std::move(batches[group].front());
  }

  // --- Clients and coordinators

  Result<void> work() {
    constexpr int kSeries = 40;
    node::ParticipantInfo participant_info;
    for (int nth = 0; nth < kSeries; ++nth) {
      sleep_for(env_, 1ms * draw(0, 500));
      generator_.begin_step(draw(0, UINT32_MAX));
      types::Commands commands = generator_.draw(draw(0, 5) == 0 ? types::kReads : types::kWrites);
      commands.resize(std::min<size_t>(commands.size(), draw(2, 8)));
      TRY(draw(0, 3) == 0 ? send_plainly(commands) : transact(commands, participant_info));
    }
    return {};
  }

  static Requests requests_of(const types::Commands& commands) {
    Requests requests;
    for (int64_t database = 0; const Words& command : commands) {
      if (command[0] == "SELECT")
        database = std::stoll(command[1]);
      else
        requests.push_back(client_request(command, database));
    }
    return requests;
  }

  static std::vector<kv::WantedPart> keys_of(const Requests& requests) {
    std::vector<kv::WantedPart> parts;
    for (const Request& request : requests)
      kv::for_each_key(*request.spec, request.args(),
                       [&](std::string_view key) { parts.push_back({request.meta.database, std::string(key)}); });
    return parts;
  }

  Result<void> judge(const Requests& answered, int64_t began_ms) {
    judge_.ran_since(began_ms, /*is_transaction=*/true);
    judge_.model.take_effects();
    for (const Request& request : answered) {
      judge_.execute({"SELECT", std::to_string(request.meta.database)});
      TRY(judge_.check({request.words.begin(), request.words.end()}, reply_of_client(request)));
    }
    return {};
  }

  // Each command goes to the shard of its first key, which refuses it if a key is locked or elsewhere.
  Result<void> send_plainly(const types::Commands& commands) {
    for (Request& request : requests_of(commands)) {
      Requests one;
      Request& sent = one.emplace_back(std::move(request));
      const GroupId group = shards_.owners()(keys_of(one).at(0).key);
      if (sent.spec->is(kv::kRead) && !sent.spec->is(kv::kScript) && draw(0, 1) == 0)
        shards_.read(group, sent);
      else
        TRY(shards_.apply(group, one));
      if (has_faults_ && (sent.outcome != replica::Outcome::kDone || sent.text.starts_with("-CLUSTERDOWN"))) continue;
      TRY(judge(one, judge_.now_ms()));
      for (const types::Effect& effect : judge_.model.effects().all)
        if (effect.changes_key && judge_.model.effects().are_known) shards_.expect_in_feed(effect.key);
    }
    return {};
  }

  Result<void> transact(const types::Commands& commands, node::ParticipantInfo& participant_info) {
    const auto requests = std::make_shared<Requests>(requests_of(commands));
    if (requests->empty()) return {};
    const std::vector<kv::WantedPart> keys = keys_of(*requests);
    const kv::Age age = ++last_number_;
    for (int attempts = 0; attempts < 4; ++attempts, sleep_for(env_, 1ms * draw(1, 90))) {
      const GroupId primary = known_(keys[0].key);
      node::CommitAttempt transaction({env_.tuning, env_.trace, participant_info, limits::kMiB},
                                      {primary, participant_info.rounds[primary], NodeId(1), ++last_number_}, age);
      const int64_t began_ms = judge_.now_ms();
      transaction.want(keys);
      std::optional<kv::PrivateResult> result = TRY(prepare(transaction, *requests));
      const bool may_have_committed = result && commit(transaction, std::move(*result), requests, began_ms);
      if (strikes()) return {};  // the coordinator dies
      release(transaction.id(), transaction.unlock(may_have_committed ? 0 : age));
      if (may_have_committed) break;
    }
    return {};
  }

  // Returns nullopt if the transaction must begin again.
  Result<std::optional<kv::PrivateResult>> prepare(node::CommitAttempt& transaction, const Requests& requests) {
    using Answer = node::CommitAttempt::Answer;
    kv::PrivateUnit unit{.cluster_version = kClusterVersion};
    for (const Request& request : requests) {
      unit.commands.push_back({request.args(), request.meta});
      if (request.spec->is(kv::kScript))
        transaction.fetched().scripts[script::sha1_hex(request.words[1])] = request.words[1];
    }
    const kv::Pauses none{[](uint64_t) {}, [] {}};
    for (int refusals = 0; refusals < 4;) {
      node::ShardBatches batches = transaction.ask(known_).value();
      const Instant sent = env_.clock.now();
      exchange(batches);
      const Answer answer = transaction.take(batches, {sent, env_.clock.now()});
      if (answer > Answer::kAskAgain) break;
      if (answer == Answer::kWait)
        if (const Violation wrong = shards_.spec().waits(transaction.id(), transaction.blocker().group))
          return corrupt("{}", *wrong);
      if (answer != Answer::kTaken) {
        ++refusals;
        continue;
      }
      if (transaction.wants_more()) continue;
      kv::PrivateResult result = kv::run_privately(resources_, unit, transaction.fetched(), &none);
      if (result.wanted.empty()) return result;
      transaction.want(std::move(result.wanted));
    }
    return std::nullopt;
  }

  // Returns false if the transaction has no effect.
  bool commit(node::CommitAttempt& transaction, kv::PrivateResult result, const std::shared_ptr<Requests>& requests,
              int64_t began_ms) {
    // The coordinator of a transaction that only reads does not keep its locks for a late COMMIT.
    const auto applied = [=, this, replies = std::move(result.members.front().replies),
                          only_reads = result.changes.empty()](const Request& run, bool is_late) -> Result<void> {
      const auto reply = node::reply_of<kv::CommitReply>(run);
      if (!reply || reply->round != reply->transaction.round || (is_late && only_reads)) return {};
      env_.trace.reached(Probe::transaction_committed);
      for (size_t at = 0; at < replies.size(); ++at) (*requests)[at].text = replies.text(at);
      return judge(*requests, began_ms);
    };
    const Request run = call(transaction.id().primary,
                             transaction.commit(std::move(result.changes), {}, keys_of(*requests)[0].key, {}), applied);
    const node::CommitAttempt::State state = transaction.take_commit(run);
    return state == node::CommitAttempt::State::kCommitted || state == node::CommitAttempt::State::kInDoubt;
  }

  void release(const kv::TransactionId& transaction, node::Unlocking unlocking) {
    for (int attempts = 0; attempts < 4 && !unlocking.is_done(); ++attempts) {
      node::ShardBatches batches = unlocking.ask(known_);
      exchange(batches);
      unlocking.take(batches);
    }
    if (unlocking.is_done() && unlocking.has_changes()) call(transaction.primary, node::forget_request({transaction}));
  }

  // --- The leaders of the shards

  Result<void> settle(GroupId group) {
    const kv::CommitState& state = shards_.commits_of(group);
    std::set<kv::TransactionId> holders;
    for (const auto& [key, lock] : state.locks.all()) holders.insert(lock.transaction);
    for (const kv::TransactionId& transaction : holders)
      scope_->spawn("resolve", [this, &state, transaction] {
        const Request resolved = call(transaction.primary, node::resolve_request(transaction));
        release(transaction, node::Unlocking::of_locks(state.locks, transaction, resolved));
      });
    for (const auto& record : state.records())
      scope_->spawn("resend", [this, &state, transaction = record.first] {
        release(transaction, node::Unlocking::of_record(state, transaction));
      });
    return {};
  }

  Result<void> disturb() {
    for (;; sleep_for(env_, 1ms * draw(1, 80))) {
      const GroupId group = shards_.any();
      const uint64_t what = draw(0, 99);
      if (what < 30) known_ = shards_.owners();
      if (what < 60) {
        TRY(settle(group));
      } else if (what < 65) {
        TRY(shards_.restart(group));
      } else if (what < 68) {
        const kv::BarrierChange change{draw(1, 2), 50 * draw(0, 4), draw(0, 1) == 0};
        call(group, Request(Words{"mneme.barrier", kv::encode_word(change)}));
      } else if (const auto& locks = shards_.commits_of(group).locks.all(); what < 80 && !locks.empty()) {
        const auto lock = std::next(locks.begin(), static_cast<ptrdiff_t>(draw(0, locks.size() - 1)));
        TRY(shards_.split_at(std::string(lock->first)));
      }
    }
  }

  ToolMachine& machine_;
  Env& env_;
  const uint64_t one_fault_in_ = uint64_t{8} << draw(0, 2);
  const std::string tag_ = fmt::format("d{}}}", draw(0, 99));
  types::Generator generator_{tag_, draw(0, UINT32_MAX), {.has_documents = true, .release = types::kCurrent}};
  ReplyJudge judge_{
      machine_.world(), env_.tuning, tag_, {.is_private = true, .is_sharded = true, .release = types::kCurrent}};
  const kv::Resources resources_{std::make_shared<kv::Cache>(env_.tuning)};  // Shared by the coordinators.
  CommitShards shards_{machine_, env_.tuning};
  CommitShards::Owners known_ = shards_.owners();  // The owners that all senders know; lags behind splits.
  fiber::Scope* scope_ = nullptr;                  // The scope of with_network().
  fiber::Condition arrived_{env_.scheduler};
  uint64_t last_number_ = 0;
  bool has_faults_ = true;
};

}  // namespace

Result<void> drill_commit(ToolMachine& machine, uint64_t rounds) {
  for (; rounds > 0; --rounds) {
    Tuning tuning = machine.draw(0, 3) == 0 ? kRealTuning : with_small_storage({}, Fate(machine.draw(0, UINT32_MAX)));
    tuning.recent_change_bytes = size_t{256} << machine.draw(0, 4);
    TRY(machine.run([&](Env& own) {
      Env env = with_tuning(own, tuning);
      return CommitDrill(machine, env).run();
    }));
  }
  return {};
}

}  // namespace mneme::sim
